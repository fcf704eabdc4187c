//! The bytes of a chunk on disk: a section that describes it, and then one for each column.

use crate::segment::{ColumnSegment, Mixture};
use crate::source::DiskChunk;
use isotherm_plan::batch::{Bounds, Column, Field, MemberNames, ROWS_MAX};
use isotherm_types::Timestamp;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The first byte of a chunk. It changes with the layout, and also if a row would be parsed into other cells. Chunks of any
/// other format are rebuilt, so a change needs no migration.
pub(crate) const FORMAT: u8 = 2;
/// The first format lacks only the [`Appendix`], so its chunks serve reads until they are rebuilt.
const FIRST_FORMAT: u8 = 1;
/// Most memory of a decoded header.
const MEMORY_MAX: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Record {
    valid_from: Timestamp,
    rows: usize,
    row_bytes: usize,
    fields: Vec<Field>,
    too_large: Vec<Field>,
    mixture: Mixture,
    deadlines: Vec<(Timestamp, u16)>,
}

/// Follows the record: the bounds of each column, and the names that the rows have.
type Appendix = (Vec<Bounds>, Option<MemberNames>);

/// The content of the first section.
pub(crate) struct ChunkHeader {
    /// The chunk has no change above this timestamp.
    pub valid_from: Timestamp,
    pub rows: usize,
    /// A segment without columns, which can only be asked for its fields.
    pub outline: ColumnSegment,
    /// The bounds of each field; empty in the first format.
    pub bounds: Vec<Bounds>,
}

pub(crate) fn encode(segment: &ColumnSegment, valid_from: Timestamp) -> Vec<Vec<u8>> {
    let record = Record {
        valid_from,
        rows: segment.rows(),
        row_bytes: segment.row_bytes,
        fields: segment.fields.to_vec(),
        too_large: segment.too_large.clone(),
        mixture: segment.mixture,
        deadlines: segment.deadlines.clone(),
    };
    let bounds = segment.columns.iter().map(|column| Bounds::of(column)).collect();
    let appendix: Appendix = (bounds, segment.names.as_deref().cloned());
    let mut first = vec![FORMAT];
    bincode::serde::encode_into_std_write(
        (record, appendix),
        &mut first,
        bincode::config::standard(),
    )
    .expect("plain data encodes into memory");
    [first].into_iter().chain(segment.columns.iter().map(|column| column.encode())).collect()
}

fn decode_section<T>(
    chunk: &dyn DiskChunk,
    number: usize,
    decode: impl FnOnce(&[u8]) -> Option<T>,
) -> Option<T> {
    let decoded = decode(&chunk.section(number)?);
    if decoded.is_none() {
        chunk.discard();
    }
    decoded
}

impl ChunkHeader {
    pub fn of(chunk: &dyn DiskChunk) -> Option<Self> {
        decode_section(chunk, 0, Self::decode)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let [format @ (FIRST_FORMAT | FORMAT), rest @ ..] = bytes else { return None };
        let (record, length) = isotherm_codec::decode_prefix(rest, MEMORY_MAX).ok()?;
        let (bounds, names): Appendix = match *format {
            FIRST_FORMAT => Appendix::default(),
            _ => isotherm_codec::decode_prefix(&rest[length..], MEMORY_MAX).ok()?.0,
        };
        let Record { valid_from, rows, row_bytes, fields, too_large, mixture, deadlines } = record;
        let is_valid = rows <= ROWS_MAX
            && u32::try_from(row_bytes).is_ok()
            && fields.first() == Some(&Field::Key)
            && !fields.contains(&Field::Unlisted)
            && (1..fields.len()).all(|at| !fields[..at].contains(&fields[at]))
            && (*format == FIRST_FORMAT || bounds.len() == fields.len())
            && deadlines.is_sorted()
            && deadlines.iter().all(|(_, row)| usize::from(*row) < rows);
        let (fields, columns, names) = (fields.into(), Vec::new(), names.map(Arc::new));
        let outline =
            ColumnSegment { fields, columns, too_large, deadlines, mixture, names, row_bytes };
        is_valid.then_some(Self { valid_from, rows, outline, bounds })
    }

    /// Reads the keys, and the columns whose position `is_wanted`.
    pub fn read(
        self,
        chunk: &dyn DiskChunk,
        is_wanted: impl Fn(usize) -> bool,
    ) -> Option<ColumnSegment> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for at in (0..self.outline.fields.len()).filter(|at| *at == 0 || is_wanted(*at)) {
            let decode = |bytes: &[u8]| {
                Column::decode(bytes, self.rows)
                    .filter(|own| matches!(own, Column::Keys(_)) == (at == 0))
            };
            columns.push(Arc::new(decode_section(chunk, 1 + at, decode)?));
            fields.push(self.outline.fields[at].clone());
        }
        Some(ColumnSegment { fields: fields.into(), columns, ..self.outline })
    }
}
