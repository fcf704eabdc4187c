//! Removes replicas that lost acknowledged log entries.
//!
//! Steps: the leader notices that a follower lacks entries that it had acknowledged (`AckTracker`) → the
//! leader orders it to disable voting, which it syncs. The replica still follows, but neither grants nor
//! requests votes, because it may have lost votes, too → as soon as all other voters follow closely, the
//! leader removes it from the range → its node destroys it when the meta service confirms the removal, and
//! the range gets a new replica. If the leader changes in between, the replica reports itself to the next one
//! ([`StoreMethod::ReportLogLoss`]).
//!
//! Voting is disabled only if the other intact voters are a quorum of every set that votes. Otherwise, as
//! with two voters, the replica keeps its vote and its place, and the leader sends it the lost entries again.
//! That is safe: every quorum includes this replica AND all others, so that no election succeeds and no entry
//! commits without a replica that lost nothing; and the members change only by an entry that this replica has
//! acknowledged together with all earlier ones. Without its vote no leader could ever be elected again. If
//! voting was disabled while the range had more voters, the leader enables it again
//! ([`StoreMethod::EnableVoting`]). Learners do not matter for a quorum: a lossy one is removed at once and
//! its voting is never disabled.
//!
//! A damaged replica has lost no vote and no entry. So an intact leader removes one also beside other damaged ones, as long as
//! these follow closely, and the range replaces one after the other.

use super::RangeAdmin;
use crate::context::{RangeError, StoreContext, StoreMethod};
use crate::replica::{DAMAGED, MembershipChange, Replica, note_lossy};
use crate::store::wait_until::wait_until;
use bytes::Bytes;
use isotherm_raft::SendError;
use isotherm_storage::StateKind;
use isotherm_task::guarded;
use isotherm_types::{ReplicaDescriptor, ReplicaId, ReplicaRole};
use std::sync::Arc;
use std::time::Duration;

/// Handles the report of a lossy or damaged replica `from`. Only a leader acts on it.
pub fn take_log_loss_report(replica: &Arc<Replica>, from: ReplicaId, report: &[u8]) {
    let is_member = replica.descriptor().replica(from).is_some();
    if is_member && replica.status().is_leader {
        match report {
            [DAMAGED] => replica.note_reported_damage(from),
            _ => replica.note_log_loss(from),
        }
    }
}

/// Disables voting of this replica, also after a restart.
pub async fn disable_voting(ctx: &StoreContext, replica: &Replica) -> Result<(), String> {
    // The votes of a damaged replica remain valid.
    if !replica.may_lead() {
        return Ok(());
    }
    note_lossy(ctx, replica.key()).await.map_err(|e| format!("internal: {e}"))?;
    replica.set_voting_disabled();
    tracing::error!(
        range_id = %replica.range,
        replica_id = %replica.id,
        "this replica lost acknowledged log entries: check the disk; the replica is removed and rebuilt"
    );
    Ok(())
}

/// Reconciles the range with its lossy replicas: a lossy replica reports itself, and a leader removes the
/// reported ones. Called repeatedly until they are removed.
pub fn spawn_lossy_reconciliation(admin: &RangeAdmin, replica: &Arc<Replica>) {
    if replica.may_lead() && !replica.has_lossy() {
        return;
    }
    let tasks = &admin.ctx.tasks;
    let (admin, replica) = (admin.clone(), replica.clone());
    // A separate task: a membership change can wait for a node for as long as it is down.
    tasks.spawn(guarded("removal of a lossy replica", async move {
        let reconcile = async {
            if !replica.may_lead() {
                report_log_loss(&admin, &replica).await;
            }
            remove_lossy_replicas(&replica).await;
        };
        replica.until_end(reconcile).await;
    }));
}

async fn report_log_loss(admin: &RangeAdmin, replica: &Arc<Replica>) {
    if replica.campaign_as_interim().await {
        let election = Duration::from_millis(admin.ctx.timing.election_max_ms);
        wait_until(election, || replica.status().is_leader).await;
    }
    let status = replica.status();
    let others = || status.descriptor.voters().filter(|v| v.id != replica.id);
    if status.is_leader {
        for other in others() {
            if admin.transfer_leader(replica.range, other.node).await.is_ok() {
                return;
            }
        }
        if !replica.is_damaged() {
            return;
        }
        replica.resign_if_overdue().await;
    }
    let payload = match replica.is_damaged() {
        true => Bytes::from_static(&[DAMAGED]),
        false => Bytes::new(),
    };
    // A damaged replica may have no running instance and then does not know its leader: it sends the
    // report to all voters, and the leader accepts it.
    let is_recipient = |id| replica.is_damaged() || Some(id) == status.leader_replica;
    for other in known_voters(replica).iter().filter(|v| v.id != replica.id && is_recipient(v.id)) {
        let response = replica.request(other, StoreMethod::ReportLogLoss, payload.clone());
        if let Err(error) = response.await {
            tracing::debug!(range_id = %replica.range, error = %error, "cannot report log loss yet");
        }
    }
}

