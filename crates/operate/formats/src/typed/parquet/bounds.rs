//! Checks how much memory the footer and the pages of a file need. The ids of fields are those of `parquet.thrift`.

use super::thrift::walk;
use crate::message::problem;
use crate::typed::damage::damaged;
use flate2::read::MultiGzDecoder;
use parquet::basic::{Compression, Type};
use parquet::file::metadata::{
    ColumnChunkMetaData, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;

const FOOTER_BYTES_MAX: u64 = 64 << 20;
/// Most column chunks in all row groups. Each takes about 400 bytes.
const CHUNKS_MAX: usize = 500_000;
const STRUCTURES_MAX: usize = 10 * CHUNKS_MAX;
const FIELDS_MAX: i64 = 10_000;
const DEPTH_MAX: usize = 64;
/// Most bytes of all paths, because the library copies the names of all enclosing fields for each column.
const PATHS_BYTES_MAX: u64 = 16 << 20;
const HEADER_BYTES_MAX: u64 = 16 << 20;
/// Most memory for the dictionaries and the largest pages of all columns. One page of DuckDB has up to 100 MiB.
const PAGES_BYTES_MAX: u64 = 1 << 30;

pub fn footer(file: &File) -> io::Result<ParquetMetaData> {
    let (end, mut tail) = (file.metadata()?.len().saturating_sub(8), [0; 8]);
    file.read_exact_at(&mut tail, end).map_err(damaged)?;
    let length = u64::from(u32::from_le_bytes([tail[0], tail[1], tail[2], tail[3]]));
    if !tail.ends_with(b"PAR1") || length > end {
        return Err(damaged("the footer of Parquet is missing"));
    }
    if length > FOOTER_BYTES_MAX {
        return Err(large_footer());
    }
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, end - length)?;
    check_footer(&bytes)?;
    ParquetMetaDataReader::decode_metadata(&bytes).map_err(damaged)
}

fn large_footer() -> io::Error {
    problem("the footer of the Parquet file is too large: divide the rows among several files")
}

fn check_footer(mut bytes: &[u8]) -> io::Result<()> {
    let (mut fields, mut children, mut chunks, mut structures) = (0, 0, 0, 0);
    // For each enclosing field, the number of children to come and the length of its name.
    let mut open = Vec::<(i64, u64)>::new();
    let (mut name, mut paths, mut fits) = (0, 0, true);
    let visit = |path: &[i16], number: Option<i64>| match (path, number) {
        ([2, 4], Some(length)) => name = u64::from(length as u32),
        ([2, 5], Some(count)) => children = count,
        ([2], None) if fits => {
            fields += 1;
            if let Some(parent) = open.last_mut() {
                parent.0 -= 1;
            }
            open.push((children, name));
            paths += open.iter().map(|field| field.1).sum::<u64>();
            fits = fields <= FIELDS_MAX
                && (0..=FIELDS_MAX).contains(&std::mem::take(&mut children))
                && open.len() <= DEPTH_MAX
                && paths <= PATHS_BYTES_MAX;
            while open.pop_if(|field| field.0 == 0).is_some() {}
        }
        ([4] | [4, 1], None) => chunks += 1,
        (_, None) => structures += 1,
        _ => {}
    };
    walk(&mut bytes, visit).ok_or_else(|| damaged("the footer is malformed"))?;
    if !fits {
        return Err(problem(format!(
            "the Parquet schema is too large: write at most {FIELDS_MAX} fields in {DEPTH_MAX} levels"
        )));
    }
    if chunks > CHUNKS_MAX || structures > STRUCTURES_MAX { Err(large_footer()) } else { Ok(()) }
}

pub fn check_pages(file: &File, group: &RowGroupMetaData) -> io::Result<()> {
    let mut needed = Needed::default();
    for chunk in group.columns() {
        if matches!(chunk.compression(), Compression::BROTLI(_) | Compression::LZO) {
            return Err(problem(
                "the file is compressed with Brotli or LZO: write it with Snappy, zstd, gzip or LZ4",
            ));
        }
        add_column(file, chunk, &mut needed)?;
    }
    Ok(())
}

/// Bytes of memory for a row group.
#[derive(Default)]
struct Needed {
    held: u64,
    /// A page is freed only after the next one is unpacked, which happens in one column at a time.
    unpacking: u64,
}

