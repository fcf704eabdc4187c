//! Takes the repetition levels out of pages. With them the library would read only whole rows, and a few bytes can stand for
//! a list of billions of values.

use super::thrift::varint;
use bytes::{Buf, Bytes};
use parquet::basic::Encoding;
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::schema::types::ColumnDescPtr;
use std::fs::File;
use std::sync::{Arc, Mutex};

/// The repetition levels of a page, as runs of equal or of packed numbers.
#[derive(Default)]
pub struct Levels {
    rest: Bytes,
    bits: usize,
    run: Bytes,
    /// Bits from one number of the run to the next.
    step: usize,
    places: std::ops::Range<usize>,
}

impl Iterator for Levels {
    type Item = i16;

    fn next(&mut self) -> Option<i16> {
        while self.places.is_empty() {
            let head = u32::try_from(varint(&mut (&mut self.rest).reader())?).ok()? as usize;
            let (count, is_packed) = (head >> 1, head & 1 == 1);
            // The depth of a schema is limited, so a level fits into one byte.
            let length = if is_packed { count * self.bits } else { 1 };
            (self.places, self.step) =
                if is_packed { (0..8 * count, self.bits) } else { (0..count, 0) };
            self.run = self.rest.split_to(length.min(self.rest.len()));
        }
        let bit = self.places.next()? * self.step;
        let pair = [*self.run.get(bit / 8)?, self.run.get(bit / 8 + 1).copied().unwrap_or(0)];
        Some((i16::from_le_bytes(pair) >> (bit % 8)) & ((1 << self.bits) - 1))
    }
}

pub struct FlatPages {
    pub inner: SerializedPageReader<File>,
    pub column: ColumnDescPtr,
    /// Gets the levels of the newest page.
    pub levels: Arc<Mutex<Levels>>,
}

fn split(bytes: &mut Bytes, length: u32) -> Option<Bytes> {
    (length as usize <= bytes.len()).then(|| bytes.split_to(length as usize))
}

/// Splits off the levels of a page of the first version.
fn split_levels(bytes: &mut Bytes, highest: i16, encoding: Encoding) -> Option<Bytes> {
    if highest == 0 {
        return Some(Bytes::new());
    }
    let length = bytes.try_get_u32_le().ok().filter(|_| encoding == Encoding::RLE)?;
    split(bytes, length)
}

/// What follows a list of at most `most` delta-encoded lengths. The library allocates as many as the list claims.
fn after_lengths(mut bytes: &[u8], most: u32) -> Option<&[u8]> {
    if bytes.is_empty() {
        return Some(bytes);
    }
    let (block, parts) = (varint(&mut bytes)?, varint(&mut bytes)?);
    let per_part = u32::try_from(block.checked_div(parts)?).ok()? as usize;
    let count = varint(&mut bytes).filter(|count| *count <= most.into())?;
    let mut left = (count as usize).saturating_sub(1);
    varint(&mut bytes)?;
    while left > 0 {
        varint(&mut bytes)?;
        for bits in bytes.split_off(..parts as usize)? {
            if left > 0 {
                bytes = bytes.get(usize::from(*bits) * per_part / 8..).unwrap_or_default();
                left = left.saturating_sub(per_part);
            }
        }
    }
    Some(bytes)
}

impl FlatPages {
    fn without_repetition(&self, mut page: Page) -> Option<Page> {
        let (highest, mut values) = (self.column.max_rep_level(), page.buffer().clone());
        let rest;
        match &mut page {
            Page::DictionaryPage { .. } => return Some(page),
            Page::DataPage { buf, rep_level_encoding, def_level_encoding, .. } => {
                rest = split_levels(&mut values, highest, *rep_level_encoding)?;
                *buf = values.clone();
                split_levels(&mut values, self.column.max_def_level(), *def_level_encoding)?;
            }
            Page::DataPageV2 { buf, rep_levels_byte_len, def_levels_byte_len, .. } => {
                rest = split(&mut values, std::mem::take(rep_levels_byte_len))?;
                *buf = values.clone();
                split(&mut values, *def_levels_byte_len)?;
            }
        }
        let lists = match page.encoding() {
            Encoding::DELTA_BYTE_ARRAY => 2,
            Encoding::DELTA_LENGTH_BYTE_ARRAY => 1,
            _ => 0,
        };
        (0..lists).try_fold(&values[..], |bytes, _| after_lengths(bytes, page.num_values()))?;
        let bits = (i16::BITS - highest.leading_zeros()) as usize;
        *self.levels.lock().ok()? = Levels { rest, bits, ..Levels::default() };
        Some(page)
    }
}

impl Iterator for FlatPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Result<Page>> {
        let is_empty = |page: &Page| page.is_data_page() && page.num_values() == 0;
        let page = self.inner.find(|page| !page.as_ref().is_ok_and(is_empty))?;
        let malformed = || ParquetError::General("a page is malformed".to_owned());
        Some(page.and_then(|page| self.without_repetition(page).ok_or_else(malformed)))
    }
}

impl PageReader for FlatPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        self.next().transpose()
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.inner.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.inner.skip_next_page()
    }
}
