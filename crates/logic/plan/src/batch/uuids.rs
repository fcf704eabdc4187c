//! Columns of UUIDs, in 16 bytes each.

use super::cell::{Cell, Cells};
use super::layout::{Input, put_all};
use super::spellings::{self, Spellings};
use crate::value::uuid;
use std::ops::Range;

/// A column whose cells are null or UUIDs. At least one is not null.
#[derive(Debug, Clone)]
pub struct UuidColumn {
    pub(crate) uuids: Box<[u128]>,
    pub(crate) spellings: Spellings,
}

impl UuidColumn {
    pub(crate) fn of(cells: &Cells) -> Option<Self> {
        let parse = |cell| match spellings::unwrapped(cell) {
            (text, wrapping) if let Some(uuid) = uuid::parse(text) => Some((uuid, wrapping)),
            _ => Some((0, spellings::of_null(cell)?)),
        };
        let (uuids, spellings): (Vec<_>, Vec<_>) =
            cells.iter().map(parse).collect::<Option<_>>()?;
        Some(Self { uuids: uuids[..].into(), spellings: Spellings::of(&spellings)? })
    }

    /// Some rows of each column. `None` if all are null.
    pub(super) fn splice(runs: &[(&Self, Range<usize>)]) -> Option<Self> {
        let (mut uuids, mut spellings) = (Vec::new(), Vec::new());
        for (column, rows) in runs {
            uuids.extend_from_slice(&column.uuids[rows.clone()]);
            column.spellings.append(rows.clone(), &mut spellings);
        }
        Some(Self { uuids: uuids[..].into(), spellings: Spellings::of(&spellings)? })
    }

    pub(super) fn cell<'a>(&self, row: usize, buffer: &'a mut Vec<u8>) -> Cell<'a> {
        spellings::wrapped(self.spellings.get(row), buffer, |text| {
            text.extend(uuid::text(self.uuids[row]))
        })
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_all(out, &self.uuids, u128::to_le_bytes);
        self.spellings.encode(out);
    }

    pub(super) fn decode(input: &mut Input<'_>, rows: usize) -> Option<Self> {
        let uuids = input.items(rows, u128::from_le_bytes)?;
        Some(Self { uuids, spellings: Spellings::decode(input, rows)? })
    }

    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.uuids) + self.spellings.heap_bytes()
    }
}
