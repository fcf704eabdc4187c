//! Transfers leaderships to other nodes while the disk of this node does not respond (`disk_probe.rs`).
//!
//! A leader replicates its entries even while its own log is not synced, so that the followers have all of
//! them. When the disk stalls, the leader stops serving requests and transfers its leadership to the most
//! up-to-date follower on a node whose disk responds. From then on it refuses all requests at once: its own
//! consensus instance may be blocked by the disk and not know yet that it was replaced.

use super::replica_table::ReplicaTable;
use super::wait_until::wait_until;
use crate::context::{StoreContext, StoreMethod};
use crate::metrics as names;
use crate::replica::Replica;
use bytes::Bytes;
use futures::StreamExt;
use isotherm_raft::disk_probe::{
    CHECK_EVERY, HangTime, LoneStall, PROBE_TIMEOUT, RETRY_EVERY, end_process,
};
use isotherm_types::{NodeId, ReplicaDescriptor};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Leaderships that are transferred concurrently.
const AT_ONCE: usize = 64;

/// Watches the disk of a node.
pub struct StallWatch {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
}

impl StallWatch {
    /// Transfers the leaderships of `replicas` away when the disk stalls.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self { ctx: ctx.clone(), replicas: replicas.clone() }
    }

    /// Runs until the store stops.
    pub async fn run(self) {
        let stop = self.ctx.stop.clone();
        let (after, limit) = (self.ctx.tuning.stall_after, self.ctx.tuning.stall_limit);
        let (mut is_stalled, mut last_try) = (false, None::<Instant>);
        let (mut lone_stall, mut disk) =
            (LoneStall::default(), HangTime::new(self.ctx.log.clone()));
        while let Some(waited) = stop.run_until_cancelled(disk.next()).await {
            if waited < after {
                lone_stall.clear();
                if std::mem::take(&mut is_stalled) {
                    tracing::warn!("the disk responds again");
                    metrics::gauge!(names::DISK_STALLED).set(0.0);
                    self.replicas.all().iter().for_each(|r| r.serve_again());
                }
                continue;
            }
            if !std::mem::replace(&mut is_stalled, true) {
                let ms = waited.as_millis() as u64;
                tracing::error!(
                    ms,
                    "the disk does not respond: transferring leaderships to other nodes"
                );
                metrics::gauge!(names::DISK_STALLED).set(1.0);
            }
            if last_try.is_some_and(|last_try| last_try.elapsed() < RETRY_EVERY) {
                continue;
            }
            let Some((probed, healthy)) = stop.run_until_cancelled(self.probe_nodes()).await else {
                return;
            };
            if !healthy.is_empty() && disk.outlasts_others(after).await {
                let transfer = self.transfer_all_to(&healthy);
                if stop.run_until_cancelled(transfer).await.is_none() {
                    return;
                }
            }
            let waited = disk.now();
            let probed = (probed, healthy.len());
            if !limit.is_zero() && lone_stall.observe(probed, waited, limit, Instant::now()) {
                end_process(waited);
            }
            last_try = Some(Instant::now());
        }
    }

    /// Probes the disks of all nodes that share a range with this one. Returns the number of these nodes, and
    /// those whose disk responds.
    async fn probe_nodes(&self) -> (usize, BTreeSet<NodeId>) {
        let mut nodes = BTreeMap::new();
        for replica in self.replicas.all() {
            for other in replica.descriptor().voters().filter(|v| v.node != self.ctx.node) {
                let header = StoreMethod::Probe.between(replica.range, replica.id, other.id);
                nodes.entry(other.node).or_insert(header);
            }
        }
        let probed = nodes.len();
        let probe = |(node, header)| async move {
            let probed = self.ctx.sender.call(node, header, Bytes::new(), PROBE_TIMEOUT);
            probed.await.is_ok().then_some(node)
        };
        let responses =
            futures::stream::iter(nodes.into_iter().map(probe)).buffer_unordered(AT_ONCE);
        (probed, responses.filter_map(futures::future::ready).collect().await)
    }

    async fn transfer_all_to(&self, healthy: &BTreeSet<NodeId>) {
        let is_led = |r: &Arc<Replica>| r.status().is_leader && !r.has_yielded();
        let mut led: Vec<_> = self.replicas.all().into_iter().filter(is_led).collect();
        // Ranges in use come first.
        led.sort_by_key(|r| !r.hibernation().is_awake());
        let transfers = led.into_iter().map(|replica| async move {
            let range = replica.range;
            if !self.transfer_to(replica, healthy).await {
                tracing::debug!(range_id = %range, "cannot transfer a leadership away from the stalled disk");
            }
        });
        futures::stream::iter(transfers).buffer_unordered(AT_ONCE).collect::<Vec<()>>().await;
    }

    /// Transfers the leadership to the most up-to-date follower on a healthy node. Returns whether the
    /// follower was ordered to take over.
    async fn transfer_to(&self, replica: Arc<Replica>, healthy: &BTreeSet<NodeId>) -> bool {
        let Some(instance) = replica.instance() else { return false };
        let successor =
            replica.quickest_successor(&instance, |voter| healthy.contains(&voter.node));
        let Some(target) = successor else { return false };
        // From here on the leader proposes nothing, so that a follower can catch up. It resumes if no
        // follower does.
        let guard = replica.yield_leadership();
        replica.touch();
        let timeout = Duration::from_millis(self.ctx.timing.election_max_ms);
        if !wait_until(timeout, || instance.is_caught_up(target.id)).await {
            return false;
        }
        let term = instance.term();
        if !replica.hand_over(&instance, term, target.id).await {
            return false;
        }
        guard.commit();
        tracing::info!(range_id = %replica.range, to = %target.id, "leadership transferred away from the stalled disk");
        // The local instance does not notice the new leader while it waits for the disk, so the target is
        // queried.
        ensure_takeover(&replica, term, &target, timeout).await;
        true
    }
}

/// Orders `target` to campaign if it does not lead in time: openraft sends its transfer message only once.
async fn ensure_takeover(
    replica: &Replica,
    term: u64,
    target: &ReplicaDescriptor,
    timeout: Duration,
) {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        if replica.is_led_by(target).await {
            return;
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
    replica.order_campaign(term, target.id).await;
}
