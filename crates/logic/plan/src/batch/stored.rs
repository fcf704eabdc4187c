//! A column as bytes: one for its form, and then its arrays as they are in memory.
//!
//! Each form checks what its methods rely on to not panic. It takes a checksum to notice other damage, such as a changed digit or
//! keys out of order. The bytes have no version of their own: `FORMAT` in `isotherm-columns` has to change with them.

use super::cell::Cells;
use super::column::Column;
use super::decimals::DecimalColumn;
use super::integers::{IntegerColumn, Meaning};
use super::keys::KeyColumn;
use super::layout::{Input, put_count};
use super::packed::Packed;
use super::times::TimeColumn;
use super::uuids::UuidColumn;

const INTEGERS: u8 = 0;
const TIMES: u8 = 1;
const DECIMALS: u8 = 2;
const UUIDS: u8 = 3;
const DICTIONARY: u8 = 4;
const KEYS: u8 = 5;
const CELLS: u8 = 6;

impl Column {
    /// Its bytes, without the number of its rows.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.size_bytes());
        out.push(match self {
            Self::Integers(_) | Self::Quoted(_) => INTEGERS,
            Self::Times(_) => TIMES,
            Self::Decimals(_) => DECIMALS,
            Self::Uuids(_) => UUIDS,
            Self::Dictionary { .. } => DICTIONARY,
            Self::Keys(_) => KEYS,
            Self::Cells(_) => CELLS,
        });
        match self {
            Self::Integers(integers) | Self::Quoted(integers) => integers.encode(&mut out),
            Self::Times(times) => times.encode(&mut out),
            Self::Decimals(decimals) => decimals.encode(&mut out),
            Self::Uuids(uuids) => uuids.encode(&mut out),
            Self::Dictionary { codes, entries } => {
                put_count(&mut out, entries.count());
                codes.encode(&mut out);
                entries.encode(&mut out);
            }
            Self::Keys(keys) => keys.encode(&mut out),
            Self::Cells(cells) => cells.encode(&mut out),
        }
        out
    }

    /// The reverse of [`Self::encode`]. `None` unless the `bytes` are a column with this number of `rows`.
    pub fn decode(bytes: &[u8], rows: usize) -> Option<Self> {
        let input = &mut Input(bytes);
        let column = match input.byte().filter(|_| rows <= 1 << 16)? {
            INTEGERS => IntegerColumn::decode(input, rows)
                .filter(|own| !matches!(own.meaning(), Meaning::Time { .. }))
                .map(Self::of_integers)?,
            TIMES => Self::Times(TimeColumn::decode(input, rows)?.into()),
            DECIMALS => Self::Decimals(DecimalColumn::decode(input, rows)?),
            UUIDS => Self::Uuids(UuidColumn::decode(input, rows)?),
            DICTIONARY => {
                let count =
                    input.count().filter(|count| (rows.min(1)..=rows.max(1)).contains(count))?;
                let codes = Packed::decode(input, rows, count.saturating_sub(1) as u64)?;
                Self::Dictionary { codes, entries: Cells::decode(input, count)? }
            }
            KEYS => Self::Keys(KeyColumn::decode(input, rows)?),
            CELLS => Self::Cells(Cells::decode(input, rows)?),
            _ => return None,
        };
        input.0.is_empty().then_some(column)
    }
}
