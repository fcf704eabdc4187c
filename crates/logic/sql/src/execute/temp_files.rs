//! The temporary files that the caller lends to a statement.

use std::io;

/// Where a statement can put rows aside. Its methods may block.
pub trait TempFiles {
    /// Whether rows that take so many `bytes` of memory should move to a file, and the disk has room for some.
    fn takes(&self, bytes: usize) -> bool;

    /// An empty file, which is deleted when it is dropped.
    fn create(&self) -> io::Result<Box<dyn TempFile>>;
}

/// One of [`TempFiles`].
pub trait TempFile: Send + Sync {
    /// Fails with [`io::ErrorKind::StorageFull`] if the files may not grow.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Fills all of `bytes`.
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;
}
