//! Implements openraft's log reader.
//!
//! The newest entries are read from memory, older ones from disk on a blocking thread.
//!
//! openraft collects all entries of a commit before it applies the first, and reads up to 1,024 more ahead, whatever
//! their size. So it gets them without their commands, and [`LogReader::with_commands`] reads these as they are applied.

use super::state::Shared;
use crate::entry_codec::decode_entry;
use crate::types::{Command, Entry, EntryPayload, TypeConfig, Vote};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use openraft::OptionalSend;
use openraft::storage::RaftLogReader;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Maximum size of the entries that one read for replication, or one step of apply, returns. The first entry
/// may be larger.
pub const READ_BYTES_MAX: usize = 1 << 20;

/// Reads one log.
#[derive(Clone)]
pub struct LogReader {
    shared: Arc<Shared>,
}

/// Result of one attempt to read.
enum Attempt {
    Read(Vec<Entry>),
    /// The log was truncated or purged during the read.
    Again,
}

impl LogReader {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    /// Puts the commands back into committed `entries`, whose indexes ascend. Reads [`READ_BYTES_MAX`] at a time.
    pub(crate) fn with_commands<R: Send>(
        &self,
        entries: impl Stream<Item = io::Result<(Entry, R)>> + Unpin + Send,
    ) -> impl Stream<Item = io::Result<(Entry, R)>> + Send {
        let read = Vec::<Entry>::new().into_iter();
        stream::try_unfold((entries, read), move |(mut entries, mut read)| async move {
            let Some((mut entry, responder)) = entries.next().await.transpose()? else {
                return Ok(None);
            };
            // The entries that a start applies again come whole.
            if matches!(&entry.payload, EntryPayload::Normal(command) if command.0.is_empty()) {
                let id = entry.log_id;
                if read.as_slice().last().is_none_or(|last| last.log_id.index < id.index) {
                    let to = id.index + 1 + entries.size_hint().0 as u64;
                    read = self.read(id.index, to, READ_BYTES_MAX).await?.into_iter();
                }
                let gone =
                    || io::Error::other(format!("the committed entry {id} has left the log"));
                entry = read.find(|whole| whole.log_id == id).ok_or_else(gone)?;
            }
            Ok(Some(((entry, responder), (entries, read))))
        })
    }

    /// The entries of the log in `from .. to`: all of them, or with a limit `bytes_max` the first ones, but
    /// at least one.
    async fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        loop {
            if let Attempt::Read(entries) = self.try_read(from, to, bytes_max).await? {
                return Ok(entries);
            }
        }
    }

    async fn try_read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Attempt> {
        let (from, disk_to, mut newer, truncations) = {
            let state = self.shared.state.lock();
            let (from, to) = (from.max(state.first_index()), to.min(state.next_index()));
            let in_memory = state.tail.first();
            if from >= to {
                return Ok(Attempt::Read(Vec::new()));
            }
            if from >= in_memory {
                return Ok(Attempt::Read(state.tail.read(from, to, bytes_max)));
            }
            // A read with a limit returns only the entries from disk.
            let whole = bytes_max == usize::MAX;
            let newer = if whole { state.tail.read(from, to, bytes_max) } else { Vec::new() };
            (from, to.min(in_memory), newer, state.truncations)
        };
        let shared = self.shared.clone();
        let load = move || shared.engine.entries(shared.key, from, disk_to, bytes_max);
        let records = isotherm_task::blocking(load).await.map_err(io::Error::other)?;
        let records = records.map_err(|error| {
            self.note_damage(error.is_damage());
            io::Error::other(error)
        })?;
        let unchanged = {
            let state = self.shared.state.lock();
            state.truncations == truncations && state.first_index() <= from
        };
        if !unchanged {
            return Ok(Attempt::Again);
        }
        let mut entries = Vec::with_capacity(records.len() + newer.len());
        for (expected, record) in (from..).zip(records) {
            if record.index != expected {
                return Err(self.hole(expected));
            }
            entries.push(decode_entry(record.bytes)?);
        }
        let next = from + entries.len() as u64;
        if entries.is_empty() || (bytes_max == usize::MAX && next != disk_to) {
            return Err(self.hole(next));
        }
        // Only if the entries from disk reach them: there must be no gap.
        if next == disk_to {
            entries.append(&mut newer);
        }
        Ok(Attempt::Read(entries))
    }

    fn note_damage(&self, is_damage: bool) {
        self.shared.is_damaged.fetch_or(is_damage, Ordering::AcqRel);
    }

    fn hole(&self, index: u64) -> io::Error {
        self.note_damage(true);
        let key = self.shared.key;
        io::Error::other(format!(
            "entry {index} is missing in the log of replica {} of {}",
            key.replica, key.range
        ))
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let from = match range.start_bound() {
        Bound::Included(i) => *i,
        Bound::Excluded(i) => i.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let to = match range.end_bound() {
        Bound::Included(i) => i.saturating_add(1),
        Bound::Excluded(i) => *i,
        Bound::Unbounded => u64::MAX,
    };
    (from, to)
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let (from, to) = bounds(&range);
        self.read(from, to, usize::MAX).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.state.lock().vote)
    }

    /// The entries to apply, with empty commands. openraft calls this for nothing else.
    async fn entries_stream<RB>(
        &mut self,
        range: RB,
    ) -> impl Stream<Item = io::Result<Entry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, to) = bounds(&range);
        let start = Steps { reader: self.clone(), from, to, read: VecDeque::new() };
        stream::try_unfold(start, Steps::next).map_ok(without_command).boxed()
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(start, end, READ_BYTES_MAX).await
    }
}

fn without_command(mut entry: Entry) -> Entry {
    if let EntryPayload::Normal(command) = &mut entry.payload {
        *command = Command::new(Bytes::new());
    }
    entry
}

/// State of a read in steps.
struct Steps {
    reader: LogReader,
    from: u64,
    to: u64,
    read: VecDeque<Entry>,
}

impl Steps {
    async fn next(mut self) -> io::Result<Option<(Entry, Self)>> {
        if self.read.is_empty() && self.from < self.to {
            self.read = self.reader.read(self.from, self.to, READ_BYTES_MAX).await?.into();
        }
        let Some(entry) = self.read.pop_front() else { return Ok(None) };
        self.from = entry.log_id.index + 1;
        Ok(Some((entry, self)))
    }
}
