//! The memory for the columns of one node.
//!
//! Evicting the least recently used chunk would give a repeated scan of a larger table no hit at all. So a cached column
//! stays, and is evicted only after it was idle for a while. Only columns that no query has read are evicted at once.

use isotherm_plan::batch::{Field, ROWS_MAX};
use isotherm_types::Fault;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

/// The limit divided by this number is reserved for tails: no new chunk is begun once less than that is free.
const PARTS: usize = 8;
const SHARED_LISTS: usize = 16;
/// Ticks without a read after which a chunk is idle.
pub(crate) const IDLE_TICKS: u64 = 60;
/// Ticks without a read after which a chunk is no longer worth keeping up to date.
pub(crate) const ABANDONED_TICKS: u64 = 15 * IDLE_TICKS;
/// Ticks between a shortage of memory and the eviction of idle columns. Without this delay, the first query of a dashboard
/// that refreshes every few minutes would evict the columns of its other queries.
pub(crate) const GRACE_TICKS: u64 = IDLE_TICKS / 2;

/// A cache that may have columns which no query has read.
pub(crate) trait HoldsUnread: Send + Sync {
    fn drop_unread(&self);
}

/// The limits of all caches of a node.
#[derive(Debug, Default)]
pub struct CacheBudget {
    limit: usize,
    pub(crate) chunk_rows: usize,
    /// The fault switch that breaks the caches on purpose.
    pub fault: Option<Fault>,
    used: AtomicUsize,
    /// The part of `used` that the summaries of chunks on disk take.
    summaries: AtomicUsize,
    /// The largest size that was refused lately, so that no query parses a chunk again that will not fit.
    refused: AtomicUsize,
    is_short: AtomicBool,
    /// The tick at which the latest grace period ends.
    grace_end: AtomicU64,
    /// Until this tick memory counts as tight, so a column that no query needs would only be dropped again.
    tight_until: AtomicU64,
    /// The caches that may have unread columns, oldest first. This lock is taken before that of any cache.
    holders: Mutex<VecDeque<Weak<dyn HoldsUnread>>>,
    ticks: AtomicU64,
    /// The lists of fields that were shared last.
    fields: Mutex<VecDeque<Weak<[Field]>>>,
}

/// Memory that is returned when this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    pub budget: Arc<CacheBudget>,
    bytes: AtomicUsize,
}

/// The memory of a summary.
pub(crate) struct SummaryCharge(Charge);

impl CacheBudget {
    /// A budget of `limit` bytes, for chunks of `chunk_rows` rows.
    pub fn new(limit: usize, chunk_rows: usize, fault: Option<Fault>) -> Arc<Self> {
        Arc::new(Self {
            limit,
            fault,
            chunk_rows: chunk_rows.clamp(1, ROWS_MAX),
            ..Self::default()
        })
    }

    /// The bytes in use.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    /// The bytes that may be used.
    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Whether the columns of a query have not fitted lately.
    pub fn was_short(&self) -> bool {
        self.limit > 0 && self.grace_end.load(Relaxed) > self.now()
    }

    /// To be called every second. Returns whether idle columns should be evicted now.
    pub fn tick(&self) -> bool {
        if self.ticks.fetch_add(1, Relaxed).is_multiple_of(IDLE_TICKS) {
            self.refused.store(0, Relaxed);
        }
        let (is_short, now) = (self.is_short.swap(false, Relaxed), self.now());
        if is_short && self.grace_end.load(Relaxed) < now {
            self.grace_end.store(now + GRACE_TICKS, Relaxed);
        }
        is_short || self.grace_end.load(Relaxed) == now
    }

    /// Columns that were last read before this tick are to be evicted.
    pub(crate) fn idle_before(&self) -> u64 {
        let now = self.now();
        let ticks = if self.grace_end.load(Relaxed) == now { IDLE_TICKS } else { ABANDONED_TICKS };
        (now + 1).saturating_sub(ticks)
    }

    /// Replaces a list of fields by an equal one that is in use. A read looks up its fields in every chunk, and each name
    /// of each copy would be a miss in the processor's cache.
    pub(crate) fn share(&self, fields: &mut Arc<[Field]>) {
        let mut recent = self.fields.lock();
        match recent.iter().filter_map(Weak::upgrade).find(|known| known == fields) {
            Some(known) => *fields = known,
            None => {
                recent.truncate(SHARED_LISTS - 1);
                recent.push_front(Arc::downgrade(fields));
            }
        }
    }

    pub(crate) fn now(&self) -> u64 {
        self.ticks.load(Relaxed)
    }

    fn is_full(&self) -> bool {
        self.used() + self.refused.load(Relaxed).max(self.limit / PARTS) >= self.limit
    }

    /// Whether there is enough memory to build columns that no query has asked for.
    pub(crate) fn has_spare_capacity(&self) -> bool {
        !self.is_full() && self.tight_until.load(Relaxed) <= self.now()
    }

    /// Whether [`Self::make_room`] can succeed. It never waits.
    pub(crate) fn may_have_capacity(&self) -> bool {
        self.holders.try_lock().is_none_or(|holders| !holders.is_empty()) || !self.is_full()
    }

    /// Drops unread columns until another chunk fits. If that fails, idle columns are evicted at a later tick.
    pub(crate) fn make_room(&self) -> bool {
        if !self.is_full() {
            return true;
        }
        self.tight_until.store(self.now() + IDLE_TICKS, Relaxed);
        // Other reads wait for this lock, or they would scan although memory is being freed.
        let mut holders = self.holders.lock();
        while self.is_full() {
            let Some(holder) = holders.pop_front() else {
                self.is_short.store(true, Relaxed);
                return false;
            };
            if let Some(holder) = holder.upgrade() {
                holder.drop_unread();
                // The next chunks have fewer columns than the one that was refused.
                self.refused.store(0, Relaxed);
            }
        }
        true
    }

    pub(crate) fn note_unread(&self, holder: Weak<dyn HoldsUnread>) {
        let mut holders = self.holders.lock();
        holders.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&holder));
        holders.push_back(holder);
    }

    /// Charges the memory of a summary. Summaries are never evicted, so together they get at most the limit divided by
    /// [`PARTS`].
    pub(crate) fn charge_summary(self: &Arc<Self>, bytes: usize) -> Option<SummaryCharge> {
        let fits = self.summaries.load(Relaxed) + bytes <= self.limit / PARTS;
        let charge = fits.then(|| self.charge(bytes))??;
        self.summaries.fetch_add(bytes, Relaxed);
        Some(SummaryCharge(charge))
    }

    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Option<Charge> {
        if self
            .used
            .fetch_update(Relaxed, Relaxed, |used| {
                Some(used + bytes).filter(|sum| *sum <= self.limit)
            })
            .is_err()
        {
            self.refused.fetch_max(bytes, Relaxed);
            self.is_short.store(true, Relaxed);
            return None;
        }
        Some(Charge { budget: self.clone(), bytes: bytes.into() })
    }
}

impl Charge {
    /// Moves up to `bytes` into a new charge, which therefore needs no free memory.
    pub fn split_off(&self, bytes: usize) -> Self {
        let (Ok(had) | Err(had)) =
            self.bytes.fetch_update(Relaxed, Relaxed, |had| Some(had.saturating_sub(bytes)));
        Self { budget: self.budget.clone(), bytes: bytes.min(had).into() }
    }
}

impl Drop for SummaryCharge {
    fn drop(&mut self) {
        self.0.budget.summaries.fetch_sub(*self.0.bytes.get_mut(), Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(*self.bytes.get_mut(), Relaxed);
    }
}
