//! The applied state of a member: the state machine, its last applied entry and its snapshot on disk.

use crate::entry_codec::{decode_message, encode_message};
use crate::types::{Entry, EntryPayload, LogId, Reply, SnapshotMeta, StoredMembership};
use bytes::Bytes;
use isotherm_storage::{LogEngine, LogOp, ReplicaKey, StateKind};
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// A state machine that is kept in memory.
///
/// `apply` must be deterministic: its result depends only on the state and the arguments, not on a clock,
/// randomness or the environment. `restore(snapshot())` must give the same state.
pub trait StateMachine: Send + Sync + 'static {
    /// Applies one command and returns the reply for its proposer.
    fn apply(&mut self, term: u64, index: u64, command: &[u8]) -> Vec<u8>;

    /// Encodes the whole state.
    fn snapshot(&self) -> Vec<u8>;

    /// Replaces the whole state. On an error the state is unchanged.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String>;
}

/// Stored form of a snapshot.
#[derive(Serialize, Deserialize)]
pub struct Saved {
    /// Last log id and membership of the snapshot.
    pub meta: SnapshotMeta,
    /// Output of [`StateMachine::snapshot`].
    pub state: Bytes,
}

struct Progress {
    /// Generation of the only instance that may change the state.
    generation: u64,
    log_id: Option<LogId>,
    membership: StoredMembership,
    saved: Option<(SnapshotMeta, Bytes)>,
}

/// The applied state. Every change runs under one lock, checks the generation of its instance and continues
/// at the last applied entry.
pub(super) struct Applied<M> {
    state_machine: Arc<RwLock<M>>,
    engine: Arc<dyn LogEngine>,
    key: ReplicaKey,
    /// Snapshot of the initial state, for an instance that restarts without a snapshot on disk.
    initial: Vec<u8>,
    progress: Mutex<Progress>,
    index: watch::Sender<u64>,
}

impl<M: StateMachine> Applied<M> {
    /// `state_machine` must be in its initial state.
    pub(super) fn new(
        state_machine: Arc<RwLock<M>>,
        engine: Arc<dyn LogEngine>,
        key: ReplicaKey,
    ) -> Self {
        let initial = state_machine.read().snapshot();
        let progress = Progress {
            generation: 0,
            log_id: None,
            membership: StoredMembership::default(),
            saved: None,
        };
        let (progress, index) = (Mutex::new(progress), watch::Sender::new(0));
        Self { state_machine, engine, key, initial, progress, index }
    }

    pub(super) fn state_machine(&self) -> &Arc<RwLock<M>> {
        &self.state_machine
    }

    /// Index of the last applied entry.
    pub(super) fn index(&self) -> watch::Receiver<u64> {
        self.index.subscribe()
    }

    /// Makes the instance `generation` the only one that may change the state.
    pub(super) fn set_owner(&self, generation: u64) {
        self.progress.lock().generation = generation;
    }

    /// Id of the last applied entry, and the last applied membership.
    pub(super) fn last_applied(&self) -> (Option<LogId>, StoredMembership) {
        let progress = self.progress.lock();
        (progress.log_id, progress.membership.clone())
    }

    /// The snapshot on disk.
    pub(super) fn saved(&self) -> Option<(SnapshotMeta, Bytes)> {
        self.progress.lock().saved.clone()
    }

    /// Restores the snapshot on disk, or the initial state if there is none. Blocking.
    pub(super) fn load(&self) -> io::Result<()> {
        let bytes =
            self.engine.state(self.key, StateKind::StateMachine).map_err(io::Error::other)?;
        let saved = match bytes {
            Some(bytes) => Some(decode_message::<Saved>(&bytes)?),
            None => None,
        };
        let mut progress = self.progress.lock();
        let state = saved.as_ref().map_or(&self.initial[..], |saved| &saved.state);
        self.state_machine.write().restore(state).map_err(io::Error::other)?;
        let meta = saved.as_ref().map(|saved| saved.meta.clone()).unwrap_or_default();
        progress.log_id = meta.last_log_id;
        progress.membership = meta.last_membership;
        progress.saved = saved.map(|saved| (saved.meta, saved.state));
        self.index.send_replace(progress.log_id.map_or(0, |id| id.index));
        Ok(())
    }

