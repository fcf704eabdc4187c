//! The cursors of `SCAN`. Clients parse them as numbers, some as doubles, so a cursor cannot contain its key. Its 53
//! bits name a node and an entry of that node's table.
//!
//! Other nodes ask with `FORMAT`, the entry (8 bytes, big-endian) and the user. The answer is `FORMAT` and the row key,
//! or empty if the entry is unknown.

use super::cursor_table::{CursorTable, ENTRY_BITS};
use crate::data::{Database, TIMEOUT};
use crate::host::{Host, Topic};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::{Key, NodeId};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;

const FORMAT: &[u8] = &[1];
/// The node ids that fit into a cursor.
const NODES: Range<u64> = 1..(1 << (f64::MANTISSA_DIGITS - ENTRY_BITS));

pub(super) struct Cursors {
    host: Arc<dyn Host>,
    table: Mutex<CursorTable>,
}

impl Cursors {
    pub(super) fn new(host: Arc<dyn Host>, bytes_max: usize) -> Self {
        Self { host, table: Mutex::new(CursorTable::new(bytes_max)) }
    }

    /// A cursor that continues at the row `next`.
    pub(super) fn issue(&self, database: &Database, next: &[u8]) -> Result<u64, Reply> {
        let node = self.host.id().get();
        if !NODES.contains(&node) {
            return Err(Reply::error(
                "ERR the id of this node does not fit into a cursor: use another node",
            ));
        }
        let entry = self.table.lock().insert(&user_of(database), next, Instant::now());
        entry.map(|entry| (node << ENTRY_BITS) | entry).ok_or_else(|| {
            Reply::error(
                "ERR this node has no memory for more cursors: try later, or at another node",
            )
        })
    }

    /// The row at which `cursor` continues.
    pub(super) async fn position(&self, database: &Database, cursor: u64) -> Result<Key, Reply> {
        if cursor == 0 {
            return Ok(database.prefix.clone());
        }
        let node = NodeId(cursor >> ENTRY_BITS);
        let body = question(cursor & ((1 << ENTRY_BITS) - 1), &user_of(database));
        let answer = if node == self.host.id() {
            self.answer(&body)
        } else if NODES.contains(&node.get()) {
            self.host.call(node, Topic::Cursor, body.into(), TIMEOUT).await.map_err(|error| {
                Reply::error(format!(
                    "ERR invalid cursor, or its node {node} is unavailable: start again with 0 ({error})"
                ))
            })?
        } else {
            Bytes::new()
        };
        // Prefixes do not overlap, so the key tells the database.
        match answer.strip_prefix(FORMAT) {
            Some(next) if next.starts_with(&database.prefix) => Ok(Key::copy_from_slice(next)),
            _ => Err(Reply::error(
                "ERR invalid cursor: it has expired, or is not of this user and database; start again with 0",
            )),
        }
    }

    pub(super) fn answer(&self, body: &[u8]) -> Bytes {
        let Some((entry, user)) = parse_question(body) else { return Bytes::new() };
        let next = self.table.lock().resume(user, entry, Instant::now());
        next.map(|next| Bytes::from([FORMAT, &next[..]].concat())).unwrap_or_default()
    }
}

/// Without TLS all clients are one user.
fn user_of(database: &Database) -> Vec<u8> {
    let name = database.sender.peer().map(|peer| format!("{} {}", peer.role, peer.name));
    name.unwrap_or_default().into_bytes()
}

fn question(entry: u64, user: &[u8]) -> Vec<u8> {
    [FORMAT, &entry.to_be_bytes()[..], user].concat()
}

fn parse_question(body: &[u8]) -> Option<(u64, &[u8])> {
    let (entry, user) = body.strip_prefix(FORMAT)?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*entry), user))
}

#[cfg(test)]
mod fuzz_tests {
    use super::*;

    #[test]
    fn fuzz_redis_cursor() {
        isotherm_fuzz::fuzz("redis_cursor", [question(7, b"client shop")], |body| {
            if let Some((entry, user)) = parse_question(body) {
                assert_eq!(question(entry, user), body);
            }
        });
    }
}
