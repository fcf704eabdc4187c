//! `export --format resp`: rows as commands for `redis-cli --pipe`.

use super::redis_prefixes;
use crate::args::{Export, Global};
use crate::failure::{Failure, UNEXPECTED};
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::values::hash;
use isotherm_client::{Client, Entry, ValueKind};
use redis::{Cmd, cmd};
use std::io::{BufWriter, IsTerminal, Stdout, Write};

/// Writes commands that give each key the name and the database under which the Redis ports show it.
pub struct Commands {
    out: BufWriter<Stdout>,
    encoding: Encoding,
    /// The prefix of each database.
    prefixes: Vec<Bytes>,
    /// `None` while `redis-cli -n` decides.
    selected: Option<usize>,
    is_stripping: bool,
    /// Whether rows of database 0 were written, and the first row of no database.
    seen: (bool, Option<Bytes>),
}

impl Commands {
    pub async fn new(global: &Global, client: &Client, args: &Export) -> Result<Self, Failure> {
        if std::io::stdout().is_terminal() {
            return Err(Failure::usage(
                "--format resp is not text: send it to a file, or to `redis-cli --pipe`",
            ));
        }
        let prefixes = match args.span.prefix.as_deref().filter(|_| args.strip_prefix) {
            Some(prefix) => vec![global.encoding().parse(prefix)?],
            None => redis_prefixes::of(client).await?.prefixes.to_vec(),
        };
        Ok(Self {
            out: BufWriter::new(std::io::stdout()),
            encoding: global.encoding(),
            prefixes,
            selected: None,
            is_stripping: args.strip_prefix,
            seen: (false, None),
        })
    }

    fn send(&mut self, command: &Cmd) -> Result<(), Failure> {
        Ok(self.out.write_all(&command.get_packed_command())?)
    }

    pub fn row(&mut self, stored_key: &Bytes, row: &Entry) -> Result<(), Failure> {
        let place = (0..)
            .zip(&self.prefixes)
            .find_map(|(number, prefix)| Some((number, stored_key.strip_prefix(&prefix[..])?)));
        match place {
            Some((number, _)) => self.seen.0 |= number == 0,
            None => drop(self.seen.1.get_or_insert_with(|| stored_key.clone())),
        }
        if let (true, Some(key)) = &self.seen {
            let why = format!(
                "rows of no Redis database, such as {}, go to database 0 with their whole keys, where they could \
                 replace its own rows: select one kind with --prefix",
                self.encoding.show(key)
            );
            return Err(Failure::new(UNEXPECTED, why));
        }
        let (database, key) = place.unwrap_or((0, stored_key));
        let has_database = (place.is_some() && !self.is_stripping) || self.selected.is_some();
        if has_database && self.selected.replace(database) != Some(database) {
            self.send(cmd("SELECT").arg(database))?;
        }
        match row.kind {
            ValueKind::String => self.send(cmd("SET").arg(key).arg(&row.value[..]))?,
            ValueKind::Hash => {
                // Otherwise the key would keep its other fields, or its other type.
                self.send(cmd("DEL").arg(key))?;
                self.send(cmd("HSET").arg(key).arg(Vec::from_iter(hash::fields(&row.value))))?;
            }
        }
        match row.expires_at {
            Some(at) => self.send(cmd("PEXPIREAT").arg(key).arg(at.physical_ms())),
            None => Ok(()),
        }
    }

    pub fn end(mut self) -> Result<(), Failure> {
        Ok(self.out.flush()?)
    }
}
