//! What a watch holds of the memory that the watches of a node share.
//!
//! Changes can be read again. So a watch asks for memory only when they have arrived, and drops them if there is none, or if another
//! watch needs it while this one waits.
//!
//! A backlog is scanned once for each part that fits into memory. So watches with a long one need a grant: all at once they would each get
//! little memory, and keep it from the others for a whole scan.

use isotherm_memory::{ByteBudget, BytesHeld, Charge, Pool, Tiers};
use isotherm_types::limits::CHANGE_PAGE_BYTES;
use std::future::pending;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// How long a watch may wait for a range or its consumer before it gives way.
const PATIENCE: Duration = Duration::from_millis(200);
/// A grant ends if a range takes this long for a page.
const GRANT_PATIENCE: Duration = Duration::from_secs(2);
/// The bytes of the pool for each grant.
const GRANT_BYTES: usize = 32 << 20;

/// The pool that the watches of a node share. For the client inside of a node; not a stable API.
#[doc(hidden)]
#[derive(Clone)]
pub struct WatchPool {
    tiers: Tiers,
    grants: ByteBudget,
}

#[doc(hidden)]
impl WatchPool {
    /// Rounds of up to `small_max` do not wait for larger ones.
    pub fn new(bytes: usize, small_max: usize) -> Self {
        let grants = ByteBudget::new(bytes.div_ceil(GRANT_BYTES));
        Self { tiers: Tiers::new(Pool::Watches, bytes, small_max), grants }
    }

    /// What large rounds wait for.
    pub fn budget(&self) -> &ByteBudget {
        self.tiers.large()
    }
}

/// The memory of the current round. Without a pool it gets all that it asks for.
#[derive(Default)]
pub(super) struct RoundMemory {
    pool: Option<(WatchPool, Charge)>,
    /// Empty after it has ended early: the round goes on without it.
    grant: Option<BytesHeld>,
    needs_grant: bool,
    /// Changes were dropped, so the next read first waits for the memory of a page.
    has_lacked: bool,
    /// The longest read after which the round had to begin again. It may take that long the next time.
    slowest: Duration,
}

impl RoundMemory {
    pub fn of(pool: &WatchPool) -> Self {
        Self { pool: Some((pool.clone(), pool.tiers.charge())), ..Self::default() }
    }

    /// To be called before a read.
    pub async fn prepare(&mut self) {
        if let Some((pool, _)) = self.pool.as_ref().filter(|_| self.needs_grant) {
            self.grant = Some(pool.grants.acquire(1).await);
            (self.needs_grant, self.has_lacked) = (false, true);
        }
        if let Some((_, charge)) = self.pool.as_mut().filter(|_| self.has_lacked) {
            charge.grow_to(CHANGE_PAGE_BYTES).await;
            self.has_lacked = false;
        }
    }

    /// Whether it has the memory for `bytes`, or at least for one page. Otherwise the changes have to be read again.
    pub fn admit(&mut self, bytes: usize) -> bool {
        let Some((_, charge)) = &mut self.pool else { return true };
        self.has_lacked = !charge.try_grow_to(bytes.min(CHANGE_PAGE_BYTES));
        !self.has_lacked
    }

    /// Whether it may go on with a long backlog. Otherwise the changes have to be read again.
    pub fn take_grant(&mut self) -> bool {
        let Some((pool, _)) = &self.pool else { return true };
        self.grant = self.grant.take().or_else(|| pool.grants.try_take(1));
        self.needs_grant = self.grant.is_none();
        !self.needs_grant
    }

    /// Returns whether it has `bytes` now. It leaves half of the pool for the first pages of others.
    pub fn grow_to(&mut self, bytes: usize) -> bool {
        let Some((pool, charge)) = &mut self.pool else { return true };
        bytes <= charge.bytes() + pool.budget().spare() && charge.try_grow_to(bytes)
    }

    /// Whether the round may ask for a page beside a number of `pending` ones. Once a round is large, full pages are likely.
    pub fn has_capacity_beside(&self, pending: usize) -> bool {
        self.pool.as_ref().is_none_or(|(pool, charge)| {
            !charge.is_large() || pending * CHANGE_PAGE_BYTES <= pool.budget().spare()
        })
    }

    /// Keeps exactly the `bytes` that a round has ended with.
    pub fn keep(&mut self, bytes: usize) {
        (self.slowest, self.grant) = (Duration::ZERO, None);
        if let Some((_, charge)) = &mut self.pool {
            charge.set(bytes);
        }
    }

    pub fn release(&mut self) {
        self.grant = None;
        if let Some((pool, charge)) = &mut self.pool {
            *charge = pool.tiers.charge();
        }
    }

    /// Waits until another watch needs what this one has kept unused `since` that time.
    pub async fn wanted(&self, since: Instant) {
        match &self.pool {
            Some((pool, charge)) if charge.bytes() > 0 => {
                sleep_until(since + PATIENCE + 2 * self.slowest).await;
                pool.budget().wanted().await;
            }
            _ => pending().await,
        }
    }

    /// Waits for `read`. If the memory is wanted meanwhile, it is released, after `free` has dropped what it was for.
    pub async fn during<T, E>(
        &mut self,
        read: impl Future<Output = Result<T, E>>,
        free: impl FnOnce(),
    ) -> Result<T, E> {
        let (began, mut read) = (Instant::now(), std::pin::pin!(read));
        if let Some(grant) = &mut self.grant {
            match timeout(GRANT_PATIENCE, &mut read).await {
                Ok(done) => return done,
                Err(_) => grant.shrink_to(0),
            }
        }
        tokio::select! {
            biased;
            done = &mut read => return done,
            () = self.wanted(began) => free(),
        }
        self.release();
        read.await.inspect(|_| self.slowest = began.elapsed())
    }
}
