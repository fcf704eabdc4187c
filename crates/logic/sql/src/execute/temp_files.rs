//! The temporary files that the caller lends to a statement.

use std::io;

/// Creates the files to which a statement spills. Its methods may block.
pub trait TempFiles {
    /// Whether rows of this size should spill to a file, and the disk has free space for them.
    fn takes(&self, bytes: usize) -> bool;

    /// An empty file, which is deleted when it is dropped.
    fn create(&self) -> io::Result<Box<dyn TempFile>>;
}

/// A file that [`TempFiles`] has created.
pub trait TempFile: Send + Sync {
    /// Fails with [`io::ErrorKind::StorageFull`] if the files may not grow.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Fills all of `bytes`.
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;
}
