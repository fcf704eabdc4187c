//! The file of a chunk: a table, and then its sections.
//!
//! The table has the length and the checksum of each section, both as little-endian `u64`. The header has the checksum of the
//! table. So a file that is cut or mixed up is recognized, and the directory needs no sync.

use crate::files::write_paced;
use crate::{Result, StorageError};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64;

const ENTRY_BYTES: usize = 16;

/// What identifies the content of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    pub bytes: u32,
    pub sections: u8,
    pub checksum: u64,
}

/// The open file of a chunk.
pub struct ChunkFile {
    file: File,
    /// The offset, length and checksum of each.
    sections: Vec<(u64, usize, u64)>,
}

fn damaged(why: &str) -> StorageError {
    StorageError::corrupt("file of columns", why)
}

pub(super) fn write(path: &Path, sections: &[Vec<u8>]) -> Result<Fingerprint> {
    let size: usize = sections.iter().map(|section| ENTRY_BYTES + section.len()).sum();
    let (Ok(bytes), Ok(count)) = (size.try_into(), sections.len().try_into()) else {
        return Err(damaged("it would be too large"));
    };
    let mut content = Vec::with_capacity(size);
    for section in sections {
        content.extend((section.len() as u64).to_le_bytes());
        content.extend(xxh3_64(section).to_le_bytes());
    }
    let checksum = xxh3_64(&content);
    sections.iter().for_each(|section| content.extend_from_slice(section));
    write_paced(path, &content)?;
    Ok(Fingerprint { bytes, sections: count, checksum })
}

fn read(file: &File, (offset, length, checksum): (u64, usize, u64)) -> Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    file.read_exact_at(&mut bytes, offset)?;
    if xxh3_64(&bytes) == checksum { Ok(bytes) } else { Err(damaged("a checksum differs")) }
}

impl ChunkFile {
    pub(super) fn open(path: &Path, fingerprint: Fingerprint) -> Result<Self> {
        let (file, table_bytes) =
            (File::open(path)?, ENTRY_BYTES * usize::from(fingerprint.sections));
        let table = read(&file, (0, table_bytes, fingerprint.checksum))?;
        let (mut sections, mut end) = (Vec::new(), table_bytes as u64);
        for entry in table.as_chunks::<8>().0.as_chunks::<2>().0 {
            let [length, checksum] = entry.map(u64::from_le_bytes);
            sections.push((end, length as usize, checksum));
            end = end.saturating_add(length);
        }
        if end != file.metadata()?.len() {
            return Err(damaged("its size differs"));
        }
        Ok(Self { file, sections })
    }

    /// Reads a section, and checks it.
    pub fn section(&self, number: usize) -> Result<Vec<u8>> {
        read(&self.file, *self.sections.get(number).ok_or_else(|| damaged("a section is missing"))?)
    }
}
