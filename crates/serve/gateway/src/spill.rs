//! Temporary files for the rows of large joins and of slow readers. They have no name, so not even a crash leaves one behind.

use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_sql::{TempFile, TempFiles};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The limit of all files together, as a multiple of the memory of queries.
const MEMORY_FACTOR: usize = 16;
/// The files also take at most this part of the free space, which writes need more.
const FREE_PART: u64 = 8;
const WRITE_BYTES: usize = 256 << 10;
/// A growing file takes its space in steps of this size.
const STEP_BYTES: usize = 4 << 20;
/// Rows move to a file at this part of the memory of queries. A join has two inputs, an index and a result at once, …
const KEPT_PART: usize = 6;
/// … but a table that fits into a plan should never count as large.
const KEPT_BYTES_MIN: usize = 12 << 20;

/// The place for the files of a node.
#[derive(Clone)]
pub(crate) struct SpillSpace {
    dir: Arc<Path>,
    budget: ByteBudget,
    /// The most memory of the rows that stay there.
    kept_bytes: usize,
}

/// Rows, each after its length.
pub(crate) struct Spilled {
    file: BufReader<File>,
    space: BytesHeld,
}

struct GrowingFile {
    file: File,
    bytes: usize,
    held: BytesHeld,
    space: SpillSpace,
}

impl SpillSpace {
    pub fn new(dir: PathBuf, memory_bytes: usize) -> Self {
        let budget = ByteBudget::new(memory_bytes.saturating_mul(MEMORY_FACTOR));
        Self { dir: dir.into(), budget, kept_bytes: KEPT_BYTES_MIN.max(memory_bytes / KEPT_PART) }
    }

    /// Adds `bytes` to what a file has `held`.
    fn reserve(&self, held: &mut BytesHeld, bytes: usize) -> io::Result<()> {
        let disk = rustix::fs::statvfs(&*self.dir)?;
        let capacity = disk.f_bavail.saturating_mul(disk.f_frsize) / FREE_PART;
        let all = self.budget.used() + bytes;
        let fits = all as u64 <= capacity && all <= self.budget.bytes_max() && held.try_grow(bytes);
        fits.then_some(()).ok_or(io::ErrorKind::StorageFull.into())
    }

    /// Blocks until all rows are written.
    pub fn write<'r>(&self, rows: impl Iterator<Item = &'r [u8]> + Clone) -> io::Result<Spilled> {
        let mut space = self.budget.none();
        self.reserve(&mut space, rows.clone().map(|row| size_of::<u32>() + row.len()).sum())?;
        let mut file = BufWriter::with_capacity(WRITE_BYTES, tempfile::tempfile_in(&self.dir)?);
        for row in rows {
            file.write_all(&(row.len() as u32).to_le_bytes())?;
            file.write_all(row)?;
        }
        let mut file = file.into_inner()?;
        file.rewind()?;
        Ok(Spilled { file: BufReader::new(file), space })
    }
}

impl TempFiles for SpillSpace {
    /// Without room for all that memory could hold, a statement is better off there.
    fn takes(&self, bytes: usize) -> bool {
        bytes > self.kept_bytes
            && self.reserve(&mut self.budget.none(), self.kept_bytes * KEPT_PART).is_ok()
    }

    fn create(&self) -> io::Result<Box<dyn TempFile>> {
        let file = tempfile::tempfile_in(&self.dir)?;
        Ok(Box::new(GrowingFile { file, bytes: 0, held: self.budget.none(), space: self.clone() }))
    }
}

impl TempFile for GrowingFile {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len();
        if let Some(missing @ 1..) = self.bytes.checked_sub(self.held.bytes()) {
            self.space.reserve(&mut self.held, missing.max(STEP_BYTES))?;
        }
        self.file.write_all(bytes)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(bytes, offset)
    }
}

impl Spilled {
    /// Blocks until the next row is read.
    pub fn next_row(&mut self) -> io::Result<Box<[u8]>> {
        let mut length = [0; size_of::<u32>()];
        self.file.read_exact(&mut length)?;
        // A damaged length reaches the end of the file.
        let mut row = vec![0; (u32::from_le_bytes(length) as usize).min(self.space.bytes())];
        self.file.read_exact(&mut row).map(|()| row.into())
    }
}
