//! Opens a store with the data on disk.

use super::Store;
use super::admin::RangeAdmin;
use super::admission::BulkAdmission;
use super::campaign::Campaigner;
use super::collect::GarbageCollector;
use super::columns::{
    ColumnKeeper, announce_columns, drop_columns_if_short, trim_columns, watch_column_space,
};
use super::compaction_watch::watch_compactions;
use super::expiry::{Refiller, Sweeper};
use super::file_repair::FileRepairer;
use super::find_replicas::{Found, find_replicas};
use super::flush::Flusher;
use super::forget::Forgetter;
use super::hibernation::{Hibernator, LivenessWatch};
use super::indexes::{Indexer, verify_indexes};
use super::purge::{purge_logs, shrink_log};
use super::raise::raise_ranges;
use super::reconcile::reconcile_ranges;
use super::replica_table::ReplicaTable;
use super::scrub::Scrubber;
use super::snapshot_slots::SnapshotSlots;
use super::stall::StallWatch;
use super::start::may_tick;
use super::totals::keep_totals;
use crate::context::{StoreContext, StoreError, StoreOptions, TimestampSource};
use crate::replica::AppliedSplit;
use futures::StreamExt;
use futures::future::BoxFuture;
use isotherm_raft::PeerSender;
use isotherm_raft::disk_probe::DiskProbe;
use isotherm_storage::{DataDir, DataEngine, LogEngine};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// Replicas that are started concurrently.
pub(super) const STARTS_AT_ONCE: usize = 16;
/// Expected election time per range when very many ranges start.
pub(super) const ELECTION_EACH: Duration = Duration::from_millis(4);

