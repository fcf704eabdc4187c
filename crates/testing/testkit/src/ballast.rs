//! A file that fills a disk.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

/// A file that takes the free space of a disk. Deleted when dropped.
#[derive(Debug)]
pub struct Ballast {
    path: PathBuf,
}

impl Ballast {
    /// Size in bytes of the disk of the directory `dir`.
    pub fn disk_size(dir: &Path) -> io::Result<u64> {
        let space = statvfs(dir)?;
        Ok(space.f_blocks * space.f_frsize)
    }

    /// Fills the disk of the directory `dir`, except for `left` bytes.
    pub fn fill(dir: &Path, left: u64) -> io::Result<Self> {
        let space = statvfs(dir)?;
        let free = space.f_bavail * space.f_frsize;
        let ballast = Self { path: dir.join("ballast") };
        let file = File::create(&ballast.path)?;
        let bytes = free.saturating_sub(left);
        match fallocate(&file, FallocateFlags::empty(), 0, bytes.max(1)) {
            // The file system needs blocks of its own for such a file, so a little less fits. What was
            // allocated before the error stays allocated.
            Ok(()) | Err(Errno::NOSPC) => Ok(ballast),
            Err(error) => Err(error.into()),
        }
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        // Errors can be ignored: the file goes with the disk of the test. Without the sync, a power loss would
        // bring the file back.
        let _ = fs::remove_file(&self.path);
        let _ = self.path.parent().map(|dir| File::open(dir).and_then(|dir| dir.sync_all()));
    }
}
