//! The free-space watermarks: a node refuses writes before its disk is full.
//!
//! The rows that wait for a flush count as written. Between two checks, the store keeps writers within the space (ADR 0039).
//!
//! | free space | accepted |
//! |---|---|
//! | above the reserve | everything |
//! | below the reserve | deletes, and log entries from other leaders; the node transfers its leaderships |
//! | below a quarter of the reserve | sweeps and the ends of transactions: otherwise the replicas fall behind until garbage is collected or space is freed |

use crate::disk_growth::DiskGrowth;
use crate::disk_usage::allocated_bytes;
use crate::metrics as names;
use isotherm_rangestore::{FreeSpace, Store, disk_margin};
use isotherm_storage::{COMPACTION_BYTES_MAX, DataDir, DataOptions, DiskSpace, free_space};
use parking_lot::Mutex;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_millis(500);
/// As long as a point of a chart.
const USAGE_INTERVAL: Duration = Duration::from_secs(10);
const RESERVE_MAX: u64 = 1 << 30;
/// With less free space than the reserve divided by this the node accepts nothing.
const LAST_RESERVE_DIVISOR: u64 = 4;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Number of table files that fit into the reserve, chosen so that a compaction fits into half of it.
const FILES_PER_RESERVE: u64 = 16;
const FILE_BYTES_MIN: u64 = 1 << 20;

/// What follows from the disk at the start of a node.
#[derive(Debug, Clone, Copy)]
pub struct DiskPlan {
    /// In bytes; 0 disables all checks.
    pub reserve: u64,
    /// Largest size of a memtable or a file.
    pub file_bytes: usize,
    /// Whether a compaction may need more than is free.
    is_tight: bool,
}

impl DiskPlan {
    /// Measures the disk of `dir`. If it is nearly full, frees the spare space for the start. Blocking.
    pub fn prepare(dir: &DataDir, reserve: Option<u64>) -> Self {
        // The watch reports the error.
        let unknown = DiskSpace { total_bytes: u64::MAX, free_bytes: u64::MAX };
        let space = free_space(dir.path()).unwrap_or(unknown);
        let usual = RESERVE_MAX.min(space.total_bytes / 20);
        let reserve = reserve.unwrap_or(usual);
        if space.free_bytes < reserve.max(usual) {
            set_spare(dir, 0);
        }
        // A small reserve on a large disk must not lead to millions of files.
        let file_bytes = reserve.clamp(usual, RESERVE_MAX) / FILES_PER_RESERVE;
        let is_tight = reserve > 0 && space.free_bytes < COMPACTION_BYTES_MAX;
        Self { reserve, file_bytes: file_bytes.max(FILE_BYTES_MIN) as usize, is_tight }
    }

    /// Adapts the options of the data engine. The store resumes its compactions when they fit.
    pub fn data(self, options: DataOptions) -> DataOptions {
        // A simulation needs memtables that RocksDB's threads never flush.
        let bytes_max = if isotherm_task::is_simulated() { usize::MAX } else { self.file_bytes };
        DataOptions {
            write_buffer_bytes: options.write_buffer_bytes.min(bytes_max),
            file_bytes: self.file_bytes as u64,
            compacts: !self.is_tight,
            ..options
        }
    }
}

fn set_spare(dir: &DataDir, bytes: u64) {
    if let Err(error) = dir.set_spare_bytes(bytes) {
        tracing::info!(?error, bytes, "the spare disk space was not changed");
    }
}

/// Size and free space of the disk at the last measurement.
#[derive(Debug, Default)]
pub struct Disk {
    total_bytes: AtomicU64,
    free_bytes: AtomicU64,
    used_bytes: AtomicU64,
    growth: Mutex<DiskGrowth>,
    level: Mutex<FreeSpace>,
}

impl Disk {
    /// The last measured size and free space.
    pub fn space(&self) -> DiskSpace {
        DiskSpace {
            total_bytes: self.total_bytes.load(Ordering::Relaxed),
            free_bytes: self.free_bytes.load(Ordering::Relaxed),
        }
    }

