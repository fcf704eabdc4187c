//! Pings the other nodes (`context/liveness.rs`), elects new leaders for the sleeping groups of a silent one,
//! and wakes the groups of one that returns (`replica/hibernation/wake.rs`).
//!
//! When a node fails, thousands of groups may lose their leader at once. In each group the range id selects
//! one follower that campaigns at once, and the number of concurrent campaigns is limited. The other
//! followers wake when they are asked for a vote, or after one more election timeout.

use crate::context::{
    LivenessChange, Ping, StoreContext, StoreMethod, decode_payload, encode_payload,
};
use crate::replica::{Replica, WakeReason};
use crate::store::replica_table::ReplicaTable;
use bytes::Bytes;
use futures::StreamExt;
use isotherm_raft::SendError;
use isotherm_raft::failure_detector::PingOutcome;
use isotherm_types::{Fault, NodeId};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Groups without a leader that hold an election concurrently.
const ELECTIONS_AT_ONCE: usize = 64;
/// Leaders that are woken at once when a node returns …
pub const WAKES_AT_ONCE: usize = 25;
/// … and the pause before the next ones.
const WAKES_PAUSE: Duration = Duration::from_millis(50);
/// How often the nodes that share ranges with this one are listed.
const LIST_INTERVAL: Duration = Duration::from_secs(10);
/// Node id of an unknown leader.
const UNKNOWN_NODE: NodeId = NodeId(0);
/// Expected election time per group when thousands of groups need a leader.
const ELECTION_EACH: Duration = Duration::from_millis(3);

/// Watches whether the other nodes respond.
pub struct LivenessWatch {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    /// Unresponsive nodes whose sleeping groups are electing new leaders.
    failovers: Mutex<HashSet<NodeId>>,
}

