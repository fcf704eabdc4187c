//! Removes the damage of table files, after the replicas that depend on it (ADR 0058).
//!
//! Steps: a read, a compaction or the scrub names a file → the engine finds which keys it has lost → their span is closed to new
//! replicas → those that have a part of it are marked as damaged, and so are removed from their ranges and destroyed
//! (`replica/damage/mod.rs`) → the damage is removed → the span opens, and the ranges get new replicas.
//!
//! Only an intact leader removes a replica, and only if all others follow it. So nothing on disk changes while a range needs this copy, and
//! no replica is left that could read what the removal uncovers. If the removal of a replica takes long and another range waits
//! for this node, the replica becomes log-only instead (`log_only.rs`).

mod leader_scrub;
mod log_only;
mod record;
mod start_over;

pub(super) use log_only::log_only_descriptor;
pub(crate) use record::{DamageRecord, RECORDED_MAX};
pub use start_over::start_over;

use super::Store;
use crate::context::{Repairs, StoreContext};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_pacer::Class;
use isotherm_storage::{Extent, Loss, StorageError, TableNumber};
use isotherm_types::{KeyRange, RangeId};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_millis(250);
/// A file whose repair waits is read again after this time, because it may be gone, or readable again.
const EXAMINE_AFTER: Duration = Duration::from_secs(60);
/// A repair that takes longer is reported, and may make replicas log-only.
const WAITS_AFTER: Duration = Duration::from_secs(10);
/// The pause after an error that says nothing about the file.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The repair of one file.
struct Repair {
    loss: Loss,
    found: Instant,
    examined: Instant,
    closed: Vec<KeyRange>,
}

impl Repair {
    fn is_waiting(&self) -> bool {
        self.found.elapsed() > WAITS_AFTER
    }
}

/// The ranges whose rows in `span` this node may still read, in the order of their keys.
fn dependent_ranges(store: &Store, span: &KeyRange) -> Vec<RangeId> {
    let mut owners = store.ctx.spans.owners(span);
    owners.retain(|range| store.replica(*range).is_none_or(|replica| !store.is_log_only(&replica)));
    owners
}

/// Repairs the data engine of a node.
pub struct FileRepairer {
    ctx: Arc<StoreContext>,
    store: Arc<Store>,
    record: DamageRecord,
    repairs: BTreeMap<TableNumber, Repair>,
    /// Whether a range has asked for a closed span since the round before this one.
    is_awaited: bool,
}

