//! The metadata backup of this node: a copy of the state of the meta service, and its generation, for a recovery (ADR 0035).

use crate::NodeError;
use isotherm_proto::internal::{KeptMetaCopy, MemberTable};
use isotherm_storage::{LogEngine, RocksLog, StorageError};
use isotherm_transport::MetaLink;
use parking_lot::Mutex;
use prost::Message;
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

/// The records of this node about the meta service.
pub struct MetaBackup {
    /// Weak, so that an open connection does not keep the log of a stopped node open.
    log: Weak<RocksLog>,
    copy: watch::Sender<Arc<KeptMetaCopy>>,
    served_at: Mutex<Instant>,
}

/// Generation and revision, by which copies are ordered.
pub fn revision_of(kept: &KeptMetaCopy) -> (u64, u64) {
    kept.copy.as_ref().map_or((0, 0), |copy| (copy.generation, copy.revision))
}

fn read<M: Message + Default>(log: &RocksLog, key: &str) -> Result<M, StorageError> {
    let bytes = log.node_state(key)?.unwrap_or_default();
    M::decode(&bytes[..])
        .map_err(|_| StorageError::corrupt("log", format!("malformed record {key:?} of the node")))
}

impl MetaBackup {
    /// Reads the records, and tells `meta` the generation that this node has adopted. Blocking.
    pub fn load(log: &Arc<RocksLog>, meta: &MetaLink) -> Result<Arc<Self>, NodeError> {
        meta.learn_members(read::<MemberTable>(log, GENERATION)?);
        let copy: KeptMetaCopy = read(log, COPY)?;
        Ok(Arc::new(Self {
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
        if revision_of(&copy) > revision_of(&self.copy()) {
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

    /// Returns when the first members of a generation are durable. The file of the members is only written some time later.
    pub async fn store_generation(&self, table: &MemberTable) -> Result<(), NodeError> {
        self.write(GENERATION, table.encode_to_vec()).await
    }

    /// Writes every new copy, until dropped. Heartbeats do not wait for that: a slow disk must not make the node look down.
    pub async fn keep(&self) -> Result<(), NodeError> {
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
}
