//! Builds the indexes of all replicas, one after the other, and limits their memory. Counts the rows of ranges whose
//! number is unknown.
//!
//! The definitions come from the cluster's settings. The rows are read in slices, which wait for the pacer unless the writes
//! that wait for a build near their limit. Until an index is built, its rows are scanned.

mod memory;
mod verifier;

pub use verifier::verify_indexes;

use super::replica_table::ReplicaTable;
use crate::context::{RangeError, StoreContext, run_slice};
use crate::replica::{IndexWork, Replica, WorkEnd};
use isotherm_index::IndexDefinition;
use isotherm_pacer::Class;
use isotherm_query::SliceBudget;
use isotherm_types::RangeId;
use memory::IndexMemory;
use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Interval between two looks at all replicas, as long as there are indexes.
const INTERVAL: Duration = Duration::from_millis(200);
/// Interval between two looks without indexes, which only count rows.
const LONG_INTERVAL: Duration = Duration::from_secs(1);
/// Time to count rows before indexes have their turn again. A single range can take longer.
const COUNT_TIME: Duration = Duration::from_secs(1);
/// Time until a replica is looked at again after work that was costly or in vain.
const REST: Duration = Duration::from_secs(5);
/// Time limit of a slice that is not paced.
const URGENT_SLICE: Duration = Duration::from_millis(20);
/// Most pieces of work for one replica before the next one has its turn.
const PIECES_MAX: usize = 64;
/// Interval at which the memory of the indexes is measured.
const MEMORY_INTERVAL: Duration = Duration::from_secs(1);

/// Definitions of all indexes of the cluster.
pub type Definitions = Arc<[Arc<IndexDefinition>]>;

/// Builds the indexes of a node.
pub struct Indexer {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    definitions: watch::Receiver<Definitions>,
    /// Replicas that get no work until the given time.
    resting: HashMap<RangeId, Instant>,
    memory: IndexMemory,
    measured_at: Instant,
}

impl Indexer {
    /// An indexer for `replicas`.
    pub fn new(
        ctx: &Arc<StoreContext>,
        replicas: &Arc<ReplicaTable>,
        definitions: watch::Receiver<Definitions>,
    ) -> Self {
        let (ctx, replicas) = (ctx.clone(), replicas.clone());
        let memory = IndexMemory::new(&ctx.totals);
        Self {
            ctx,
            replicas,
            definitions,
            resting: HashMap::new(),
            memory,
            measured_at: Instant::now(),
        }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        stop.run_until_cancelled(async {
            loop {
                self.update_definitions().await;
                self.limit_memory();
                self.update_all().await;
                let has_more = self.count_some().await;
                let is_busy = has_more || !self.definitions.borrow().is_empty();
                let interval = if is_busy { INTERVAL } else { LONG_INTERVAL };
                // Fails when the store is dropped, which cancels `stop` as well.
                let _ = tokio::time::timeout(interval, self.definitions.changed()).await;
            }
        })
        .await;
    }

    /// Gives all replicas the current definitions. This frees the memory of dropped indexes, and ends their builds.
    async fn update_definitions(&mut self) {
        let definitions = self.definitions.borrow_and_update().clone();
        let mut replicas = self.replicas.all();
        replicas.retain(|replica| !replica.indexes().has_definitions(&definitions));
        if replicas.is_empty() {
            return;
        }
        for replica in &replicas {
            self.resting.remove(&replica.range);
        }
        let update =
            move || replicas.iter().for_each(|replica| replica.set_index_definitions(&definitions));
        // An error means that the process is ending.
        let _ = blocking(update).await;
    }

    fn limit_memory(&mut self) {
        if self.measured_at.elapsed() >= MEMORY_INTERVAL {
            self.measured_at = Instant::now();
            self.memory.enforce(&self.replicas.all());
        }
    }

    /// Whether `replica` gets no work now. While its deadlines are unknown, a finished index could not answer.
    fn must_wait(&self, replica: &Replica) -> bool {
        self.resting.contains_key(&replica.range)
            || replica.is_installing_snapshot()
            || replica.deadlines().is_unknown()
    }

