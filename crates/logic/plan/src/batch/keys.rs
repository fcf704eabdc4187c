//! Ascending keys, each kept as its difference from the one before.
//!
//! An entry says how many bytes to drop from the end of the previous key and how many to add, and then has those to add.
//! The two numbers share one byte if they are small. The first entry of a block follows the empty key, so reading can start there.

use super::cell::{Cell, Cells};
use super::key_shapes::KnownShapes;
use super::layout::{Input, put_all, put_count};
use std::cmp::Ordering;
use std::ops::Range;

const BLOCK_ROWS: usize = 16;
/// A splice lets blocks shrink and grow, so that a new or deleted key does not shift all blocks after it.
const SPLICED_ROWS_MIN: usize = 12;
const SPLICED_ROWS_MAX: usize = 32;
/// The two numbers of this entry follow, with seven bits in each byte.
const LONG_HEADER: u8 = u8::MAX;

/// At most 65,536 different keys in ascending order, of less than 1 GiB together.
#[derive(Debug, Clone, Default)]
pub struct KeyColumn {
    entries: Box<[u8]>,
    blocks: Box<[Block]>,
    count: u32,
    longest: u32,
    text_bytes: u32,
    shapes: KnownShapes,
}

#[derive(Debug, Clone, Copy)]
struct Block {
    first_row: u32,
    offset: u32,
}

impl KeyColumn {
    /// See [`KnownShapes::others`].
    pub(crate) fn other_shapes(&self, shape: &[u8], namespace: usize) -> Option<&[u64]> {
        self.shapes.others(shape, namespace, || self.cells(None))
    }

    /// Encodes ascending `keys`.
    pub fn of<'a>(keys: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut writer = Writer::default();
        keys.into_iter().for_each(|key| writer.push(key, BLOCK_ROWS));
        writer.finish()
    }

    /// The rows of `runs`, whose keys must ascend. Whole blocks are copied as they are.
    pub fn splice(runs: &[(&Self, Range<usize>)]) -> Self {
        let (mut writer, mut key) = (Writer::default(), Vec::new());
        for (column, rows) in runs.iter().filter(|(_, rows)| !rows.is_empty()) {
            for block in column.block_of(rows.start)..=column.block_of(rows.end - 1) {
                let (own, entries) = column.block(block);
                if rows.start <= own.start && own.len() >= SPLICED_ROWS_MIN {
                    if writer.open_rows >= SPLICED_ROWS_MIN {
                        writer.open_rows = 0;
                    }
                    if writer.open_rows == 0 && own.end <= rows.end {
                        writer.copy_block(entries);
                        continue;
                    }
                }
                for (row, entry) in (own.start..rows.end).zip(entries) {
                    entry.apply(&mut key);
                    if row >= rows.start {
                        writer.push(&key, SPLICED_ROWS_MAX);
                    }
                }
            }
        }
        writer.finish()
    }

    /// Number of keys.
    pub fn count(&self) -> usize {
        self.count as usize
    }

    /// The length of the longest key.
    pub fn longest(&self) -> usize {
        self.longest as usize
    }

    /// The sum of the lengths of the keys.
    pub fn text_bytes(&self) -> usize {
        self.text_bytes as usize
    }

    /// Memory on the heap, in bytes.
    pub fn heap_bytes(&self) -> usize {
        self.entries.len() + size_of_val(&*self.blocks)
    }

    /// The key of a row, which replaces the content of `buffer`. For many rows, [`Self::cells`] is quicker.
    pub fn key<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> &'a [u8] {
        let (rows, entries) = self.block(self.block_of(row));
        entries.take(row + 1 - rows.start).for_each(|entry| entry.apply(buffer));
        buffer
    }

    /// The keys of `rows`, or of all rows. Ascending rows take one pass over their blocks.
    pub fn cells(&self, rows: Option<&[u16]>) -> Cells {
        let count = rows.map_or(self.count(), <[u16]>::len);
        let mut cells = Cells::with_capacity(count, self.text_bytes().min(count * self.longest()));
        let (mut unread, mut entries, mut key) = (0..0, Entries::default(), Vec::new());
        for row in (0..count).map(|at| rows.map_or(at, |rows| rows[at].into())) {
            if !unread.contains(&row) {
                (unread, entries) = self.block(self.block_of(row));
            }
            entries.by_ref().take(row + 1 - unread.start).for_each(|entry| entry.apply(&mut key));
            unread.start = row + 1;
            cells.push(Cell::Plain(&key));
        }
        cells
    }

    /// The number of keys before `key`.
    pub fn rank(&self, key: &[u8]) -> usize {
        self.search(key).unwrap_or_else(|row| row)
    }

    /// The row of `key`, or else the row at which it would be inserted.
    pub fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let after = self.blocks.partition_point(|block| {
            let mut entries = Entries { rest: &self.entries[block.offset as usize..], length: 0 };
            entries.next().is_some_and(|first| first.added <= key)
        });
        let Some(block) = after.checked_sub(1) else { return Err(0) };
        let ((rows, entries), mut matched) = (self.block(block), 0);
        for (row, Entry { shared, added }) in rows.clone().zip(entries) {
            // It still has the byte that made the previous key too small.
            if shared > matched {
                continue;
            }
            let more = shared_bytes(added, &key[shared..]);
            matched = shared + more;
            match added.get(more).cmp(&key.get(matched)) {
                Ordering::Less => {}
                Ordering::Equal => return Ok(row),
                Ordering::Greater => return Err(row),
            }
        }
        Err(rows.end)
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.blocks.len());
        put_all(out, &self.blocks, |block| block.offset.to_le_bytes());
        put_count(out, self.entries.len());
        out.extend_from_slice(&self.entries);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let block = |offset| Block { first_row: 0, offset: u32::from_le_bytes(offset) };
        let mut blocks = input.count().and_then(|count| input.items(count, block))?;
        let entries = input.count().and_then(|count| input.bytes(count))?;
        let (mut before, mut row, mut longest, mut text_bytes) = (entries, rows, 0, 0_usize);
        for block in blocks.iter_mut().rev() {
            let mut own = Entries { rest: before.split_off(block.offset as usize..)?, length: 0 };
            let mut count = 0;
            while !own.rest.is_empty() {
                own.next()?;
                count += 1;
                longest = longest.max(own.length);
                text_bytes += own.length;
            }
            row = row.checked_sub(count).filter(|_| (1..=SPLICED_ROWS_MAX).contains(&count))?;
            block.first_row = row as u32;
        }
        (row == 0 && before.is_empty() && text_bytes < 1 << 30).then(|| Self {
            entries: entries.into(),
            blocks,
            count: rows as u32,
            longest: longest as u32,
            text_bytes: text_bytes as u32,
            shapes: KnownShapes::default(),
        })
    }

    fn block_of(&self, row: usize) -> usize {
        assert!(row < self.count(), "the column has that row");
        self.blocks.partition_point(|block| block.first_row as usize <= row) - 1
    }

    fn block(&self, at: usize) -> (Range<usize>, Entries<'_>) {
        let end = Block { first_row: self.count, offset: self.entries.len() as u32 };
        let (block, next) = (self.blocks[at], self.blocks.get(at + 1).unwrap_or(&end));
        let rest = &self.entries[block.offset as usize..next.offset as usize];
        (block.first_row as usize..next.first_row as usize, Entries { rest, length: 0 })
    }
}