/// The voters of the descriptor and of the log. A replica that cannot apply finds only there those that have joined since.
pub fn known_voters(replica: &Replica) -> Vec<ReplicaDescriptor> {
    let descriptor = replica.descriptor();
    let mut voters: Vec<_> = descriptor.voters().copied().collect();
    let Some(instance) = replica.instance() else { return voters };
    let status = instance.status();
    for id in status.membership().voter_ids() {
        if let Some(host) = status.membership().get_node(&id)
            && voters.iter().all(|voter| voter.id.get() != id)
        {
            let (id, node) = (ReplicaId(id), host.node());
            voters.push(ReplicaDescriptor { id, node, role: ReplicaRole::Voter });
        }
    }
    voters
}

/// Enables voting again, by order of the leader that this replica follows.
pub async fn enable_voting(
    ctx: &StoreContext,
    replica: &Replica,
    from: ReplicaId,
) -> Result<(), String> {
    if !replica.is_voting_disabled() {
        return Ok(());
    }
    // This replica must agree that there is no quorum without it: a delayed order may be outdated.
    if replica.has_quorum_without(replica.id).await || replica.status().leader_replica != Some(from)
    {
        return Err(
            "the range has a quorum without this replica, or the sender is not its leader".into()
        );
    }
    let deleted = ctx.delete_record(replica.key(), StateKind::Lost).await;
    deleted.map_err(|e| e.to_string())?;
    replica.set_voting_enabled();
    tracing::warn!(range_id = %replica.range, replica_id = %replica.id, "this replica votes again: the range has no quorum without it");
    Ok(())
}

async fn remove_lossy_replicas(replica: &Arc<Replica>) {
    let mut lossy = replica.lossy_members();
    // Learners first: the voters cannot change while the range has a learner.
    lossy.sort_by_key(|r| r.role != ReplicaRole::Learner);
    for r in &lossy {
        let is_voter = r.role.votes();
        // A damaged leader cannot tell that an intact copy is left.
        let has_copy = !replica.is_damaged();
        let has_valid_votes =
            replica.are_lossy_only_damaged() && replica.descriptor().voters().count() > 2;
        if is_voter && !(has_copy && (has_valid_votes || replica.has_quorum_without(r.id).await)) {
            keep_voting(replica, r).await;
            continue;
        }
        let response = match is_voter {
            true => replica.request(r, StoreMethod::DisableVoting, Bytes::new()).await.map(drop),
            false => Ok(()),
        };
        let removed = remove_lossy_replica(replica, r.id).await;
        match (&response, removed) {
            (_, Ok(())) => replica.forget_lossy(r.id),
            // The replica reports itself to the new leader.
            (Ok(()), Err(RangeError::NotLeader { .. })) if !replica.status().is_leader => {
                replica.forget_lossy(r.id);
            }
            (_, Err(error)) => {
                tracing::debug!(range_id = %replica.range, replica_id = %r.id, error = %error, "cannot remove a lossy replica yet");
            }
        }
    }
}

/// Keeps the vote of a lossy replica that the range needs for its quorum. The replica is no longer
/// treated as lossy once it confirms that it votes: replication sends it the lost entries. If it does not
/// respond, the next round sends the order again.
async fn keep_voting(replica: &Arc<Replica>, lossy: &ReplicaDescriptor) {
    if replica.status().is_leader {
        let response = replica.request(lossy, StoreMethod::EnableVoting, Bytes::new()).await;
        // A node of an older version refuses this order: voting of its replica stays disabled until a
        // later one.
        if let Err(error @ (SendError::Unreachable(_) | SendError::TimedOut)) = response {
            tracing::debug!(range_id = %replica.range, replica_id = %lossy.id, error = %error, "cannot enable voting of a lossy replica yet");
            return;
        }
        tracing::warn!(range_id = %replica.range, replica_id = %lossy.id, "a lossy replica keeps its vote: the range has no quorum without it");
    }
    replica.forget_lossy(lossy.id);
}

async fn remove_lossy_replica(replica: &Arc<Replica>, lossy: ReplicaId) -> Result<(), RangeError> {
    // Checked first, because this runs repeatedly and the next steps would wake the range.
    let descriptor = replica.descriptor();
    let is_voter = descriptor.voters().any(|v| v.id == lossy);
    if is_voter && descriptor.voters().count() <= 2 {
        return Err(RangeError::condition("the range has only two voters and needs both"));
    }
    let change = MembershipChange::begin(replica.clone()).await?;
    let current = change.current_members().await;
    match current.descriptor.replica(lossy).map(|r| r.role) {
        None => return Ok(()),
        Some(ReplicaRole::Learner) => {
            change.remove_learner(&current, lossy).await?;
        }
        Some(_) if !current.descriptor.is_stable() => {
            return Err(RangeError::condition("the members are changing"));
        }
        Some(_) => {
            change.check_others(lossy)?;
            change.enter_joint(&current, None, lossy).await?;
            change.leave_joint().await?;
        }
    }
    tracing::info!(range_id = %replica.range, replica_id = %lossy, "lossy replica removed");
    Ok(())
}
