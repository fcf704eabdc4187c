//! Lists of records in a temporary file, for what does not fit into the memory of a statement.

use super::allowance::Allowance;
use super::temp_files::{TempFile, TempFiles};
use crate::error::{Result, SqlError};
use foldhash::quality::FixedState;
use isotherm_pgtypes::SqlState;
use isotherm_plan::value::{Value, tuple};
use std::hash::BuildHasher;
use std::io;
use std::ops::Range;

/// Number of lists into which a hash divides rows and groups. One list at a time has to fit into memory.
pub(super) const BUCKETS: usize = 256;
/// Size of the buffer of each list that is written or read.
const BLOCK_BYTES: usize = 16 << 10;

fn failed(error: io::Error) -> SqlError {
    match error.kind() {
        io::ErrorKind::StorageFull => SqlState::INSUFFICIENT_RESOURCES.error(
            "the temporary files of this statement have no room on its node: repeat it when others have ended, narrow it, or give the nodes more disk space and memory",
        ),
        _ => SqlState::SYSTEM_ERROR.error(format!(
            "the node cannot use a temporary file of this statement ({error}): check its disk, and repeat the statement"
        )),
    }
    .into()
}

struct Extent {
    offset: u64,
    bytes: usize,
    /// A flipped bit must not become a wrong total.
    checksum: u64,
}

fn checksum(bytes: &[u8]) -> u64 {
    FixedState::default().hash_one(bytes)
}

#[derive(Default)]
struct List {
    blocks: Vec<Extent>,
    /// Whole records, each after its length.
    unwritten: Vec<u8>,
    records: usize,
}

pub(super) struct Spool {
    file: Box<dyn TempFile>,
    file_bytes: u64,
    lists: Vec<List>,
}

/// Appends what `write` appends, after its length.
pub(super) fn push_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len() + size_of::<u32>();
    out.resize(start, 0);
    write(out);
    let length = (out.len() - start) as u32;
    out[start - size_of::<u32>()..start].copy_from_slice(&length.to_le_bytes());
}

/// Splits `bytes` into the record that [`push_sized`] has written at their start, and the rest.
pub(super) fn split_sized(bytes: &[u8]) -> (&[u8], &[u8]) {
    let (length, rest) = bytes.split_first_chunk().expect("the checksum was right");
    rest.split_at(u32::from_le_bytes(*length) as usize)
}

impl Spool {
    pub fn new(allowance: Allowance<'_>) -> Result<Self> {
        let files = allowance.files.ok_or(io::ErrorKind::StorageFull.into());
        let file = files.and_then(TempFiles::create).map_err(failed)?;
        Ok(Self { file, file_bytes: 0, lists: Vec::new() })
    }

    /// Number of lists, up to the last that has a record.
    pub fn lists(&self) -> usize {
        self.lists.len()
    }

    pub fn records(&self, list: usize) -> usize {
        self.lists.get(list).map_or(0, |own| own.records)
    }

    /// Adds what `write` appends to a list. It can be read after a [flush](Self::flush).
    pub fn push(&mut self, list: usize, write: impl FnOnce(&mut Vec<u8>)) -> Result<()> {
        self.lists.resize_with(self.lists.len().max(list + 1), List::default);
        let own = &mut self.lists[list];
        push_sized(&mut own.unwritten, write);
        own.records += 1;
        if own.unwritten.len() >= BLOCK_BYTES { self.write(list) } else { Ok(()) }
    }

    pub fn push_row(&mut self, list: usize, row: &[Value]) -> Result<()> {
        self.push(list, |out| {
            out.extend((row.len() as u16).to_le_bytes());
            row.iter().for_each(|value| tuple::push(value, out));
        })
    }

    fn write(&mut self, list: usize) -> Result<()> {
        let own = &mut self.lists[list];
        let block = std::mem::take(&mut own.unwritten);
        if !block.is_empty() {
            self.file.append(&block).map_err(failed)?;
            let (offset, bytes) = (self.file_bytes, block.len());
            own.blocks.push(Extent { offset, bytes, checksum: checksum(&block) });
            self.file_bytes += bytes as u64;
        }
        Ok(())
    }

    pub fn flush(&mut self) -> Result<()> {
        (0..self.lists.len()).try_for_each(|list| self.write(list))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let each = |own: &List| own.unwritten.capacity() + size_of_val(&own.blocks[..]);
        self.lists.iter().map(each).sum()
    }
}

/// Reads some lists of a [`Spool`], one after another.
pub(super) struct Reader {
    lists: Range<usize>,
    /// The position of the next extent in the first of the `lists`.
    block: usize,
    bytes: Vec<u8>,
    /// The current record in `bytes`.
    record: Range<usize>,
}

impl Reader {
    /// A reader that is positioned before the first record.
    pub fn new(lists: Range<usize>) -> Self {
        Self { lists, block: 0, bytes: Vec::new(), record: 0..0 }
    }

    /// Moves to the next record, and returns whether there is one.
    pub fn advance(&mut self, spool: &Spool) -> Result<bool> {
        while self.record.end == self.bytes.len() {
            let Some(list) = spool.lists.get(self.lists.start).filter(|_| !self.lists.is_empty())
            else {
                return Ok(false);
            };
            let Some(block) = list.blocks.get(self.block) else {
                (self.lists.start, self.block) = (self.lists.start + 1, 0);
                continue;
            };
            self.bytes.resize(block.bytes, 0);
            spool.file.read_at(&mut self.bytes, block.offset).map_err(failed)?;
            if checksum(&self.bytes) != block.checksum {
                return Err(failed(io::Error::other("its checksum is wrong")));
            }
            (self.block, self.record) = (self.block + 1, 0..0);
        }
        let (record, rest) = split_sized(&self.bytes[self.record.end..]);
        let end = self.bytes.len() - rest.len();
        self.record = end - record.len()..end;
        Ok(true)
    }

    pub fn record(&self) -> &[u8] {
        &self.bytes[self.record.clone()]
    }

    /// The next row that [`Spool::push_row`] has added.
    pub fn next_row(&mut self, spool: &Spool) -> Result<Option<Vec<Value>>> {
        if !self.advance(spool)? {
            return Ok(None);
        }
        let (width, values) = self.record().split_first_chunk().expect("it is a row");
        Ok(Some(tuple::decode(values, u16::from_le_bytes(*width).into())?))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.bytes.capacity()
    }
}
