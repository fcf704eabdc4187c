//! How an idle replica goes to sleep: a leader before its followers, then they, then the leader for good.

use crate::replica::lease::Ensured;
use crate::replica::{Phase, Replica, WakeReason};
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::{NodeId, ReplicaId};
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Replica {
    /// Whether the replica slept at some time within the last `period`. Its own data on the responses of
    /// followers are not meaningful then.
    pub(crate) fn slept_within(&self, period: Duration) -> bool {
        if !self.hibernation.is_awake() {
            return true;
        }
        let woke = self.hibernation.woke_ms.load(Ordering::Relaxed);
        self.ctx.clock.now_ms().saturating_sub(woke) < period.as_millis() as u64
    }

    fn is_idle(&self, idle: Duration) -> bool {
        let used = self.hibernation.used_ms.load(Ordering::SeqCst);
        self.ctx.clock.now_ms().saturating_sub(used) >= idle.as_millis() as u64
            && self.pending.is_empty()
            && self.locks().is_empty()
            && !self.lease.is_round_running()
            && !self.is_transferring()
            && !self.changing.load(Ordering::Acquire)
    }

    /// Returns the leadership under which this replica may sleep, and the index of its last entry. `None`
    /// unless it leads and is idle, the members are stable, everything is committed and applied here, and
    /// every follower whose node responds has all entries.
    pub(crate) fn may_sleep(&self, idle: Duration) -> Option<(CommittedLeaderId, u64)> {
        let now = self.ctx.clock.now_ms();
        if now < self.hibernation.not_before_ms.load(Ordering::Relaxed) || !self.is_idle(idle) {
            return None;
        }
        // Sweeps do not count as a use, but a backlog of them would wake it again and again.
        if self.has_lossy() || self.deadlines().earliest() <= self.ctx.oracle.newest() {
            return None;
        }
        let instance = self.instance()?;
        let leadership = instance.leadership()?;
        let status = instance.status();
        let membership = status.membership();
        let last = status.last_log_index()?;
        let is_stable = status.is_leader()
            && status.term() == leadership.term
            && !self.has_handed_over(leadership.term)
            && membership.get_joint_config().len() == 1
            && membership.non_write_voter_ids().next().is_none()
            && self.applied_index() == last
            && status.last_applied_index() == Some(last);
        if !is_stable {
            return None;
        }
        let replication = status.replication()?;
        let (mut all, mut have) = (0, 0);
        for (id, host) in membership.nodes() {
            all += 1;
            let matched =
                replication.get(id).and_then(|m| m.as_ref()).is_some_and(|m| m.index == last);
            if *id == self.id.get() || matched {
                have += 1;
            } else if !self.ctx.liveness.is_lost(host.node()) {
                return None;
            }
        }
        (have > all / 2).then_some((leadership, last))
    }

    /// Stops the clock of an idle leader, before the followers are asked for the same. Returns whether it
    /// did.
    pub(crate) fn doze(&self, idle: Duration) -> bool {
        let hibernation = &self.hibernation;
        let Some(instance) = self.instance() else { return false };
        let mut phase = hibernation.phase.lock();
        if *phase != Phase::Awake {
            return false;
        }
        let lease_breaks = self.lease.breaks();
        self.set_phase(&mut phase, Phase::Drowsy);
        // Checked only after the phase has changed: this check sees earlier uses, and later ones see the
        // phase.
        let Some((leadership, _)) = self.may_sleep(idle) else {
            self.set_phase(&mut phase, Phase::Awake);
            return false;
        };
        // The whole log is applied, so that reads need only a quorum that has not voted for a later leader.
        let generation = instance.generation;
        self.lease.set_ensured(Ensured { leadership, generation, lease_breaks });
        hibernation.lapsed.store(true, Ordering::Release);
        instance.set_clock(false);
        true
    }

    /// Puts the leader to sleep after all followers. `false`: the replica was used meanwhile.
    pub(crate) fn sleep_leading(&self) -> bool {
        let mut phase = self.hibernation.phase.lock();
        let sleeps = *phase == Phase::Drowsy;
        if sleeps {
            self.set_phase(&mut phase, Phase::Leading);
        }
        sleeps
    }

    /// Keeps the leader awake because a follower refused to sleep, or because the leader was used. It does
    /// not try again before `pause` has passed.
    pub(crate) fn stay_awake(&self, pause: Duration) {
        let until = self.ctx.clock.now_ms() + pause.as_millis() as u64;
        self.hibernation.not_before_ms.store(until, Ordering::Relaxed);
        if self.hibernation.is_drowsy() {
            self.wake(WakeReason::Refused);
        }
    }

    /// Stops the clock of a follower that has applied all entries of its leader. The error says why it does
    /// not.
    pub(crate) fn sleep_following(
        &self,
        leader: ReplicaId,
        node: NodeId,
        leadership: CommittedLeaderId,
        last: u64,
    ) -> Result<(), &'static str> {
        let Some(instance) = self.instance() else { return Err("starting") };
        let mut phase = self.hibernation.phase.lock();
        if matches!(*phase, Phase::Drowsy | Phase::Leading) {
            return Err("this replica leads");
        }
        let status = instance.status();
        if status.leader() != Some(leader) || status.term() != leadership.term {
            return Err("another leadership is known");
        }
        if status.last_log_index() != Some(last) || self.applied_index() != last {
            return Err("not everything is applied");
        }
        drop(status);
        self.set_phase(&mut phase, Phase::Following { leader, node });
        instance.set_clock(false);
        Ok(())
    }
}
