//! The memory of the merged results of queries.
//!
//! No query knows its size in advance, so each takes memory as its groups arrive. When the pool is full, one query at a time has the
//! *grant*, and waits for more. The other large ones drop what they have, and begin again when they get the grant. So they cannot wait for
//! each other, and one always advances.
//!
//! A statement with stages also drops the rows of its earlier stages, and keeps the grant until it has rows for its client.

use crate::{ClientError, ErrorKind};
use futures::FutureExt;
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
/// A statement of one plan that outgrows its read by more counts as one with stages.
const UNFORESEEN_BYTES_MAX: usize = 256 << 10;
/// A query passes its turn on if it gets no result for this time after a request has failed.
const STALL_MAX: Duration = Duration::from_secs(2);
/// Checks between two looks for waiting queries during work on the coordinator. A look takes a lock.
const LOOK_EVERY: u32 = 256;

/// The pool that the queries of a node share. For the client inside of a node; not a stable API.
#[doc(hidden)]
#[derive(Clone)]
pub struct QueryPool {
    tiers: Tiers,
    /// Has one unit.
    grant: ByteBudget,
}

#[doc(hidden)]
impl QueryPool {
    pub fn new(bytes: usize) -> Self {
        Self { tiers: Tiers::new(Pool::Queries, bytes, SMALL_BYTES), grant: ByteBudget::new(1) }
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
    grant: Option<BytesHeld>,
    /// How often the groups exist while the query is finished.
    copies: usize,
    phase: Phase,
    /// What its stages hold beside the current read.
    kept: usize,
    /// What it has taken in advance, after its stages have lacked memory.
    reserved: usize,
    /// The size that its stages were refused.
    lacked: Option<usize>,
    checks: u32,
    has_returned_rows: bool,
}

/// How a query can give way.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    /// It repeats the current read.
    OnePlan,
    /// It repeats all its stages.
    Stages,
    /// Not at all, because its last stage has returned rows. It does not wait either: each page takes the place of the one before.
    Returning,
}

impl Pooled {
    fn release(&mut self) -> Charge {
        (self.kept, self.reserved) = (0, 0);
        std::mem::replace(&mut self.charge, self.pool.tiers.charge())
    }

    fn admits(&mut self, bytes: usize) -> bool {
        self.checks = self.checks.wrapping_add(1);
        let is_in_the_way = self.checks.is_multiple_of(LOOK_EVERY)
            && self.charge.is_large()
            && self.pool.budget().wanted().now_or_never().is_some();
        // It takes a little more than it needs, so that most rows take no lock.
        let ahead = bytes + bytes / 16;
        if self.reserved >= self.pool.budget().bytes_max() && bytes > self.charge.bytes() {
            // It has the whole pool, so another beginning would gain nothing.
            self.charge.set(ahead);
        }
        if is_in_the_way
            || (bytes > self.charge.bytes().max(FREE_BYTES) && !self.charge.try_grow_to(ahead))
        {
            self.lacked = Some(bytes);
        }
        self.lacked.is_none()
    }
}

fn busy() -> ClientError {
    let message = "the groups of the aggregates of this node take too much memory together: \
                   try again later, or group by less";
    ClientError::new(ErrorKind::Busy, message)
}

impl Memory {
    pub fn of(pool: &QueryPool) -> Self {
        Self::Pooled(Pooled {
            pool: pool.clone(),
            charge: pool.tiers.charge(),
            grant: None,
            copies: 1,
            phase: Phase::OnePlan,
            kept: 0,
            reserved: 0,
            lacked: None,
            checks: 0,
            has_returned_rows: false,
        })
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
            Self::Pooled(Pooled { pool, charge, grant, copies, phase, kept, .. }) => {
                let all = *kept + bytes * *copies;
                if *phase == Phase::Returning {
                    charge.set(all.max(charge.bytes()));
                } else if bytes > FREE_BYTES && !charge.try_grow_to(all) {
                    *grant = grant.take().or_else(|| pool.grant.try_take(1));
                    if grant.is_none() {
                        return Ok(false);
                    }
                    timeout(limit, charge.grow_to(all)).await.map_err(|_| busy())?;
                }
            }
        }
        Ok(true)
    }

    /// Waits until the query is in the way of another. `failing_since`: its first failure after its last result.
    pub async fn wanted(&self, failing_since: Option<Instant>) {
        let stalled = async {
            let Some(since) = failing_since else { return pending().await };
            sleep_until(since + STALL_MAX).await;
        };
        match self {
            Self::Pooled(own) if own.grant.is_some() => {
                stalled.await;
                own.pool.grant.wanted().await;
            }
            Self::Pooled(own) if own.charge.is_large() => {
                if own.phase == Phase::Returning {
                    stalled.await;
                }
                own.pool.budget().wanted().await;
            }
            _ => pending().await,
        }
    }

    /// Whether it has to drop more than the current read before it can [`Self::queue`].
    pub fn keeps_stages(&self) -> bool {
        matches!(self, Self::Pooled(own) if own.kept > FREE_BYTES)
    }

    /// Releases everything, and waits for the grant.
    pub async fn queue(&mut self, until: Instant) -> Result<(), ClientError> {
        let Self::Pooled(own) = self else { return Ok(()) };
        own.release();
        if own.phase == Phase::Returning {
            return Err(busy());
        }
        if own.lacked.is_none() || own.grant.is_none() {
            own.grant = None;
            let grant = timeout_at(until, own.pool.grant.acquire(1)).await;
            own.grant = Some(grant.ok().filter(|_| Instant::now() < until).ok_or_else(busy)?);
        }
        Ok(())
    }

    /// Passes the grant on, when the query has all its results.
    pub fn end_grant(&mut self) {
        if let Self::Pooled(own) = self
            && own.phase == Phase::OnePlan
        {
            own.grant = None;
        }
    }

    pub fn is_large(&self) -> bool {
        matches!(self, Self::Pooled(own) if own.charge.is_large())
    }
}

