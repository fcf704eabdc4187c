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
use isotherm_copier::bulk::BulkWriter;
use isotherm_types::limits::{KEY_BYTES_MAX, TTL_MS_MAX};
use isotherm_types::{Expiry, Timestamp};
use server::{Content, Server};
use std::path::Path;
use std::time::{Instant, SystemTime, UNIX_EPOCH};
use tally::RedisTally;

/// A larger difference between the clocks of Redis and of the cluster is corrected. A smaller one can be the time of a request.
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
    for warning in server.warnings(args.partial).await? {
        output::stderr_line(&format!("warning: {warning}"));
    }
    let now_ms = match &client {
        Some(client) => client.timestamp().await?.physical_ms(),
        None => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
    };
    let apart = server
        .now_ms()
        .await?
        .and_then(|own| i64::try_from(i128::from(now_ms) - i128::from(own)).ok());
    // An older server tells the time that is left, in which its clock plays no part.
    let is_off = |apart: &i64| server.has_expiry_times && apart.unsigned_abs() > CLOCKS_APART_MS;
    let shift_ms = apart.filter(is_off).unwrap_or(0);
    if shift_ms != 0 {
        output::stderr_line(&format!(
            "recognized: the clock of Redis is {} s off, so each key keeps the time that it has left",
            shift_ms.unsigned_abs() / 1000
        ));
    }
    let mut copy = Copy {
        bulk_writer: client.map(|client| BulkWriter::new(client, args.speed.into())),
        bar: super::bar(server.count().await?, "keys"),
        tally: RedisTally::new(global.encoding()),
        prefix,
        now_ms,
        shift_ms,
    };
    let copied = stop_signal()?.run_until_cancelled(copy.all(&mut server)).await;
    let mut ended = copied.unwrap_or_else(|| Err(Failure::new(INTERRUPTED, "interrupted")));
    if let Some(bulk_writer) = &mut copy.bulk_writer {
        let finished = bulk_writer.finish(ended.is_ok()).await.map_err(Failure::from);
        ended = ended.and(finished).map_err(|mut failure| {
            let rows = bulk_writer.rows();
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
    bulk_writer: Option<BulkWriter>,
    bar: ProgressBar,
    tally: RedisTally,
    prefix: Bytes,
    now_ms: u64,
    /// What is added to an expiry time of Redis to correct the difference between the clocks.
    shift_ms: i64,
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

    async fn one(&mut self, key: &[u8], mut content: Content) -> Result<(), Failure> {
        if let Content::Row { expires_ms: Some(ms), .. } = &mut content {
            *ms = ms.saturating_add_signed(self.shift_ms);
        }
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
        if let (Content::Row { value, kind, expires_ms }, Some(bulk_writer)) =
            (content, &mut self.bulk_writer)
        {
            let expiry = expires_ms.map(|ms| Expiry::At(Timestamp::from_physical_ms(ms)));
            bulk_writer
                .push_row(line, [&self.prefix[..], key].concat().into(), value, kind, expiry)
                .await?;
        }
        Ok(())
    }
}
