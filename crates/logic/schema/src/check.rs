//! Finds the columns in a stored row, and checks them against the table.

use crate::column::Column;
use crate::column_type::{ColumnType, text_of};
use crate::pattern::NULL_PART;
use crate::table::{Source, Table};
use crate::violation::{Violation, excerpt};
use bytes::Bytes;
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Cell, Places};
use isotherm_plan::expr::key_shape;
use isotherm_plan::value::{Exact, Rounding, Value};
use isotherm_types::ValueKind;

/// Why a statement can fail at a row, or finds no fields in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Misfit<'t> {
    /// The text of a value that the column cannot take.
    Value(&'t Column, Vec<u8>),
    /// The row is neither a valid JSON object nor a hash.
    NoRecord,
}

/// A part of one key.
#[derive(Debug)]
pub struct Part<'t> {
    /// Its column.
    pub column: &'t Column,
    text: Bytes,
}

impl Part<'_> {
    /// Whether the part has the type of its column.
    pub fn fits(&self) -> bool {
        self.column.kind.fits(Cell::Plain(&self.text))
    }

    /// Whether a field has the name of this part and another value, which the table would hide.
    pub fn contradicts(&self, name: &[u8], cell: Cell<'_>) -> bool {
        self.column.name.as_bytes() == name
            && cell.spelling().to_text().is_some_and(|text| text != self.text)
    }
}

/// A stored row in which the columns of its table were found.
pub(crate) struct StoredRow<'r> {
    table: &'r Table,
    key: &'r [u8],
    value: &'r [u8],
    kind: ValueKind,
    places: Places,
    /// Whether the table has fields, and the value is no record.
    pub lacks_record: bool,
}

impl<'r> StoredRow<'r> {
    pub fn new(table: &'r Table, key: &'r [u8], value: &'r [u8], kind: ValueKind) -> Self {
        let mut places = Places::default();
        let lacks_record = table.has_fields() && !table.extractor.find(value, kind, &mut places);
        Self { table, key, value, kind, places, lacks_record }
    }