/// What a SQL statement has taken, for all its reads and stages. For the client inside of a node; not a stable API.
#[doc(hidden)]
pub struct StatementMemory {
    memory: Memory,
    queued_until: Option<Instant>,
}

#[doc(hidden)]
impl StatementMemory {
    pub fn new(pool: &QueryPool, has_stages: bool) -> Self {
        let mut memory = Memory::of(pool);
        if let Memory::Pooled(own) = &mut memory
            && has_stages
        {
            own.phase = Phase::Stages;
        }
        Self { memory, queued_until: None }
    }

    /// The size that it may reach, if that is above the usual limit.
    pub fn allowed_bytes(&self) -> usize {
        self.memory.allowed_bytes()
    }

    /// Whether it holds more than `bytes`, or memory for which others can wait.
    pub fn exceeds(&self, bytes: usize) -> bool {
        matches!(&self.memory, Memory::Pooled(own) if own.charge.is_large() || own.charge.bytes() > bytes)
    }

    /// Whether the stages of the statement may grow to `bytes`. It is quick, and never waits.
    pub fn admits(&mut self, bytes: usize) -> bool {
        match &mut self.memory {
            Memory::Pooled(own) if own.phase == Phase::Stages => own.admits(bytes),
            // Its expressions make far more of the groups than the read has foreseen.
            Memory::Pooled(own)
                if !own.has_returned_rows && bytes > own.charge.bytes() + UNFORESEEN_BYTES_MAX =>
            {
                own.phase = Phase::Stages;
                own.admits(bytes)
            }
            // The read has taken the memory of its rows.
            _ => true,
        }
    }

    /// Whether it has to begin again, because something was not admitted.
    pub fn has_lacked(&self) -> bool {
        matches!(&self.memory, Memory::Pooled(own) if own.lacked.is_some())
    }

    /// Notes the `bytes` that a step has left, and whether rows for the client are among them.
    pub fn settle(&mut self, bytes: usize, has_rows: bool) {
        let Memory::Pooled(own) = &mut self.memory else { return };
        own.has_returned_rows |= has_rows;
        if has_rows && own.phase == Phase::Stages {
            // A slow client must not keep the grant.
            (own.phase, own.grant, own.reserved) = (Phase::Returning, None, 0);
        }
        own.charge.set(bytes.max(own.reserved));
    }

    /// Notes that the rows of the statement were taken, and the `bytes` that it keeps for its next read. Returns what it no
    /// longer needs, which covers those rows until another pool does.
    pub fn keep(&mut self, bytes: usize) -> Option<Charge> {
        let Memory::Pooled(own) = &mut self.memory else { return None };
        if own.phase == Phase::OnePlan || (own.phase == Phase::Returning && bytes <= FREE_BYTES) {
            own.phase = Phase::OnePlan;
            return Some(own.release());
        }
        own.kept = bytes;
        None
    }

    /// Notes that the last rows of the statement have gone to a file, and the `bytes` that are left.
    pub fn unload(&mut self, bytes: usize) {
        if let Memory::Pooled(own) = &mut self.memory {
            own.release();
            own.charge.set(bytes);
        }
    }

    /// Like [`Self::keep`] after the last row, when the statement needs nothing.
    pub fn end(&mut self) -> Option<Charge> {
        match std::mem::replace(&mut self.memory, Memory::Unlimited) {
            Memory::Pooled(own) => Some(own.charge),
            _ => None,
        }
    }

    pub(super) fn for_read(&mut self, copies: usize) -> &mut Memory {
        if let Memory::Pooled(own) = &mut self.memory {
            own.copies = copies;
        }
        &mut self.memory
    }

    /// Waits until a statement that has dropped its stages may begin again.
    pub(super) async fn queue(&mut self, limit: Duration) -> Result<(), ClientError> {
        let until = *self.queued_until.get_or_insert_with(|| Instant::now() + limit);
        self.memory.queue(until).await?;
        if let Memory::Pooled(own) = &mut self.memory
            && let Some(lacked) = own.lacked.take()
        {
            // Its stages cannot wait on their thread, so it waits here. At the third time it has the whole pool.
            let whole = own.pool.budget().bytes_max();
            own.reserved = (2 * lacked).clamp(whole / 4, whole);
            if timeout(limit / 4, own.charge.grow_to(own.reserved)).await.is_err() {
                // A statement that returns rows cannot give way, and what it leaves may be enough.
                own.reserved = (lacked + lacked / 4).min(whole);
                timeout(limit, own.charge.grow_to(own.reserved)).await.map_err(|_| busy())?;
            }
        }
        Ok(())
    }
}
