//! The memory of the tables that plans bring along for joins and for `IN`.
//!
//! They count toward the budget of partial results, but wait only for each other: that budget is never empty on a busy node.

use crate::QueryError;
use crate::limits::{
    BUSY_PAUSE, DECODED_FACTOR, LARGE_PLAN_BYTES, PLAN_WAIT_MAX, SMALL_PLAN_BYTES,
};
use isotherm_aggregate::Job;
use isotherm_memory::{ByteBudget, BytesHeld};
use tokio::time::timeout;

pub struct PlanBudget {
    whole: ByteBudget,
    /// For medium and for large plans, so that the first do not queue behind the second.
    limits: [ByteBudget; 2],
}

/// The memory of one plan, until it is dropped.
pub struct PlanMemory {
    held: BytesHeld,
    limited: Option<BytesHeld>,
}

impl PlanBudget {
    pub fn new(whole: ByteBudget) -> Self {
        Self { limits: [(); 2].map(|()| ByteBudget::new(whole.bytes_max() / 2)), whole }
    }

    pub async fn admit<E>(&self, encoded_bytes: usize) -> Result<PlanMemory, QueryError<E>> {
        if encoded_bytes <= SMALL_PLAN_BYTES {
            return Ok(PlanMemory { held: self.whole.none(), limited: None });
        }
        let limit = &self.limits[usize::from(encoded_bytes > LARGE_PLAN_BYTES)];
        let limited = timeout(PLAN_WAIT_MAX, limit.acquire(encoded_bytes * DECODED_FACTOR)).await;
        let limited = limited.map_err(|_| QueryError::Busy { retry_after: BUSY_PAUSE })?;
        Ok(PlanMemory { held: self.whole.take(limited.bytes()), limited: Some(limited) })
    }
}

impl PlanMemory {
    /// Whether the plan may be decoded on an async thread.
    pub fn is_small(&self) -> bool {
        self.limited.is_none()
    }

    /// Replaces the estimate by what the decoded `job` takes.
    pub fn settle(&mut self, job: &Job) {
        let bytes = if let Job::Select(plan, _) = job { plan.table_bytes() } else { 0 };
        self.limited.iter_mut().chain([&mut self.held]).for_each(|held| held.set(bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn large_plan_waits_only_for_other_large_ones() {
        let whole = ByteBudget::new(8 << 20);
        let (budget, _partials) = (PlanBudget::new(whole.clone()), whole.take(1));
        let first = budget.admit::<()>(1 << 20).await;
        assert!(first.is_ok() && whole.used() > 1 << 20);
        assert!(matches!(budget.admit::<()>(1 << 20).await, Err(QueryError::Busy { .. })));
        assert!(budget.admit::<()>(LARGE_PLAN_BYTES).await.is_ok());
        drop(first);
        assert!(budget.admit::<()>(1 << 20).await.is_ok());
        assert_eq!(whole.used(), 1);
    }
}
