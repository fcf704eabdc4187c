//! Temporary files in memory.

use crate::{TempFile, TempFiles};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

#[derive(Clone, Default)]
pub(super) struct Files {
    /// Rows stay in memory up to this size.
    pub kept_bytes: usize,
    /// Most bytes of all files together, if they have a limit.
    pub room: Option<usize>,
    /// Whether a bit of each read is wrong.
    pub is_damaged: bool,
    pub used: Arc<AtomicUsize>,
}

struct File(Vec<u8>, Files);

impl TempFiles for Files {
    fn takes(&self, bytes: usize) -> bool {
        bytes > self.kept_bytes
    }

    fn create(&self) -> io::Result<Box<dyn TempFile>> {
        Ok(Box::new(File(Vec::new(), self.clone())))
    }
}

impl TempFile for File {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.extend(bytes);
        let used = self.1.used.fetch_add(bytes.len(), Relaxed) + bytes.len();
        if self.1.room.is_some_and(|room| used > room) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        bytes.copy_from_slice(&self.0[offset as usize..][..bytes.len()]);
        bytes[bytes.len() / 2] ^= u8::from(self.1.is_damaged);
        Ok(())
    }
}

impl Drop for File {
    fn drop(&mut self) {
        self.1.used.fetch_sub(self.0.len(), Relaxed);
    }
}
