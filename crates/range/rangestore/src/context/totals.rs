//! What the kept totals of all replicas share.

use super::StoreTuning;
use isotherm_memory::ByteBudget;
use isotherm_totals::Limits;
use tokio::sync::Notify;

/// The memory and the limits of the kept totals of a node.
pub struct SharedTotals {
    /// The memory of indexes. Declared indexes and deadlines take theirs whether it fits or not.
    pub pool: ByteBudget,
    /// The part of it that totals take, as far as it is free.
    pub memory: ByteBudget,
    /// The limits of one total.
    pub limits: Limits,
    /// Tells the builder that a replica has a new build request.
    pub build_requested: Notify,
}

impl SharedTotals {
    /// For a store with these sizes.
    pub fn new(tuning: &StoreTuning) -> Self {
        let pool = ByteBudget::new(tuning.index_memory_bytes);
        Self {
            memory: pool.share(tuning.index_memory_bytes),
            pool,
            limits: Limits::new(
                tuning.index_memory_bytes,
                tuning.column_chunk_rows,
                tuning.total_chunks_min,
            ),
            build_requested: Notify::new(),
        }
    }
}
