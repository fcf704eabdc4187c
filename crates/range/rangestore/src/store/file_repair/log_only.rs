//! Log-only replicas: damaged replicas that have given up their rows, but keep their log and their vote (ADR 0068).
//!
//! A range cannot remove a damaged voter while it needs that vote, and the node that could give it another voter may wait for a
//! repair of its own. A log-only replica ends that circle: its file can be repaired while it stays in its range.
//!
//! On disk, such a replica has an applied row, but no descriptor row and no user rows. Its descriptor is in its creation record.
//! An older release takes it for a damaged replica without data, and never starts it.

use crate::context::{FreeSpace, StoreContext, StoreError};
use crate::replica::{CopyState, DAMAGED, Host, Replica, finish_install, is_noted_lossy};
use crate::store::Store;
use crate::store::admin::known_voters;
use crate::store::create::CreationRecord;
use crate::store::distrust::put_all;
use isotherm_codec as codec;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{DataBatch, LocalKey, ReplicaKey, StateKind, StorageError};
use isotherm_task::guarded;
use isotherm_types::{Backoff, KeyRange, RangeDescriptor};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The pause between two attempts to restart a replica.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(10));
/// Time after the question within which the rows may be deleted.
const ANSWER_VALID_FOR: Duration = Duration::from_secs(30);

/// A leader's answer that it has an intact copy of `span`.
#[derive(Clone)]
struct Proof {
    span: KeyRange,
    expires: Instant,
}

impl Proof {
    /// Whether the rows of `span` may be deleted now.
    fn permits(&self, span: &KeyRange) -> bool {
        self.span.covers(span) && Instant::now() < self.expires
    }
}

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

