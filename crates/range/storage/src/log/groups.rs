//! Numbers the write groups, which are synced together, to tell a log that lost synced groups from one with
//! a torn end.
//!
//! Recovery reads a write-ahead file up to the first incomplete record. After a power loss that is the end
//! of the last write. After a flipped bit it is in the middle, and all acknowledged entries and votes after
//! it are lost. RocksDB cannot tell the two cases apart.
//!
//! ```text
//!   group 7            group 8            group 9
//!   [mark: 7, 6 | …]   [mark: 8, 7 | …]   [mark: 9, 8 | …]
//! ```
//! Every group begins with a mark: its own number, and the number of the last group that was known to be
//! synced when it was written. So the mark of group 9, found anywhere in the files, proves that group 8 was
//! synced. The number of a group is also stored under a key, which shows where the recovered log ends. If a
//! mark proves that a later group was synced, the log has lost it. Groups that were never synced are not
//! missed, because no mark names them.
//!
//! Marks are also searched for after unreadable parts, where the bytes can be anything: values written by
//! clients, or remains in a file that is being overwritten. So a mark contains the secret of its log, a
//! random number from the log's creation, and marks with another secret are ignored.
//!
//! An idle log writes an additional mark, so that its last group is covered too.

use super::keys;
use crate::{Result, StorageError};
use isotherm_types::fault;
use rocksdb::{DB, Options, WriteBatch, WriteOptions};
use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};

/// Key of the record with the number of the last group.
const GROUP: &str = "group";
/// Key of the record with the log's secret.
const SECRET: &str = "group-secret";

/// Size of a block in a write-ahead file (RocksDB, db/log_format.h). Records do not cross its end.
const BLOCK_BYTES: usize = 32 << 10;
/// Record header: checksum 4, length 2, type 1, number of the file 4.
const HEADER_BYTES: usize = 11;
const FULL: u8 = 5;
const FIRST: u8 = 6;
const LAST: u8 = 8;
/// Batch header: sequence number 8, count 4.
const BATCH_HEADER_BYTES: usize = 12;
/// Type of data that is written only to the write-ahead file (db/dbformat.h, `kTypeLogData`).
const LOG_DATA: u8 = 3;

const MAGIC: [u8; 8] = *b"isogroup";
pub(crate) const MARK_BYTES: usize = 40;

/// Distinguishes the marks of a log from bytes that only look like a mark.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Secret([u8; 16]);

impl Secret {
    /// The secret of `db`; `None` if only software without write groups has written to it.
    fn of(db: &DB) -> Result<Option<Self>> {
        let Some(bytes) = db.get(keys::node(SECRET))? else { return Ok(None) };
        let bytes = bytes.try_into();
        let bytes =
            bytes.map_err(|_| StorageError::corrupt("log", "its secret has the wrong length"))?;
        Ok(Some(Self(bytes)))
    }

    /// The secret of `db`, created if there is none. It is flushed to a table, so damage to the write-ahead
    /// files does not affect it.
    fn of_or_new(db: &DB) -> Result<Self> {
        if let Some(secret) = Self::of(db)? {
            return Ok(secret);
        }
        // `RandomState` is seeded by the operating system.
        let half = || RandomState::new().hash_one(0_u8);
        let drawn = (u128::from(half()) << 64) | u128::from(half());
        let secret = Self(drawn.to_le_bytes());
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        db.put_opt(keys::node(SECRET), secret.0, &synced)?;
        db.flush()?;
        Ok(secret)
    }
}

/// The start of each write group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub secret: Secret,
    /// Number of the group.
    pub number: u64,
    /// Last group that is known to be synced.
    pub durable: u64,
}

impl Mark {
    /// Adds the mark at the start of a group's batch.
    pub fn begin(self, batch: &mut WriteBatch) {
        let mut mark = [0; MARK_BYTES];
        mark[..8].copy_from_slice(&MAGIC);
        mark[8..24].copy_from_slice(&self.secret.0);
        mark[24..32].copy_from_slice(&self.number.to_le_bytes());
        mark[32..].copy_from_slice(&self.durable.to_le_bytes());
        batch.put_log_data(mark);
        batch.put(keys::node(GROUP), self.number.to_le_bytes());
    }

    /// Decodes the mark at the start of a batch.
    fn of(payload: &[u8]) -> Option<Self> {
        let data =
            payload.get(BATCH_HEADER_BYTES..)?.strip_prefix(&[LOG_DATA, MARK_BYTES as u8])?;
        let data = data.get(..MARK_BYTES)?.strip_prefix(&MAGIC)?;
        let (secret, data) = data.split_first_chunk::<16>()?;
        let (number, data) = data.split_first_chunk::<8>()?;
        let durable = data.first_chunk::<8>()?;
        let [number, durable] = [*number, *durable].map(u64::from_le_bytes);
        Some(Self { secret: Secret(*secret), number, durable })
    }
}

