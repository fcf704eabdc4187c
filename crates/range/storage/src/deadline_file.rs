//! Deadlines that do not fit into memory, in a temporary file. It has no name, so it ends with its process and needs no format.
//!
//! The file consists of sorted runs, of which memory has only the next deadlines. A record is `key ‖ header`, where the header
//! `[deadline: u64][length of the key: u32][checksum: u32]` is that of the next record, so that one read gives both.

use crate::{Result, StorageError};
use isotherm_types::{Key, Timestamp};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

const HEADER_BYTES: usize = 16;
/// Most runs that are not read to their end, which bounds the memory.
const RUNS_MAX: usize = 1 << 14;

/// The next record of a run.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Head {
    deadline: Timestamp,
    offset: u64,
    key_bytes: u32,
    checksum: u32,
}

/// Deadlines with their keys, which come back in the order of time.
pub struct DeadlineFile {
    file: File,
    bytes: u64,
    bytes_max: u64,
    runs: BinaryHeap<Reverse<Head>>,
}

fn damaged() -> StorageError {
    StorageError::corrupt("file of deadlines", "a checksum differs")
}

impl DeadlineFile {
    /// An empty one on the disk of `directory`.
    pub fn create(directory: &Path) -> Result<Self> {
        let file = tempfile::tempfile_in(directory)?;
        Ok(Self { file, bytes: 0, bytes_max: u64::MAX, runs: BinaryHeap::new() })
    }

    /// Its size, with the records that were taken.
    pub fn disk_bytes(&self) -> u64 {
        self.bytes
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.runs.capacity() * size_of::<Head>()
    }

    /// Lets it grow only to twice its size, and by some `further` bytes. Taking records frees no space.
    pub fn limit_growth(&mut self, further: u64) {
        self.bytes_max = 2 * self.bytes + further;
    }

    /// Whether it takes another run.
    pub fn has_capacity(&self) -> bool {
        self.bytes < self.bytes_max && self.runs.len() < RUNS_MAX
    }

    /// The earliest deadline; [`Timestamp::MAX`] without any.
    pub fn earliest(&self) -> Timestamp {
        self.runs.peek().map_or(Timestamp::MAX, |Reverse(head)| head.deadline)
    }

    /// Appends a run. After an error the file is of no use.
    pub fn add(&mut self, mut deadlines: Vec<(Timestamp, Key)>) -> Result<()> {
        deadlines.sort_unstable_by_key(|(deadline, _)| *deadline);
        let length = deadlines.iter().map(|(_, key)| key.len() + HEADER_BYTES).sum();
        // From the last record to the first, because each checksum covers the header that follows.
        let (mut content, mut end, mut next) = (vec![0; length], length, None::<Head>);
        for (deadline, key) in deadlines.iter().rev() {
            let start = end - key.len() - HEADER_BYTES;
            let (own, header) = content[start..end].split_at_mut(key.len());
            own.copy_from_slice(key);
            let (later, key_bytes, checksum) = next
                .map_or((Timestamp::MAX, 0, 0), |own| (own.deadline, own.key_bytes, own.checksum));
            header[..8].copy_from_slice(&later.get().to_le_bytes());
            header[8..12].copy_from_slice(&key_bytes.to_le_bytes());
            header[12..].copy_from_slice(&checksum.to_le_bytes());
            next = Some(Head {
                deadline: *deadline,
                offset: self.bytes + start as u64,
                key_bytes: key.len() as u32,
                checksum: crc32c::crc32c(&content[start..end]),
            });
            end = start;
        }
        self.file.write_all_at(&content, self.bytes)?;
        self.bytes += length as u64;
        self.runs.extend(next.map(Reverse));
        Ok(())
    }

    /// Takes the earliest deadline. After an error the file is of no use.
    pub fn take(&mut self) -> Result<Option<(Timestamp, Key)>> {
        let Some(Reverse(head)) = self.runs.pop() else { return Ok(None) };
        let mut record = vec![0; head.key_bytes as usize + HEADER_BYTES];
        self.file.read_exact_at(&mut record, head.offset)?;
        if crc32c::crc32c(&record) != head.checksum {
            return Err(damaged());
        }
        let (key, header) = record.split_last_chunk::<HEADER_BYTES>().ok_or_else(damaged)?;
        let header = u128::from_le_bytes(*header);
        let next = Head {
            deadline: Timestamp(header as u64),
            offset: head.offset + record.len() as u64,
            key_bytes: (header >> 64) as u32,
            checksum: (header >> 96) as u32,
        };
        self.runs.extend((next.deadline < Timestamp::MAX).then_some(Reverse(next)));
        Ok(Some((head.deadline, Key::copy_from_slice(key))))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn deadlines_come_back_in_order_while_runs_are_added() {
        let (tmp, mut rng) = (tempfile::tempdir().unwrap(), fastrand::Rng::with_seed(1));
        let (mut file, mut model) = (DeadlineFile::create(tmp.path()).unwrap(), BTreeSet::new());
        for round in 0..50 {
            let row = |n| (Timestamp(rng.u64(..30)), Key::from(format!("{round}/{n:0n$}")));
            let run = Vec::from_iter((0..round % 7).map(row));
            model.extend(run.clone());
            file.add(run).unwrap();
            for _ in 0..if round == 49 { 200 } else { 2 } {
                assert_eq!(file.earliest(), model.first().map_or(Timestamp::MAX, |first| first.0));
                let (earliest, taken) = (file.earliest(), file.take().unwrap());
                assert_eq!(taken.is_some(), !model.is_empty());
                assert!(taken.is_none_or(|taken| taken.0 == earliest && model.remove(&taken)));
            }
        }
        assert!(model.is_empty() && std::fs::read_dir(tmp.path()).unwrap().next().is_none());
    }

    #[test]
    fn damaged_byte_is_noticed_before_its_deadline_is_used() {
        let tmp = tempfile::tempdir().unwrap();
        for offset in 0..2 * (1 + HEADER_BYTES as u64) {
            let mut file = DeadlineFile::create(tmp.path()).unwrap();
            file.add(vec![(Timestamp(1), "a".into()), (Timestamp(2), "b".into())]).unwrap();
            file.file.write_all_at(&[0x55], offset).unwrap();
            let is_first = offset <= HEADER_BYTES as u64;
            assert_eq!(file.take().is_err(), is_first, "{offset}");
            assert!(is_first || file.take().is_err(), "{offset}");
        }
    }
}
