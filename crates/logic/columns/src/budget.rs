//! The memory for the columns of one node.
//!
//! Evicting the least recently used chunk would give a repeated scan of a larger table no hit at all. So what is cached stays,
//! and makes room only after it was idle for a while.

use isotherm_plan::batch::{Field, ROWS_MAX};
use isotherm_types::Fault;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Weak};

/// No chunk is begun within the last of so many parts of the memory, which is left to tails.
const PARTS: usize = 8;
const SHARED_LISTS: usize = 16;
/// After so many ticks without a read a chunk is idle.
pub(crate) const IDLE_TICKS: u64 = 60;
/// After so many it is not worth keeping up with writes.
pub(crate) const ABANDONED_TICKS: u64 = 15 * IDLE_TICKS;

/// The limits of all caches of a node.
#[derive(Debug, Default)]
pub struct Budget {
    limit: usize,
    pub(crate) chunk_rows: usize,
    /// The fault switch that breaks the caches on purpose.
    pub fault: Option<Fault>,
    used: AtomicUsize,
    /// The largest size that was refused lately, so that no query parses a chunk again that will not fit.
    refused: AtomicUsize,
    is_short: AtomicBool,
    ticks: AtomicU64,
    /// The lists of fields that were shared last.
    fields: Mutex<VecDeque<Weak<[Field]>>>,
}

/// Memory that is returned when this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    pub budget: Arc<Budget>,
    bytes: usize,
}

impl Budget {
    /// A budget of `limit` bytes, for chunks of so many rows.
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

    /// To be called every second. Returns whether a read has lacked room since the last call.
    pub fn tick(&self) -> bool {
        if self.ticks.fetch_add(1, Relaxed).is_multiple_of(IDLE_TICKS) {
            self.refused.store(0, Relaxed);
        }
        self.is_short.swap(false, Relaxed)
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

    pub(crate) fn is_full(&self) -> bool {
        self.used() + self.refused.load(Relaxed).max(self.limit / PARTS) >= self.limit
    }

    /// Whether another chunk should be built. If not, idle ones make room soon.
    pub(crate) fn has_room(&self) -> bool {
        let has_room = !self.is_full();
        self.is_short.fetch_or(!has_room, Relaxed);
        has_room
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
            return None;
        }
        Some(Charge { budget: self.clone(), bytes })
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.budget.used.fetch_sub(self.bytes, Relaxed);
    }
}