    fn check_owner(&self, progress: &Progress, generation: u64) -> io::Result<()> {
        if progress.generation == generation {
            return Ok(());
        }
        let newest = progress.generation;
        Err(io::Error::other(format!("instance {generation} was replaced by {newest}")))
    }

    /// Applies `entries` in order. Returns one reply per entry.
    pub(super) fn apply(&self, generation: u64, entries: Vec<Entry>) -> io::Result<Vec<Reply>> {
        let mut progress = self.progress.lock();
        self.check_owner(&progress, generation)?;
        let mut replies = Vec::with_capacity(entries.len());
        let mut state_machine = self.state_machine.write();
        for Entry { log_id, payload } in entries {
            let expected = progress.log_id.map_or(0, |id| id.index + 1);
            if log_id.index != expected {
                let index = log_id.index;
                return Err(io::Error::other(format!("expected entry {expected}, got {index}")));
            }
            let reply = match payload {
                EntryPayload::Blank => Reply::default(),
                EntryPayload::Membership(membership) => {
                    progress.membership = StoredMembership::new(Some(log_id), membership);
                    Reply::default()
                }
                EntryPayload::Normal(command) => {
                    let term = log_id.leader_id.term;
                    Reply::new(state_machine.apply(term, log_id.index, &command.0))
                }
            };
            progress.log_id = Some(log_id);
            replies.push(reply);
        }
        drop(state_machine);
        self.index.send_replace(progress.log_id.map_or(0, |id| id.index));
        Ok(replies)
    }

    /// Writes a snapshot of the current state to the log engine. It is synced when this returns.
    pub(super) async fn save(&self, generation: u64) -> io::Result<(SnapshotMeta, Bytes)> {
        let (meta, state, synced) = {
            let progress = self.progress.lock();
            self.check_owner(&progress, generation)?;
            let state = Bytes::from(self.state_machine.read().snapshot());
            let (last_log_id, last_membership) = (progress.log_id, progress.membership.clone());
            let meta = SnapshotMeta { last_log_id, last_membership };
            let synced = self.submit_saved(meta.clone(), state.clone());
            (meta, state, synced)
        };
        wait_for(synced).await?;
        let mut progress = self.progress.lock();
        self.check_owner(&progress, generation)?;
        let known = progress.saved.as_ref().and_then(|(meta, _)| meta.last_log_id);
        if meta.last_log_id >= known {
            progress.saved = Some((meta.clone(), state.clone()));
        }
        Ok((meta, state))
    }

    /// Installs a snapshot of the leader. It is synced when this returns.
    pub(super) async fn install(
        &self,
        generation: u64,
        meta: SnapshotMeta,
        state: Bytes,
    ) -> io::Result<()> {
        let synced = {
            let mut progress = self.progress.lock();
            self.check_owner(&progress, generation)?;
            self.state_machine.write().restore(&state).map_err(io::Error::other)?;
            progress.log_id = meta.last_log_id;
            progress.membership = meta.last_membership.clone();
            progress.saved = Some((meta.clone(), state.clone()));
            // Submitted under the lock: a rebuild that increments the generation afterwards waits for this
            // write at its barrier.
            self.submit_saved(meta, state)
        };
        wait_for(synced).await?;
        // Published only after the sync, so that no reader acts on a state that a crash would undo.
        self.index.send_replace(self.progress.lock().log_id.map_or(0, |id| id.index));
        Ok(())
    }

    fn submit_saved(&self, meta: SnapshotMeta, state: Bytes) -> Synced {
        let (sender, synced) = oneshot::channel();
        self.engine.submit(LogOp::PutState {
            replica: self.key,
            kind: StateKind::StateMachine,
            bytes: encode_message(&Saved { meta, state }),
            done: Box::new(move |result| {
                // The receiver is dropped when the instance is stopped.
                let _ = sender.send(result.map_err(io::Error::other));
            }),
        });
        synced
    }
}

type Synced = oneshot::Receiver<io::Result<()>>;

async fn wait_for(synced: Synced) -> io::Result<()> {
    synced.await.map_err(|_| io::Error::other("the log engine has stopped"))?
}
