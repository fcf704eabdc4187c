//! The scrub: reads all data regularly, to find damaged blocks while other replicas are still intact.
//!
//! Damage of a block is noticed only when the block is read. All rows of every replica are therefore read
//! once in [`StoreTuning::scrub_interval`], with the checksums of their blocks, at a limited rate. Damaged
//! replicas are removed and rebuilt (`replica/damage/mod.rs`). The time of the last complete scrub and the position of
//! a running one are synced in the log engine, so that a node that restarts often is scrubbed, too.
//!
//! [`StoreTuning::scrub_interval`]: crate::context::StoreTuning

use super::replica_table::ReplicaTable;
use crate::context::StoreContext;
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_codec as codec;
use isotherm_pacer::Class;
use isotherm_storage::StorageError;
use isotherm_types::Key;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Bytes per job of the pacer. The rate limit spares the disk, whose time the pacer does not see.
const SLICE_BYTES: u64 = 1 << 20;
/// The first scrub starts at a random time within this fraction of the interval, so that it does not compete
/// with the work after a start and does not run on all nodes at once.
const FIRST_PART: u32 = 24;
/// Interval between two checks whether a scrub is due.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Name of the record with the time of the last complete scrub.
const RECORD: &str = "scrubbed-ms";
/// Name of the record with the [`ScrubPosition`], and the least time between two of its syncs.
const POSITION_RECORD: &str = "scrub-position";
const POSITION_PAUSE: Duration = Duration::from_secs(1);

/// How far the last scrub that began has come.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ScrubPosition {
    begun_ms: u64,
    /// The replicas below this key are done.
    next: Key,
}

fn now_ms() -> u64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)
}

/// The result of the scrub of one replica.
pub struct Scrubbed {
    bytes: u64,
    /// Whether all rows were read without an error.
    pub is_complete: bool,
}

/// Scrubs all replicas of a node.
pub struct Scrubber {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
}

