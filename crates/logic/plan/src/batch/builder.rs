//! How rows become a batch.

use super::cell::{Cell, Cells};
use super::column::Column;
use super::extractor::{Extractor, Places};
use super::field::Field;
use super::json;
use super::member_names::MemberNames;
use super::packed::Packed;
use super::rows::{Batch, limits};
use crate::error::{PlanError, Result};
use isotherm_types::{Timestamp, ValueKind};
use std::sync::Arc;

/// Most bytes of the fields of one row. Only paths that overlap can reach it.
const ROW_BYTES_MAX: usize = 160 << 20;

/// Where a builder takes a field from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Key,
    Value,
    StringValue,
    Slot(usize),
    Unlisted { has_value: bool },
    Broken,
    WrittenAt,
}

/// Whether a value was meant to be a JSON object, be it valid or not.
pub fn begins_like_object(value: &[u8]) -> bool {
    value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(value).trim_ascii_start().starts_with(b"{")
}

/// Copies the fields of rows, until they make a batch.
pub struct BatchBuilder {
    /// `None` if no field is within a value.
    extractor: Option<Extractor>,
    places: Places,
    columns: Vec<(Source, Cells)>,
    /// Holds a cell that is no part of the row as it is stored.
    spelled: Vec<u8>,
    rows: usize,
    bytes: usize,
    rows_max: usize,
    bytes_max: usize,
}

impl BatchBuilder {
    /// The more `expressions` are computed of a batch, the smaller it is. That bounds their memory and time.
    pub fn new(fields: &[Field], expressions: usize) -> Self {
        let mut extractor: Option<Extractor> = None;
        let source = |(at, field): (usize, &Field)| match field {
            Field::Key => Source::Key,
            Field::Value => Source::Value,
            Field::WrittenAt => Source::WrittenAt,
            Field::StringValue => Source::StringValue,
            Field::Path(steps, records) => {
                Source::Slot(extractor.get_or_insert_default().add(steps, *records))
            }
            Field::Broken => {
                extractor.get_or_insert_default();
                Source::Broken
            }
            Field::Unlisted => {
                extractor.get_or_insert_default().note_unlisted();
                Source::Unlisted { has_value: fields[..at].contains(&Field::Value) }
            }
        };
        let columns = fields
            .iter()
            .enumerate()
            .map(source)
            .map(|source| (source, Cells::default()))
            .collect();
        let (rows_max, bytes_max) = limits(expressions);
        Self {
            extractor,
            places: Places::default(),
            columns,
            spelled: Vec::new(),
            rows: 0,
            bytes: 0,
            rows_max,
            bytes_max,
        }
    }

    /// Limits the number of rows in each batch.
    pub fn with_rows_max(self, rows: usize) -> Self {
        Self { rows_max: self.rows_max.min(rows), ..self }
    }

    /// A builder that also collects the [names](Self::names) of its rows.
    pub fn with_names(fields: &[Field]) -> Self {
        let mut builder = Self::new(fields, 0);
        builder.places.names = builder.extractor.as_ref().map(|_| Default::default());
        builder
    }

    /// The [bits](Extractor::name_bits) of the top-level names of all rows so far. All are set if it has not looked at them.
    pub fn names(&self) -> [u64; Extractor::NAME_WORDS] {
        self.places.names.as_ref().map_or([u64::MAX; Extractor::NAME_WORDS], |(filter, _)| *filter)
    }

    /// These names themselves, if it has looked at them.
    pub fn member_names(&self) -> Option<&MemberNames> {
        self.places.names.as_ref().map(|(_, names)| names)
    }

    /// The column of a field that none of the `rows` has.
    pub fn missing_column(rows: usize) -> Column {
        let codes = Packed::of(std::iter::repeat_n(0, rows), 0);
        Column::Dictionary { codes, entries: Cells::from_iter([Cell::Missing]) }
    }

    /// Adds a row, and returns whether the batch is full. After an error the builder is of no use.
    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8], kind: ValueKind) -> Result<bool> {
        self.push_version(key, value, kind, None)
    }

    /// Like [`Self::push`], with the timestamp that [`Field::WrittenAt`] needs.
    #[inline]
    pub fn push_version(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        written_at: Option<Timestamp>,
    ) -> Result<bool> {
        let is_record =
            self.extractor.as_ref().is_some_and(|paths| paths.find(value, kind, &mut self.places));
        if !is_record && let Some((_, names)) = &mut self.places.names {
            names.has_plain_values = true;
        }
        for (source, cells) in &mut self.columns {
            let cell = match (*source, &self.extractor) {
                (Source::Slot(slot), Some(paths)) => paths.cell(slot, value, kind, &self.places),
                (Source::Key, _) => Cell::Plain(key),
                (Source::Value | Source::StringValue, _) if kind == ValueKind::String => {
                    Cell::Plain(value)
                }
                (Source::Value, _) => {
                    self.spelled.clear();
                    json::of_hash(value, &mut self.spelled);
                    Cell::Plain(&self.spelled)
                }
                (Source::Unlisted { .. }, _) if is_record => {
                    self.places.unlisted.as_deref().map_or(Cell::Missing, Cell::Plain)
                }
                (Source::Unlisted { has_value: false }, _) => Cell::Plain(b"_value"),
                (Source::Broken, _) if !is_record && begins_like_object(value) => Cell::Plain(key),
                (Source::WrittenAt, _) => {
                    let at = written_at.ok_or_else(|| PlanError::malformed("a row has no time"))?;
                    self.spelled = at.to_string().into_bytes();
                    Cell::Json(&self.spelled)
                }
                _ => Cell::Missing,
            };
            self.bytes += cell.bytes().map_or(0, <[u8]>::len);
            if self.bytes > ROW_BYTES_MAX {
                return Err(PlanError::Limit(
                    "the columns of one row are too large together: read fewer of them",
                ));
            }
            cells.push_part(cell, value);
        }
        self.rows += 1;
        Ok(self.rows >= self.rows_max || self.bytes >= self.bytes_max)
    }

    /// Bytes of the fields since the last batch.
    pub fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a name has matched in another case since the last batch.
    pub fn has_other_case(&self) -> bool {
        self.places.has_other_case
    }

    /// The rows since the last batch.
    pub fn take(&mut self) -> Batch {
        let column = |(source, cells): &mut (Source, Cells)| {
            let column = if *source == Source::Key {
                Column::Cells(cells.clone())
            } else {
                Column::of(cells)
            };
            cells.clear();
            Arc::new(column)
        };
        (self.bytes, self.places.has_other_case) = (0, false);
        Batch {
            rows: std::mem::take(&mut self.rows),
            columns: self.columns.iter_mut().map(column).collect(),
            hidden: Vec::new(),
        }
    }
}
