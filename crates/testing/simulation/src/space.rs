//! Disks of finite size. A life fails if a process syncs more than fits: RocksDB would stop, and end the process.
//!
//! Of the two databases only the tables and the stored columns of the data count. The sizes of the other files, the Raft log among them, depend
//! on the threads of RocksDB, and a life should depend only on its seed. These threads also delete replaced tables, so
//! now and then a repetition still measures another size just after a compaction.

use anyhow::bail;
use isotherm_storage::DiskSpace;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const BLOCK_BYTES: u64 = 4096;

/// The size of the disk of each data directory that has a limit.
static SIZES: Mutex<BTreeMap<PathBuf, u64>> = Mutex::new(BTreeMap::new());
/// Describes the first file that did not fit.
static OVERFLOW: Mutex<Option<String>> = Mutex::new(None);

/// Sets the size of the disk of `dir` so that `free_bytes` are left.
pub fn limit(dir: &Path, free_bytes: u64) {
    isotherm_storage::simulate_disks(measure);
    SIZES.lock().insert(dir.to_owned(), used_bytes(dir) + free_bytes);
}

/// Passes the disk of a killed process on to the `copy` of its directory.
pub fn pass_on(dir: &Path, copy: &Path) {
    let mut sizes = SIZES.lock();
    if let Some(size) = sizes.remove(dir) {
        sizes.insert(copy.to_owned(), size);
    }
}

/// Notes whether a file fits. A compaction syncs its output before it deletes its input, so this sees the peak.
pub fn note_sync(path: &Path) {
    let Some((dir, size)) = disk_of(path).filter(|_| is_counted(path)) else { return };
    let used = used_bytes(&dir);
    if used > size {
        let why = format!("with {} it needs {used} bytes of {size}", path.display());
        OVERFLOW.lock().get_or_insert(why);
    }
}

/// Fails if a file did not fit.
pub fn check() -> anyhow::Result<()> {
    match OVERFLOW.lock().take() {
        Some(why) => bail!("a process ends for lack of space: {why}"),
        None => Ok(()),
    }
}

fn measure(path: &Path) -> Option<DiskSpace> {
    let (dir, total_bytes) = disk_of(path)?;
    Some(DiskSpace { total_bytes, free_bytes: total_bytes.saturating_sub(used_bytes(&dir)) })
}

fn disk_of(path: &Path) -> Option<(PathBuf, u64)> {
    let sizes = SIZES.lock();
    sizes.iter().find(|(dir, _)| path.starts_with(dir)).map(|(dir, size)| (dir.clone(), *size))
}

fn is_counted(file: &Path) -> bool {
    let is_in = |folder| file.parent().is_some_and(|parent| parent.ends_with(folder));
    let has_rows = file.extension().is_some_and(|end| end == "sst") || file.ends_with("columns");
    !is_in("raft") && (!is_in("data") || has_rows)
}

fn used_bytes(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.filter(|entry| is_counted(&entry.path())).map(|entry| {
        match entry.metadata() {
            Ok(found) if found.is_dir() => used_bytes(&entry.path()),
            Ok(found) => found.len().next_multiple_of(BLOCK_BYTES),
            // It was deleted meanwhile.
            Err(_) => 0,
        }
    });
    sizes.sum()
}
