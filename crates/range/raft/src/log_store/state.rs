//! State that all handles of one log share.

use super::sizes::LogSizes;
use super::tail::Tail;
use crate::condition::Condition;
use crate::entry_codec::{encode_entry, encode_message, share_record};
use crate::types::{Entry, IoFlushed, LogId, Vote, open_conditions};
use isotherm_storage::{Done, LogEngine, LogOp, LogRecord, ReplicaKey};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// Bytes of entries that one log keeps in memory. Entries that are not on disk yet are kept in any case.
const TAIL_BYTES_MAX: usize = 4 << 20;
/// The same limit while all logs of the process together have more than [`LogEngine::tails_bytes_max`] in memory.
const TAIL_BYTES_MIN: usize = 64 << 10;

/// An append that is not submitted yet.
pub(super) struct Append {
    pub(super) first_index: u64,
    pub(super) records: Vec<LogRecord>,
    pub(super) conditions: Vec<Condition>,
    pub(super) done: Done,
}

impl std::fmt::Debug for Append {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Append").field("first_index", &self.first_index).finish_non_exhaustive()
    }
}

/// Bytes in memory of all logs of the process.
static TAILS_BYTES: AtomicI64 = AtomicI64::new(0);

/// Bytes of the entries that all logs of the process keep in memory.
pub fn tails_bytes() -> usize {
    TAILS_BYTES.load(Ordering::Relaxed).try_into().unwrap_or(0)
}

/// One log, shared by its store, its readers and its views.
pub(super) struct Shared {
    pub(super) engine: Arc<dyn LogEngine>,
    pub(super) key: ReplicaKey,
    /// Generation of the newest instance of the replica.
    pub(super) generation: Arc<AtomicU64>,
    /// Generation of the instance that owns this log.
    pub(super) own_generation: u64,
    pub(super) state: Mutex<State>,
    /// Set when a part of the log cannot be read.
    pub(super) is_damaged: AtomicBool,
    /// Index up to which the log is durable on this node. Entries that a snapshot covers or that were
    /// recovered at the start count as durable.
    pub(super) flushed: watch::Sender<u64>,
    /// Notified when no append is held any more.
    pub(super) released: Notify,
    /// Cancelled when held appends are dropped, which closes the log.
    pub(super) withdrawn: CancellationToken,
}

/// The log in memory. Submitted writes count as done.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) vote: Option<Vote>,
    pub(super) committed: Option<LogId>,
    /// `committed` is newer than what was submitted.
    pub(super) committed_unsaved: bool,
    pub(super) purged: Option<LogId>,
    /// Index of the first entry, as long as nothing is purged: the first entry of an empty log may have any
    /// index.
    pub(super) start: u64,
    /// Id of the last entry, or of the last purged one if the log is empty.
    pub(super) last: Option<LogId>,
    pub(super) tail: Tail,
    pub(super) sizes: LogSizes,
    /// Truncations that are submitted and not yet done: the last index that each of them keeps. A callback
    /// that arrives meanwhile belongs to an earlier append, whose entries above this index are truncated.
    pub(super) pending_truncations: VecDeque<u64>,
    /// Number of truncations so far. A read from disk is repeated if one happened during it.
    pub(super) truncations: u64,
    /// Appends that wait for the confirmation of a provisional entry, in their order.
    pub(super) held: VecDeque<Append>,
    pub(super) closed: bool,
    counted_bytes: usize,
}

impl State {
    /// Index after the last entry.
    pub(super) fn next_index(&self) -> u64 {
        self.last.map_or(0, |id| id.index + 1)
    }

    /// Index of the first entry, or of the next one if the log is empty.
    pub(super) fn first_index(&self) -> u64 {
        self.purged.map_or(self.start, |id| id.index + 1)
    }

    fn count_bytes(&mut self) {
        let now = self.tail.bytes();
        TAILS_BYTES.fetch_add(now as i64 - self.counted_bytes as i64, Ordering::Relaxed);
        self.counted_bytes = now;
    }
}

impl Drop for State {
    fn drop(&mut self) {
        TAILS_BYTES.fetch_sub(self.counted_bytes as i64, Ordering::Relaxed);
    }
}

impl Shared {
    /// An error if the instance was replaced or the log was closed.
    pub(super) fn check_owner(&self, state: &State) -> io::Result<()> {
        let newest = self.generation.load(Ordering::Acquire);
        if state.closed || newest != self.own_generation {
            let (range, replica) = (self.key.range, self.key.replica);
            return Err(io::Error::other(format!(
                "instance {} of replica {replica} of {range} was replaced by {newest}",
                self.own_generation
            )));
        }
        Ok(())
    }

    /// Appends `entries` in memory and submits them; `callback` is called after their sync.
    pub(super) fn append(
        self: &Arc<Self>,
        entries: Vec<Entry>,
        callback: IoFlushed,
    ) -> io::Result<()> {
        let Some(first) = entries.first().map(|e| e.log_id) else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        let records: Vec<_> = entries
            .iter()
            .map(|e| LogRecord { index: e.log_id.index, bytes: encode_entry(e) })
            .collect();
        let conditions = open_conditions(&entries);
        let mut state = self.state.lock();
        self.check_owner(&state)?;
        self.check_contiguous(&state, &entries)?;
        if state.last.is_none() {
            state.tail.restart(first.index);
            state.start = first.index;
        }
        let mut last = first.index;
        for (mut entry, record) in entries.into_iter().zip(&records) {
            share_record(&mut entry, &record.bytes);
            last = record.index;
            state.last = Some(entry.log_id);
            state.sizes.push(record.index, record.bytes.len());
            state.tail.push(entry, record.bytes.len());
        }
        self.trim(&mut state);
        let (log, runtime) = (self.clone(), tokio::runtime::Handle::current());
        let done: Done = Box::new(move |result| match result {
            Ok(()) => {
                log.note_flushed(last);
                // openraft ignores a completion that a later one has overtaken.
                isotherm_task::wake_on(runtime, Box::new(|| callback.io_completed(Ok(()))));
            }
            Err(error) => callback.io_completed(Err(io::Error::other(error))),
        });
        let append = Append { first_index: first.index, records, conditions, done };
        self.submit_confirmed(&mut state, append);
        Ok(())
    }

