//! Hibernation of idle groups, on the side of the leader and of the followers.
//!
//! 1. A leader that was idle for a while, and whose followers have all its entries, stops its clock
//!    ([`Phase`](crate::replica::Phase)).
//! 2. It waits for one heartbeat interval, so that no heartbeat is in flight any more: a late one would wake
//!    a follower.
//! 3. The node of each follower gets one request for all groups that go to sleep at this moment. A follower
//!    agrees if it has applied exactly the leader's entries, under the same leadership.
//! 4. If all followers agreed, the leader sleeps. Otherwise it continues, and its next heartbeat wakes the
//!    followers that already sleep.
//!
//! Followers on an unreachable node are left out. When the node returns, the leaders of its groups wake up.

mod liveness_watch;
mod sleep_orders;

pub use liveness_watch::LivenessWatch;
pub use sleep_orders::{Refused, SleepOrders};

use super::replica_table::ReplicaTable;
use crate::context::{StoreContext, StoreMethod, decode_payload, encode_payload};
use crate::metrics as names;
use crate::replica::{Replica, WakeReason};
use bytes::Bytes;
use futures::StreamExt;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::limits::SLEEP_ORDERS_MAX;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use liveness_watch::WAKES_AT_ONCE;
use sleep_orders::SleepOrder;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Followers that stay awake get no heartbeat meanwhile: with two heartbeat intervals, this must be less than the lease.
const CALL_TIMEOUT: Duration = Duration::from_millis(300);
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Shortest pause of a leader after a follower refused to sleep.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Puts the idle groups of a node to sleep.
pub struct Hibernator {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    /// Groups hibernate after this idle time; 0: never.
    after_ms: AtomicU64,
}

