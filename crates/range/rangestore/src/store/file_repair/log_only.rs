//! Log-only replicas: damaged replicas that no longer depend on their rows, but keep their log and their vote (ADR 0068).
//!
//! A range cannot remove a damaged voter while it needs that vote, and the node that could give it another voter may wait for a
//! repair of its own. A log-only replica ends that circle: its file can be repaired while it stays in its range.
//!
//! On disk, such a replica has an applied row but no descriptor row. Its descriptor is in its creation record. Its rows stay
//! until it is destroyed, so that an operator can save them, but nothing reads them. An older release takes it for a damaged
//! replica without data, and never starts it.

use crate::context::{StoreContext, StoreError, StoreMethod};
use crate::replica::{DAMAGED, Replica, finish_install};
use crate::store::Store;
use crate::store::admin::known_voters;
use crate::store::create::CreationRecord;
use crate::store::distrust::put_all;
use bytes::Bytes;
use isotherm_codec as codec;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{DataBatch, LocalKey, ReplicaKey, StateKind, StorageError};
use isotherm_types::RangeDescriptor;
use std::sync::Arc;

/// The descriptor of the replica `key` if it is log-only.
pub fn log_only_descriptor(
    ctx: &StoreContext,
    key: ReplicaKey,
) -> Result<Option<RangeDescriptor>, StorageError> {
    if ctx.data.local(&LocalKey::Descriptor(key.range))?.is_some()
        || ctx.data.local(&LocalKey::Applied(key.range))?.is_none()
    {
        return Ok(None);
    }
    let Some(record) = ctx.log.state(key, StateKind::Creation)? else { return Ok(None) };
    Ok(Some(codec::decode::<CreationRecord, _>(&record)?.descriptor))
}

/// Answers [`StoreMethod::CheckCopy`]. An error is the reason of a refusal.
pub async fn answer_copy_check(
    ctx: &StoreContext,
    replica: &Arc<Replica>,
) -> Result<Bytes, String> {
    // A confirmed leader has applied every acknowledged write.
    let leads = replica.status().is_leader && replica.ensure_leadership().await.is_ok();
    // A replica in a damaged file is marked only when those before it are gone.
    let is_in_damaged_file =
        ctx.spans.is_closed(&replica.descriptor().span) || ctx.repairs.lock().total_loss.is_some();
    if is_in_damaged_file || !replica.has_rows() || !replica.may_lead() {
        return Err("this replica has no intact copy".into());
    }
    Ok(Bytes::copy_from_slice(&[u8::from(leads)]))
}

/// The best copy that the other voters of a range have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OtherCopy {
    Missing,
    IntactFollower,
    IntactLeader,
}

async fn ask_other_voters(replica: &Replica) -> OtherCopy {
    let mut best = OtherCopy::Missing;
    for other in known_voters(replica).iter().filter(|voter| voter.id != replica.id) {
        best = best.max(match replica.request(other, StoreMethod::CheckCopy, Bytes::new()).await {
            Ok(leads) if leads[..] == [1] => OtherCopy::IntactLeader,
            Ok(_) => OtherCopy::IntactFollower,
            Err(_) => OtherCopy::Missing,
        });
    }
    best
}

impl Store {
    /// Whether `replica` keeps only its log.
    pub(in crate::store) fn is_log_only(&self, replica: &Replica) -> bool {
        replica.cannot_apply()
            && matches!(log_only_descriptor(&self.ctx, replica.key()), Ok(Some(_)))
    }

    /// Takes the next step to make `replica` log-only, if its range has an intact copy now. `error` is the damage of its file.
    pub(super) async fn step_to_log_only(
        self: &Arc<Self>,
        replica: Arc<Replica>,
        error: &str,
    ) -> Result<(), StoreError> {
        // An empty replica needs a snapshot to follow, and one that has lost entries has no valid vote to keep.
        if replica.applied_index() == 0 || replica.is_voting_disabled() {
            return Ok(());
        }
        match (ask_other_voters(&replica).await, replica.is_damaged()) {
            (OtherCopy::Missing, _) | (OtherCopy::IntactFollower, true) => Ok(()),
            (_, false) => {
                // From now on it wins no election, and hands over a leadership that it has.
                replica.found_damage(&error);
                Ok(())
            }
            (OtherCopy::IntactLeader, true) => {
                // A separate task, so that a stop of the store does not interrupt the start.
                let restart = self.ctx.tasks.spawn(self.clone().restart_log_only(replica));
                restart.await.map_err(|error| StoreError::Corrupt(error.to_string()))?
            }
        }
    }

