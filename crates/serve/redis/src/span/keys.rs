//! Lists keys, for `SCAN` and `KEYS`.

use crate::command::pattern::{literal_prefix, matches};
use crate::data::{Database, TIMEOUT, error_reply};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_client::{Entry, ScanOptions};
use isotherm_gateway::{Authorized, GatewayError, ReadMemory};
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Bytes of keys in one response of a range.
const READ_BYTES: u32 = 256 << 10;
/// A `SCAN` returns what it has when it reaches one of these.
const SCAN_ROWS_MAX: usize = 10_000;
const SCAN_BYTES: usize = 1 << 20;
const SCAN_TIME: Duration = Duration::from_secs(1);
/// `KEYS` refuses a larger reply.
const KEYS_BYTES_MAX: usize = 4 << 20;
/// About the most comparisons of bytes before other tasks get to run.
const STEPS_PER_YIELD: usize = 1 << 20;

/// The matches among about `count` rows from the row `from` on, and the row at which to continue.
pub(super) async fn page(
    database: &Database,
    from: Key,
    pattern: &[u8],
    kind: Option<&[u8]>,
    count: usize,
) -> Result<(Vec<Bytes>, Option<Key>), Reply> {
    let mut options = scan_options(database, pattern);
    let rest = KeyRange::new(from, Key::new()).ok().and_then(|rest| rest.intersect(&options.span));
    let Some(rest) = rest else {
        // The pattern has changed, and its keys lie before the cursor.
        Authorized::new(options, &database.sender).map_err(failed)?;
        return Ok((Vec::new(), None));
    };
    let mut rows_left = count.clamp(1, SCAN_ROWS_MAX);
    // One more row tells whether a cursor is needed.
    options.limit = Some(rows_left as u64 + 1);
    options.span = rest;
    let request = Authorized::new(options, &database.sender).map_err(failed)?;
    let mut scan = database.gateway.open_scan(request).map_err(failed)?;
    let (mut found, started) = (Found::new(database), Instant::now());
    while let Some(mut read) = scan.next_entries().await.map_err(failed)? {
        let mut next = read.entries.get(rows_left).map(|(key, _)| key.clone());
        read.entries.truncate(rows_left);
        rows_left -= read.entries.len();
        if let Some(kind) = kind {
            read.entries.retain(|(_, entry)| entry.kind.as_str().as_bytes() == kind);
        }
        found.add(database, pattern, read.entries).await?;
        if next.is_none() && (found.bytes >= SCAN_BYTES || started.elapsed() >= SCAN_TIME) {
            next = scan.left().map(|left| left.start().clone());
        }
        if next.is_some() {
            return Ok((found.keys, next));
        }
    }
    Ok((found.keys, None))
}

/// All matches at one timestamp, or an error: never a part of them.
pub(super) async fn all(
    database: &Database,
    pattern: &[u8],
    at: Option<Timestamp>,
) -> Result<Vec<Bytes>, Reply> {
    let listed = timeout(TIMEOUT, collect(database, pattern, at)).await;
    listed.map_err(|_| {
        Reply::error(format!(
            "ERR KEYS did not finish within {TIMEOUT:?}, because there are too many keys or a range is \
             unavailable: use SCAN"
        ))
    })?
}

async fn collect(
    database: &Database,
    pattern: &[u8],
    at: Option<Timestamp>,
) -> Result<Vec<Bytes>, Reply> {
    let options = ScanOptions { at, ..scan_options(database, pattern) };
    let request = Authorized::new(options, &database.sender).map_err(failed)?;
    let mut scan = database.gateway.open_scan(request).map_err(failed)?;
    let mut found = Found::new(database);
    while let Some(read) = scan.next_entries().await.map_err(failed)? {
        found.add(database, pattern, read.entries).await?;
        if found.bytes > KEYS_BYTES_MAX {
            let mib = KEYS_BYTES_MAX >> 20;
            return Err(Reply::error(format!(
                "ERR the reply of KEYS would exceed {mib} MiB: use SCAN"
            )));
        }
    }
    Ok(found.keys)
}

/// Reads the rows that can match `pattern`.
fn scan_options(database: &Database, pattern: &[u8]) -> ScanOptions {
    let mut prefix = database.prefix.to_vec();
    prefix.extend(literal_prefix(pattern));
    // No key is longer, and a bound has a limit.
    prefix.truncate(KEY_BYTES_MAX);
    ScanOptions {
        span: KeyRange::prefix(&prefix),
        keys_only: true,
        page_bytes_max: READ_BYTES,
        ..ScanOptions::default()
    }
}

fn failed(error: impl Into<GatewayError>) -> Reply {
    let error: GatewayError = error.into();
    error_reply(error, false)
}

struct Found {
    keys: Vec<Bytes>,
    /// Their memory as a reply.
    bytes: usize,
    memory: ReadMemory,
}

impl Found {
    fn new(database: &Database) -> Self {
        Self { keys: Vec::new(), bytes: 0, memory: database.gateway.read_memory() }
    }

    async fn add(
        &mut self,
        database: &Database,
        pattern: &[u8],
        rows: Vec<(Key, Entry)>,
    ) -> Result<(), Reply> {
        let mut steps = 0;
        for (row, _) in rows {
            let Some(key) = row.strip_prefix(&database.prefix[..]) else { continue };
            if matches(pattern, key) {
                self.bytes += size_of::<Reply>() + key.len();
                // A slice would keep the whole response of the range in memory.
                self.keys.push(Bytes::copy_from_slice(key));
            }
            steps += pattern.len() * key.len();
            if steps >= STEPS_PER_YIELD {
                steps = 0;
                tokio::task::yield_now().await;
            }
        }
        self.memory.grow_to(self.bytes).map_err(failed)
    }
}
