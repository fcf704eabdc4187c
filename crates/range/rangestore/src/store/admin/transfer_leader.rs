//! Transfers the leadership of a range to another replica.
//!
//! openraft cannot cancel a transfer: if the target fails, the leader neither writes nor reads until the next
//! election. The leadership is therefore transferred only after this leader has stopped serving requests, and
//! only to a follower with all entries. If the follower does not take over in time, an up-to-date follower is
//! ordered to campaign.
//!
//! A transfer runs in its own task, because the caller may time out at any moment, and a leader that has
//! stopped serving must either be replaced or serve again.

use super::RangeAdmin;
use crate::context::RangeError;
use crate::replica::{Instance, Replica};
use crate::store::wait_until::wait_until;
use futures::StreamExt;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Leaderships that are transferred concurrently when all of them leave this node.
const AT_ONCE: usize = 32;
/// Pause before a leadership that cannot be transferred yet is transferred.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl RangeAdmin {
    /// Whether the replica on `to` could lead `range`, but would have to scan it for its watches and totals.
    pub async fn is_cold(&self, range: RangeId, to: NodeId) -> bool {
        let Ok(replica) = self.replicas.find(range) else { return false };
        let Some(target) = replica.descriptor().replica_on(to).copied() else { return false };
        target.id != replica.id
            && replica.is_recording()
            && !replica.is_warm(&target).await
            && replica.can_hand_over_to(&target).await
    }

    /// Transfers the leadership of `range` to its replica on `to`.
    pub async fn transfer_leader(&self, range: RangeId, to: NodeId) -> Result<(), RangeError> {
        let replica = self.replicas.find(range)?;
        let descriptor = replica.descriptor();
        let Some(target) = descriptor.replica_on(to) else {
            return Err(RangeError::Condition(format!("{range} has no replica on {to}")));
        };
        if !target.role.may_lead() {
            let why = format!("replica {} of {range} on {to} is {:?}", target.id, target.role);
            return Err(RangeError::Condition(why));
        }
        if replica.is_lossy(target.id) {
            let why = format!("replica {} of {range} on {to} lost log entries", target.id);
            return Err(RangeError::Condition(why));
        }
        if target.id != replica.id && !replica.can_hand_over_to(target).await {
            // The leader would serve nothing until it gives up.
            let why = format!("replica {} of {range} on {to} cannot lead now", target.id);
            return Err(RangeError::Condition(why));
        }
        let target = target.id;
        let Some(instance) = replica.instance() else {
            return Err(RangeError::NotLeader { leader: None });
        };
        let Some(leadership) = instance.leadership() else {
            return Err(replica.not_leader(&instance));
        };
        if target == replica.id {
            return Ok(());
        }
        let Some(guard) = replica.begin_transfer() else {
            return Err(RangeError::Condition(
                "a transfer of the leadership is already running".into(),
            ));
        };
        replica.touch();
        let admin = self.clone();
        let task = self.ctx.tasks.spawn(async move {
            let _guard = guard;
            let transfer = admin.run_transfer(&replica, &instance, leadership.term, target);
            let moved = replica.until_end(transfer).await;
            moved.unwrap_or_else(|| Err(RangeError::Unavailable("the node is stopping".into())))
        });
        task.await.unwrap_or(Err(RangeError::Indeterminate))
    }

    async fn run_transfer(
        &self,
        replica: &Replica,
        instance: &Instance,
        term: u64,
        target: ReplicaId,
    ) -> Result<(), RangeError> {
        let timeout = Duration::from_millis(self.ctx.timing.election_max_ms);
        let led_by_other = || instance.leadership().is_none_or(|now| now.term != term);
        let is_ready = || replica.has_no_pending_writes() && instance.is_caught_up(target);
        if !wait_until(timeout, || led_by_other() || is_ready()).await {
            let why = "the target does not follow closely enough to take over";
            return Err(RangeError::Condition(why.into()));
        }
        if !replica.hand_over(instance, term, target).await {
            return Err(RangeError::NotLeader { leader: None });
        }
        if wait_until(timeout, led_by_other).await {
            return Ok(());
        }
        tracing::warn!(range_id = %replica.range, target = %target, "leadership transfer timed out: ordering a follower to campaign");
        replica.order_campaign(term, target).await;
        if wait_until(timeout * 2, led_by_other).await {
            Ok(())
        } else {
            Err(RangeError::Unavailable("the leadership was not transferred in time".into()))
        }
    }

    /// Transfers all leaderships of this node to other nodes, until `timeout` has passed. Returns how many
    /// could not be transferred.
    ///
    /// Also waits to hear from the successors. A leader steps down before its vote has left the node, and a successor
    /// that needs this vote is never elected if the node stops then.
    pub async fn transfer_all_away(&self, timeout: Duration) -> usize {
        let started = Instant::now();
        let left = self.transfer_all(None, timeout).await;
        // All replicas, because a transfer that the scheduler has ordered can be at the same point.
        let mut waiting = self.replicas.all();
        let are_elected = || {
            waiting.retain(|replica| replica.awaits_successor());
            waiting.is_empty()
        };
        let election = Duration::from_millis(self.ctx.timing.election_max_ms);
        if !wait_until(election.min(timeout.saturating_sub(started.elapsed())), are_elected).await {
            tracing::warn!(
                ranges = waiting.len(),
                "leaderships were handed over, but no new leader is known yet"
            );
        }
        left
    }

    /// Transfers all leaderships, but only to `nodes`, if they are given. Then each of them is tried only once
    /// for a range, so that ranges without a successor do not use up the time of the others.
    pub(super) async fn transfer_all(
        &self,
        nodes: Option<&BTreeSet<NodeId>>,
        timeout: Duration,
    ) -> usize {
        let deadline = Instant::now() + timeout;
        let led: Vec<_> =
            self.replicas.all().into_iter().filter(|r| r.status().is_leader).collect();
        let moves = led.into_iter().map(|replica| {
            let admin = self.clone();
            async move {
                let moved = async {
                    let mut unable: Vec<ReplicaId> = Vec::new();
                    loop {
                        let Some(instance) = replica.instance() else { return true };
                        let successor = replica.successor(&instance, |voter| {
                            !unable.contains(&voter.id)
                                && nodes.is_none_or(|nodes| nodes.contains(&voter.node))
                        });
                        match successor {
                            Some(target) => {
                                match admin.transfer_leader(replica.range, target.node).await {
                                    Ok(()) => return true,
                                    // Such as a follower that has just started.
                                    Err(RangeError::Condition(_)) => unable.push(target.id),
                                    Err(_) => return false,
                                }
                                // The leader serves in the meantime.
                                tokio::time::sleep(RETRY_PAUSE).await;
                            }
                            None if unable.is_empty() || nodes.is_some() => return false,
                            None => unable.clear(),
                        }
                    }
                };
                let left = deadline.saturating_duration_since(Instant::now());
                !left.is_zero() && tokio::time::timeout(left, moved).await.unwrap_or(false)
            }
        });
        let moved = futures::stream::iter(moves).buffer_unordered(AT_ONCE);
        moved.filter(|moved| std::future::ready(!moved)).count().await
    }
}