fn add_column(file: &File, chunk: &ColumnChunkMetaData, needed: &mut Needed) -> io::Result<()> {
    let (mut at, length) = chunk.byte_range();
    let (end, mut input) = (at.saturating_add(length), BufReader::new(file));
    // The library keeps a decoder for each encoding, with its last page.
    let mut largest = [0; 16];
    while at < end {
        input.seek(SeekFrom::Start(at)).map_err(damaged)?;
        let page =
            Sizes::read(&mut input).ok_or_else(|| damaged("the header of a page is malformed"))?;
        at = input.stream_position()? + page.packed;
        if at > end {
            return Err(damaged("a page is longer than its column"));
        }
        let bytes =
            page.plain.max(page.packed) + if page.has_lengths { 8 * page.values } else { 0 };
        if page.entries > 0 {
            needed.held += match chunk.column_type() {
                Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY => page.plain + 32 * page.entries,
                Type::INT96 => 12 * page.entries,
                _ => 8 * page.entries,
            };
        }
        if page.entries == 0 || page.values > 0 {
            let largest = &mut largest[page.encoding % 16];
            needed.held += bytes.saturating_sub(*largest);
            *largest = bytes.max(*largest);
        }
        needed.unpacking = needed.unpacking.max(page.packed + bytes);
        if needed.held + needed.unpacking > PAGES_BYTES_MAX {
            return Err(problem(
                "the pages of a row group need more than 1 GiB of memory: write the file with smaller row groups",
            ));
        }
        // The library stops at the declared size with every codec but this one. It reports all other errors.
        if matches!(chunk.compression(), Compression::GZIP(_)) {
            input.seek_relative(page.levels as i64)?;
            let packed = input.by_ref().take(page.packed.saturating_sub(page.levels));
            let mut plain = MultiGzDecoder::new(packed).take(page.plain + 1);
            if io::copy(&mut plain, &mut io::sink()).is_ok_and(|count| count > page.plain) {
                return Err(damaged("a page is larger than its header says"));
            }
        }
    }
    Ok(())
}

/// What the header of a page declares.
#[derive(Default)]
struct Sizes {
    plain: u64,
    packed: u64,
    /// Bytes before the compressed part.
    levels: u64,
    values: u64,
    encoding: usize,
    /// Number of values of a dictionary.
    entries: u64,
    /// Whether the lengths of all values are decoded at once.
    has_lengths: bool,
}

impl Sizes {
    fn read(input: &mut impl Read) -> Option<Self> {
        let mut sizes = Self::default();
        walk(&mut input.take(HEADER_BYTES_MAX), |path, number| {
            let number = u64::from(number.unwrap_or(0) as u32);
            match path {
                [2] => sizes.plain = number,
                [3] => sizes.packed = number,
                [5 | 8, 1] => sizes.values = sizes.values.max(number),
                [5, 2] | [8, 4] => {
                    sizes.encoding = number as usize;
                    sizes.has_lengths |= matches!(number, 6 | 7);
                }
                [7, 1] => sizes.entries = number,
                [8, 5 | 6] => sizes.levels += number,
                _ => {}
            }
        })?;
        Some(sizes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parquet::schema::parser::parse_message_type;
    use parquet::schema::types::SchemaDescriptor;

    #[test]
    fn wide_tables_of_duckdb_and_pandas_fit() -> parquet::errors::Result<()> {
        let schema =
            SchemaDescriptor::new(parse_message_type("message m { required double a; }")?.into());
        // Two pages of 100 MiB, and a dictionary of 1 MiB with 131,072 entries.
        let pages = b"\x15\0\x15\x80\x80\x80\x64\x15\0\0".repeat(2);
        let dictionary = b"\x15\x04\x15\x80\x80\x80\x01\x15\0\x4c\x15\x80\x80\x10\0\0";
        for (headers, columns) in [(&pages[..], 9), (dictionary, 1023)] {
            let (file, mut needed) = (tempfile::tempfile()?, Needed::default());
            file.write_all_at(headers, 0)?;
            let chunk = ColumnChunkMetaData::builder(schema.column(0))
                .set_total_compressed_size(headers.len() as i64)
                .build()?;
            assert_eq!(
                (0..2000).position(|_| add_column(&file, &chunk, &mut needed).is_err()),
                Some(columns)
            );
        }
        Ok(())
    }

    #[test]
    fn any_footer_or_header_is_checked_without_a_panic() {
        let samples: [&[u8]; 2] = [
            b"\x15\x02\x19\x2c\x48\x01a\x15\x02\0\x48\x01b\0\0",
            b"\x15\0\x15\x10\x15\x10\x2c\x15\x02\0\0",
        ];
        assert!(check_footer(samples[0]).is_ok());
        isotherm_fuzz::fuzz("parquet_sizes", samples, |mut input| {
            let _ = (check_footer(input), Sizes::read(&mut input));
        });
    }
}
