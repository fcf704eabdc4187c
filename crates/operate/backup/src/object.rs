//! Objects: sorted rows, or changes of rows, in compressed blocks.
//!
//! ```text
//! object   "ISOROWS1", blocks
//! block    length of the data (u32), length before compression (u32), CRC-32C of the data (u32), data (zstd)
//! row      length of the key (u32), length of the value (u32), timestamp (u64), key, value
//! ```
//! Numbers are big-endian. A row is never divided. The largest length of a value means that the row was removed since the
//! backup that this one is based on.
//!
//! An object begins with "ISOROWS2" if one of its rows has a deadline or is a hash. In such a row the highest bit of the length
//! of the key is set, and the type (u8; 0: string, 1: hash) and the deadline (a timestamp, u64; 0: none) precede the key.

use crate::{BackupError, ObjectEntry, Result};
use bytes::Bytes;
use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, Timestamp, ValueKind};
use sha2::{Digest, Sha256};

const MAGIC: &[u8; 8] = b"ISOROWS1";
const MAGIC_EXTENDED: &[u8; 8] = b"ISOROWS2";
/// In the length of a key: a type and a deadline follow the header.
const EXTENDED: u32 = 1 << 31;
const EXTENSION_BYTES: usize = 9;
/// A block ends with the row that reaches this size.
const BLOCK_BYTES: usize = 256 << 10;
/// Largest accepted block before compression: the largest row, and a full block before it.
const BLOCK_BYTES_MAX: usize =
    BLOCK_BYTES + KEY_BYTES_MAX + VALUE_BYTES_MAX + ROW_HEADER_BYTES + EXTENSION_BYTES;
const ROW_HEADER_BYTES: usize = 16;
/// Fast, and about as small as the levels above it for short rows.
const LEVEL: i32 = 1;
/// In place of the length of a value: the row was removed.
const REMOVED: u32 = u32::MAX;

/// A row in an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectRow {
    /// Key of the row.
    pub key: Key,
    /// Timestamp of its last write.
    pub ts: Timestamp,
    /// Value of the row; `None`: it was removed.
    pub value: Option<Bytes>,
    /// Type of the value.
    pub kind: ValueKind,
    /// Its deadline.
    pub expires_at: Option<Timestamp>,
}

/// Writes one object.
pub struct ObjectWriter {
    out: Vec<u8>,
    block: Vec<u8>,
    rows: u64,
    bytes: u64,
}

impl Default for ObjectWriter {
    fn default() -> Self {
        Self { out: MAGIC.to_vec(), block: Vec::with_capacity(BLOCK_BYTES), rows: 0, bytes: 0 }
    }
}

impl ObjectWriter {
    /// Adds a row, whose key is above all earlier ones, or in a segment not below them. `None` as value: it was removed.
    pub fn push(
        &mut self,
        key: &[u8],
        ts: Timestamp,
        value: Option<&[u8]>,
        kind: ValueKind,
        expires_at: Option<Timestamp>,
    ) {
        let is_extended = expires_at.is_some() || kind != ValueKind::String;
        let key_len = key.len() as u32 | if is_extended { EXTENDED } else { 0 };
        let value_len = value.map_or(REMOVED, |value| value.len() as u32);
        let value = value.unwrap_or_default();
        self.rows += 1;
        self.bytes += (key.len() + value.len()) as u64;
        self.block.extend_from_slice(&key_len.to_be_bytes());
        self.block.extend_from_slice(&value_len.to_be_bytes());
        self.block.extend_from_slice(&ts.get().to_be_bytes());
        if is_extended {
            self.out[..MAGIC.len()].copy_from_slice(MAGIC_EXTENDED);
            self.block.push(kind.as_byte());
            self.block.extend_from_slice(&expires_at.map_or(0, Timestamp::get).to_be_bytes());
        }
        self.block.extend_from_slice(key);
        self.block.extend_from_slice(value);
        if self.block.len() >= BLOCK_BYTES {
            self.end_block();
        }
    }

    fn end_block(&mut self) {
        let data = zstd::bulk::compress(&self.block, LEVEL).expect("a valid level, and memory");
        self.out.extend_from_slice(&(data.len() as u32).to_be_bytes());
        self.out.extend_from_slice(&(self.block.len() as u32).to_be_bytes());
        self.out.extend_from_slice(&crc32c::crc32c(&data).to_be_bytes());
        self.out.extend_from_slice(&data);
        self.block.clear();
    }

