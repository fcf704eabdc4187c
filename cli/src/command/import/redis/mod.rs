//! `import redis://…`: copies the strings and hashes of a running Redis, with their expiry times.

mod server;
mod tally;
mod url;

use crate::args::{Global, Import};
use crate::command::signals::stop_signal;
use crate::command::{client, redis_prefixes};
use crate::failure::{Failure, INTERRUPTED};
use crate::output;
use bytes::Bytes;
use indicatif::ProgressBar;
use isotherm_client::Client;
use isotherm_copier::bulk::Lanes;
use isotherm_types::limits::{KEY_BYTES_MAX, TTL_MS_MAX};
use isotherm_types::{Expiry, Timestamp};
use server::{Content, Server};
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use tally::Tally;

/// A larger difference between the clocks of Redis and of the cluster causes a warning.
const CLOCKS_APART_MS: u64 = 5000;

/// The argument of the command, if it names a server.
pub fn url(file: &Path) -> Option<&str> {
    let schemes = ["redis://", "rediss://", "valkey://", "valkeys://", "redis+unix://"];
    file.to_str().filter(|text| schemes.iter().any(|scheme| text.starts_with(scheme)))
}

pub async fn run(global: &Global, args: &Import, url: &str) -> Result<(), Failure> {
    if let Some(flag) = args.flag_for_files() {
        return Err(Failure::usage(format!(
            "{flag} is for files: leave it out for an import from Redis"
        )));
    }
    let given = Some(global.encoding().parse(&args.prefix)?).filter(|prefix| !prefix.is_empty());
    let (started, mut server) = (Instant::now(), Server::connect(url).await?);
    let client = (!args.dry_run).then(|| client(global)).transpose()?;
    let prefix = match given {
        Some(prefix) => prefix,
        None => prefix_of(client.as_ref(), server.database).await?,
    };
    let now_ms = match &client {
        Some(client) => client.timestamp().await?.physical_ms(),
        None => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
    };
    for warning in server.warnings().await? {
        output::stderr_line(&format!("warning: {warning}"));
    }
    if let Some(apart) = server
        .now_ms()
        .await?
        .map(|own| own.abs_diff(now_ms))
        .filter(|apart| *apart > CLOCKS_APART_MS)
    {
        let seconds = apart / 1000;
        output::stderr_line(&format!(
            "warning: the clock of Redis is {seconds} s off, and expiry times are copied as they are"
        ));
    }
    let mut copy = Copy {
        lanes: client.map(|client| Lanes::new(client, args.speed.into())),
        bar: super::bar(server.count().await?, "keys"),
        tally: Tally::new(global.encoding()),
        prefix,
        now_ms,
    };
    let copied = stop_signal()?.run_until_cancelled(copy.all(&mut server)).await;
    let mut ended = copied.unwrap_or_else(|| Err(Failure::new(INTERRUPTED, "interrupted")));
    if let Some(lanes) = &mut copy.lanes {
        let finished = lanes.finish(ended.is_ok()).await.map_err(Failure::from);
        ended = ended.and(finished).map_err(|mut failure| {
            let rows = lanes.rows();
            failure.message += &format!(
                "\n{rows} keys were written. Run the same import again: it writes over them"
            );
            failure
        });
    }
    copy.bar.finish_and_clear();
    ended?;
    copy.tally.report(global, &copy.prefix, started.elapsed(), args.dry_run)
}

/// Where the Redis ports of the cluster look for the keys of `database`. A dry run has no cluster.
async fn prefix_of(client: Option<&Client>, database: i64) -> Result<Bytes, Failure> {
    let settings = match client {
        Some(client) => redis_prefixes::of(client).await?,
        None => Default::default(),
    };
    let prefix =
        usize::try_from(database).ok().and_then(|database| settings.prefixes.get(database));
    let why = || {
        format!(
            "Isotherm has the databases 0 to 15, not {database}: choose a place for its keys with --prefix"
        )
    };
    prefix.cloned().ok_or_else(|| Failure::usage(why()))
}

struct Copy {
    /// `None` in a dry run.
    lanes: Option<Lanes>,
    bar: ProgressBar,
    tally: Tally,
    prefix: Bytes,
    now_ms: u64,
}

impl Copy {
    async fn all(&mut self, server: &mut Server) -> Result<(), Failure> {
        while let Some(keys) = server.next_keys().await? {
            for (key, content) in keys {
                self.one(&key, content).await?;
                self.bar.inc(1);
            }
        }
        Ok(())
    }

    async fn one(&mut self, key: &[u8], content: Content) -> Result<(), Failure> {
        let content = match content {
            Content::Row { .. } if self.prefix.len() + key.len() > KEY_BYTES_MAX => {
                Content::LeftOut("key above 4 KiB".into())
            }
            Content::Row { expires_ms: Some(ms), .. } if ms > self.now_ms + TTL_MS_MAX => {
                Content::LeftOut("expiry in more than 100 years".into())
            }
            content => content,
        };
        let line = self.tally.add(key, &content);
        if let (Content::Row { value, kind, expires_ms }, Some(lanes)) = (content, &mut self.lanes)
        {
            let expiry = expires_ms.map(|ms| Expiry::At(Timestamp::from_physical_ms(ms)));
            lanes
                .push_row(line, [&self.prefix[..], key].concat().into(), value, kind, expiry)
                .await?;
        }
        Ok(())
    }
}