fn shared_bytes(a: &[u8], b: &[u8]) -> usize {
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// A key that starts with `shared` bytes of the previous one.
struct Entry<'a> {
    shared: usize,
    added: &'a [u8],
}

impl Entry<'_> {
    #[inline]
    fn apply(&self, key: &mut Vec<u8>) {
        key.truncate(self.shared);
        match self.added {
            // Most counted keys differ in one digit, which is not worth a call.
            [byte] => key.push(*byte),
            added => key.extend_from_slice(added),
        }
    }
}

/// The unread entries of a block.
#[derive(Default)]
struct Entries<'a> {
    rest: &'a [u8],
    /// Of the previous key.
    length: usize,
}

impl Entries<'_> {
    #[inline]
    fn number(&mut self) -> Option<usize> {
        let last = self.rest.iter().position(|byte| *byte < 0x80)?;
        let bytes = self.rest.split_off(..=last)?;
        Some(bytes.iter().rfold(0, |number, byte| number << 7 | usize::from(byte & 0x7f)))
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        let (dropped, added) = match *self.rest.split_off_first()? {
            LONG_HEADER => (self.number()?, self.number()?),
            both => (usize::from(both >> 4), usize::from(both & 15)),
        };
        let (shared, added) = (self.length.checked_sub(dropped)?, self.rest.split_off(..added)?);
        self.length = shared + added.len();
        Some(Entry { shared, added })
    }
}

#[derive(Default)]
struct Writer {
    entries: Vec<u8>,
    blocks: Vec<Block>,
    count: u32,
    longest: usize,
    text_bytes: usize,
    /// The rows of the last block, or 0 if it takes no more.
    open_rows: usize,
    previous: Vec<u8>,
}

impl Writer {
    fn push(&mut self, key: &[u8], block_rows: usize) {
        if self.open_rows == 0 || self.open_rows >= block_rows {
            self.start_block();
        }
        let shared = shared_bytes(&self.previous, key);
        let (dropped, added) = (self.previous.len() - shared, &key[shared..]);
        if dropped < 15 && added.len() < 16 {
            self.entries.push((dropped << 4 | added.len()) as u8);
        } else {
            self.entries.push(LONG_HEADER);
            self.push_number(dropped);
            self.push_number(added.len());
        }
        self.entries.extend_from_slice(added);
        Entry { shared, added }.apply(&mut self.previous);
        self.open_rows += 1;
        self.count_key(key.len());
    }

    fn push_number(&mut self, mut number: usize) {
        while number >= 0x80 {
            self.entries.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.entries.push(number as u8);
    }

    fn copy_block(&mut self, entries: Entries<'_>) {
        self.start_block();
        self.entries.extend_from_slice(entries.rest);
        entries.for_each(|entry| self.count_key(entry.shared + entry.added.len()));
    }

    fn start_block(&mut self) {
        self.blocks.push(Block { first_row: self.count, offset: self.entries.len() as u32 });
        self.previous.clear();
        self.open_rows = 0;
    }

    fn count_key(&mut self, length: usize) {
        self.count += 1;
        self.longest = self.longest.max(length);
        self.text_bytes += length;
    }

    fn finish(self) -> KeyColumn {
        assert!(self.text_bytes < 1 << 30, "a batch is limited in bytes");
        KeyColumn {
            // A copy has the exact size, while an allocator may keep the spare room of a vector that shrinks.
            entries: self.entries[..].into(),
            blocks: self.blocks[..].into(),
            count: self.count,
            longest: self.longest as u32,
            text_bytes: self.text_bytes as u32,
            shapes: KnownShapes::default(),
        }
    }
}
