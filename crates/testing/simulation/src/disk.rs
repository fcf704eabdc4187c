//! The directory of a process that is killed, or whose power fails.
#![allow(unsafe_code)]

use crate::{space, system};
use fastrand::Rng;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// Number of attempts to copy a directory in which RocksDB flushes or compacts meanwhile.
const ATTEMPTS: usize = 1000;

const COLUMNS: &str = "data/columns";
/// More than the filter, the index and the properties take, with which a small table file ends.
const TABLE_END_BYTES: u64 = 8_000;

/// Size of each file when it was synced the last time, by its inode.
static SYNCED: LazyLock<Mutex<HashMap<u64, u64>>> = LazyLock::new(Default::default);

/// How a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// What was written to files remains.
    Process,
    /// What was synced remains, except for some new files of stored columns.
    Power,
}

/// Replaces fsync(2). All files are in memory, so it only notes how long the file is, and whether it fits.
#[unsafe(no_mangle)]
pub extern "C" fn fsync(file: libc::c_int) -> libc::c_int {
    let path = std::fs::read_link(format!("/proc/self/fd/{file}")).unwrap_or_default();
    // These syncs only pace the writes. A node must survive the loss of the files, and a lack of space for them.
    if path.parent().is_some_and(|dir| dir.ends_with(COLUMNS)) {
        return 0;
    }
    let mut status = MaybeUninit::<libc::stat>::uninit();
    // SAFETY: `status` is writable and has the type that the function expects.
    if unsafe { libc::fstat(file, status.as_mut_ptr()) } != 0 {
        return -1;
    }
    // SAFETY: the call succeeded, so it has written the whole structure.
    let status = unsafe { status.assume_init() };
    SYNCED.lock().insert(status.st_ino, status.st_size as u64);
    space::note_sync(&path);
    0
}

/// Replaces fdatasync(2) in the same way.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(file: libc::c_int) -> libc::c_int {
    fsync(file)
}

/// Replaces fallocate(2). RocksDB reserves megabytes for each of its files, and the kernel would clear that memory.
#[unsafe(no_mangle)]
pub extern "C" fn fallocate(
    file: libc::c_int,
    mode: libc::c_int,
    offset: libc::off_t,
    length: libc::off_t,
) -> libc::c_int {
    if mode == libc::FALLOC_FL_KEEP_SIZE {
        return 0;
    }
    // SAFETY: the arguments are those of the caller, and none is a pointer.
    unsafe { libc::syscall(libc::SYS_fallocate, file, mode, offset, length) as libc::c_int }
}

/// Copies the files below `from` to `to` as a crash would leave them.
pub fn copy(from: &Path, to: &Path, crash: Crash) -> io::Result<()> {
    let mut last = Ok(());
    for _ in 0..ATTEMPTS {
        let files = files_in(from)?;
        last = copy_files(from, to, &files, crash);
        if last.is_ok() && files_in(from)? == files {
            return Ok(());
        }
        std::fs::remove_dir_all(to)?;
    }
    last.and(Err(io::Error::other(format!("the files in {} keep changing", from.display()))))
}

/// Flips a bit at `offset` of the largest table file with current rows in the node's directory `dir`, if one has a block there.
pub fn damage_rows(dir: &Path, offset: u64) -> io::Result<()> {
    // Compression hides the rows, but not the property `rocksdb.column.family.name` and its value.
    const OF_LIVE_ROWS: &[u8] = b"namelive";
    let mut files = files_in(dir)?;
    files.retain(|(file, bytes)| {
        let is_table = file.starts_with("data") && file.extension().is_some_and(|e| e == "sst");
        is_table && *bytes > offset + TABLE_END_BYTES
    });
    files.sort_by_key(|(_, bytes)| Reverse(*bytes));
    for (file, _) in files {
        let bytes = std::fs::read(dir.join(&file))?;
        if bytes.windows(OF_LIVE_ROWS.len()).any(|window| window == OF_LIVE_ROWS) {
            let table = File::options().write(true).open(dir.join(file))?;
            return table.write_all_at(&[bytes[offset as usize] ^ 1], offset);
        }
    }
    Ok(())
}

/// Replaces the directory `copy` by `original`, with the files of the copy. A node recognizes its directory by the inode.
pub fn take_place(original: &Path, copy: &Path) -> io::Result<()> {
    let discarded = copy.with_extension("discarded");
    std::fs::create_dir(&discarded)?;
    // First, so that what is left of the killed process cannot reach the new files under their old paths.
    let kept = copy.with_extension("kept");
    std::fs::rename(original, &kept)?;
    move_entries(&kept, &discarded)?;
    move_entries(copy, &kept)?;
    std::fs::rename(kept, copy)?;
    std::fs::remove_dir_all(discarded)
}

fn move_entries(from: &Path, to: &Path) -> io::Result<()> {
    let entries = std::fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    entries.iter().try_for_each(|entry| std::fs::rename(entry.path(), to.join(entry.file_name())))
}

fn copy_files(from: &Path, to: &Path, files: &[(PathBuf, u64)], crash: Crash) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    // Not the randomness of the life, because the number of attempts depends on the threads of RocksDB.
    let mut rng = Rng::with_seed(system::now().as_millis() as u64);
    for (file, _) in files {
        let target = to.join(file);
        if let Some(parent) = target.parent() {
            std::fs::create_dir_all(parent)?;
        }
        let source = from.join(file);
        let mut length = std::fs::copy(&source, &target)?;
        if crash == Crash::Power {
            let inode = std::fs::metadata(&source)?.ino();
            let synced = length.min(SYNCED.lock().get(&inode).copied().unwrap_or(0));
            let copy = File::options().write(true).open(&target)?;
            let is_new_chunk = synced < length && file.starts_with(COLUMNS);
            match is_new_chunk.then(|| rng.u8(..12)) {
                None => length = synced,
                Some(0) => {
                    std::fs::remove_file(&target)?;
                    continue;
                }
                Some(1) => length = rng.u64(..length),
                // Its size has reached the disk, but it ends with zeros.
                Some(2) => copy.set_len(rng.u64(..length))?,
                Some(_) => {}
            }
            copy.set_len(length)?;
        }
        // What has survived one failure survives the next one.
        SYNCED.lock().insert(std::fs::metadata(&target)?.ino(), length);
    }
    Ok(())
}

/// The files below a directory with their sizes, sorted, so that tables are copied before the manifest.
fn files_in(dir: &Path) -> io::Result<Vec<(PathBuf, u64)>> {
    let mut files = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(next) = dirs.pop() {
        // Directories of snapshots may be deleted meanwhile.
        let Ok(entries) = std::fs::read_dir(&next) else { continue };
        for entry in entries {
            let entry = entry?;
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                dirs.push(entry.path());
            } else if entry.file_name() != "LOCK"
                && let Ok(file) = entry.path().strip_prefix(dir)
            {
                files.push((file.to_owned(), metadata.len()));
            }
        }
    }
    files.sort();
    Ok(files)
}
