//! How a sleeping replica wakes.
//!
//! The lease of a sleeping follower has expired, so that it would campaign at its first tick. It must
//! therefore not wake before its leader as long as the leader's node sends pings. A request to a sleeping
//! follower wakes the leader first; the leader's heartbeats then wake the follower with a fresh lease. The
//! follower wakes itself if the leader does not respond or no longer leads.

use crate::context::StoreMethod;
use crate::metrics as names;
use crate::replica::{Phase, Replica, WakeReason};
use bytes::Bytes;
use isotherm_raft::network::Method;
use isotherm_types::{Fault, NodeId, ReplicaId};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Replica {
    /// Called when a new consensus instance starts: awake, or, as one of very many, as a sleeping follower
    /// that wakes in its turn.
    pub(in crate::replica) fn begin(&self, ticks: bool) {
        let mut phase = self.hibernation.phase.lock();
        let phase_at_start = if ticks { Phase::Awake } else { Phase::UNLED };
        self.set_phase(&mut phase, phase_at_start);
        let now = self.ctx.clock.now_ms();
        self.hibernation.used_ms.store(now, Ordering::SeqCst);
        self.hibernation.woke_ms.store(now, Ordering::Relaxed);
    }

    /// Records a use of this replica, and wakes it if it leads. A follower is not woken: it would campaign
    /// although its sleeping leader is alive.
    pub(crate) fn touch(&self) {
        self.hibernation.used_ms.store(self.ctx.clock.now_ms(), Ordering::SeqCst);
        if self.hibernation.is_stopped_leader() {
            self.wake(WakeReason::Request);
        }
    }

    /// Restarts the clock. If this replica leads, its heartbeat wakes the followers.
    pub(crate) fn wake(&self, reason: WakeReason) {
        let hibernation = &self.hibernation;
        let was = {
            let mut phase = hibernation.phase.lock();
            let was = *phase;
            if was == Phase::Awake {
                return;
            }
            hibernation.woke_ms.store(self.ctx.clock.now_ms(), Ordering::Relaxed);
            self.set_phase(&mut phase, Phase::Awake);
            if let Some(instance) = self.instance() {
                instance.set_clock(true);
            }
            was
        };
        if !matches!(was, Phase::Drowsy) {
            metrics::counter!(names::REPLICA_WAKES, "reason" => reason.label()).increment(1);
        }
        if !matches!(was, Phase::Following { .. }) {
            self.send_heartbeat();
        }
    }

    /// Called when the replica has accepted a message from its leader, so that the lease is fresh. A former
    /// leader that still sleeps is woken by its successor in this way.
    pub(in crate::replica) fn appended(&self) {
        if self.hibernation.is_asleep() {
            self.hibernation.used_ms.store(self.ctx.clock.now_ms(), Ordering::SeqCst);
            self.wake(WakeReason::Append);
        }
    }

    /// Sends a heartbeat now, if this replica leads.
    fn send_heartbeat(&self) {
        let Some(instance) = self.instance() else { return };
        self.ctx.tasks.spawn(async move {
            // An instance that ended has no followers to wake.
            instance.send_heartbeat().await;
        });
    }

    /// Wakes the leader by order of another node, so that its followers get heartbeats.
    pub(crate) fn wake_by_order(&self) -> Result<(), String> {
        let instance = self.instance().ok_or("the range is starting")?;
        if instance.leadership().is_none_or(|now| self.has_handed_over(now.term)) {
            return Err("this replica does not lead".into());
        }
        if self.hibernation.is_awake() {
            self.send_heartbeat();
        } else {
            self.wake(WakeReason::Asked);
        }
        Ok(())
    }

    /// Decides about a request of openraft from the node `from`, and wakes the group if necessary. The error
    /// is a refusal: the replica has a live leader.
    pub(crate) fn wake_for_request(
        self: &Arc<Self>,
        from: NodeId,
        method: Method,
    ) -> Result<(), &'static str> {
        let followers_first = self.ctx.faults.is_on(Fault::WakeFollowersFirst);
        match (self.hibernation.phase(), method) {
            // Its lease has run out while it slept, so openraft would grant this until followers respond again. The
            // request to wake up, from a follower that got the same pre-vote, can arrive first.
            (Phase::Awake, Method::PreVote) if self.has_just_woken_as_leader() => {
                Err("this replica leads and is waking up")
            }
            (Phase::Awake, _) | (_, Method::AppendEntries) => Ok(()),
            (Phase::Drowsy | Phase::Leading, Method::PreVote) => {
                self.wake(WakeReason::Vote);
                Err("this replica leads and is waking up")
            }
            (Phase::Following { node, .. }, Method::PreVote)
                if !followers_first
                    && node != from
                    && self.ctx.liveness.sends_pings(node, Instant::now()) =>
            {
                self.request_leader_wake();
                Err("the leader's node is alive: the leader is woken first")
            }
            _ => {
                self.wake(WakeReason::Vote);
                Ok(())
            }
        }
    }

    fn has_just_woken_as_leader(&self) -> bool {
        let woke_ms = self.hibernation.woke_ms.load(Ordering::Relaxed);
        let awake = Duration::from_millis(self.ctx.clock.now_ms().saturating_sub(woke_ms));
        awake < Duration::from_millis(self.ctx.timing.election_max_ms)
            && self.leadership().is_some()
    }

    /// Sends a request to the leader of this sleeping follower to wake up. If it does not respond or no
    /// longer leads, this replica wakes itself.
    pub(in crate::replica) fn request_leader_wake(self: &Arc<Self>) {
        let Phase::Following { leader, node } = self.hibernation.phase() else { return };
        if self.ctx.faults.is_on(Fault::WakeFollowersFirst) {
            return self.wake(WakeReason::Leaderless);
        }
        let pause = self.ctx.liveness.silence();
        if !self.is_wake_request_due(pause) {
            return;
        }
        let header = StoreMethod::Wake.between(self.range, self.id, leader);
        let replica = self.clone();
        self.ctx.tasks.spawn(async move {
            let response = replica.ctx.sender.call(node, header, Bytes::new(), pause / 2).await;
            if response.is_err() && replica.is_asleep_under(node) {
                replica.wake(WakeReason::Leaderless);
            }
        });
    }

    /// Whether this follower may ask its leader to wake now: at most once per `pause`. Records the request.
    fn is_wake_request_due(&self, pause: Duration) -> bool {
        let (now, requested) = (self.ctx.clock.now_ms(), &self.hibernation.wake_requested_ms);
        let last = requested.load(Ordering::Relaxed);
        (last == 0 || now.saturating_sub(last) >= pause.as_millis() as u64)
            && requested
                .compare_exchange(last, now.max(1), Ordering::AcqRel, Ordering::Relaxed)
                .is_ok()
    }

    /// Whether this is a sleeping follower of a leader on `node`.
    pub(crate) fn is_asleep_under(&self, node: NodeId) -> bool {
        matches!(self.hibernation.phase(), Phase::Following { node: of, .. } if of == node)
    }

    /// Whether this replica campaigns first when the leader's node `failed`. All followers have the same
    /// descriptor and thus select the same candidate.
    pub(crate) fn is_first_candidate(&self, failed: NodeId) -> bool {
        let descriptor = self.descriptor();
        let candidates: Vec<ReplicaId> =
            descriptor.voters().filter(|v| v.node != failed).map(|v| v.id).collect();
        match candidates.len() as u64 {
            0 => true,
            n => candidates[(self.range.get() % n) as usize] == self.id,
        }
    }

    /// Wakes this sleeping follower of a leader on `failed`, starts an election, and waits for a leader for a
    /// limited time.
    pub(crate) async fn replace_failed_leader(self: Arc<Self>, failed: NodeId) {
        if !self.is_asleep_under(failed) {
            return;
        }
        self.wake(WakeReason::Silence);
        let Some(instance) = self.instance() else { return };
        let term = instance.term();
        let may_campaign = !instance.withholds_votes() && self.may_lead();
        if may_campaign && instance.campaign().await.is_err() {
            return;
        }
        let deadline = Instant::now() + self.ctx.liveness.silence();
        let is_led = || instance.term() > term && instance.leader().is_some();
        while !is_led() && Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Whether the replica on `node` has all entries of this leader.
    pub(crate) fn has_everything(&self, node: NodeId) -> bool {
        let descriptor = self.descriptor();
        let Some(follower) = descriptor.replica_on(node) else { return true };
        self.instance().is_some_and(|instance| instance.is_caught_up(follower.id))
    }
}