impl Hibernator {
    /// Puts the groups of `replicas` to sleep, after the idle time in the tuning of the store at first.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        let after_ms = AtomicU64::new(ctx.tuning.hibernate_after.as_millis() as u64);
        Self { ctx: ctx.clone(), replicas: replicas.clone(), after_ms }
    }

    /// Sets the idle time after which groups hibernate; `None`: never.
    pub fn set_idle_time(&self, idle: Option<Duration>) {
        let ms = idle.map_or(0, |idle| u64::try_from(idle.as_millis()).unwrap_or(u64::MAX).max(1));
        self.after_ms.store(ms, Ordering::Relaxed);
    }

    fn idle_time(&self) -> Option<Duration> {
        let ms = self.after_ms.load(Ordering::Relaxed);
        (ms > 0).then(|| Duration::from_millis(ms))
    }

    /// Runs until the store stops.
    pub async fn run(self: Arc<Self>) {
        let stop = self.ctx.stop.clone();
        loop {
            let idle = self.idle_time();
            let interval =
                idle.map_or(INTERVAL_MAX, |idle| (idle / 4).clamp(INTERVAL_MIN, INTERVAL_MAX));
            if stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_none() {
                return;
            }
            match idle {
                Some(idle) => self.hibernate_idle_groups(idle).await,
                None => self.wake_leaders(),
            }
        }
    }

    /// One round: puts the idle groups to sleep.
    async fn hibernate_idle_groups(&self, idle: Duration) {
        let (mut idle_replicas, mut asleep) = (Vec::new(), 0_u64);
        for replica in self.replicas.read().values() {
            if !replica.hibernation().is_awake() {
                asleep += u64::from(replica.hibernation().is_asleep());
            } else if idle_replicas.len() < SLEEP_ORDERS_MAX && replica.may_sleep(idle).is_some() {
                idle_replicas.push(replica.clone());
            }
        }
        metrics::gauge!(names::REPLICAS_ASLEEP).set(asleep as f64);
        idle_replicas.retain(|replica| self.has_known_followers(replica) && replica.doze(idle));
        if idle_replicas.is_empty() {
            return;
        }
        let in_flight = Duration::from_millis(self.ctx.timing.shortened().heartbeat_ms);
        tokio::time::sleep(in_flight).await;
        self.send_sleep_orders(idle_replicas, idle).await;
    }

    /// Whether the node of every follower responds or is known to be unreachable. Starts to ping nodes that
    /// were not pinged yet.
    fn has_known_followers(&self, replica: &Replica) -> bool {
        let (liveness, now) = (&self.ctx.liveness, Instant::now());
        let descriptor = replica.descriptor();
        let others = descriptor.voters().filter(|v| v.id != replica.id);
        let unknown = others.filter(|other| {
            liveness.watch(other.node, now);
            !liveness.is_responding(other.node) && !liveness.is_lost(other.node)
        });
        unknown.count() == 0
    }

    async fn send_sleep_orders(&self, dozing: Vec<Arc<Replica>>, idle: Duration) {
        let mut orders: HashMap<NodeId, SleepOrders> = HashMap::new();
        let mut leaders: HashMap<RangeId, Arc<Replica>> = HashMap::new();
        for replica in dozing {
            // The replica was used in the meantime and is awake.
            let Some((leadership, last)) = replica.may_sleep(idle) else {
                replica.stay_awake(Duration::ZERO);
                continue;
            };
            let descriptor = replica.descriptor();
            for other in descriptor.voters().filter(|v| v.id != replica.id) {
                if self.ctx.liveness.is_lost(other.node) {
                    continue;
                }
                orders.entry(other.node).or_default().push(SleepOrder {
                    range: replica.range.get(),
                    follower: other.id.get(),
                    leader: replica.id.get(),
                    term: leadership.term,
                    last,
                });
            }
            leaders.insert(replica.range, replica);
        }
        let requests = orders.into_iter().map(|(node, orders)| self.send_orders_to(node, orders));
        let refused: Vec<Vec<u64>> =
            futures::stream::iter(requests).buffer_unordered(usize::MAX).collect().await;
        let refused: HashSet<u64> = refused.into_iter().flatten().collect();
        let pause = idle.max(RETRY_PAUSE);
        for (range, replica) in leaders {
            if refused.contains(&range.get()) {
                replica.stay_awake(pause);
            } else {
                replica.sleep_leading();
            }
        }
    }

    /// Sends `orders` to `node`. Returns the ranges whose followers there stay awake.
    async fn send_orders_to(&self, node: NodeId, orders: SleepOrders) -> Vec<u64> {
        let header = StoreMethod::Sleep.to_node();
        let payload = encode_payload(&orders);
        let response = self.ctx.sender.call(node, header, payload, CALL_TIMEOUT).await;
        let all = || orders.iter().map(|order| order.range).collect();
        match response.map(|response| decode_payload::<Refused, _>(&response)) {
            Ok(Ok(refused)) => {
                let order = |i: u64| orders.get(usize::try_from(i).ok()?).map(|o| o.range);
                refused.into_iter().filter_map(order).collect()
            }
            Ok(Err(_)) => all(),
            Err(error) => {
                tracing::debug!(node_id = %node, groups = orders.len(), error = %error, "cannot put followers to sleep");
                all()
            }
        }
    }

    /// Handles the orders of a leader's node to followers on this node.
    pub fn take_sleep_orders(&self, from: NodeId, payload: &Bytes) -> Result<Bytes, String> {
        let orders: SleepOrders = decode_payload(payload)?;
        let mut refused = Refused::new();
        for (i, order) in (0..).zip(&orders) {
            if let Err(why) = self.take_sleep_order(from, order) {
                tracing::debug!(range_id = order.range, from_node = %from, why, "a follower refuses to sleep");
                refused.push(i);
            }
        }
        Ok(encode_payload(&refused))
    }

    fn take_sleep_order(&self, from: NodeId, order: &SleepOrder) -> Result<(), &'static str> {
        if self.idle_time().is_none() {
            return Err("hibernation is off");
        }
        if !self.ctx.liveness.sends_pings(from, Instant::now()) {
            // The follower would not notice when that node fails.
            return Err("the leader's node sends no pings");
        }
        let replica = self
            .replicas
            .get(RangeId(order.range))
            .ok_or("the range has no replica on this node")?;
        if replica.id.get() != order.follower {
            return Err("this node has another replica of the range");
        }
        let leadership = CommittedLeaderId { term: order.term, node_id: order.leader };
        replica.sleep_following(ReplicaId(order.leader), from, leadership, order.last)
    }

    /// Wakes some sleeping leaders. Called repeatedly while hibernation is off.
    fn wake_leaders(&self) {
        let is_asleep = |r: &&Arc<Replica>| r.hibernation().is_asleep();
        let asleep = self.replicas.read().values().filter(is_asleep).count();
        metrics::gauge!(names::REPLICAS_ASLEEP).set(asleep as f64);
        let replicas = self.replicas.read();
        let led = replicas.values().filter(|r| r.hibernation().is_leading());
        led.take(WAKES_AT_ONCE).for_each(|replica| replica.wake(WakeReason::Disabled));
    }
}