impl FileRepairer {
    /// Continues the repairs that a restart has interrupted.
    pub fn new(store: &Arc<Store>) -> Self {
        let ctx = &store.ctx;
        let record = DamageRecord::load(&*ctx.log);
        record.tables().for_each(|table| ctx.data.suspect(table));
        Self {
            ctx: ctx.clone(),
            store: store.clone(),
            record,
            repairs: BTreeMap::new(),
            is_awaited: false,
        }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        let rounds = async {
            loop {
                let pause = self.round().await;
                tokio::time::sleep(pause).await;
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    /// Returns the pause before the next round.
    async fn round(&mut self) -> Duration {
        let (suspects, mut pause) = (self.ctx.data.suspects(), INTERVAL);
        self.is_awaited = self.ctx.spans.take_refusal();
        if !suspects.is_empty() {
            self.adjust_pauses().await;
            for table in suspects {
                if let Err(error) = self.repair(table).await {
                    tracing::warn!(table = table.0, %error, "cannot repair a damaged file yet");
                    pause = RETRY_PAUSE;
                }
            }
            self.close_spans();
            self.adjust_pauses().await;
        }
        let mut losses = self.repairs.values().map(|repair| &repair.loss);
        let total = losses.find(|loss| loss.extent == Extent::Everything);
        let state = Repairs {
            damaged_files: self.record.recent() as u64,
            is_waiting: self.repairs.values().any(Repair::is_waiting),
            total_loss: total
                .filter(|_| !self.record.is_exhausted())
                .map(|loss| loss.error.clone()),
        };
        metrics::gauge!(names::DAMAGED_FILES).set(state.damaged_files as f64);
        *self.ctx.repairs.lock() = state;
        pause
    }

    async fn adjust_pauses(&self) {
        let data = self.ctx.data.clone();
        if let Ok(Err(error)) = isotherm_task::blocking(move || data.adjust_pauses()).await {
            tracing::warn!(%error, "cannot pause or resume compactions");
        }
    }

    async fn repair(&mut self, table: TableNumber) -> Result<(), StorageError> {
        let is_known = |repair: &Repair| repair.examined.elapsed() < EXAMINE_AFTER;
        if self.repairs.get(&table).is_some_and(is_known)
            && (!self.evict(table).await || self.record.is_exhausted())
        {
            return Ok(());
        }
        // Also right before the removal, so that it covers what has been damaged meanwhile.
        let Some(loss) = self.examine(table).await? else { return Ok(()) };
        if !self.evict(table).await || self.record.is_exhausted() {
            return Ok(());
        }
        // A read of a destroyed replica may still wait for its turn, and would take an empty block for no rows.
        let destroyed = self.ctx.data.sequence();
        while self.ctx.data.has_snapshot_before(destroyed) {
            self.adjust_pauses().await;
            tokio::time::sleep(INTERVAL).await;
        }
        let ctx = self.ctx.clone();
        let remove = move || {
            // After a crash, no replica may return to a state that needs the extent.
            ctx.data_flushes.flush()?;
            ctx.data.remove_loss(&loss)?;
            ctx.data_flushes.flush()
        };
        isotherm_task::blocking(remove).await.map_err(std::io::Error::other)?
    }

    async fn examine(&mut self, table: TableNumber) -> Result<Option<Loss>, StorageError> {
        let data = self.ctx.data.clone();
        let examined = self.ctx.pacer.account(Class::Scans).run(move || data.examine(table)).await;
        let Some(loss) = examined.map_err(std::io::Error::other)?? else {
            if self.repairs.remove(&table).is_some() {
                tracing::info!(table = table.0, "the damage of a file is removed");
            }
            return Ok(None);
        };
        let (found, closed) = match self.repairs.remove(&table) {
            Some(known) => (known.found, known.closed),
            None => {
                tracing::error!(
                    error = loss.error,
                    "a file is damaged: check the disk; the replicas that it touches are rebuilt"
                );
                (Instant::now(), Vec::new())
            }
        };
        let repair = Repair { loss: loss.clone(), found, examined: Instant::now(), closed };
        self.repairs.insert(table, repair);
        if self.record.add(table) {
            let (record, log) = (self.record.clone(), self.ctx.log.clone());
            isotherm_task::blocking(move || record.store(&*log))
                .await
                .map_err(std::io::Error::other)??;
        }
        Ok(Some(loss))
    }

    /// Has the replicas removed that depend on what the file has lost. Returns whether none is left, and none can follow.
    async fn evict(&mut self, table: TableNumber) -> bool {
        let Loss { extent, error, .. } = self.repairs[&table].loss.clone();
        let (touched, are_all_known) = match &extent {
            Extent::Rows(span) => {
                self.close(table, span.clone());
                let owners = dependent_ranges(&self.store, span);
                let hosted = owners.iter().filter_map(|range| self.store.replica(*range));
                (hosted.collect(), owners.is_empty())
            }
            Extent::Results(origins) => self.consulting(origins.clone()).await,
            Extent::Everything => {
                if self.record.is_exhausted() {
                    // Otherwise the replicas that meet the damage would be rebuilt on it again and again.
                    self.close(table, KeyRange::all());
                }
                return false;
            }
        };
        touched.iter().for_each(|replica| self.close(table, replica.descriptor().span.clone()));
        // One at a time, in the order of their keys, so that two nodes seldom each lose a replica that the other one waits for.
        let Some(first) = touched.first() else { return are_all_known };
        // Without two other voters it cannot be removed, and would only stop leading.
        let other_voters = first.descriptor().voters().filter(|voter| voter.id != first.id).count();
        if !first.is_damaged() && other_voters >= 2 {
            first.found_damage(&error);
        } else if self.is_awaited
            && self.repairs[&table].is_waiting()
            && !self.record.is_exhausted()
        {
            self.store.step_to_log_only(first, &error).await;
        }
        false
    }

    /// The replicas that consult the deduplication records of `origins`, and whether that is known of all others.
    async fn consulting(&self, origins: RangeInclusive<RangeId>) -> (Vec<Arc<Replica>>, bool) {
        let store = self.store.clone();
        let find = move || {
            let (owners, mut touched) = (dependent_ranges(&store, &KeyRange::all()), Vec::new());
            let mut are_all_known = true;
            for range in &owners {
                let replica = store.replica(*range);
                // One that is damaged may not have loaded its origins.
                let needed =
                    replica.as_ref().filter(|r| !r.is_damaged()).and_then(|r| r.needed_results());
                match needed {
                    Some(needed) if needed.of.iter().any(|of| origins.contains(of)) => {
                        touched.extend(replica)
                    }
                    Some(_) => {}
                    None => {
                        are_all_known = false;
                        touched.extend(replica.filter(|replica| replica.is_damaged()));
                    }
                }
            }
            // A split or a merge meanwhile can have passed origins to a range that was not asked, or was asked before.
            (touched, are_all_known && owners == dependent_ranges(&store, &KeyRange::all()))
        };
        isotherm_task::blocking(find).await.unwrap_or_default()
    }

    fn close(&mut self, table: TableNumber, span: KeyRange) {
        let Some(repair) = self.repairs.get_mut(&table) else { return };
        if !repair.closed.iter().any(|closed| closed.covers(&span)) {
            repair.closed.push(span);
            self.close_spans();
        }
    }

    fn close_spans(&self) {
        let spans = self.repairs.values().flat_map(|repair| repair.closed.iter().cloned());
        self.ctx.spans.set_closed(spans.collect());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn lost_results_of_a_range_also_touch_its_children() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        cluster.seed(&[("", "m"), ("m", "")]).await;
        cluster.write_as(cluster.write_id(), vec![put("h", "1")]).await;
        cluster.split("g", 7).await;
        let store = cluster.store(1);
        cluster.wait_for("the child runs", || store.replica(RangeId(7)).is_some()).await;
        let repairer = FileRepairer::new(store);
        let touched = loop {
            if let (touched, true) = repairer.consulting(RangeId(1)..=RangeId(1)).await {
                break touched.iter().map(|replica| replica.range.get()).collect::<Vec<_>>();
            }
        };
        assert_eq!(touched, [1, 7]);
        drop(repairer);
        cluster.stop().await;
    }
}