    /// The last measured size of the data directory.
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Ordering::Relaxed)
    }

    /// How fast the free space has shrunk lately.
    pub fn growth_bytes_per_second(&self) -> f64 {
        self.growth.lock().bytes_per_second()
    }

    /// Measures the size of `dir` and the growth until it is dropped. It is apart from [`watch`], which many files must not delay.
    pub async fn watch_usage(&self, dir: &Path) {
        loop {
            let dir = dir.to_owned();
            if let Ok(bytes) = isotherm_task::blocking(move || allocated_bytes(&dir)).await {
                self.used_bytes.store(bytes, Ordering::Relaxed);
            }
            // The first measurement may be missing yet.
            if let DiskSpace { total_bytes: 1.., free_bytes } = self.space() {
                self.growth.lock().note(free_bytes, Instant::now());
            }
            metrics::gauge!(names::DISK_GROWTH_BYTES_PER_SECOND)
                .set(self.growth_bytes_per_second());
            tokio::time::sleep(USAGE_INTERVAL).await;
        }
    }

    /// Whether the node refuses writes because of too little free space.
    pub fn is_full(&self) -> bool {
        *self.level.lock() != FreeSpace::Enough
    }

    /// Measures the free space once. Returns the level of `available` if it is a new one.
    fn measure(&self, dir: &Path, available: u64, reserve: u64) -> Option<FreeSpace> {
        let space = match free_space(dir) {
            Ok(space) => space,
            Err(error) => {
                tracing::warn!(error = %error, "the free space of the disk cannot be read");
                return None;
            }
        };
        self.total_bytes.store(space.total_bytes, Ordering::Relaxed);
        self.free_bytes.store(space.free_bytes, Ordering::Relaxed);
        metrics::gauge!(names::DISK_FREE_BYTES).set(space.free_bytes as f64);
        let mut level = self.level.lock();
        let now = level_of(available, reserve, *level);
        let changed = now != *level;
        *level = now;
        changed.then_some(now)
    }
}

/// The level of `free` bytes when the last level was `before`. A `reserve` of 0 disables the check.
fn level_of(free: u64, reserve: u64, before: FreeSpace) -> FreeSpace {
    // Hysteresis: a level is left above the watermark below which it was entered. The lowest one ends where deletes fit.
    let is_below = |level: FreeSpace, entered: u64, left: u64| {
        free < if before >= level { left } else { entered }
    };
    if is_below(FreeSpace::None, reserve / LAST_RESERVE_DIVISOR, reserve / 3) {
        FreeSpace::None
    } else if is_below(FreeSpace::Little, reserve, reserve.saturating_add(reserve / 2)) {
        FreeSpace::Little
    } else {
        FreeSpace::Enough
    }
}

/// Measures the disk of `dir` periodically until `stop`, and applies each new level to the store.
pub async fn watch(
    disk: Arc<Disk>,
    store: Arc<Store>,
    dir: Arc<DataDir>,
    reserve: u64,
    stop: CancellationToken,
) {
    let (margin, mut spare) = (disk_margin(reserve), None::<u64>);
    loop {
        let available = store.available_disk_bytes();
        let changed = disk.measure(dir.path(), available, reserve);
        // RocksDB recovers from a failed flush only with room for a memtable, which is not worth holding on an empty disk.
        let size =
            if available < COMPACTION_BYTES_MAX { reserve.min(RESERVE_MAX) / 8 } else { margin };
        let size = size.max(spare.unwrap_or(0));
        let is_ample = available.saturating_sub(size) >= reserve;
        let wanted = if available < margin { Some(0) } else { is_ample.then_some(size) };
        if let Some(bytes) = wanted.filter(|_| wanted != spare) {
            spare = wanted;
            let dir = dir.clone();
            // An error means that the process is ending.
            let _ = isotherm_task::blocking(move || set_spare(&dir, bytes)).await;
        }
        if let Some(level) = changed {
            let free_bytes = disk.space().free_bytes;
            match level {
                FreeSpace::Enough => {
                    tracing::info!(free_bytes, "disk has enough free space: writes are accepted");
                }
                FreeSpace::Little => tracing::error!(
                    free_bytes,
                    "disk nearly full: only deletes are accepted until space is freed"
                ),
                FreeSpace::None => tracing::error!(
                    free_bytes,
                    "disk full except for the last reserve: nothing is accepted until space is freed"
                ),
            }
            store.set_free_space(level);
            if level != FreeSpace::Enough {
                store.admin().transfer_all_away(TRANSFER_TIMEOUT).await;
            }
        }
        if stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_none() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_level_has_hysteresis() {
        let mut level = FreeSpace::Enough;
        let mut after = |free| {
            level = level_of(free, 100, level);
            level
        };
        assert_eq!(after(100), FreeSpace::Enough);
        assert_eq!(after(99), FreeSpace::Little);
        assert_eq!(after(149), FreeSpace::Little);
        assert_eq!(after(24), FreeSpace::None);
        assert_eq!(after(32), FreeSpace::None);
        assert_eq!(after(33), FreeSpace::Little);
        assert_eq!(after(150), FreeSpace::Enough);
        assert_eq!(after(24), FreeSpace::None);
        assert_eq!(after(500), FreeSpace::Enough);
        assert_eq!(level_of(0, 0, FreeSpace::Enough), FreeSpace::Enough);
    }
}
