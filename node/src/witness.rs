//! What this node keeps for a recovery of the meta service: a copy of its state, and its generation (ADR 0035).

use crate::NodeError;
use crate::registration::StartRecord;
use futures::future::join_all;
use isotherm_proto::internal::{KeptMetaCopy, MetaGeneration};
use isotherm_storage::{LogEngine, RocksLog, StorageError};
use isotherm_transport::Generation;
use isotherm_types::ClusterId;
use parking_lot::Mutex;
use prost::Message;
use std::convert::Infallible;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Keys of the log records. Another layout needs another key.
const COPY: &str = "meta-copy";
const GENERATION: &str = "meta-generation";
/// The copy is written as a whole. This rate keeps a large catalog that changes often from delaying the logs of ranges.
const COPY_BYTES_PER_MS: usize = 1024;
/// Without a response to a heartbeat for this long, the node counts as having no meta service.
const SERVED_WITHIN: Duration = Duration::from_secs(2);
const ASK_EVERY: Duration = Duration::from_secs(1);
/// Nodes that are asked at a time.
const ASKED_MAX: usize = 3;

/// The records of this node about the meta service.
pub struct Witness {
    pub generation: Generation,
    /// Weak, so that an open connection does not keep the log of a stopped node open.
    log: Weak<RocksLog>,
    copy: watch::Sender<Arc<KeptMetaCopy>>,
    /// Locked while the generation is written, so that an older one does not overtake it.
    stored: tokio::sync::Mutex<MetaGeneration>,
    served_at: Mutex<Instant>,
}

/// Generation and revision, by which copies are ordered.
pub fn revision_of(kept: &KeptMetaCopy) -> (u64, u64) {
    kept.copy.as_ref().map_or((0, 0), |copy| (copy.generation, copy.revision))
}

fn read<M: Message + Default>(log: &RocksLog, key: &str) -> Result<M, StorageError> {
    let bytes = log.node_state(key)?.unwrap_or_default();
    M::decode(&bytes[..]).map_err(|_| StorageError::corrupt("log", format!("malformed record {key:?} of the node")))
}

impl Witness {
    /// Reads the records, and tells `generation` the stored one. Blocking.
    pub fn load(log: &Arc<RocksLog>, generation: Generation) -> Result<Arc<Self>, NodeError> {
        let stored: MetaGeneration = read(log, GENERATION)?;
        let copy: KeptMetaCopy = read(log, COPY)?;
        generation.learn(stored.number, &stored.addresses);
        Ok(Arc::new(Self {
            stored: tokio::sync::Mutex::new(generation.get()),
            generation,
            log: Arc::downgrade(log),
            copy: watch::Sender::new(Arc::new(copy)),
            served_at: Mutex::new(Instant::now()),
        }))
    }

    pub fn copy(&self) -> Arc<KeptMetaCopy> {
        self.copy.borrow().clone()
    }

    /// Keeps `copy` if it is newer: a leader that was deposed may still send an older one.
    pub fn offer(&self, copy: KeptMetaCopy) {
        let revision = revision_of(&copy);
        self.generation.learn(revision.0, &[]);
        if revision > revision_of(&self.copy()) {
            self.copy.send_replace(Arc::new(copy));
        }
    }

    /// Notes a response to a heartbeat.
    pub fn note_served(&self) {
        *self.served_at.lock() = Instant::now();
    }

    /// Time since the last response to a heartbeat, or since the start.
    pub fn silence(&self) -> Duration {
        self.served_at.lock().elapsed()
    }

    pub fn is_served(&self) -> bool {
        self.silence() < SERVED_WITHIN
    }

    /// Returns when the generation is durable.
    pub async fn store_generation(&self) -> Result<(), NodeError> {
        let mut stored = self.stored.lock().await;
        let known = self.generation.get();
        if known != *stored {
            self.write(GENERATION, known.encode_to_vec()).await?;
            tracing::info!(generation = known.number, members = ?known.addresses, "following a recovered meta service");
            *stored = known;
        }
        Ok(())
    }

    /// Writes every change, until dropped. Heartbeats do not wait for that: a slow disk must not make the node look down.
    pub async fn keep(&self) -> Result<(), NodeError> {
        tokio::try_join!(self.keep_generation(), self.keep_copy()).map(|_| ())
    }

    async fn keep_generation(&self) -> Result<(), NodeError> {
        let mut changes = self.generation.subscribe();
        changes.mark_changed();
        while changes.changed().await.is_ok() {
            self.store_generation().await?;
        }
        Ok(())
    }

    async fn keep_copy(&self) -> Result<(), NodeError> {
        let mut changes = self.copy.subscribe();
        while changes.changed().await.is_ok() {
            let bytes = self.copy().encode_to_vec();
            let pause = Duration::from_millis((bytes.len() / COPY_BYTES_PER_MS) as u64);
            self.write(COPY, bytes).await?;
            tokio::time::sleep(pause).await;
        }
        Ok(())
    }

    async fn write(&self, key: &'static str, bytes: Vec<u8>) -> Result<(), NodeError> {
        let log = self.log.upgrade().ok_or(StorageError::Closed)?;
        let written = isotherm_task::blocking(move || log.put_node_state(key, bytes)).await;
        Ok(written.map_err(|e| NodeError::Serve(e.to_string()))??)
    }

    /// Asks other nodes for a recovery that this one has missed, until dropped: while no meta service responds, and once
    /// in any case, because the one that responds may be superseded.
    pub async fn ask_peers(&self, cluster: ClusterId, record: &StartRecord) -> Infallible {
        let mut asked = 0;
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            if asked > 0 && self.is_served() {
                continue;
            }
            let peers = record.witnesses();
            let mut requests = Vec::new();
            for n in 0..ASKED_MAX.min(peers.len()) {
                requests.push(self.generation.compare_with(cluster, &peers[(asked + n) % peers.len()]));
            }
            join_all(requests).await;
            asked += ASKED_MAX;
        }
    }
}
