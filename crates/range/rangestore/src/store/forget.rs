//! Removes the deduplication records of ranges that are no longer written to.
//!
//! The results that a range keeps depend only on its log entries (`state/session_memory.rs`), so that all
//! replicas respond to a retry in the same way: results expire when a newer entry is applied. An idle range
//! would therefore keep the results of its last minute in memory and on disk for ever, and load them at every
//! start. Once they are older than the retention time, the leader writes one entry without operations. Every
//! replica applies it like any other entry and drops the old results.
//!
//! To ensure correctness: a clock of this node measures the idle time, and only decides when the entry is
//! proposed. The timestamp of the entry decides which results are dropped.

use super::Store;
use crate::context::RangeError;
use crate::metrics as names;
use crate::replica::Replica;
use futures::StreamExt;
use isotherm_rangestate::command::WriteRequest;
use isotherm_types::{RangeId, SessionId, Timestamp, WriteId};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An idle range may keep this many results: they need less memory than the rest of a replica.
const DEDUP_IDLE_MAX: usize = 16;
/// Ranges that are processed concurrently: each one writes an entry, and wakes if it hibernates.
const AT_ONCE: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(5);

/// For each range, the timestamp of its newest result and the time at which this node first saw it.
type Newest = HashMap<RangeId, (Timestamp, Instant)>;

/// Has the leaders on a node drop the old results of idle ranges.
pub struct Forgetter {
    /// Takes the entries, like those of a client.
    store: Arc<Store>,
    newest: Newest,
}

impl Forgetter {
    /// Drops the results of ranges that `store` leads.
    pub fn new(store: &Arc<Store>) -> Self {
        Self { store: store.clone(), newest: Newest::new() }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.store.ctx.stop.clone();
        let retention = self.store.ctx.tuning.session_retention;
        let interval = (retention / 4).clamp(Duration::from_millis(100), Duration::from_secs(10));
        while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
            let due = self.due_to_forget(retention);
            stop.run_until_cancelled(write_nothing(&self.store, due)).await;
        }
    }

    /// The leaders on this node that remember many results, none of them new.
    fn due_to_forget(&mut self, retention: Duration) -> Vec<Arc<Replica>> {
        let (mut due, mut records) = (Vec::new(), 0);
        let (store, newest) = (&self.store, &mut self.newest);
        let replicas = store.all();
        newest.retain(|range, _| store.replica(*range).is_some());
        for replica in replicas {
            // A replica that is applying an entry is not idle.
            let Some((count, at)) = replica.dedup_records() else { continue };
            records += count;
            if count <= DEDUP_IDLE_MAX {
                newest.remove(&replica.range);
                continue;
            }
            let known = newest.entry(replica.range).or_insert((at, Instant::now()));
            if known.0 != at {
                *known = (at, Instant::now());
            }
            let leads = replica.leadership().is_some();
            if known.1.elapsed() >= retention && leads && !replica.is_frozen() {
                due.push(replica);
            }
        }
        metrics::gauge!(names::DEDUP_RECORDS).set(records as f64);
        due
    }
}

/// Writes an entry without operations to each of the `leaders`, as far as they accept it.
pub(super) async fn write_nothing(store: &Store, leaders: Vec<Arc<Replica>>) {
    // Collected, so that no closure is a part of this future, which has to be `Send`.
    let writes: Vec<_> =
        leaders.into_iter().map(|replica| forget_results(store, replica)).collect();
    futures::stream::iter(writes).buffer_unordered(AT_ONCE).collect::<Vec<()>>().await;
}

/// Makes a range drop the results that are older than its retention time.
async fn forget_results(store: &Store, replica: Arc<Replica>) {
    let forgotten = async {
        let issued_at = store.ctx.oracle.timestamp().await?;
        // No client uses this session, and no two of these writes have the same number.
        let session = SessionId { issuer: 0, number: 0 };
        let id = WriteId { session, seq: issued_at.get(), lowest_outstanding_seq: 0, issued_at };
        let version = replica.descriptor().epoch.version;
        let nothing = WriteRequest { id, ops: Vec::new(), mark: Default::default() };
        store.write(replica.range, version, nothing, TIMEOUT).await?;
        Ok::<(), RangeError>(())
    };
    if let Err(error) = forgotten.await {
        // The next round tries again.
        tracing::debug!(range_id = %replica.range, error = %error, "cannot drop the old results of an idle range yet");
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::context::{RangeError, StoreTuning, TimestampSource};
    use crate::testing::Cluster;
    use isotherm_rangestate::command::WriteRequest;
    use isotherm_types::request::Write;
    use isotherm_types::{RangeId, WriteId};
    use std::time::{Duration, Instant};

    const R: RangeId = RangeId(1);

    fn record_count(cluster: &Cluster, node: u64) -> usize {
        cluster.store(node).replica(R).unwrap().lock_state().sessions.count()
    }

    async fn wait_until_forgotten(cluster: &Cluster, nodes: &[u64]) {
        let deadline = Instant::now() + Duration::from_secs(20);
        loop {
            let left: Vec<_> = nodes.iter().map(|node| record_count(cluster, *node)).collect();
            if left.iter().all(|left| *left <= super::DEDUP_IDLE_MAX) {
                return;
            }
            assert!(Instant::now() < deadline, "{left:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// As after an import: the writes end, and the range hibernates.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn idle_range_drops_old_results_on_all_replicas() {
        let tuning = StoreTuning {
            session_retention: Duration::from_secs(1),
            hibernate_after: Duration::from_millis(300),
            ..StoreTuning::default()
        };
        let mut cluster = Cluster::start(3, tuning).await;
        cluster.seed(&[("", "")]).await;
        let incr = || vec![Write::Incr { key: "n".into(), by: 1 }];
        let issued_at = cluster.oracle.timestamp().await.unwrap();
        let first = WriteId { issued_at, ..cluster.write_id() };
        cluster.write_as(first, incr()).await;
        for _ in 0..200 {
            cluster.write_as(WriteId { issued_at, ..cluster.write_id() }, incr()).await;
        }
        assert!(record_count(&cluster, cluster.leader(R).await) > 200);
        cluster.oracle.skip_ms(60_000);
        wait_until_forgotten(&cluster, &[1, 2, 3]).await;
        // A retry of a forgotten write is refused and not evaluated again.
        let leader = cluster.leader(R).await;
        let again = WriteRequest::new(first, incr());
        let wait = Duration::from_secs(5);
        let response = cluster.store(leader).write(R, 1, again, wait).await;
        assert_eq!(response, Err(RangeError::Expired));
        assert_eq!(cluster.get("n").await.unwrap(), "201");
        cluster.assert_replicas_agree("n").await;
        // The old results are not loaded at the next start.
        cluster.crash_node(leader).await;
        cluster.start_node(leader).await;
        wait_until_forgotten(&cluster, &[leader]).await;
        cluster.stop().await;
    }
}