/// Number of the last group in `db`; 0 if there is none, or if only software without write groups has
/// written to it.
fn recovered(db: &DB) -> Result<u64> {
    let Some(bytes) = db.get(keys::node(GROUP))? else { return Ok(0) };
    let bytes = bytes.try_into();
    let bytes =
        bytes.map_err(|_| StorageError::corrupt("log", "a group number has the wrong length"))?;
    Ok(u64::from_le_bytes(bytes))
}

/// An opened log, and the group after which it continues.
pub(super) struct Opened {
    pub db: DB,
    pub secret: Secret,
    /// Number of the last group, which is synced like everything that was recovered.
    pub last: u64,
}

/// Opens the log in `dir`. Fails with [`StorageError::LostLog`] if a synced group is missing, unless
/// `accepts_loss` is set.
pub(super) fn open(dir: &Path, options: &Options, accepts_loss: bool) -> Result<Opened> {
    let accepts_loss = accepts_loss || fault!(IgnoreLostGroups);
    let found = scan_files(dir)?;
    if found.has_hole && !accepts_loss {
        // Opening the log for writing removes everything after the hole, and the next start would not
        // notice the loss. Opening it read-only leaves the files unchanged.
        let db = DB::open_for_read_only(options, dir, false)?;
        found.check(Secret::of(&db)?, recovered(&db)?)?;
    }
    let db = DB::open(options, dir)?;
    let secret = Secret::of_or_new(&db)?;
    let last = recovered(&db)?;
    if !accepts_loss {
        found.check(Some(secret), last)?;
    }
    let last = last.max(found.durable(secret));
    Ok(Opened { db, secret, last })
}

/// Fails with [`StorageError::LostLog`] if the log in `dir`, which is open as `db`, lacks a synced group.
pub(super) fn check(dir: &Path, db: &DB) -> Result<()> {
    scan_files(dir)?.check(Secret::of(db)?, recovered(db)?)
}

/// Result of scanning the write-ahead files before the log is opened.
#[derive(Debug, Default, PartialEq, Eq)]
struct Found {
    /// The last group that a mark proves to be synced, by the secret of the mark.
    durable: HashMap<Secret, u64>,
    /// Whether there is an unreadable part before a readable one.
    has_hole: bool,
    /// The last complete group.
    last: Option<u64>,
}

impl Found {
    fn durable(&self, secret: Secret) -> u64 {
        self.durable.get(&secret).copied().unwrap_or(0)
    }

    fn check(&self, secret: Option<Secret>, last: u64) -> Result<()> {
        let durable = secret.map_or(0, |secret| self.durable(secret));
        if last < durable {
            return Err(StorageError::LostLog { found: last, durable });
        }
        Ok(())
    }

    /// Scans the content of one file, whose records contain the file's `number`.
    fn add(&mut self, bytes: &[u8], number: u32) {
        let (mut is_broken, mut begun) = (false, None);
        for block in bytes.chunks(BLOCK_BYTES) {
            let mut rest = block;
            while rest.len() >= HEADER_BYTES {
                let Some((kind, payload)) = record(rest, number) else {
                    // This is the end of the written part, or a damaged record. In the second case complete
                    // records follow somewhere.
                    is_broken = true;
                    rest = &rest[1..];
                    continue;
                };
                self.has_hole |= is_broken;
                if matches!(kind, FULL | FIRST) {
                    begun = Mark::of(payload);
                    begun.into_iter().for_each(|mark| self.note_mark(mark));
                }
                if matches!(kind, FULL | LAST)
                    && let Some(mark) = begun.take()
                {
                    self.note_complete_group(mark);
                }
                rest = &rest[HEADER_BYTES + payload.len()..];
            }
        }
    }

    fn note_mark(&mut self, mark: Mark) {
        let durable = self.durable.entry(mark.secret).or_default();
        *durable = mark.durable.max(*durable);
    }

    fn note_complete_group(&mut self, mark: Mark) {
        // If the end of a file is damaged, the next file continues after a gap in the numbers.
        // The number can be anything: a value of a client may look like a group.
        self.has_hole |= self.last.is_some_and(|last| last.checked_add(1) != Some(mark.number));
        self.last = Some(mark.number);
    }
}