impl LivenessWatch {
    /// Watches the nodes that share groups with `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self { ctx: ctx.clone(), replicas: replicas.clone(), failovers: Mutex::default() }
    }

    /// Handles a ping of another node.
    pub fn take_ping(&self, from: NodeId, payload: &Bytes) -> Result<Bytes, String> {
        let ping: Ping = decode_payload(payload)?;
        let StoreContext { liveness, detector, .. } = &*self.ctx;
        // Followers ignore the heartbeats of a suspect, and for sleeping ones these are its pings.
        if !(detector.suspects(from) && detector.trusts_most()) {
            liveness.record_ping(from, ping, Instant::now());
        }
        Ok(encode_payload(&self.own_ping()))
    }

    /// Pings other nodes and handles changes of their liveness, until the store stops.
    pub async fn run(self: Arc<Self>) {
        let (stop, liveness) = (self.ctx.stop.clone(), &self.ctx.liveness);
        let (mut checked, mut listed) = (Instant::now(), Instant::now());
        while stop.run_until_cancelled(tokio::time::sleep(liveness.interval())).await.is_some() {
            if checked.elapsed() > liveness.interval() + liveness.silence() / 4 {
                liveness.restart_timeouts(Instant::now());
            }
            checked = Instant::now();
            if listed.elapsed() >= LIST_INTERVAL {
                listed = checked;
                self.watch_hosts();
            }
            for node in liveness.watched() {
                let watch = self.clone();
                self.ctx.tasks.spawn(async move { watch.ping(node).await });
            }
            for change in liveness.check(checked) {
                match change {
                    LivenessChange::Silent(node) => {
                        tracing::info!(node_id = %node, "a node sends no pings: waking the groups that it leads");
                        self.start_failover(node);
                    }
                    LivenessChange::Lost(node) => {
                        tracing::info!(node_id = %node, "a node does not respond any more");
                    }
                    LivenessChange::Returned(node) => {
                        tracing::info!(node_id = %node, "a node responds again");
                        self.wake_for(node, |leader| !leader.has_everything(node));
                    }
                    LivenessChange::Restarted(node) => {
                        tracing::info!(node_id = %node, "a node was restarted");
                        self.ctx.detector.retain(|peer| peer != node);
                        self.start_failover(node);
                        self.wake_for(node, |_| true);
                        self.replicas.all().iter().for_each(|own| own.forget_copies_on(node));
                    }
                }
            }
            // Groups that fell asleep, or were left out, after the node became silent.
            for node in liveness.silent() {
                self.start_failover(node);
            }
        }
    }

    fn own_ping(&self) -> Ping {
        let lag_us = u32::try_from(self.ctx.detector.lag().as_micros()).unwrap_or(u32::MAX);
        Ping { lag_us, ..self.ctx.liveness.ping() }
    }

    fn watch_hosts(&self) {
        let mut hosts = BTreeSet::new();
        for replica in self.replicas.all() {
            hosts.extend(replica.descriptor().replicas.iter().map(|other| other.node));
        }
        hosts.remove(&self.ctx.node);
        hosts.into_iter().for_each(|node| self.ctx.liveness.watch(node, Instant::now()));
    }

    async fn ping(&self, node: NodeId) {
        let StoreContext { liveness, detector, sender, stop, .. } = &*self.ctx;
        let payload = encode_payload(&self.own_ping());
        let (sent, timeout) = (Instant::now(), liveness.silence() / 2);
        let call = sender.call(node, StoreMethod::Ping.to_node(), payload, timeout);
        let Some(response) = stop.run_until_cancelled(call).await else { return };
        let outcome = match response {
            Ok(_) | Err(SendError::Refused(_)) => PingOutcome::Answered(sent.elapsed()),
            Err(SendError::TimedOut) => PingOutcome::TimedOut(timeout),
            Err(SendError::Unreachable(_)) => PingOutcome::NotSent,
        };
        let pong: Option<Ping> = response.ok().and_then(|pong| decode_payload(&pong).ok());
        detector.note_ping(
            node,
            outcome,
            pong.map(|pong| Duration::from_micros(pong.lag_us.into())),
        );
        if let Some(pong) = pong {
            liveness.record_response(node, pong, Instant::now());
        }
    }

    /// Starts the elections of replicas that started with stopped clocks, after `delay`.
    pub fn begin_elections(self: &Arc<Self>, delay: Duration) {
        let (watch, stop) = (self.clone(), self.ctx.stop.clone());
        self.ctx.tasks.spawn(async move {
            if stop.run_until_cancelled(tokio::time::sleep(delay)).await.is_some() {
                watch.start_failover(UNKNOWN_NODE);
            }
        });
    }

    /// Elects new leaders in the sleeping groups whose leader is on `failed`.
    fn start_failover(self: &Arc<Self>, failed: NodeId) {
        let leaderless =
            self.replicas.select(|r| r.hibernation().is_following() && r.is_asleep_under(failed));
        if leaderless.is_empty() || !self.failovers.lock().insert(failed) {
            return;
        }
        if self.ctx.faults.is_on(Fault::NoFailover) {
            return;
        }
        let watch = self.clone();
        self.ctx.tasks.spawn(async move {
            let stop = watch.ctx.stop.clone();
            stop.run_until_cancelled(watch.run_failover(failed, leaderless)).await;
            watch.failovers.lock().remove(&failed);
        });
    }

    async fn run_failover(&self, failed: NodeId, leaderless: Vec<Arc<Replica>>) {
        let begun = Instant::now();
        let (candidates, others): (Vec<_>, Vec<_>) =
            leaderless.into_iter().partition(|replica| replica.is_first_candidate(failed));
        let (groups, remaining) = (candidates.len(), others.len());
        let elections = candidates.into_iter().map(|replica| replica.replace_failed_leader(failed));
        futures::stream::iter(elections).buffer_unordered(ELECTIONS_AT_ONCE).collect::<()>().await;
        tracing::info!(
            node_id = %failed,
            groups,
            remaining,
            ms = begun.elapsed().as_millis() as u64,
            "elections in sleeping groups finished"
        );
        // The first candidates of the other groups are on other nodes and need time, too.
        let delay = self.ctx.liveness.silence() + ELECTION_EACH * remaining as u32;
        tokio::time::sleep(delay.saturating_sub(begun.elapsed())).await;
        let elections = others.into_iter().map(|replica| replica.replace_failed_leader(failed));
        futures::stream::iter(elections).buffer_unordered(ELECTIONS_AT_ONCE).collect::<()>().await;
    }

    /// Wakes leaders that have a replica on `node` which is behind or does not know its leader. They sleep
    /// again once it has caught up.
    fn wake_for(&self, node: NodeId, needs: impl Fn(&Replica) -> bool) {
        let led = self.replicas.select(|r| {
            r.hibernation().is_leading() && r.descriptor().replica_on(node).is_some() && needs(r)
        });
        let stop = self.ctx.stop.clone();
        self.ctx.tasks.spawn(async move {
            for some in led.chunks(WAKES_AT_ONCE) {
                some.iter().for_each(|replica| replica.wake(WakeReason::Returned));
                let pause = tokio::time::sleep(WAKES_PAUSE);
                if stop.run_until_cancelled(pause).await.is_none() {
                    return;
                }
            }
        });
    }
}