    /// Replaces `old` by a log-only replica with the same id. Can be repeated after an error.
    async fn restart_log_only(self: Arc<Self>, old: Arc<Replica>) -> Result<(), StoreError> {
        let Some(_claim) = self.ctx.claims.take(old.range) else { return Ok(()) };
        if self.replica(old.range).is_none_or(|hosted| !Arc::ptr_eq(&hosted, &old)) {
            return Ok(());
        }
        old.end().await;
        let (ctx, ended) = (self.ctx.clone(), old.clone());
        let detached = isotherm_task::blocking(move || detach_rows(&ctx, &ended)).await;
        let detached = detached.map_err(|error| StoreError::Corrupt(error.to_string()))??;
        let Some(state) = detached else { return Ok(()) };
        tracing::warn!(range_id = %old.range, replica_id = %old.id, "a damaged replica keeps only its log, so that its file can be repaired");
        let (replica, queue) = self.host(old.id, state);
        replica.set_damaged();
        replica.stop_applying();
        replica.start(queue, true).await
    }
}

/// Makes a replica that has ended log-only on disk, with the next flush. Returns its new state; `None` if a merge has absorbed
/// it meanwhile. Blocking.
fn detach_rows(
    ctx: &StoreContext,
    replica: &Replica,
) -> Result<Option<ReplicaState>, StorageError> {
    replica.refuse_changes();
    if !replica.refuse_merge() {
        return Ok(None);
    }
    // An install that is finished later would bring the descriptor row back.
    finish_install(replica)?;
    let row = ctx.data.local(&LocalKey::Descriptor(replica.range))?;
    let row = row.ok_or_else(|| StorageError::corrupt("replica", "it has no descriptor row"))?;
    let descriptor: RangeDescriptor = codec::decode(&row)?;
    // A new replica takes its applied entry for durable, and purges its log up to there.
    ctx.data_flushes.flush()?;
    let creation = codec::encode(&CreationRecord { descriptor: descriptor.clone() });
    let state = ReplicaState::load_log_position(&ctx.data, descriptor)?;
    let state = state.ok_or_else(|| StorageError::corrupt("replica", "it has no applied row"))?;
    let records = vec![
        (replica.key(), StateKind::Lost, Some(vec![DAMAGED])),
        (replica.key(), StateKind::Creation, Some(creation)),
    ];
    put_all(&*ctx.log, records)?;
    let mut batch = DataBatch::new();
    batch.delete_local(&LocalKey::Descriptor(replica.range));
    ctx.data.write(batch)?;
    Ok(Some(state))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_types::{KeyRange, NodeId, RangeId};

    const R: RangeId = RangeId(1);

    /// Node 1 leads, and node 2 is its only follower.
    async fn two_voters() -> Cluster {
        let cluster = Cluster::start(2, StoreTuning::default()).await;
        cluster.seed(&[("", "")]).await;
        cluster.lead(R, 1).await;
        cluster.write(vec![put("k", "old")]).await;
        cluster.assert_replicas_agree("k").await;
        cluster
    }

    /// Returns whether the replica of `node` is log-only afterwards.
    async fn step(cluster: &Cluster, node: u64) -> bool {
        let store = cluster.store(node);
        store.step_to_log_only(store.replica(R).unwrap(), "a bad block").await.unwrap();
        store.is_log_only(&store.replica(R).unwrap())
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_becomes_log_only_only_if_another_one_is_intact() {
        let cluster = two_voters().await;
        let is_untouched =
            async || !step(&cluster, 2).await && !cluster.store(2).replica(R).unwrap().is_damaged();
        cluster.store(1).ctx.spans.set_closed(vec![KeyRange::point(b"k")]);
        assert!(is_untouched().await, "the leader has rows in a damaged file");
        cluster.store(1).ctx.spans.set_closed(Vec::new());
        cluster.net.isolate(NodeId(1), true);
        assert!(is_untouched().await, "the leader does not respond");
        cluster.store(1).replica(R).unwrap().set_damaged();
        cluster.net.isolate(NodeId(1), false);
        assert!(is_untouched().await, "the leader is damaged");
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn log_only_replica_keeps_the_quorum_and_its_old_rows_until_it_is_destroyed() {
        let mut cluster = two_voters().await;
        // The leader has to hand over first.
        while !step(&cluster, 1).await {
            tokio::task::yield_now().await;
        }
        assert_eq!(cluster.leader(R).await, 2);
        cluster.write(vec![put("k", "after the change")]).await;
        cluster.store(1).replica(R).unwrap().instance().unwrap().shutdown().await;
        cluster.write(vec![put("k", "after a new instance")]).await;
        cluster.stop_node(1).await;
        cluster.start_node(1).await;
        cluster.write(vec![put("k", "after a restart")]).await;

        let store = cluster.store(1);
        let replica = store.replica(R).unwrap();
        let stored = || store.ctx.data.snapshot().get(b"k", None).unwrap().map(|row| row.value);
        assert!(store.is_log_only(&replica) && !replica.has_rows());
        assert_eq!(stored().unwrap(), "old");
        store.destroy_claimed(replica, 0).await.unwrap();
        assert_eq!(stored(), None);
        cluster.stop().await;
    }
}