    /// The cell of the column at a position. A part of the key still has its escapes.
    fn cell(&self, at: usize) -> Cell<'r> {
        let found = |slot| self.table.extractor.cell(slot, self.value, self.kind, &self.places);
        match self.table.sources[at] {
            Source::Part { segment, skipped } => {
                key_shape::spelled_part(self.key, segment, skipped)
                    .map_or(Cell::Missing, Cell::Plain)
            }
            // SQL reads a hash as a JSON object.
            Source::WholeValue if self.kind == ValueKind::Hash => Cell::Json(b"{}"),
            Source::WholeValue => Cell::Plain(self.value),
            Source::Field(flat, Some(nested)) if found(flat).spelling().is_null() => {
                Some(found(nested)).filter(|own| *own != Cell::Missing).unwrap_or(found(flat))
            }
            Source::Field(flat, _) => found(flat),
        }
    }

    fn is_part(&self, at: usize) -> bool {
        matches!(self.table.sources[at], Source::Part { .. })
    }

    /// Calls `read` with the cell of a column, without the escapes of a key.
    fn with_cell<T>(&self, at: usize, read: impl FnOnce(Cell<'_>) -> T) -> T {
        match self.cell(at) {
            Cell::Plain(part) if self.is_part(at) && part.contains(&b'%') => {
                if part == NULL_PART.as_bytes() && !self.table.declaration().columns[at].not_null {
                    return read(Cell::Missing);
                }
                read(Cell::Plain(&key_shape::unescaped(part).to_text().unwrap_or_default()))
            }
            cell => read(cell),
        }
    }

    /// The value of the column at a position. It is invalid if it does not fit the type.
    pub fn value(&self, at: usize) -> Value {
        let column = &self.table.declaration().columns[at];
        self.with_cell(at, |cell| match (cell, &column.missing) {
            (Cell::Missing, Some(missing)) => missing.clone(),
            _ => column.kind.read(cell),
        })
    }

    /// The refusal of a column whose value is invalid.
    pub fn misfit(&self, at: usize) -> Violation {
        let column = &self.table.declaration().columns[at];
        self.with_cell(at, |cell| self.table.misfit(column, &text_of(cell).unwrap_or_default()))
    }

    fn check_column(&self, at: usize, column: &Column) -> Result<(), Violation> {
        let (table, kind) = (self.table, column.kind);
        self.with_cell(at, |cell| match cell {
            Cell::Missing if column.missing.is_some() => Ok(()),
            _ if !kind.fits(cell) => Err(self.misfit(at)),
            Cell::Missing | Cell::Json(b"null") => table.check_null(column),
            _ if !kind.is_text() && cell.is_empty_text() => table.check_null(column),
            _ if kind.is_text() && table.declaration().is_strict => match text_of(cell) {
                Some(text) if text.contains(&0) || str::from_utf8(&text).is_err() => {
                    let (state, why) = (SqlState::CHARACTER_NOT_IN_REPERTOIRE, NOT_TEXT);
                    Err(table.refusal(state, column, &text, why))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        })
    }

    /// Refuses a part such as `007`, with which one row could have two keys.
    fn check_spelling(&self, at: usize) -> Result<(), Violation> {
        let column = &self.table.declaration().columns[at];
        let spelled = self.cell(at).bytes().unwrap_or_default();
        let is_plain = match column.kind {
            ColumnType::Smallint | ColumnType::Integer | ColumnType::Bigint => {
                !spelled.starts_with(b"0") && spelled.iter().all(u8::is_ascii_digit)
            }
            ColumnType::Uuid | ColumnType::Text | ColumnType::Varchar(_) => {
                !spelled.contains(&b'%')
            }
            _ => false,
        };
        if is_plain {
            return Ok(());
        }
        let wanted = key_shape::escaped(&column.kind.spell(&self.value(at)).unwrap_or_default());
        if wanted == spelled {
            return Ok(());
        }
        let why = format!("a key spells it as {}", excerpt(&wanted));
        Err(self.table.refusal(SqlState::INVALID_TEXT_REPRESENTATION, column, spelled, &why))
    }
}

const NOT_TEXT: &str = "text must be UTF-8 without zero bytes";

impl Table {
    /// Whether any column is a field of a record.
    pub(crate) fn has_fields(&self) -> bool {
        self.sources.iter().any(|source| matches!(source, Source::Field(..)))
    }

    /// Checks a row whose key fits the pattern: the types, `NOT NULL` and `CHECK`. The row may have further fields.
    pub fn check(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Result<(), Violation> {
        let (row, declaration) = (StoredRow::new(self, key, value, kind), self.declaration());
        if row.lacks_record {
            return Err(self.no_record(value));
        }
        for (at, column) in declaration.columns.iter().enumerate() {
            row.check_column(at, column)?;
        }
        if declaration.is_strict {
            self.primary_key().iter().try_for_each(|at| row.check_spelling(*at))?;
        }
        self.check_constraints(|at| row.value(at))
    }

    /// Evaluates the `CHECK` constraints. `column` gives the value at a position.
    pub(crate) fn check_constraints(
        &self,
        column: impl Fn(usize) -> Value,
    ) -> Result<(), Violation> {
        let named = |name: &str| self.position(name).map_or(Value::Invalid, &column);
        for check in &self.declaration().checks {
            let names = &check.predicate.columns;
            let (state, verb) = match check.predicate.evaluate(|at| named(&names[at])) {
                Value::Bool(true) | Value::Null => continue,
                Value::Bool(false) => (SqlState::CHECK_VIOLATION, "violates"),
                _ => (SqlState::DATA_EXCEPTION, "cannot be evaluated by"),
            };
            let shown = |name: &String| match named(name).to_text() {
                Some(text) => format!("{name} = {}", excerpt(&text)),
                None => format!("{name} = null"),
            };
            let value = Vec::from_iter(names.iter().take(4).map(shown)).join(", ");
            let condition = String::from_iter(check.predicate.text.chars().take(200));
            let message = format!(
                "row for relation {:?} {verb} check constraint {:?}: it has {value}, and needs {condition}",
                self.name(),
                check.name
            );
            let column = names.first().filter(|_| names.len() == 1).cloned();
            let constraint = Some(check.name.clone());
            return Err(Violation { column, constraint, ..self.violation(state, value, message) });
        }
        Ok(())
    }

    /// Refuses null, unless the column takes it.
    pub(crate) fn check_null(&self, column: &Column) -> Result<(), Violation> {
        if !column.not_null {
            return Ok(());
        }
        let mut message = format!(
            "null value in column {:?} of relation {:?} violates not-null constraint",
            column.name,
            self.name()
        );
        message.extend(column.stored_as.as_ref().map(|own| format!(": its field is {own:?}")));
        let violation = self.violation(SqlState::NOT_NULL_VIOLATION, "null".to_owned(), message);
        Err(Violation { column: Some(column.name.clone()), ..violation })
    }

    pub(crate) fn violation(&self, state: SqlState, value: String, message: String) -> Violation {
        let table = self.name().to_owned();
        Violation { state, table, column: None, constraint: None, value, message }
    }

    pub(crate) fn refusal(
        &self,
        state: SqlState,
        column: &Column,
        text: &[u8],
        why: &str,
    ) -> Violation {
        let (value, Column { name, kind, .. }) = (excerpt(text), column);
        let message = format!(
            "the value {value} does not fit the {kind} column {name:?} of the table {}: {why}",
            self.name()
        );
        Violation { column: Some(name.clone()), ..self.violation(state, value, message) }
    }

    fn misfit(&self, column: &Column, text: &[u8]) -> Violation {
        use ColumnType as T;
        let (syntax, time) =
            (SqlState::INVALID_TEXT_REPRESENTATION, SqlState::INVALID_DATETIME_FORMAT);
        let scale = column.kind.scale().map(i64::from);
        let (state, why) = match (column.kind, Exact::parse(text)) {
            (T::Text | T::Varchar(_), _) => (SqlState::STRING_DATA_RIGHT_TRUNCATION, "shorten it"),
            (T::Boolean, _) => (syntax, "write true or false"),
            (T::Date, _) => (time, "write it like 2026-01-31"),
            (T::Timestamp, _) => (time, "write it like 2026-01-31T14:30:00, without an offset"),
            (T::Timestamptz, _) => (time, "write it like 2026-01-31T14:30:00Z"),
            (T::Uuid, _) => (syntax, "write it in lower case, with its four hyphens"),
            (T::Json | T::Jsonb, _) => (syntax, "write an object or an array"),
            (_, None) => (syntax, "write a number"),
            (_, Some(number))
                if scale.is_some_and(|own| number.rounded(own, Rounding::Floor) != number) =>
            {
                (syntax, "it has too many decimal places")
            }
            _ => (SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "it is out of range"),
        };
        self.refusal(state, column, text, why)
    }

    pub(crate) fn no_record(&self, value: &[u8]) -> Violation {
        let value = excerpt(value);
        let message = format!(
            "the value {value} does not fit the table {}: a row is a JSON object or a hash",
            self.name()
        );
        self.violation(SqlState::INVALID_TEXT_REPRESENTATION, value, message)
    }

    /// The parts of a key, if its row belongs to the table.
    pub fn parts_of(&self, key: &[u8]) -> Option<Vec<Part<'_>>> {
        let key = [self.has_key(key).then(|| Value::text(key))?];
        let parts = self.columns().filter_map(|(column, part)| Some((column, part?)));
        parts.map(|(column, op)| Some(Part { column, text: op.apply(&key).to_text()? })).collect()
    }

    /// All values of one row that do not have the type of their column.
    pub fn misfits(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Vec<Misfit<'_>> {
        let row = StoredRow::new(self, key, value, kind);
        let mut misfits = Vec::from_iter(row.lacks_record.then_some(Misfit::NoRecord));
        for (at, column) in self.declaration().columns.iter().enumerate() {
            let odd = row.with_cell(at, |cell| {
                (!column.kind.fits(cell)).then(|| cell.bytes().unwrap_or_default().to_vec())
            });
            misfits.extend(odd.map(|text| Misfit::Value(column, text)));
        }
        misfits
    }
}
