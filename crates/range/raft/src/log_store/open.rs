//! Opens a log from the records of the engine.

use super::LogStore;
use super::sizes::LogSizes;
use super::state::{Shared, State};
use crate::entry_codec::{decode_entry, decode_message};
use crate::types::{LogId, Vote, seed_log_id};
use isotherm_storage::{LogEngine, ReplicaKey, StateKind, StorageError};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use thiserror::Error;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

impl LogStore {
    /// Opens the log of `key` for the instance `own_generation`. The log refuses its work as soon as
    /// `generation` has another value. Blocking, a few point reads.
    ///
    /// `applied` is the last applied entry. The applied state is durable without the log, so indexes up to
    /// this entry count as flushed.
    pub fn open(
        engine: Arc<dyn LogEngine>,
        key: ReplicaKey,
        generation: Arc<AtomicU64>,
        own_generation: u64,
        applied: Option<LogId>,
    ) -> io::Result<Self> {
        let state = recover(&*engine, key)?;
        let durable = state.last.max(applied).map_or(0, |id| id.index);
        let shared = Shared {
            engine,
            key,
            generation,
            own_generation,
            state: Mutex::new(state),
            is_damaged: AtomicBool::new(false),
            flushed: watch::Sender::new(durable),
            released: Notify::new(),
            withdrawn: CancellationToken::new(),
        };
        Ok(Self { shared: Arc::new(shared), on_vote: None })
    }
}

/// Entries are missing between the last purged entry and the first one.
#[derive(Debug, Error)]
#[error("the log of replica {key} starts at {first} instead of {expected}: entries are missing")]
struct Hole {
    key: ReplicaKey,
    first: u64,
    expected: u64,
}

/// Whether a log could not be opened because its records on disk are damaged.
pub fn is_damage(error: &io::Error) -> bool {
    let Some(inner) = error.get_ref() else { return false };
    inner.is::<Hole>() || inner.downcast_ref().is_some_and(StorageError::is_damage)
}

/// Whether the log of `key` lacks entries that were applied: it ends before `applied`. Blocking.
///
/// Only the initial state of a new range was never in the log. The installation of a snapshot purges the log
/// up to the snapshot before it is complete (`rangestore/src/replica/snapshot/install.rs`), so the log ends
/// there or later.
pub fn lacks(engine: &dyn LogEngine, key: ReplicaKey, applied: Option<LogId>) -> io::Result<bool> {
    let Some(applied) = applied.filter(|applied| *applied != seed_log_id()) else {
        return Ok(false);
    };
    let last = recover(engine, key)?.last;
    Ok(last.is_none_or(|last| last.index < applied.index))
}

/// What is stored beside the entries of a log.
pub(crate) struct StoredState {
    pub vote: Option<Vote>,
    /// A lower bound: it is written with the next entry or vote.
    pub committed: Option<LogId>,
    /// The last purged entry.
    pub purged: Option<LogId>,
}

impl StoredState {
    /// Decodes the records that `record` reads.
    pub(crate) fn read(
        record: impl Fn(StateKind) -> Result<Option<Vec<u8>>, StorageError>,
    ) -> io::Result<Self> {
        let stored = |kind| record(kind).map_err(io::Error::other);
        let vote = stored(StateKind::Vote)?.map(|bytes| decode_message(&bytes)).transpose()?;
        let committed = stored(StateKind::Committed)?.map(|bytes| decode_message(&bytes));
        // A truncation of the whole log leaves an empty record.
        let purged = stored(StateKind::Purged)?.filter(|bytes| !bytes.is_empty());
        Ok(Self {
            vote,
            committed: committed.transpose()?.flatten(),
            purged: purged.map(|bytes| decode_message(&bytes)).transpose()?,
        })
    }
}

fn recover(engine: &dyn LogEngine, key: ReplicaKey) -> io::Result<State> {
    let stored = StoredState::read(|kind| engine.state(key, kind))?;
    let mut state = State::default();
    (state.vote, state.committed, state.purged) = (stored.vote, stored.committed, stored.purged);
    state.last = state.purged;
    let last = engine.last(key).map_err(io::Error::other)?;
    if let Some(last) = last.filter(|last| last.index >= state.first_index()) {
        let first = engine.first_index(key).map_err(io::Error::other)?.unwrap_or(last.index);
        if state.purged.is_some() && first > state.first_index() {
            let expected = state.first_index();
            return Err(io::Error::other(Hole { key, first, expected }));
        }
        state.start = first;
        let entry = decode_entry(last.bytes)?;
        if entry.log_id.index != last.index {
            return Err(io::Error::other("a log record is stored under the wrong index"));
        }
        state.last = Some(entry.log_id);
        state.sizes = LogSizes::recovered(first, last.index);
    }
    let next = state.next_index();
    state.tail.restart(next);
    Ok(state)
}
