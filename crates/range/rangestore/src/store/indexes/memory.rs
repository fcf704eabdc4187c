//! Keeps the indexes of a node within their memory budget, and reports their state as metrics. Kept totals get what they leave.

use crate::context::SharedTotals;
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_index::{BudgetPlan, IndexState};
use isotherm_memory::{ByteBudget, BytesHeld, Pool};
use isotherm_totals::IDLE_MAX;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval at which old changes are forgotten, and indexes with too many groups may get another build.
const FORGET_INTERVAL: Duration = Duration::from_secs(5);
/// Least time between two warnings about evictions.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// The pool is crowded while less than its size divided by this number is free.
const FREE_PARTS: usize = 8;
/// Idle time after which a kept total is dropped from a crowded pool.
const CROWDED_IDLE_MAX: Duration = Duration::from_secs(60);

/// The memory budget of all indexes of a node.
pub struct IndexMemory {
    bytes_max: usize,
    /// The memory of the indexes and the deadlines, in the pool that they share with the `totals`.
    declared: BytesHeld,
    totals: ByteBudget,
    forgotten_at: Instant,
    warned_at: Option<Instant>,
}

impl IndexMemory {
    /// The budget of the pool that indexes share with kept totals.
    pub fn new(SharedTotals { pool, memory, .. }: &SharedTotals) -> Self {
        let (bytes_max, declared, totals) = (pool.bytes_max(), pool.none(), memory.clone());
        Self { bytes_max, declared, totals, forgotten_at: Instant::now(), warned_at: None }
    }

    /// Drops idle totals, and all if the `declared` bytes need their memory.
    fn trim_totals(&mut self, replicas: &[Arc<Replica>], declared: usize) {
        self.declared.set(declared);
        let idle_max = match self.bytes_max.checked_sub(self.declared.budget().used()) {
            None => Duration::ZERO,
            Some(free) if free < self.bytes_max / FREE_PARTS => CROWDED_IDLE_MAX,
            Some(_) => IDLE_MAX,
        };
        let replicas = if self.totals.used() > 0 { replicas } else { &[] };
        let count: usize = replicas.iter().map(|replica| replica.trim_totals(idle_max)).sum();
        metrics::gauge!(names::KEPT_TOTALS).set(count as f64);
        metrics::gauge!(names::KEPT_TOTAL_BYTES).set(self.totals.used() as f64);
    }

    /// Evicts the coldest indexes of `replicas` if all of them need too much, and has evicted ones rebuilt that are needed.
    pub fn enforce(&mut self, replicas: &[Arc<Replica>]) {
        if self.forgotten_at.elapsed() >= FORGET_INTERVAL {
            self.forgotten_at = Instant::now();
            replicas.iter().for_each(|replica| replica.indexes().forget_idle_changes());
            replicas.iter().for_each(|replica| replica.indexes().retry_refused());
        }
        let all = replicas
            .iter()
            .flat_map(|replica| std::iter::repeat(replica).zip(replica.index_status()));
        let (owners, indexes): (Vec<_>, Vec<_>) = all.unzip();
        let bytes: usize = indexes.iter().map(|index| index.bytes).sum();
        metrics::gauge!(names::INDEX_BYTES).set(bytes as f64);
        for state in IndexState::ALL {
            let count = indexes.iter().filter(|index| index.state == state).count();
            metrics::gauge!(names::INDEXES, "state" => state.as_str()).set(count as f64);
        }
        // Deadlines take their part of the same budget.
        let deadlines: usize = replicas.iter().map(|r| r.deadlines().status().bytes).sum();
        let bytes_max = self.bytes_max.saturating_sub(deadlines);
        self.trim_totals(replicas, bytes + deadlines);
        Pool::Indexes.report(bytes + self.totals.used());
        let BudgetPlan { evict, rebuild } = BudgetPlan::new(&indexes, bytes_max);
        evict.iter().for_each(|&at| owners[at].indexes().evict(&indexes[at].definition));
        rebuild.iter().for_each(|&at| owners[at].indexes().rebuild(&indexes[at].definition));
        metrics::counter!(names::INDEX_EVICTIONS).increment(evict.len() as u64);
        if !evict.is_empty() && self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                bytes,
                bytes_max = self.bytes_max,
                evicted = evict.len(),
                "indexes were evicted, and their rows are scanned: drop one, or raise --index-memory-bytes"
            );
        }
    }
}
