//! Commands over spans of keys. Each needs one grant that covers its whole span.

mod cursor_table;
mod cursors;
mod flush;
mod keys;
mod keyspace;
mod query;
mod totals;

use crate::command::Span;
use crate::data::Database;
use crate::host::Host;
use crate::resp::Reply;
use bytes::Bytes;
use cursors::Cursors;
use isotherm_client::aggregate::QueryText;
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use keyspace::Keyspace;
use std::sync::Arc;

/// Executes the commands over spans, and keeps the cursors that this node has issued.
pub struct Spans {
    host: Arc<dyn Host>,
    cursors: Cursors,
    keyspace: Keyspace,
}

impl Spans {
    /// Starts without cursors.
    pub fn new(host: Arc<dyn Host>, cursor_bytes: usize) -> Self {
        Self {
            cursors: Cursors::new(host.clone(), cursor_bytes),
            keyspace: Keyspace::default(),
            host,
        }
    }

    /// Executes a command within its own time limit.
    pub async fn run(&self, database: &Database, command: Span) -> Reply {
        // Boxed, so that the future of every connection does not grow by this one.
        Box::pin(self.execute(database, command)).await.unwrap_or_else(|error| error)
    }

    /// The lines of `INFO keyspace` that `sender` may see. Waits only for a moment, whatever the state of the cluster.
    pub async fn keyspace(&self, sender: &Principal) -> String {
        self.keyspace.lines(&self.host, sender.grants()).await
    }

    /// Tells another node the position of a cursor.
    pub fn answer(&self, body: Bytes) -> Bytes {
        self.cursors.answer(&body)
    }

    async fn execute(&self, database: &Database, command: Span) -> Result<Reply, Reply> {
        match command {
            Span::Scan { cursor, pattern, count, kind } => {
                let from = self.cursors.position(database, cursor).await?;
                let pattern = pattern.unwrap_or(Bytes::from_static(b"*"));
                let (found, next) =
                    keys::page(database, from, &pattern, kind.as_deref(), count).await?;
                let cursor = match next {
                    Some(next) => self.cursors.issue(database, &next)?,
                    None => 0,
                };
                Ok(Reply::Array(vec![Reply::bulk(cursor.to_string()), list(found)]))
            }
            Span::Keys(pattern) => keys::all(database, &pattern, None).await.map(list),
            Span::Size => totals::size(database).await,
            Span::Flush { all } => {
                let prefixes = match all {
                    true => self.host.settings().prefixes.to_vec(),
                    false => vec![database.prefix.clone()],
                };
                flush::run(database, prefixes).await
            }
            Span::Aggregate { prefix, functions, value, group_by, condition, at } => {
                let query = QueryText {
                    functions,
                    value: value.unwrap_or_default(),
                    filter: condition.unwrap_or_default(),
                    group_by: group_by.unwrap_or_default(),
                    ..QueryText::default()
                };
                totals::aggregate(database, &prefix, query, at.map(Timestamp)).await
            }
            Span::Query { sql, parameters, at } => {
                query::run(database, sql, parameters, at.map(Timestamp)).await
            }
        }
    }
}

/// `KEYS` at a timestamp: sorted, and without the prefix of the database.
pub async fn keys_at(
    database: &Database,
    pattern: &[u8],
    at: Timestamp,
) -> Result<Vec<Bytes>, Reply> {
    keys::all(database, pattern, Some(at)).await
}

fn list(found: Vec<Bytes>) -> Reply {
    Reply::Array(found.into_iter().map(Reply::Bulk).collect())
}