    /// Bytes of the keys and values so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Ends the object, which has the keys from `start` up to `end`. Returns the content of the file, and its entry in the
    /// manifest.
    pub fn finish(mut self, name: String, start: &[u8], end: &[u8]) -> (Vec<u8>, ObjectEntry) {
        if !self.block.is_empty() {
            self.end_block();
        }
        let entry = ObjectEntry {
            name,
            start: hex::encode(start),
            end: hex::encode(end),
            rows: self.rows,
            bytes: self.bytes,
            size: self.out.len() as u64,
            sha256: hex::encode(Sha256::digest(&self.out)),
        };
        (self.out, entry)
    }
}

/// Reads the rows of one object.
pub struct ObjectReader {
    name: String,
    file: Bytes,
    block: Bytes,
    /// Rows that the manifest promises and that were not read yet.
    left: u64,
}

impl ObjectReader {
    /// Checks the content of the file against its entry in the manifest.
    pub fn new(entry: &ObjectEntry, file: Vec<u8>) -> Result<Self> {
        let damaged = |why: &str| Err(BackupError::damaged(&entry.name, why));
        if file.len() as u64 != entry.size {
            return damaged(&format!("it has {} bytes instead of {}", file.len(), entry.size));
        }
        if hex::encode(Sha256::digest(&file)) != entry.sha256 {
            return damaged("its SHA-256 is not that of the manifest");
        }
        if !file.starts_with(MAGIC) && !file.starts_with(MAGIC_EXTENDED) {
            return damaged("unknown format: newer software wrote it");
        }
        let file = Bytes::from(file).slice(MAGIC.len()..);
        Ok(Self { name: entry.name.clone(), file, block: Bytes::new(), left: entry.rows })
    }

    fn next_block(&mut self) -> std::result::Result<(), &'static str> {
        let number = |at: usize| {
            let bytes = self.file.get(at..at + 4).and_then(|bytes| bytes.try_into().ok());
            bytes.map(u32::from_be_bytes)
        };
        let header = number(0).zip(number(4)).zip(number(8));
        let ((len, raw_len), crc) = header.ok_or("it ends within a block")?;
        let (end, raw_len) = (12 + len as usize, raw_len as usize);
        if end > self.file.len() || raw_len > BLOCK_BYTES_MAX {
            return Err("a block has an impossible length");
        }
        let data = self.file.split_to(end).slice(12..);
        if crc32c::crc32c(&data) != crc {
            return Err("a block has a wrong checksum");
        }
        let block =
            zstd::bulk::decompress(&data, raw_len).map_err(|_| "a block cannot be decompressed")?;
        self.block = block.into();
        Ok(())
    }

    fn next_row(&mut self) -> std::result::Result<Option<ObjectRow>, &'static str> {
        if self.block.is_empty() {
            if self.file.is_empty() {
                return if self.left == 0 { Ok(None) } else { Err("rows are missing") };
            }
            self.next_block()?;
        }
        let header = self.block.first_chunk::<ROW_HEADER_BYTES>().ok_or("a row is cut")?;
        let len = |at: usize| {
            u32::from_be_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        let extension = if len(0) & EXTENDED == 0 { 0 } else { EXTENSION_BYTES };
        let (key, is_removed) = ((len(0) & !EXTENDED) as usize, len(4) == REMOVED);
        let value = if is_removed { 0 } else { len(4) as usize };
        let ts = u64::from_be_bytes(header[8..].try_into().expect("eight bytes"));
        if self.block.len() - ROW_HEADER_BYTES < extension + key + value {
            return Err("a row is cut");
        }
        let header = self.block.split_to(ROW_HEADER_BYTES + extension);
        let (kind, expires_at) = match header[ROW_HEADER_BYTES..].split_first() {
            None => (ValueKind::String, None),
            Some((&kind, deadline)) => {
                let kind = ValueKind::from_byte(kind)
                    .ok_or("a row has an unknown type: newer software wrote it")?;
                let deadline = u64::from_be_bytes(deadline.try_into().expect("eight bytes"));
                (kind, (deadline != 0).then_some(Timestamp(deadline)))
            }
        };
        let (key, value) = (self.block.split_to(key), self.block.split_to(value));
        self.left = self.left.checked_sub(1).ok_or("it has more rows than the manifest says")?;
        let value = (!is_removed).then_some(value);
        Ok(Some(ObjectRow { key, ts: Timestamp(ts), value, kind, expires_at }))
    }
}