    fn check_contiguous(&self, state: &State, entries: &[Entry]) -> io::Result<()> {
        let mut expected = state.last.map(|id| id.index + 1);
        for entry in entries {
            let index = entry.log_id.index;
            if expected.is_some_and(|expected| expected != index) {
                let (range, replica) = (self.key.range, self.key.replica);
                return Err(io::Error::other(format!(
                    "entry {index} does not follow the log of replica {replica} of {range}, \
                     which ends at {:?}",
                    state.last
                )));
            }
            expected = Some(index + 1);
        }
        Ok(())
    }

    /// Submits the committed log id if it has changed. Called before writes that are needed anyway.
    pub(super) fn submit_committed(&self, state: &mut State) {
        // The followers can commit an entry that is still held here, and a start must find all entries up to this id.
        let first_held = state.held.front().map_or(u64::MAX, |first| first.first_index);
        let is_submitted = state.committed.is_none_or(|id| id.index < first_held);
        if is_submitted && std::mem::take(&mut state.committed_unsaved) {
            let bytes = encode_message(&state.committed);
            self.engine.submit(LogOp::Committed { replica: self.key, bytes });
        }
    }

    /// Drops the oldest entries that are on disk from memory while there are too many.
    fn trim(&self, state: &mut State) {
        let crowded = tails_bytes() > self.engine.tails_bytes_max();
        let bytes_max = if crowded { TAIL_BYTES_MIN } else { TAIL_BYTES_MAX };
        let flushed = *self.flushed.borrow();
        state.tail.trim(flushed, bytes_max);
        state.count_bytes();
    }

    /// Called when an append up to `index` is synced.
    fn note_flushed(&self, index: u64) {
        let state = self.state.lock();
        let kept = state.pending_truncations.iter().copied().min().unwrap_or(u64::MAX);
        self.raise_flushed(index.min(kept));
    }

    fn raise_flushed(&self, index: u64) {
        self.flushed.send_if_modified(|flushed| {
            let raised = index > *flushed;
            *flushed = index.max(*flushed);
            raised
        });
    }

    /// Deletes every entry after `last` (all if `None`): immediately in memory, later on disk.
    pub(super) fn truncate_after(self: &Arc<Self>, last: Option<LogId>) -> io::Result<()> {
        let mut state = self.state.lock();
        self.check_owner(&state)?;
        let next = last.map_or(0, |id| id.index + 1).max(state.first_index());
        if next >= state.next_index() {
            return Ok(());
        }
        let kept = next.saturating_sub(1);
        let log = self.clone();
        let done: Done = Box::new(move |result| {
            // Callbacks run in the order of submission, so those of the truncated appends are done. An error
            // can be reported from within `submit`, while this function holds the lock; it ends the log
            // anyway.
            if result.is_ok() {
                log.state.lock().pending_truncations.pop_front();
            }
        });
        if next == 0 {
            // There is no index before 0 to truncate after, so the whole log is purged, with an empty record
            // as the last purged id.
            let upto = state.next_index() - 1;
            self.engine.submit(LogOp::Purge { replica: self.key, upto, purged: Vec::new() });
            self.engine.submit(LogOp::Barrier { done });
        } else {
            self.engine.submit(LogOp::TruncateAfter { replica: self.key, index: kept, done });
        }
        state.pending_truncations.push_back(kept);
        state.truncations += 1;
        state.tail.truncate_from(next);
        state.sizes.truncate_from(next);
        state.last = if next == state.first_index() { state.purged } else { last };
        state.count_bytes();
        self.flushed.send_if_modified(|flushed| {
            let lowered = *flushed > kept;
            *flushed = kept.min(*flushed);
            lowered
        });
        Ok(())
    }

    /// Drops every entry up to `upto`, which may be after the last one: immediately in memory, later on disk.
    pub(super) fn purge(&self, upto: LogId) -> io::Result<()> {
        let mut state = self.state.lock();
        self.check_owner(&state)?;
        if state.purged.is_some_and(|purged| purged.index >= upto.index) {
            return Ok(());
        }
        self.submit_committed(&mut state);
        let purged = encode_message(&upto);
        self.engine.submit(LogOp::Purge { replica: self.key, upto: upto.index, purged });
        state.purged = Some(upto);
        if state.last.is_none_or(|last| last.index <= upto.index) {
            state.last = Some(upto);
        }
        let next = upto.index + 1;
        if next > state.tail.first() {
            state.tail.purge_below(next);
        }
        state.sizes.purge_below(next);
        state.count_bytes();
        // Purged entries are covered by a snapshot, so they count as durable without the log.
        self.raise_flushed(upto.index);
        Ok(())
    }
}