    async fn update_all(&mut self) {
        let now = Instant::now();
        self.resting.retain(|_, until| *until > now);
        let mut due = self.replicas.all();
        due.retain(|replica| !self.must_wait(replica) && replica.indexes().is_work_due());
        // Leaders first, because only they answer reads.
        due.sort_by_cached_key(|replica| !replica.status().is_leader);
        for replica in due {
            let end = self.update(&replica).await.unwrap_or_else(|error| {
                // Such as damage, which was reported where it was found.
                tracing::debug!(range_id = %replica.range, %error, "an index was not built");
                replica.indexes().abandon_builds();
                WorkEnd::Costly
            });
            match end {
                WorkEnd::Done => {}
                WorkEnd::Costly => {
                    // A known number of rows lets more changes wait for the next build, which begins right after the rest.
                    if replica.is_count_due() {
                        self.count(&replica).await;
                    }
                    self.resting.insert(replica.range, Instant::now() + REST);
                }
                WorkEnd::Refused => {
                    let range_id = replica.range;
                    tracing::warn!(%range_id, "an index has too many groups: the rows of this range are scanned");
                }
            }
        }
    }

    /// Counts the rows of some replicas whose number is unknown. Returns whether there are more.
    async fn count_some(&mut self) -> bool {
        let begun = Instant::now();
        for replica in self.replicas.all() {
            if self.must_wait(&replica) || !replica.is_count_due() {
                continue;
            }
            if begun.elapsed() >= COUNT_TIME {
                return true;
            }
            self.count(&replica).await;
            if !replica.rows().is_counted() {
                self.resting.insert(replica.range, Instant::now() + REST);
            }
        }
        false
    }

    async fn count(&mut self, replica: &Arc<Replica>) {
        if let Err(error) = self.try_count(replica).await {
            tracing::debug!(range_id = %replica.range, %error, "rows were not counted");
        }
        replica.rows().note_counted(0);
    }

    async fn try_count(&mut self, replica: &Arc<Replica>) -> Result<(), RangeError> {
        let of = replica.clone();
        match blocking(move || of.next_count()).await? {
            Some(work) => self.read_rows(replica, work).await.map(drop),
            None => Ok(()),
        }
    }

    /// Does the next pieces of work of one replica.
    async fn update(&mut self, replica: &Arc<Replica>) -> Result<WorkEnd, RangeError> {
        for _ in 0..PIECES_MAX {
            let of = replica.clone();
            let Some(work) = blocking(move || of.next_index_work()).await? else { break };
            match self.read_rows(replica, work).await? {
                WorkEnd::Done => {}
                end => return Ok(end),
            }
        }
        Ok(WorkEnd::Done)
    }

    async fn read_rows(
        &mut self,
        replica: &Arc<Replica>,
        work: IndexWork,
    ) -> Result<WorkEnd, RangeError> {
        let IndexWork { span, mut snapshot, at, mut rows } = work;
        let mut rest = Some(span);
        while let Some(span) = rest.take() {
            // Building all indexes can take minutes.
            if self.definitions.has_changed().unwrap_or(false) {
                self.update_definitions().await;
            }
            self.limit_memory();
            if !replica.note_index_progress(&mut rows) {
                return Ok(WorkEnd::Costly);
            }
            let account = self.ctx.pacer.account(Class::Indexes);
            let read = move |budget: &mut SliceBudget<'_>| {
                let mut fits = true;
                let last = snapshot.visit(&span, at, true, |row| {
                    fits = row.value.is_none_or(|value| rows.add(row.key, value, row.kind));
                    if fits { budget.spend(row.cost) } else { ControlFlow::Break(()) }
                });
                (last.map(|last| last.and_then(|last| span.after(&last))), fits, snapshot, rows)
            };
            let (next, fits);
            (next, fits, snapshot, rows) = if replica.indexes().is_build_urgent() {
                let read = || read(&mut SliceBudget::new(URGENT_SLICE, &|| false));
                blocking(move || account.measure(read)).await?
            } else {
                run_slice(&account, read).await?
            };
            let next = next.map_err(|error| replica.read_failed(error))?;
            rest = next.filter(|_| fits);
        }
        let replica = replica.clone();
        blocking(move || replica.finish_index_work(rows, at)).await
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, RangeError> {
    isotherm_task::blocking(work).await.map_err(|e| RangeError::Internal(e.to_string()))
}
