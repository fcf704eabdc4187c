//! Reads the log of one replica from the files of a process that has ended.

use crate::entry_codec::decode_entry;
use crate::log_store::StoredState;
use crate::types::{Entry, LogId, Vote};
use isotherm_storage::ReplicaKey;
use isotherm_storage::inspect::ReadOnlyLog;
use std::io;

/// What a replica's log contains.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogSummary {
    /// The last vote.
    pub vote: Option<Vote>,
    /// The last entry that is known to be committed. More can be: it is stored with the next entry or vote.
    pub committed: Option<LogId>,
    /// The last purged entry.
    pub purged: Option<LogId>,
    /// Index of the first entry.
    pub first_index: Option<u64>,
    /// The last entry.
    pub last: Option<LogId>,
}

impl LogSummary {
    /// Reads the summary of one log. Fails if a record or the last entry cannot be decoded.
    pub fn read(log: &ReadOnlyLog, key: ReplicaKey) -> io::Result<Self> {
        let StoredState { vote, committed, purged } =
            StoredState::read(|kind| log.state(key, kind))?;
        let first = log.entries(key, 0).next().transpose().map_err(io::Error::other)?;
        let last = log.last(key).map_err(io::Error::other)?;
        let last = last.map(|record| decode_entry(record.bytes)).transpose()?;
        Ok(Self {
            vote,
            committed,
            purged,
            first_index: first.map(|record| record.index),
            last: last.map(|entry| entry.log_id),
        })
    }
}

/// The entries of a log from index `from` on, ascending, each with its size in bytes. Read one at a time.
pub fn entries(
    log: &ReadOnlyLog,
    key: ReplicaKey,
    from: u64,
) -> impl Iterator<Item = io::Result<(Entry, usize)>> + use<'_> {
    log.entries(key, from).map(|record| {
        let bytes = record.map_err(io::Error::other)?.bytes;
        let size = bytes.len();
        Ok((decode_entry(bytes)?, size))
    })
}
