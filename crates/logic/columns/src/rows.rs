//! Rows before they are parsed.

use crate::source::RowVersion;
use indexmap::IndexMap;
use isotherm_plan::batch::{Cell, Cells, Field, Records, Step, members};
use isotherm_types::{Timestamp, ValueKind};

/// Number of rows that are sampled to find the usual fields.
const SAMPLED: usize = 8;
const USUAL_FIELDS_MAX: usize = 24;
/// Longer values are rarely summed or grouped by. A quoted UUID has 38 bytes, and a time with nanoseconds and an offset 37.
const USUAL_BYTES_MAX: usize = 38;
const USUAL_NAME_BYTES_MAX: usize = 64;

/// Copies of rows, in key order.
#[derive(Default)]
pub(crate) struct Rows {
    keys: Cells,
    values: Cells,
    traits: Vec<(ValueKind, Option<Timestamp>, Timestamp)>,
}

impl Rows {
    pub fn push(&mut self, key: &[u8], version: RowVersion<'_>) {
        self.keys.push(Cell::Plain(key));
        self.values.push(Cell::Plain(version.value));
        self.traits.push((version.kind, version.expires_at, version.written_at));
    }

    pub fn count(&self) -> usize {
        self.traits.len()
    }

    pub fn clear(&mut self) {
        self.keys.clear();
        self.values.clear();
        self.traits.clear();
    }

    pub fn get(&self, at: usize) -> (&[u8], RowVersion<'_>) {
        let ([key, value], (kind, expires_at, written_at)) = (
            [&self.keys, &self.values].map(|cells| cells.get(at).bytes().unwrap_or_default()),
            self.traits[at],
        );
        (key, RowVersion { value, kind, expires_at, written_at })
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], RowVersion<'_>)> {
        (0..self.count()).map(|at| self.get(at))
    }

    /// The top-level fields with short values, which the next query is likely to read.
    pub fn usual_fields(&self) -> impl Iterator<Item = Field> {
        let mut are_short: IndexMap<Vec<u8>, bool> = IndexMap::new();
        for (_, row) in (0..self.count()).step_by(self.count() / SAMPLED + 1).map(|at| self.get(at))
        {
            members(row.value, row.kind, |name, cell| {
                let is_short = !matches!(cell, Cell::Json([b'{' | b'[', ..]))
                    && cell.bytes().is_some_and(|text| text.len() <= USUAL_BYTES_MAX);
                if are_short.len() < SAMPLED * USUAL_FIELDS_MAX
                    && name.len() <= USUAL_NAME_BYTES_MAX
                {
                    *are_short.entry(name.to_vec()).or_insert(true) &= is_short;
                }
            });
        }
        let names = are_short.into_iter().filter(|(_, is_short)| *is_short).take(USUAL_FIELDS_MAX);
        names.map(|(name, _)| Field::Path(vec![Step::AnyCase(name)], Records::All))
    }
}
