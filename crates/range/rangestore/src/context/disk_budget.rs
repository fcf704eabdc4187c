//! The free disk space of a node, from which everything that writes much reserves first (ADR 0039).
//!
//! The *available* space is what the file system reports, less the rows that wait for a flush. Each writer must leave a
//! part of it, its *floor*. The more a writer helps to free space, the lower is its floor.

use super::StoreTuning;
use isotherm_storage::{DataEngine, free_space};
use isotherm_types::fault;
use parking_lot::{Mutex, MutexGuard};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The log and other programs write without a reservation, so a measurement is used for no longer than this.
const MEASUREMENT_AGE_MAX: Duration = Duration::from_millis(100);
/// Enough for a flush of the log and its next write-ahead file.
const MARGIN_MAX: u64 = 32 << 20;
/// What a compaction needs beside its rows: the list of files, and their indexes.
const COMPACTION_FLOOR: u64 = 64 << 10;
/// Stands for the space of a disk that is not checked. Sums of it do not overflow.
const UNLIMITED: u64 = 1 << 60;

/// The part of the `reserve` of a disk that is left to the log and to garbage collection.
pub fn disk_margin(reserve: u64) -> u64 {
    (reserve / 8).min(MARGIN_MAX)
}

/// What a writer must leave available.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Floor {
    /// For what can wait, and for rough upper bounds: neither may bring the node near its reserve.
    Ample,
    /// For new rows. It is below the reserve, so that the node reports itself as full before it refuses them.
    Growth,
    /// For deletes. It is above the level at which a node accepts no entries.
    Removal,
    /// For committed entries, and for what frees much more than it takes.
    Margin,
    /// For compactions that drop garbage.
    Collection,
}

/// What space is reserved for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Writes that are not applied yet. This holds back only other proposals, because apply reserves once more.
    Proposal,
    /// Rows or files that are written now.
    Write,
    /// Files that replace larger ones.
    Compaction,
}

/// Why space was not reserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    /// It may be available when running work has ended.
    Passing,
    /// The number of bytes that are available above the floor, which is too small.
    Lasting(u64),
}

#[derive(Debug, Default)]
struct Account {
    available: u64,
    measured_at: Option<Instant>,
    /// Upper bound of what was written since then.
    spent: u64,
    /// By [`Purpose`].
    reserved: [u64; 3],
    /// What a compaction may need that RocksDB has started.
    compacting: u64,
    /// What writes may take until RocksDB's own compactions have to be reconsidered; `None`: they are paused.
    headroom: Option<u64>,
    /// `available` before the running compactions.
    settled: u64,
    #[cfg(test)]
    pretended: Option<u64>,
}

impl Account {
    fn for_compactions(&self) -> u64 {
        // RocksDB runs one at a time, and the size of the collector's is known better.
        match self.reserved[Purpose::Compaction as usize] {
            0 => self.compacting,
            reserved => reserved,
        }
    }
}

/// The free disk space of a node.
pub struct DiskBudget {
    dir: PathBuf,
    data: DataEngine,
    /// 0: nothing is checked.
    reserve: u64,
    account: Mutex<Account>,
    /// Held while compactions are paused or resumed.
    adjusting: Mutex<()>,
    /// Replicas whose next entry does not fit.
    starved: AtomicUsize,
    /// Bytes of values that were removed on a tight disk since the last collection.
    uncollected: AtomicU64,
    collection_wanted: Notify,
}

impl DiskBudget {
    /// The budget of the disk that has `dir` and `data`.
    pub fn new(dir: PathBuf, data: DataEngine, tuning: &StoreTuning) -> Self {
        Self {
            dir,
            data,
            reserve: if fault!(NoDiskBudget) {
                0
            } else {
                tuning.disk_reserve_bytes.min(UNLIMITED)
            },
            account: Mutex::new(Account {
                #[cfg(test)]
                pretended: tuning.pretended_disk_bytes,
                ..Account::default()
            }),
            adjusting: Mutex::new(()),
            starved: AtomicUsize::new(0),
            uncollected: AtomicU64::new(0),
            collection_wanted: Notify::new(),
        }
    }

    fn bytes_of(&self, floor: Floor) -> u64 {
        match floor {
            Floor::Ample => self.reserve * 2,
            Floor::Growth => self.reserve / 4 * 3,
            Floor::Removal => self.reserve / 3,
            Floor::Margin => disk_margin(self.reserve),
            Floor::Collection => COMPACTION_FLOOR,
        }
    }

    fn measure(&self, account: &mut Account) {
        let expected = account.available.saturating_sub(std::mem::take(&mut account.spent));
        account.measured_at = Some(Instant::now());
        account.available = if self.reserve == 0 { UNLIMITED } else { self.read_disk(expected) };
        #[cfg(test)]
        if let Some(pretended) = account.pretended {
            account.available = pretended;
        }
        let restored = account.settled.min(account.available + account.for_compactions());
        account.settled = account.available.max(restored);
    }

    fn read_disk(&self, expected: u64) -> u64 {
        // In the order in which rows move, so that none is missed.
        let unflushed = self.data.pending_bytes();
        let is_flushing = self.data.is_flushing();
        // The disk watch of the node reports the error.
        let free = free_space(&self.dir).map_or(UNLIMITED, |space| space.free_bytes.min(UNLIMITED));
        let available = free.saturating_sub(unflushed);
        // During a flush, rows count both in memory and on disk.
        if is_flushing { available.max(expected.min(free)) } else { available }
    }