fn scan_files(dir: &Path) -> Result<Found> {
    let mut found = Found::default();
    for (number, path) in files(dir)? {
        let bytes = std::fs::read(&path).map_err(StorageError::at(&path))?;
        found.add(&bytes, number as u32);
    }
    Ok(found)
}

/// The write-ahead files in `dir`, the oldest first.
fn files(dir: &Path) -> Result<Vec<(u64, PathBuf)>> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(StorageError::at(dir)(error)),
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(StorageError::at(dir))?.path();
        let number = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".log"));
        if let Some(number) = number.and_then(|number| number.parse::<u64>().ok()) {
            files.push((number, path));
        }
    }
    files.sort();
    Ok(files)
}

/// Decodes the complete record of file `number` at the start of `bytes`. Returns its type and payload.
fn record(bytes: &[u8], number: u32) -> Option<(u8, &[u8])> {
    let (header, rest) = bytes.split_first_chunk::<HEADER_BYTES>()?;
    let [c0, c1, c2, c3, l0, l1, kind, n0, n1, n2, n3] = *header;
    let is_ours = (FULL..=LAST).contains(&kind) && u32::from_le_bytes([n0, n1, n2, n3]) == number;
    let payload = rest.get(..usize::from(u16::from_le_bytes([l0, l1]))).filter(|_| is_ours)?;
    let sum = crc32c::crc32c_append(crc32c::crc32c(&header[6..]), payload);
    // RocksDB stores checksums masked (util/crc32c.h, `Mask`).
    let masked = sum.rotate_right(15).wrapping_add(0xa282_ead8);
    (masked == u32::from_le_bytes([c0, c1, c2, c3])).then_some((kind, payload))
}

#[cfg(test)]
#[path = "groups_fuzz_tests.rs"]
mod fuzz_tests;

#[cfg(test)]
pub(super) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Encodes a record of file `number` like RocksDB.
    pub fn encode(kind: u8, number: u32, payload: &[u8]) -> Vec<u8> {
        let mut checked = vec![kind];
        checked.extend(number.to_le_bytes());
        checked.extend(payload);
        let sum = crc32c::crc32c(&checked);
        let masked = sum.rotate_right(15).wrapping_add(0xa282_ead8);
        let mut bytes = masked.to_le_bytes().to_vec();
        bytes.extend(u16::try_from(payload.len()).unwrap().to_le_bytes());
        bytes.extend(checked);
        bytes
    }

    /// A batch that begins with a mark.
    pub fn batch(mark: Mark) -> Vec<u8> {
        let mut batch = WriteBatch::default();
        mark.begin(&mut batch);
        batch.data().to_vec()
    }

    fn group(number: u64) -> Vec<u8> {
        batch(Mark { secret: Secret([7; 16]), number, durable: number - 1 })
    }

    fn found(files: &[(u32, Vec<Vec<u8>>)]) -> Found {
        let mut found = Found::default();
        files.iter().for_each(|(number, records)| found.add(&records.concat(), *number));
        found
    }

    #[test]
    fn a_hole_is_detected_within_a_file_and_at_its_end() {
        let full = |file, number| encode(FULL, file, &group(number));
        let damaged = |mut record: Vec<u8>| {
            *record.last_mut().unwrap() ^= 1;
            record
        };
        let whole = found(&[(4, vec![full(4, 1), full(4, 2)]), (5, vec![full(5, 3)])]);
        assert!(!whole.has_hole && whole.durable(Secret([7; 16])) == 2);
        let torn = found(&[(4, vec![full(4, 1), full(4, 2)]), (5, vec![damaged(full(5, 3))])]);
        assert!(!torn.has_hole, "the end may be torn");
        // Remains of an overwritten file have another file number.
        let old = found(&[(4, vec![full(4, 1), full(3, 9), full(3, 10)])]);
        assert!(!old.has_hole && old.durable(Secret([7; 16])) == 0);
        let within = found(&[(4, vec![damaged(full(4, 1)), full(4, 2)])]);
        assert!(within.has_hole);
        let at_its_end =
            found(&[(4, vec![full(4, 1), damaged(full(4, 2))]), (5, vec![full(5, 3)])]);
        assert!(at_its_end.has_hole && at_its_end.durable(Secret([7; 16])) == 2);
        // The first record of a group is not enough: the group is incomplete.
        let cut =
            vec![full(4, 1), encode(FIRST, 4, &group(2)), damaged(encode(LAST, 4, b"the rest"))];
        assert!(found(&[(4, cut), (5, vec![full(5, 3)])]).has_hole);
    }
}
