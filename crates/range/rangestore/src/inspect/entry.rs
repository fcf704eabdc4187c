//! A log entry of a range in short.

use super::preview::Preview;
use isotherm_raft::types::{Entry, EntryPayload, LogId};
use isotherm_rangestate::command::{Body, Envelope};
use isotherm_rangestate::ops::{Dump, Op};
use isotherm_types::{Key, Timestamp};
use serde::Serialize;
use std::fmt;

/// Operations of an entry that are kept.
const SHOWN_OPS: usize = 8;

/// Identifies a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct EntryId {
    /// Term of the leader that proposed it.
    pub term: u64,
    /// Index in the log.
    pub index: u64,
}

impl From<LogId> for EntryId {
    fn from(id: LogId) -> Self {
        Self { term: id.leader_id.term, index: id.index }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (term {})", self.index, self.term)
    }
}

/// A log entry of a range in short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEntry {
    /// Term and index.
    pub id: EntryId,
    /// What it contains, such as `writes` or `split`; `unreadable` if this software cannot decode it.
    pub kind: &'static str,
    /// Commit timestamp; `None` for entries of consensus itself.
    pub ts: Option<Timestamp>,
    /// Size in bytes.
    pub bytes: usize,
    /// Number of operations.
    pub ops: usize,
    /// The first operations.
    pub first_ops: Vec<StoredOp>,
    /// Why it is unreadable.
    pub error: Option<String>,
}

/// An operation of a log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredOp {
    /// Its kind, such as `put`.
    pub kind: &'static str,
    /// Key that it concerns.
    pub key: Key,
    /// Value that it sets or adds.
    pub value: Option<Preview>,
}

impl StoredEntry {
    /// Summarises an entry of `bytes` bytes.
    pub(super) fn of(entry: Entry, bytes: usize) -> Self {
        let mut stored = Self {
            id: entry.log_id.into(),
            kind: "blank",
            ts: None,
            bytes,
            ops: 0,
            first_ops: Vec::new(),
            error: None,
        };
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(_) => stored.kind = "members",
            EntryPayload::Normal(command) => match Envelope::decode(&command.0) {
                Ok(envelope) => {
                    stored.ts = Some(envelope.ts);
                    stored.add(&envelope.body);
                }
                Err(error) => {
                    stored.kind = "unreadable";
                    stored.error = Some(error.to_string());
                }
            },
        }
        stored
    }

    fn add(&mut self, body: &Body) {
        self.kind = match body {
            Body::Writes(entry) => {
                let ops = || entry.writes.iter().flat_map(|write| &write.ops);
                self.ops = ops().count();
                self.first_ops = ops().take(SHOWN_OPS).map(|op| StoredOp::of(&op.write)).collect();
                "writes"
            }
            Body::Split(split) => {
                let at = |key: &Key| StoredOp { kind: "split at", key: key.clone(), value: None };
                self.ops = split.keys.len();
                self.first_ops = split.keys.iter().take(SHOWN_OPS).map(at).collect();
                "split"
            }
            Body::Checksum => "checksum",
            Body::Freeze(_) => "freeze",
            Body::Thaw(_) => "thaw",
            Body::Absorb(_) => "absorb",
            Body::Fence(_) => "fence",
            Body::Raise(_) => "raise",
            Body::Rehearsal => "rehearsal",
        };
    }
}

impl StoredOp {
    fn of(op: &Op) -> Self {
        let Dump { kind, value } = op.dump();
        Self { kind, key: op.key().clone(), value: value.as_deref().map(Preview::of) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_raft::types::{Command, LeaderId};
    use isotherm_rangestate::command::{WriteEntry, WriteRequest};
    use isotherm_types::request::Write;
    use isotherm_types::{ClusterVersion, SessionId, WriteId};

    fn entry(payload: EntryPayload) -> Entry {
        let log_id = LogId::new(LeaderId { term: 3, node_id: 2 }, 17);
        Entry { log_id, payload }
    }

    #[test]
    fn entry_with_many_large_writes_is_cut() {
        let put = |n: u32| Write::Put { key: format!("k{n}").into(), value: vec![7; 9000].into() };
        let id = WriteId {
            session: SessionId { issuer: 1, number: 1 },
            seq: 1,
            lowest_outstanding_seq: 1,
            issued_at: Timestamp(1),
        };
        let writes = vec![WriteRequest::new(id, (0..20).map(put))];
        let envelope = Envelope {
            apply_version: ClusterVersion::FIRST,
            range_version: 1,
            ts: Timestamp(9),
            closed_ts: Timestamp::ZERO,
            flags: 0,
            body: Body::Writes(WriteEntry { writes }),
        };
        let stored =
            StoredEntry::of(entry(EntryPayload::Normal(Command::new(envelope.encode()))), 180_000);
        assert_eq!(
            (stored.id, stored.kind, stored.ops),
            (EntryId { term: 3, index: 17 }, "writes", 20)
        );
        assert_eq!((stored.ts, stored.first_ops.len()), (Some(Timestamp(9)), SHOWN_OPS));
        let value = stored.first_ops[1].value.as_ref().expect("a put has a value");
        assert!(stored.first_ops[1].key == "k1" && value.is_cut() && value.bytes == 9000);
    }

    #[test]
    fn entry_of_unknown_software_is_reported() {
        let stored = StoredEntry::of(entry(EntryPayload::Normal(Command::new(vec![9].into()))), 27);
        assert_eq!(stored.kind, "unreadable");
        assert!(stored.error.is_some_and(|why| why.contains("cannot be decoded")));
        assert_eq!(StoredEntry::of(entry(EntryPayload::Blank), 26).kind, "blank");
    }
}