impl Scrubber {
    /// Scrubs the `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self { ctx: ctx.clone(), replicas: replicas.clone() }
    }

    /// Runs until the store stops.
    pub async fn run(self) {
        let interval = self.ctx.tuning.scrub_interval;
        if interval.is_zero() {
            return;
        }
        let stop = self.ctx.stop.clone();
        let mut first = (interval / FIRST_PART).mul_f64(fastrand::f64());
        let interval_ms = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        let mut due_ms = match self.scrubbed_ms() {
            Ok(Some(last)) => last.saturating_add(interval_ms).min(now_ms() + interval_ms),
            Ok(None) | Err(_) => 0,
        };
        let mut interrupted = self.interrupted();
        if interrupted.is_some() {
            (due_ms, first) = (0, first.min(CHECK_INTERVAL));
        }
        due_ms = due_ms.max(now_ms() + u64::try_from(first.as_millis()).unwrap_or(0));
        loop {
            while now_ms() < due_ms {
                let left =
                    Duration::from_millis(due_ms.saturating_sub(now_ms())).min(CHECK_INTERVAL);
                if stop.run_until_cancelled(tokio::time::sleep(left)).await.is_none() {
                    return;
                }
            }
            let anew = || ScrubPosition { begun_ms: now_ms(), next: Key::new() };
            let position = interrupted.take().unwrap_or_else(anew);
            let begun_ms = position.begun_ms.min(now_ms());
            if stop.run_until_cancelled(self.scrub_from(position)).await.is_none() {
                return;
            }
            due_ms = begun_ms.saturating_add(interval_ms).max(now_ms() + 1);
        }
    }

    fn scrubbed_ms(&self) -> Result<Option<u64>, StorageError> {
        let record = self.ctx.log.node_state(RECORD)?;
        Ok(record.map(|bytes| codec::decode(&bytes)).transpose()?)
    }

    /// The position of a scrub that has not ended. Without a readable one, the next scrub begins at the first key.
    pub(super) fn interrupted(&self) -> Option<ScrubPosition> {
        let bytes = self.ctx.log.node_state(POSITION_RECORD).ok()??;
        let position: ScrubPosition = codec::decode(&bytes).ok()?;
        (Some(position.begun_ms) > self.scrubbed_ms().ok()?).then_some(position)
    }

    async fn record(&self, name: &'static str, bytes: Vec<u8>) {
        let log = self.ctx.log.clone();
        if let Ok(Err(error)) =
            isotherm_task::blocking(move || log.put_node_state(name, bytes)).await
        {
            tracing::warn!(%error, "cannot record the progress of the scrub");
        }
    }

    /// Scrubs every replica from `position` on, in the order of their keys. Returns their number.
    pub(super) async fn scrub_from(&self, mut position: ScrubPosition) -> u64 {
        let (mut bytes, mut ranges, mut damaged) = (0, 0u64, 0u64);
        let mut left = self.replicas.select(|r| r.descriptor().span.is_before_end(&position.next));
        left.sort_by_cached_key(|replica| replica.descriptor().span.start().clone());
        let mut recorded: Option<Instant> = None;
        for replica in left {
            if recorded.is_none_or(|at| at.elapsed() >= POSITION_PAUSE) {
                position.next = replica.descriptor().span.start().clone();
                self.record(POSITION_RECORD, codec::encode(&position)).await;
                recorded = Some(Instant::now());
            }
            // The replica was removed in the meantime.
            if replica.is_ending() || replica.is_retired() {
                continue;
            }
            bytes += self.scrub(&replica).await.bytes;
            ranges += 1;
            damaged += u64::from(replica.is_damaged());
        }
        let done_ms = now_ms();
        metrics::gauge!(names::SCRUB_COMPLETED_TIMESTAMP_SECONDS).set(done_ms as f64 / 1000.0);
        metrics::gauge!(names::SCRUB_DAMAGED_REPLICAS).set(damaged as f64);
        tracing::info!(ranges, bytes, damaged, "scrub completed");
        self.record(RECORD, codec::encode(&done_ms.max(position.begun_ms))).await;
        ranges
    }

    /// Scrubs one replica.
    pub async fn scrub(&self, replica: &Arc<Replica>) -> Scrubbed {
        let (mut position, mut sum) = (None, 0);
        loop {
            let (data, span) = (self.ctx.data.clone(), replica.descriptor().span.clone());
            let from = position.take();
            let read = move || data.verify(&span, from, SLICE_BYTES);
            let Ok(read) = self.ctx.pacer.account(Class::Scrubs).run(read).await else {
                return Scrubbed { bytes: sum, is_complete: false };
            };
            let (bytes, next) = match read {
                Ok(read) => read,
                Err(error) => {
                    replica.disk_failed(&error);
                    return Scrubbed { bytes: sum, is_complete: false };
                }
            };
            sum += bytes;
            metrics::counter!(names::SCRUB_BYTES).increment(bytes);
            if next.is_none() || replica.is_ending() {
                return Scrubbed { bytes: sum, is_complete: next.is_none() };
            }
            position = next;
            let rate = self.ctx.tuning.scrub_bytes_per_second.max(1);
            tokio::time::sleep(Duration::from_secs_f64(bytes as f64 / rate as f64)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn scrub_continues_after_a_restart() {
        // The first range takes longer than the pause between two records, and the second one does not end in time.
        let tuning = StoreTuning {
            scrub_interval: Duration::ZERO,
            scrub_bytes_per_second: SLICE_BYTES,
            ..StoreTuning::default()
        };
        let mut cluster = Cluster::start(1, tuning).await;
        cluster.seed(&[("", "g"), ("g", "m"), ("m", "")]).await;
        for key in ["a1", "a2", "a3", "h1", "h2", "h3", "h4", "h5"] {
            cluster.write(vec![put(key, &"v".repeat(600_000))]).await;
        }
        let scrubber =
            |cluster: &Cluster| Scrubber::new(&cluster.store(1).ctx, &cluster.store(1).replicas);
        {
            let scrubber = scrubber(&cluster);
            let has_advanced = || scrubber.interrupted().is_some_and(|at| at.next == "g");
            tokio::select! {
                _ = scrubber.scrub_from(ScrubPosition { begun_ms: now_ms(), next: Key::new() }) => panic!("it has ended"),
                () = cluster.wait_for("the first range is done", has_advanced) => {}
            }
        }
        cluster.stop_node(1).await;
        cluster.start_node(1).await;
        let scrubber = scrubber(&cluster);
        assert_eq!(scrubber.scrub_from(scrubber.interrupted().unwrap()).await, 2);
        assert!(scrubber.interrupted().is_none());
        drop(scrubber);
        cluster.stop().await;
    }
}
