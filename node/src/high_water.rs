//! What this node knows of the ids and timestamps that were issued, for a meta service that starts from an older copy of
//! its state (ADR 0029).

use crate::NodeError;
use crate::log_check::{numbers, record};
use isotherm_storage::{DataDir, LogEngine, RocksLog};
use isotherm_types::limits::TIMESTAMP_WINDOW;
use isotherm_types::{HighWater, Incarnation, NodeId, RangeId, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// Key of the log record with the four marks. Another layout needs another key.
const RECORD: &str = "high-water";

/// The marks of this node, and the highest timestamp that it has received. Clones share them.
#[derive(Clone)]
pub struct HighWaterRecord(watch::Sender<HighWater>, Arc<AtomicU64>);

impl HighWaterRecord {
    /// Reads the record, and adds what the directory proves: the record may be older, or missing. Blocking.
    pub fn load(log: &RocksLog, dir: &DataDir) -> Result<Self, NodeError> {
        let [range, node, incarnation, timestamp] = numbers(log, RECORD)?.unwrap_or_default();
        let recorded = HighWater {
            range: RangeId(range),
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
            timestamp: Timestamp(timestamp),
        };
        let ranges = log.replicas()?.into_iter().map(|key| HighWater::of_range(key.range));
        let peers = dir.last_start()?.into_iter().flat_map(|last| last.peers);
        let peers = peers.map(|peer| HighWater::of_start(peer.node, peer.incarnation));
        Ok(Self(
            watch::Sender::new(ranges.chain(peers).fold(recorded, HighWater::join)),
            Arc::default(),
        ))
    }

    pub fn get(&self) -> HighWater {
        *self.0.borrow()
    }

    /// Timestamps may arrive while heartbeats fail. They are no part of the marks, which a leader compares with earlier windows.
    pub fn note_received(&self, timestamp: Timestamp) {
        self.1.fetch_max(timestamp.get(), Ordering::SeqCst);
    }

    /// The marks for a recovery of the meta service.
    pub fn with_received(&self) -> HighWater {
        let timestamp = Timestamp(self.1.load(Ordering::SeqCst));
        self.get().join(HighWater { timestamp, ..HighWater::default() })
    }

    /// A Unix time that the oracle has reached. The mark is the end of its window, which lies ahead.
    pub fn reached_ms(&self) -> u64 {
        let window_ms = TIMESTAMP_WINDOW.as_secs() * 1000;
        let allocated_ms = self.get().timestamp.physical_ms().saturating_sub(window_ms);
        allocated_ms.max(Timestamp(self.1.load(Ordering::SeqCst)).physical_ms())
    }

    pub fn raise(&self, to: HighWater) {
        self.0.send_if_modified(|marks| to.exceeds(std::mem::replace(marks, marks.join(to))));
    }

    /// Writes every change, until dropped. Heartbeats do not wait for that: a slow disk must not make the node look down.
    pub async fn keep_in(&self, log: &Arc<RocksLog>) -> Result<(), NodeError> {
        let mut changes = self.0.subscribe();
        while changes.changed().await.is_ok() {
            let HighWater { range, node, incarnation, timestamp } = *changes.borrow_and_update();
            record(log, RECORD, [range.get(), node.get(), incarnation.get(), timestamp.get()])
                .await?;
        }
        Ok(())
    }
}
