//! Holds requests during elections, so that clients need not poll for their end.
//!
//! A held request has not begun: it is not queued, it is not in `Pending`, and no read waits for it. Afterwards it takes
//! the usual path, which serves, redirects or refuses it. So holding changes when a request runs, and no rule.

use super::Store;
use super::leader_search::{LeaderSearches, names_a_leader, serves};
use crate::context::FreeSpace;
use crate::replica::Replica;
use isotherm_types::{NodeId, RangeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Longest time that a request is held.
const HOLD_MAX: Duration = Duration::from_secs(2);
/// The end of a timeout in which nothing is held. A refusal that came too late would leave the outcome unknown.
const RESPONSE_TIME: Duration = Duration::from_millis(200);
/// Most bytes of held requests on a node. Further ones are not held, so that ranges with a leader keep their share.
const HELD_BYTES_MAX: usize = 8 << 20;
/// What a request counts beside its keys and values.
const REQUEST_BYTES: usize = 2 << 10;
/// Pause between two looks at an election.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Requests to one range that are held together.
#[derive(Debug, Clone, Copy)]
pub struct HeldRequests {
    /// Their number.
    pub count: usize,
    /// Size of their keys and values.
    pub bytes: usize,
    /// Whether they are writes, which also wait for an election of the meta service.
    pub are_writes: bool,
}

/// What the held requests of a node share.
pub(super) struct Holds {
    bytes: Semaphore,
    searches: Arc<LeaderSearches>,
    vain_redirects: AtomicU64,
}

impl Default for Holds {
    fn default() -> Self {
        Self {
            bytes: Semaphore::new(HELD_BYTES_MAX),
            searches: Arc::default(),
            vain_redirects: AtomicU64::new(0),
        }
    }
}

/// How long a request with this `timeout` may be held.
fn hold_limit(timeout: Duration) -> Duration {
    (timeout.saturating_sub(RESPONSE_TIME) * 3 / 4).min(HOLD_MAX)
}

impl Store {
    /// Whether this node executes the requests for `range` now, and neither holds nor redirects them.
    pub fn serves(&self, range: RangeId) -> bool {
        self.replica(range).is_some_and(|replica| serves(&replica))
    }

    /// Waits, for a part of `timeout`, until this node can serve `requests` or name a leader of `range` that responds.
    /// Returns the rest of `timeout`.
    pub async fn hold(
        &self,
        range: RangeId,
        requests: HeldRequests,
        timeout: Duration,
    ) -> Duration {
        let Some(replica) = self.replica(range) else { return timeout };
        let lacks_timestamps = requests.are_writes && self.ctx.oracle.may_be_electing();
        if serves(&replica) && !lacks_timestamps {
            return timeout;
        }
        let (began, limit) = (Instant::now(), hold_limit(timeout));
        if limit.is_zero() || !self.follows_elections(&replica) {
            return timeout;
        }
        let bytes = u32::try_from(requests.bytes + requests.count * REQUEST_BYTES);
        let Some(_held) = bytes.ok().and_then(|n| self.holds.bytes.try_acquire_many(n).ok()) else {
            return timeout;
        };
        // Boxed, because it is rare and would be a part of the future of every request.
        let elected = Box::pin(self.wait_for_elections(&replica, requests));
        let _ = tokio::time::timeout(limit, elected).await;
        timeout.saturating_sub(began.elapsed())
    }

    /// The node that leads `range`, if that is not `node` and `node` has fallen silent. Otherwise the time after which that may
    /// have changed. It is long while `node` sends pings, so that the late requests of an overloaded cluster rarely ask.
    pub fn successor(&self, range: RangeId, node: NodeId) -> Result<NodeId, Duration> {
        let liveness = &self.ctx.liveness;
        let until = liveness.sends_pings_until(node).ok_or(liveness.silence())?;
        let left = until.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            return Err(left);
        }
        let replica = self.replica(range).ok_or(liveness.silence())?;
        let leader = replica.instance().and_then(|instance| instance.leader());
        let descriptor = replica.descriptor();
        let host = leader.and_then(|id| descriptor.replica(id)).map(|leader| leader.node);
        host.filter(|host| *host != node).ok_or(POLL_INTERVAL)
    }

    /// Number of requests since the last call that were redirected to a leader that has not responded for longer than an election.
    pub fn take_vain_redirects(&self) -> u64 {
        self.holds.vain_redirects.swap(0, Relaxed)
    }

    /// Whether `replica` would learn of a new leader. Otherwise the client had better ask another one.
    fn follows_elections(&self, replica: &Replica) -> bool {
        let descriptor = replica.descriptor();
        let is_voter = descriptor.voters().any(|voter| voter.id == replica.id);
        let has_disk = !replica.has_yielded() && self.ctx.free_space() != FreeSpace::None;
        is_voter && has_disk && replica.may_lead()
    }

    async fn wait_for_elections(&self, replica: &Arc<Replica>, requests: HeldRequests) {
        if !serves(replica) {
            let release = self.holds.searches.join(&self.ctx, replica);
            // A search that goes on after its release has outlasted an election.
            if release.is_cancelled() && names_a_leader(replica) {
                self.holds.vain_redirects.fetch_add(requests.count as u64, Relaxed);
            }
            release.cancelled_owned().await;
        }
        while requests.are_writes && self.ctx.oracle.may_be_electing() && serves(replica) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use futures::FutureExt;
    use std::sync::atomic::Ordering;

    const WRITE: HeldRequests = HeldRequests { count: 1, bytes: 2, are_writes: true };
    const WAIT: Duration = Duration::from_secs(20);

    #[test]
    fn hold_leaves_time_for_a_refusal() {
        let limits =
            [100, 1000, 3000, 60_000].map(|ms| hold_limit(Duration::from_millis(ms)).as_millis());
        assert_eq!(limits, [0, 600, 2000, 2000]);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn follower_holds_requests_instead_of_naming_a_dead_leader() {
        let mut cluster = Cluster::start(3, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await[0].id;
        cluster.write(vec![put("k", "v")]).await;
        let dead = cluster.leader(range).await;
        cluster.stop_node(dead).await;
        let store = cluster.store(dead % 3 + 1);
        let left = store.hold(range, WRITE, WAIT).await;
        let leader = store.replica(range).unwrap().instance().unwrap().leader();
        let node = leader.map(|id| cluster.locate(b"k").replica(id).unwrap().node.get());
        // On a busy machine the election can take longer than the hold.
        assert!(node != Some(dead) || left <= WAIT - HOLD_MAX, "{left:?} are left");
        cluster.write(vec![put("k", "w")]).await;
        let is_free = || store.holds.searches.is_empty();
        cluster.wait_for("the search finds the new leader", is_free).await;
        cluster.stop().await;
    }

    #[tokio::test]
    async fn election_of_the_meta_service_holds_writes_within_limits_but_no_reads() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await[0].id;
        cluster.write(vec![put("k", "v")]).await;
        let store = cluster.store(1);
        let is_held = |requests| store.hold(range, requests, WAIT).now_or_never().is_none();
        assert!(!is_held(WRITE));
        cluster.oracle.is_down.store(true, Ordering::SeqCst);
        assert!(is_held(WRITE));
        assert!(!is_held(HeldRequests { are_writes: false, ..WRITE }));
        let large = HeldRequests { bytes: HELD_BYTES_MAX / 2, ..WRITE };
        let mut held = Box::pin(store.hold(range, large, WAIT));
        assert!(held.as_mut().now_or_never().is_none());
        assert!(!is_held(large), "more bytes than the limit are held");
        assert!(store.replica(range).unwrap().has_no_pending_writes());
        cluster.oracle.is_down.store(false, Ordering::SeqCst);
        assert!(held.await > WAIT - HOLD_MAX);
        cluster.stop().await;
    }
}