/// The best copy of `span` that the other voters of a range report.
async fn best_other_copy(replica: &Replica, span: &KeyRange) -> CopyState {
    let mut best = CopyState::Unusable;
    for other in known_voters(replica).iter().filter(|voter| voter.id != replica.id) {
        let state = replica.copy_state_of(other, Some(span)).await;
        best = best.max(state.unwrap_or(CopyState::Unusable));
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
    /// Returns whether the last step has begun.
    pub(in crate::store) async fn step_to_log_only(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        error: &str,
    ) -> bool {
        // An empty replica needs a snapshot to follow, and one that has lost entries has no valid vote to keep.
        let can_follow = replica.applied_index() > 0 && !replica.is_voting_disabled();
        // The range would lack this vote for as long as a flush waits for space.
        let can_flush = self.ctx.free_space() == FreeSpace::Enough && self.ctx.disk.can_flush();
        if !can_follow || !can_flush || replica.is_ending() {
            return false;
        }
        // Read first, because only a damaged replica cannot become the leader after the answer.
        let is_damaged = replica.is_damaged();
        let (span, asked) = (replica.descriptor().span.clone(), Instant::now());
        let best = best_other_copy(replica, &span).await;
        match (best, is_damaged) {
            (CopyState::Unusable, _) | (CopyState::Intact, true) => false,
            (_, false) => {
                // From now on it wins no election, and hands over a leadership that it has.
                replica.found_damage(&error);
                false
            }
            (CopyState::IntactLeader, true) => {
                let proof = Proof { span, expires: asked + ANSWER_VALID_FOR };
                let restart = self.clone().restart_until_running(replica.key(), proof);
                self.ctx.tasks.spawn(guarded("restart of a replica without its rows", restart));
                true
            }
        }
    }

    /// Repeats the restart after errors once the replica has ended, because its range may then have no leader to ask. After an
    /// earlier error the repairer asks again.
    async fn restart_until_running(self: Arc<Self>, key: ReplicaKey, proof: Proof) {
        let (mut failures, mut has_ended) = (0, false);
        while let Err(error) = self.restart_log_only(key, &proof, &mut has_ended).await {
            tracing::warn!(range_id = %key.range, %error, "cannot make a damaged replica log-only yet");
            if !has_ended {
                return;
            }
            let pause = tokio::time::sleep(BACKOFF.pause(failures));
            failures += 1;
            if self.ctx.stop.run_until_cancelled(pause).await.is_none() {
                return;
            }
        }
    }

    /// Replaces the replica `key` by a log-only one with the same id, unless it is gone or runs as one. If `proof` ceases to hold
    /// after the replica `has_ended`, the new one keeps the rows, and applies nothing either.
    async fn restart_log_only(
        self: &Arc<Self>,
        key: ReplicaKey,
        proof: &Proof,
        has_ended: &mut bool,
    ) -> Result<(), StoreError> {
        let failed = |error: &dyn std::fmt::Display| StoreError::Corrupt(error.to_string());
        let claim = self.ctx.claims.take(key.range);
        let _claim = claim.ok_or_else(|| failed(&"another task changes the replica"))?;
        let is_pending = |old: &Arc<Replica>| {
            old.id == key.replica && !(self.is_log_only(old) && old.instance().is_some())
        };
        let Some(old) = self.replica(key.range).filter(is_pending) else { return Ok(()) };
        // An install can outlast its claim on a replica that it absorbs, but not its reservation of the span.
        if self.ctx.spans.owners(&old.descriptor().span).iter().any(|range| *range != key.range) {
            return Err(failed(&"another range takes over the keys of the replica"));
        }
        // Leaves little for the flush during which the replica is down.
        let ctx = self.ctx.clone();
        let flushed = isotherm_task::blocking(move || ctx.data_flushes.flush()).await;
        flushed.map_err(|error| failed(&error))??;
        if !*has_ended && !proof.permits(&old.descriptor().span) {
            return Ok(());
        }
        *has_ended = true;
        old.end().await;
        let (ctx, proof) = (self.ctx.clone(), proof.clone());
        let deleted = isotherm_task::blocking(move || delete_rows(&ctx, &old, &proof)).await;
        let Some(state) = deleted.map_err(|error| failed(&error))?? else { return Ok(()) };
        let host: Weak<dyn Host> = Arc::<Self>::downgrade(self);
        let (replica, queue) = Replica::new(self.ctx.clone(), host, key.replica, state);
        // Before other tasks can see it.
        replica.set_damaged();
        replica.stop_applying();
        self.replicas.insert(replica.clone());
        replica.start(queue, true).await
    }
}

/// Makes a replica that has ended log-only on disk, with the next flush, if `proof` permits that. Returns the state with which it
/// keeps its log; `None` if a merge has absorbed it meanwhile. Can be repeated. Blocking.
fn delete_rows(
    ctx: &StoreContext,
    replica: &Replica,
    proof: &Proof,
) -> Result<Option<ReplicaState>, StorageError> {
    let key = replica.key();
    replica.refuse_changes();
    if !replica.refuse_merge() {
        return Ok(None);
    }
    // An install that is finished later would bring the rows back.
    finish_install(replica)?;
    // A new replica takes its applied entry for durable, and purges its log up to there.
    ctx.data_flushes.flush()?;
    let state = replica.load_log_position()?;
    let state = state.ok_or_else(|| StorageError::corrupt("replica", "it has no applied row"))?;
    let creation = codec::encode(&CreationRecord { descriptor: (*state.descriptor).clone() });
    let mut records = vec![(key, StateKind::Creation, Some(creation))];
    // A record of lost entries counts for more.
    if !is_noted_lossy(ctx, key)? {
        records.push((key, StateKind::Lost, Some(vec![DAMAGED])));
    }
    put_all(&*ctx.log, records)?;
    // Checked last, because each step above can take any time, and the replica may have applied a merge before its end.
    if !proof.permits(&state.descriptor.span) {
        return Ok(Some(state));
    }
    // One batch, because every release finds the rows of a replica only by its descriptor row.
    let mut batch = DataBatch::new();
    batch.delete_span(&state.descriptor.span);
    batch.delete_local(&LocalKey::Descriptor(key.range));
    ctx.data.write(batch)?;
    tracing::warn!(range_id = %key.range, replica_id = %key.replica, "a damaged replica keeps only its log, so that its file can be repaired");
    Ok(Some(state))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use isotherm_types::{NodeId, RangeId};

    const R: RangeId = RangeId(1);

    /// Node 1 leads.
    async fn with_voters(count: u64) -> Cluster {
        let cluster = Cluster::start(count, StoreTuning::default()).await;
        cluster.seed(&[("", "")]).await;
        cluster.lead(R, 1).await;
        cluster.write(vec![put("k", "old")]).await;
        cluster.assert_replicas_agree("k").await;
        cluster
    }

    fn replica(cluster: &Cluster, node: u64) -> Arc<Replica> {
        cluster.store(node).replica(R).unwrap()
    }

    async fn step(cluster: &Cluster, node: u64) -> bool {
        cluster.store(node).step_to_log_only(&replica(cluster, node), "a bad block").await
    }

    async fn begin_last_step(cluster: &Cluster, node: u64) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !step(cluster, node).await {
            assert!(Instant::now() < deadline, "no intact leader has answered");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// What `node` reports to node 2. Repeats a question that gets no answer in time.
    async fn answer_of(cluster: &Cluster, node: u64) -> CopyState {
        let (asker, deadline) = (replica(cluster, 2), Instant::now() + Duration::from_secs(30));
        let other = *asker.descriptor().replica_on(NodeId(node)).unwrap();
        loop {
            match asker.copy_state_of(&other, Some(&KeyRange::all())).await {
                Ok(state) => return state,
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    fn proof_of(span: KeyRange) -> Proof {
        Proof { span, expires: Instant::now() + Duration::from_secs(3600) }
    }

    async fn wait_until_log_only(cluster: &Cluster, node: u64) {
        let runs = || {
            let replica = replica(cluster, node);
            cluster.store(node).is_log_only(&replica) && replica.instance().is_some()
        };
        cluster.wait_for("the log-only replica runs", runs).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_becomes_log_only_only_if_another_one_is_intact() {
        let cluster = with_voters(2).await;
        let is_untouched = async || !step(&cluster, 2).await && !replica(&cluster, 2).is_damaged();
        cluster.store(1).ctx.spans.set_closed(vec![KeyRange::point(b"k")]);
        assert_eq!(answer_of(&cluster, 1).await, CopyState::Unusable);
        assert!(is_untouched().await, "the leader has rows in a damaged file");
        cluster.store(1).ctx.spans.set_closed(Vec::new());
        replica(&cluster, 1).set_damaged();
        assert_eq!(answer_of(&cluster, 1).await, CopyState::Unusable);
        assert!(is_untouched().await, "the leader is damaged");
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn damaged_replica_keeps_its_rows_beside_an_intact_one_that_does_not_lead() {
        let cluster = with_voters(3).await;
        // Node 3 can win no election, and no leader answers.
        replica(&cluster, 3).instance().unwrap().set_elections(false);
        cluster.net.isolate(NodeId(1), true);
        replica(&cluster, 2).set_damaged();
        assert_eq!(answer_of(&cluster, 3).await, CopyState::Intact);
        assert!(!step(&cluster, 2).await);
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn scrub_of_a_leader_does_not_count_for_a_wider_span() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        cluster.seed(&[("", "m"), ("m", "")]).await;
        let (store, deadline) = (cluster.store(1), Instant::now() + Duration::from_secs(30));
        let ask = |end: &'static str| store.check_copy(replica(&cluster, 1), Some(end.as_bytes()));
        while ask("m").await != CopyState::IntactLeader {
            assert!(Instant::now() < deadline, "the leader has not scrubbed its copy");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        for end in ["z", ""] {
            assert_eq!(ask(end).await, CopyState::Intact, "up to {end:?}");
        }
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_keeps_its_rows_if_the_answer_is_too_old_or_too_narrow() {
        let cluster = with_voters(2).await;
        let (store, key) = (cluster.store(2), replica(&cluster, 2).key());
        let expired = Proof { span: KeyRange::all(), expires: Instant::now() };
        store.restart_log_only(key, &expired, &mut false).await.unwrap();
        assert!(!replica(&cluster, 2).cannot_apply(), "a running replica is left alone");
        for proof in [expired, proof_of(KeyRange::point(b"k"))] {
            store.restart_log_only(key, &proof, &mut true).await.unwrap();
            assert!(!store.is_log_only(&replica(&cluster, 2)));
            assert!(store.ctx.data.snapshot().get(b"k", None).unwrap().is_some());
            cluster.write(vec![put("k", "needs both replicas")]).await;
        }
        begin_last_step(&cluster, 2).await;
        wait_until_log_only(&cluster, 2).await;
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_deletes_no_rows_in_the_span_of_an_incoming_snapshot() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        cluster.seed(&[("", "m"), ("m", "")]).await;
        cluster.write(vec![put("z", "v")]).await;
        let (store, right) = (cluster.store(1), RangeId(2));
        store.ctx.spans.reserve_over(R, &KeyRange::all(), &[right]).unwrap();
        let (key, proof) = (store.replica(right).unwrap().key(), proof_of(KeyRange::all()));
        let refused = store.restart_log_only(key, &proof, &mut true).await.unwrap_err();
        assert!(refused.to_string().contains("takes over"), "{refused}");
        assert!(log_only_descriptor(&store.ctx, key).unwrap().is_none());
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn replica_does_not_become_log_only_on_a_full_disk() {
        let cluster = with_voters(2).await;
        cluster.store(2).ctx.disk.pretend(0);
        assert!(!step(&cluster, 2).await && !replica(&cluster, 2).is_damaged());
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn restart_without_rows_is_repeated_after_an_error() {
        let cluster = with_voters(2).await;
        let (ctx, old) = (&cluster.store(2).ctx, replica(&cluster, 2));
        ctx.put_record(old.key(), StateKind::InstallMarker, b"unreadable".to_vec()).await.unwrap();
        begin_last_step(&cluster, 2).await;
        let has_failed = || old.instance().is_none() && ctx.claims.take(R).is_some();
        cluster.wait_for("the first attempt fails", has_failed).await;
        assert!(!cluster.store(2).is_log_only(&old));
        ctx.delete_record(old.key(), StateKind::InstallMarker).await.unwrap();
        wait_until_log_only(&cluster, 2).await;
        cluster.write(vec![put("k", "needs both replicas")]).await;
        drop(old);
        cluster.stop().await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn log_only_replica_has_no_rows_and_keeps_the_quorum() {
        let mut cluster = with_voters(2).await;
        // The leader has to hand over first.
        begin_last_step(&cluster, 1).await;
        wait_until_log_only(&cluster, 1).await;
        cluster.write(vec![put("k", "after the change")]).await;
        replica(&cluster, 1).instance().unwrap().shutdown().await;
        cluster.write(vec![put("k", "after a new instance")]).await;
        cluster.stop_node(1).await;
        cluster.start_node(1).await;
        cluster.write(vec![put("k", "after a restart")]).await;
        wait_until_log_only(&cluster, 1).await;
        // An older release deletes no rows of a replica without a descriptor row.
        assert!(cluster.store(1).ctx.data.snapshot().get(b"k", None).unwrap().is_none());
        cluster.stop().await;
    }

    /// It would never start the children, which could then elect no leader.
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn range_that_needs_a_log_only_replica_is_not_split() {
        let cluster = with_voters(2).await;
        begin_last_step(&cluster, 2).await;
        wait_until_log_only(&cluster, 2).await;
        let (admin, epoch) = (cluster.store(1).admin(), cluster.locate(b"k").epoch);
        let split = admin.split(R, epoch, vec!["m".into()], vec![RangeId(2)]).await;
        assert!(split.unwrap_err().to_string().contains("are rebuilt"));
        cluster.net.isolate(NodeId(2), true);
        let split = admin.split(R, epoch, vec!["m".into()], vec![RangeId(2)]).await;
        assert!(split.unwrap_err().to_string().contains("do not respond"));
        cluster.stop().await;
    }
}