    fn measured(&self) -> MutexGuard<'_, Account> {
        let mut account = self.account.lock();
        self.measure(&mut account);
        account
    }

    /// The available bytes above `floor`, whatever is reserved.
    pub fn above(&self, floor: Floor) -> u64 {
        self.measured().available.saturating_sub(self.bytes_of(floor))
    }

    /// The available bytes, with those that running compactions will give back.
    pub fn settled(&self) -> u64 {
        self.measured().settled
    }

    /// Whether the rows in memory fit on the disk.
    pub fn can_flush(&self) -> bool {
        self.measured().available > 0
    }

    /// Reserves `bytes` if `floor` stays available.
    pub fn reserve(
        &self,
        bytes: u64,
        floor: Floor,
        purpose: Purpose,
    ) -> Result<Reservation<'_>, Shortage> {
        let fits = |account: &Account, spent: u64| {
            let mut taken = spent + account.reserved[Purpose::Write as usize];
            if purpose == Purpose::Proposal || floor == Floor::Ample {
                taken += account.reserved[Purpose::Proposal as usize];
            }
            let left = match purpose {
                // RocksDB runs one at a time.
                Purpose::Compaction => 0,
                _ => account.for_compactions() + self.bytes_of(Floor::Margin),
            };
            taken + bytes + left.max(self.bytes_of(floor)) <= account.available
        };
        let mut account = self.account.lock();
        let is_old = account.measured_at.is_none_or(|at| at.elapsed() >= MEASUREMENT_AGE_MAX);
        if is_old || (!fits(&account, account.spent) && fits(&account, 0)) {
            self.measure(&mut account);
        }
        if !fits(&account, account.spent) {
            let capacity = account.settled.saturating_sub(self.bytes_of(floor));
            // The garbage of a running write is not noted yet.
            let is_early =
                purpose == Purpose::Proposal && account.reserved[Purpose::Write as usize] > 0;
            return Err(if bytes <= capacity || is_early {
                Shortage::Passing
            } else {
                Shortage::Lasting(capacity)
            });
        }
        account.reserved[purpose as usize] += bytes;
        if (purpose, floor) == (Purpose::Write, Floor::Ample) {
            // Such a write never waits for a decision, but the next one near the reserve must know of it.
            account.headroom = account.headroom.map(|left| left.saturating_sub(bytes));
        }
        Ok(Reservation { budget: self, bytes, purpose, garbage: 0 })
    }

    /// Keeps `bytes` available for a compaction that RocksDB has started; 0: there is none.
    pub fn set_compacting(&self, bytes: u64) {
        self.account.lock().compacting = bytes;
    }

    /// Begins a decision about compactions, and returns what writes have reserved. Later ones find no headroom until it ends.
    pub(super) fn begin_adjustment(&self) -> (MutexGuard<'_, ()>, u64) {
        let alone = self.adjusting.lock();
        let mut account = self.account.lock();
        account.headroom = Some(0);
        (alone, account.reserved[Purpose::Write as usize])
    }

    pub(super) fn set_headroom(&self, bytes: Option<u64>) {
        self.account.lock().headroom = bytes;
    }

    /// Whether a reserved write of `bytes` is known to leave the space for a compaction that RocksDB may start.
    pub fn take_headroom(&self, bytes: u64) -> bool {
        let Some(left) = &mut self.account.lock().headroom else { return true };
        *left = left.saturating_sub(bytes);
        *left > 0
    }

    /// Whether another step of the running compaction leaves the margin.
    pub fn fits_compaction(&self) -> bool {
        let mut account = self.account.lock();
        if account.for_compactions() == 0 {
            return true;
        }
        self.measure(&mut account);
        let taken = account.for_compactions() + account.reserved[Purpose::Write as usize];
        taken + self.bytes_of(Floor::Margin) <= account.available
    }

    /// Notes that a committed entry does not fit, until the result is dropped.
    pub fn starve(&self) -> Starved<'_> {
        self.starved.fetch_add(1, Ordering::Relaxed);
        self.collection_wanted.notify_one();
        Starved(self)
    }

    /// Whether a committed entry does not fit.
    pub fn is_starved(&self) -> bool {
        self.starved.load(Ordering::Relaxed) > 0
    }

    /// The [`Reservation::garbage`] that no collection has looked at.
    pub fn uncollected(&self) -> u64 {
        self.uncollected.load(Ordering::Relaxed)
    }

    /// Ends a collection. `bytes` is what [`Self::uncollected`] returned when it began.
    pub fn note_collected(&self, bytes: u64) {
        self.uncollected.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Starts a collection if there is new garbage. Returns whether there is.
    pub fn hasten_collection(&self) -> bool {
        let is_worthwhile = self.uncollected() >= COMPACTION_FLOOR;
        if is_worthwhile {
            self.collection_wanted.notify_one();
        }
        is_worthwhile
    }

    /// Returns when a writer waits for a collection.
    pub async fn collection_wanted(&self) {
        self.collection_wanted.notified().await;
    }

    /// Replaces the available bytes from now on.
    #[cfg(test)]
    pub fn pretend(&self, available: u64) {
        self.account.lock().pretended = Some(available);
        drop(self.measured());
    }
}

/// Reserved space. Drop it after the write.
pub struct Reservation<'a> {
    budget: &'a DiskBudget,
    bytes: u64,
    purpose: Purpose,
    /// Bytes that a collection can free after the write.
    pub garbage: u64,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        let mut account = self.budget.account.lock();
        self.budget.uncollected.fetch_add(self.garbage, Ordering::Relaxed);
        account.reserved[self.purpose as usize] -= self.bytes;
        match self.purpose {
            Purpose::Proposal => {}
            Purpose::Write => account.spent += self.bytes,
            Purpose::Compaction => account.measured_at = None,
        }
    }
}

/// See [`DiskBudget::starve`].
pub struct Starved<'a>(&'a DiskBudget);

impl Drop for Starved<'_> {
    fn drop(&mut self) {
        self.0.starved.fetch_sub(1, Ordering::Relaxed);
    }
}