impl Iterator for ObjectReader {
    type Item = Result<ObjectRow>;

    fn next(&mut self) -> Option<Self::Item> {
        match self.next_row() {
            Ok(row) => row.map(Ok),
            Err(why) => {
                // Nothing follows an error.
                (self.file, self.block, self.left) = (Bytes::new(), Bytes::new(), 0);
                Some(Err(BackupError::damaged(&self.name, why)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Rows with values of different lengths, some with deadlines, some hashes, and some removed ones.
    fn sample(count: u64) -> (Vec<ObjectRow>, Vec<u8>, ObjectEntry) {
        let row = |n: u64| ObjectRow {
            key: format!("p/{n:05}").into(),
            ts: Timestamp(n + 7),
            value: (n % 50 != 49).then(|| vec![n as u8; n as usize % 300].into()),
            kind: if n % 35 == 23 { ValueKind::Hash } else { ValueKind::String },
            expires_at: (n % 10 == 3).then_some(Timestamp(n + 1000)),
        };
        let rows: Vec<_> = (0..count).map(row).collect();
        let mut writer = ObjectWriter::default();
        rows.iter().for_each(|row| {
            writer.push(&row.key, row.ts, row.value.as_deref(), row.kind, row.expires_at)
        });
        let (file, entry) = writer.finish("a.rows".to_owned(), b"p/", b"p0");
        (rows, file, entry)
    }

    #[test]
    fn written_rows_are_read() {
        let (rows, file, entry) = sample(5_000);
        assert_eq!((entry.rows, entry.size), (5_000, file.len() as u64));
        assert!(entry.bytes > 2 * BLOCK_BYTES as u64 && entry.size < entry.bytes / 2, "{entry:?}");
        let read: Result<Vec<_>> = ObjectReader::new(&entry, file).unwrap().collect();
        assert_eq!(read.unwrap(), rows);
    }

    /// The SHA-256 finds every change. Without it, as if the manifest were damaged in the same way, the blocks are
    /// still checked, and nothing panics.
    #[test]
    fn changed_file_is_refused() {
        let (rows, file, entry) = sample(20);
        // The recorded inputs include an intact object of the first format.
        let plain: Vec<_> =
            rows.iter().map(|row| ObjectRow { expires_at: None, ..row.clone() }).collect();
        isotherm_fuzz::fuzz("backup_object", [file.clone()], |input| {
            if input == file {
                return;
            }
            assert!(ObjectReader::new(&entry, input.to_vec()).is_err());
            let (size, sha256) = (input.len() as u64, hex::encode(Sha256::digest(input)));
            let forged = ObjectEntry { size, sha256, ..entry.clone() };
            let Ok(reader) = ObjectReader::new(&forged, input.to_vec()) else { return };
            let read: Result<Vec<_>> = reader.collect();
            assert!(read.is_err() || read.is_ok_and(|read| read == rows || read == plain));
        });
    }

    #[test]
    fn object_has_the_first_format_unless_a_row_has_a_deadline() {
        let mut writer = ObjectWriter::default();
        writer.push(b"k", Timestamp(7), Some(b"v"), ValueKind::String, None);
        assert_eq!(writer.block, b"\0\0\0\x01\0\0\0\x01\0\0\0\0\0\0\0\x07kv");
        assert!(sample(3).1.starts_with(b"ISOROWS1"));
        assert!(sample(4).1.starts_with(b"ISOROWS2"));
    }

    #[test]
    fn row_of_an_unknown_type_is_refused() {
        let mut writer = ObjectWriter::default();
        writer.push(b"k", Timestamp(7), Some(b"v"), ValueKind::String, Some(Timestamp(9)));
        writer.block[ROW_HEADER_BYTES] = 2;
        let (file, entry) = writer.finish("a.rows".to_owned(), b"", b"");
        let error = ObjectReader::new(&entry, file).unwrap().next().unwrap().unwrap_err();
        assert!(error.to_string().contains("unknown type"), "{error}");
    }
}