impl Store {
    /// Opens the store and starts every replica that is on disk. Boxed, so that crates which await it do not compile all of it
    /// again.
    pub fn open<'a>(
        options: StoreOptions,
        dirs: &'a DataDir,
        log: Arc<dyn LogEngine>,
        data: DataEngine,
        sender: Arc<dyn PeerSender>,
        oracle: Arc<dyn TimestampSource>,
    ) -> BoxFuture<'a, Result<Arc<Self>, StoreError>> {
        Box::pin(async move {
            let staging = dirs.snapshots_dir().to_owned();
            let ctx = StoreContext::new(options, data, log, sender, oracle, staging);
            let found = {
                let ctx = ctx.clone();
                let find = move || {
                    ctx.data_flushes.check()?;
                    // Before the replicas: an install that is finished below relies on the safe point.
                    ctx.safe_point.load()?;
                    // Before the replay, whose patches would take space too.
                    drop_columns_if_short(&ctx);
                    find_replicas(&ctx)
                };
                isotherm_task::blocking(find)
                    .await
                    .map_err(|e| StoreError::Corrupt(format!("cannot open the store: {e}")))??
            };
            let (store, applied_splits) = Self::new(ctx);
            tracing::info!(replicas = found.len(), "store opened");
            let count = found.len();
            let (mut hosted, mut damaged) = (Vec::new(), Vec::new());
            for Found { id, state, damage } in found {
                match damage {
                    None => hosted.push(store.host(id, state)),
                    // The range may need its log and its vote.
                    Some(why) if state.applied.log_id.is_some() => {
                        let (replica, queue) = store.host(id, state);
                        replica.stop_applying();
                        damaged.push((replica.clone(), why));
                        hosted.push((replica, queue));
                    }
                    Some(why) => damaged.push((store.host_damaged(id, state), why)),
                }
            }
            damaged.iter().for_each(|(replica, why)| replica.found_damage(why));
            let starts = hosted.into_iter().map(|(replica, queue)| async move {
                replica.expect_watches();
                match replica.start(queue, may_tick(count)).await {
                    // Only this replica is damaged: the node starts without it.
                    Err(error @ StoreError::Damaged { .. }) => {
                        replica.found_damage(&error);
                        Ok(())
                    }
                    started => started,
                }
            });
            let mut starts = futures::stream::iter(starts).buffer_unordered(STARTS_AT_ONCE);
            while let Some(started) = starts.next().await {
                started?;
            }
            drop(starts);
            store.spawn_tasks(applied_splits);
            store.liveness_watch.begin_elections(store.ctx.timing.vote_withholding());
            Ok(store)
        })
    }

    /// Creates a store without replicas. Also returns the queue of splits whose children it must start.
    fn new(ctx: Arc<StoreContext>) -> (Arc<Self>, mpsc::UnboundedReceiver<AppliedSplit>) {
        let (applied_splits, queue) = mpsc::unbounded_channel();
        let replicas = Arc::<ReplicaTable>::default();
        let store = Self {
            admin: RangeAdmin { ctx: ctx.clone(), replicas: replicas.clone() },
            admission: BulkAdmission::new(&ctx, &replicas),
            campaigner: Arc::new(Campaigner::new(&ctx, &replicas)),
            hibernator: Arc::new(Hibernator::new(&ctx, &replicas)),
            erasures: Default::default(),
            holds: Default::default(),
            forcing: Default::default(),
            liveness_watch: Arc::new(LivenessWatch::new(&ctx, &replicas)),
            applied_splits,
            indexes: watch::Sender::new(Arc::new([])),
            snapshot_slots: SnapshotSlots::new(ctx.tuning.snapshots_at_once),
            probe: DiskProbe::new(ctx.log.clone()),
            ctx,
            replicas,
        };
        (Arc::new(store), queue)
    }

    fn spawn_tasks(self: &Arc<Self>, mut splits: mpsc::UnboundedReceiver<AppliedSplit>) {
        let (store, stop) = (self.clone(), self.ctx.stop.clone());
        self.spawn_until_stop("children of splits", async move {
            while let Some(Some(split)) = stop.run_until_cancelled(splits.recv()).await {
                store.start_children(split).await;
            }
        });
        let (ctx, replicas) = (&self.ctx, &self.replicas);
        self.spawn_until_stop("flushes", Flusher::new(ctx, replicas).run());
        self.spawn_until_stop("repair of files", FileRepairer::new(self).run());
        self.spawn_until_stop("purges", purge_logs(ctx.clone(), replicas.clone()));
        self.spawn_until_stop("compaction of the log", shrink_log(ctx.clone()));
        self.spawn_until_stop("reconciliation of ranges", reconcile_ranges(self.admin.clone()));
        self.spawn_until_stop("garbage collection", GarbageCollector::new(ctx, replicas).run());
        self.spawn_until_stop("removal of old results", Forgetter::new(self).run());
        self.spawn_until_stop("sweeps", Sweeper::new(ctx, replicas).run());
        self.spawn_until_stop("refills of deadlines", Refiller::new(ctx, replicas).run());
        let own = ctx.clone();
        self.spawn_until_stop("failure detector", async move {
            own.stop.run_until_cancelled(own.detector.measure(own.log.clone())).await;
        });
        self.spawn_until_stop("pings", self.liveness_watch.clone().run());
        self.spawn_until_stop("hibernation", self.hibernator.clone().run());
        self.spawn_until_stop("version raises", raise_ranges(ctx.clone(), replicas.clone()));
        crate::metrics::register();
        let indexer = Indexer::new(ctx, replicas, self.indexes.subscribe());
        self.spawn_until_stop("indexes", indexer.run());
        let verifier = verify_indexes(ctx.clone(), replicas.clone(), self.indexes.subscribe());
        self.spawn_until_stop("verification of indexes", verifier);
        self.spawn_until_stop("kept totals", keep_totals(ctx.clone(), replicas.clone()));
        self.spawn_until_stop("cached columns", trim_columns(ctx.clone(), replicas.clone()));
        self.spawn_until_stop("stored columns", ColumnKeeper::new(ctx, replicas).run());
        self.spawn_until_stop("wanted columns", announce_columns(ctx.clone(), replicas.clone()));
        self.spawn_until_stop("space of stored columns", watch_column_space(ctx.clone()));
        self.spawn_until_stop("stall watch", StallWatch::new(ctx, replicas).run());
        // In a simulation RocksDB starts no compactions.
        if !isotherm_task::is_simulated() {
            self.spawn_until_stop("compaction watch", watch_compactions(ctx.clone()));
        }
        if !self.ctx.tuning.scrub_interval.is_zero() {
            self.spawn_until_stop("scrub", Scrubber::new(ctx, replicas).run());
        }
    }

    /// Spawns a task that must run until the store stops; if it ends earlier, the process ends.
    fn spawn_until_stop(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.ctx.tasks.spawn(isotherm_task::until(name, self.ctx.stop.clone(), task));
    }
}
