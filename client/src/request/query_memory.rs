//! The memory of the merged results of queries.
//!
//! No query knows its size in advance, so each takes memory as its groups arrive. When the pool is full, one query at a time has the
//! *turn*, and waits for more. The other large ones drop what they have, and begin again when it is their turn. So they cannot wait for
//! each other, and one always advances.

use crate::{ClientError, ErrorKind};
use isotherm_memory::{ByteBudget, BytesHeld, Charge, Pool, Tiers};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// Results up to this size, such as a page of rows, do not wait for larger ones.
const SMALL_BYTES: usize = 2 << 20;
/// Results up to this size are never refused: their call takes as much.
const FREE_BYTES: usize = 16 << 10;
/// A query passes its turn on if it gets no result for this time after a request has failed.
const STALL_MAX: Duration = Duration::from_secs(2);

/// The pool that the queries of a node share. For the client inside of a node; not a stable API.
#[doc(hidden)]
#[derive(Clone)]
pub struct QueryPool {
    tiers: Tiers,
    /// Has one unit.
    turn: ByteBudget,
}

#[doc(hidden)]
impl QueryPool {
    pub fn new(bytes: usize) -> Self {
        Self { tiers: Tiers::new(Pool::Queries, bytes, SMALL_BYTES), turn: ByteBudget::new(1) }
    }

    /// What large queries wait for.
    pub fn budget(&self) -> &ByteBudget {
        self.tiers.large()
    }
}

/// What one query has taken.
pub(super) enum Memory {
    Unlimited,
    /// From the semaphore of a program.
    Permits(Arc<Semaphore>, Option<OwnedSemaphorePermit>),
    Pooled(Pooled),
}

pub(super) struct Pooled {
    pool: QueryPool,
    charge: Charge,
    turn: Option<BytesHeld>,
    /// How often the groups exist while the query is finished.
    copies: usize,
}

fn busy() -> ClientError {
    let message = "the groups of the aggregates of this node take too much memory together: \
                   try again later, or group by less";
    ClientError::new(ErrorKind::Busy, message)
}

impl Memory {
    pub fn of(pool: &QueryPool, copies: usize) -> Self {
        Self::Pooled(Pooled { pool: pool.clone(), charge: pool.tiers.charge(), turn: None, copies })
    }

    /// The size that a result may reach, if that is above the usual limit.
    pub fn allowed_bytes(&self) -> usize {
        if let Self::Pooled(own) = self { own.pool.budget().bytes_max() } else { 0 }
    }

    /// Takes memory for `bytes` in all, within the time `limit`. `false`: the query has to drop its results and [`Self::queue`].
    pub async fn grow_to(&mut self, bytes: usize, limit: Duration) -> Result<bool, ClientError> {
        match self {
            Self::Unlimited => {}
            Self::Permits(shared, taken) => {
                let before = taken.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
                let missing = u32::try_from(bytes.saturating_sub(before)).unwrap_or(u32::MAX);
                let more = shared.clone().try_acquire_many_owned(missing).map_err(|_| busy())?;
                match taken {
                    Some(taken) => taken.merge(more),
                    None => *taken = Some(more),
                }
            }
            Self::Pooled(Pooled { pool, charge, turn, copies }) => {
                if bytes > FREE_BYTES && !charge.try_grow_to(bytes * *copies) {
                    *turn = turn.take().or_else(|| pool.turn.try_take(1));
                    if turn.is_none() {
                        return Ok(false);
                    }
                    timeout(limit, charge.grow_to(bytes * *copies)).await.map_err(|_| busy())?;
                }
            }
        }
        Ok(true)
    }

    /// Waits until the query is in the way of another. `failing_since`: its first failure after its last result.
    pub async fn wanted(&self, failing_since: Option<Instant>) {
        match self {
            Self::Pooled(own) if own.turn.is_some() => {
                let Some(since) = failing_since else { return pending().await };
                sleep_until(since + STALL_MAX).await;
                own.pool.turn.wanted().await;
            }
            Self::Pooled(own) if own.charge.is_large() => own.pool.budget().wanted().await,
            _ => pending().await,
        }
    }

    /// Releases everything, and waits for the turn.
    pub async fn queue(&mut self, until: Instant) -> Result<(), ClientError> {
        if let Self::Pooled(own) = self {
            (own.charge, own.turn) = (own.pool.tiers.charge(), None);
            let turn = timeout_at(until, own.pool.turn.acquire(1)).await;
            own.turn = Some(turn.ok().filter(|_| Instant::now() < until).ok_or_else(busy)?);
        }
        Ok(())
    }

    /// Passes the turn on, when the query has all its results.
    pub fn end_turn(&mut self) {
        if let Self::Pooled(own) = self {
            own.turn = None;
        }
    }

    pub fn is_large(&self) -> bool {
        matches!(self, Self::Pooled(own) if own.charge.is_large())
    }

    pub fn into_charge(self) -> Option<Charge> {
        if let Self::Pooled(own) = self { Some(own.charge) } else { None }
    }
}
