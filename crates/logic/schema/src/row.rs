//! Converts between the values of a row, and the key and value that store it.

use crate::check::StoredRow;
use crate::column::Column;
use crate::column_type::ColumnType;
use crate::table::{Source, Table};
use crate::violation::{Violation, excerpt};
use bytes::Bytes;
use isotherm_pgtypes::SqlState;
use isotherm_plan::batch::{Cell, members};
use isotherm_plan::value::Value;
use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, ValueKind};
use isotherm_values::hash;
use std::collections::BTreeMap;

/// One [assigned](Column::assign) value for each column of a table, in their order.
pub type Row = Vec<Value>;

/// A row as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Encoded {
    /// Its key.
    pub key: Key,
    /// A JSON object, unless the table has only `_value`, or the row was a hash before.
    pub value: Bytes,
    /// What the value is.
    pub kind: ValueKind,
}

fn push_string(text: &[u8], out: &mut Vec<u8>) {
    out.push(b'"');
    for byte in text {
        match byte {
            b'"' | b'\\' => out.extend([b'\\', *byte]),
            ..0x20 => out.extend(format!("\\u{byte:04x}").bytes()),
            _ => out.push(*byte),
        }
    }
    out.push(b'"');
}

/// Begins a member of the object whose opening brace is the first byte of `out`.
pub(crate) fn push_name(name: &[u8], out: &mut Vec<u8>) {
    out.extend((out.len() > 1).then_some(b','));
    push_string(name, out);
    out.push(b':');
}

/// Null is left out, unless the column shows another value for a missing field.
fn push_field(column: &Column, value: &Value, out: &mut Vec<u8>) {
    let text = column.kind.spell(value);
    if text.is_some() || column.missing.is_some() {
        push_name(column.stored_name().as_bytes(), out);
        match (text, value) {
            (None, _) => out.extend(b"null"),
            (Some(text), Value::Text(_) | Value::Time(_)) if !column.kind.is_json() => {
                push_string(&text, out);
            }
            (Some(text), _) => out.extend_from_slice(&text),
        }
    }
}

/// The JSON object `old` with other values in the `changed` fields. All other members keep their place and their spelling.
fn object(old: Option<&[u8]>, changed: &[(&Column, &Value)]) -> Bytes {
    let (mut out, mut is_done) = (Vec::with_capacity(128), vec![false; changed.len()]);
    out.push(b'{');
    members(old.unwrap_or_default(), ValueKind::String, |name, cell| {
        match changed.iter().position(|(column, _)| column.stored_name().as_bytes() == name) {
            Some(at) if is_done[at] => {}
            Some(at) => {
                is_done[at] = true;
                push_field(changed[at].0, changed[at].1, &mut out);
            }
            None => {
                push_name(name, &mut out);
                out.extend_from_slice(cell.bytes().unwrap_or_default());
            }
        }
    });
    for ((column, value), _) in changed.iter().zip(is_done).filter(|(_, is_done)| !is_done) {
        push_field(column, value, &mut out);
    }
    out.push(b'}');
    out.into()
}

/// The same for a hash. That has no null, and only empty text can stand for one.
fn changed_hash(old: &[u8], changed: &[(&Column, &Value)]) -> Bytes {
    let mut fields: BTreeMap<&[u8], Bytes> =
        hash::fields(old).map(|(name, value)| (name, Bytes::copy_from_slice(value))).collect();
    for (column, value) in changed {
        let name = column.stored_name().as_bytes();
        match column.kind.spell(value).or(column.missing.as_ref().map(|_| Bytes::new())) {
            Some(text) => fields.insert(name, text),
            None => fields.remove(name),
        };
    }
    hash::encode(fields)
}

/// A hash as SQL reads it in `_value`.
fn object_of_hash(value: &[u8]) -> Vec<u8> {
    let mut out = vec![b'{'];
    for (name, text) in hash::fields(value) {
        push_name(name, &mut out);
        push_string(text, &mut out);
    }
    out.push(b'}');
    out
}

impl Table {
    /// Whether [`Self::key_of`] is the only key that a row with these values can have. Unless the table is strict, a put can
    /// write `007` for 7, or `%` without its escape.
    pub fn has_one_spelling(&self, row: &[Value]) -> bool {
        let has_one = |at: &usize| match (self.declaration().columns[*at].kind, &row[*at]) {
            (ColumnType::Date | ColumnType::Uuid, _) => true,
            (kind, Value::Text(text)) => kind.is_text() && !text.contains(&b'%'),
            _ => false,
        };
        self.declaration().is_strict || self.primary_key().iter().all(has_one)
    }

    /// The key of a row, of which it reads only the primary key.
    pub fn key_of(&self, row: &[Value]) -> Result<Key, Violation> {
        let columns = &self.declaration().columns;
        self.primary_key().iter().try_for_each(|at| self.check_value(&columns[*at], &row[*at]))?;
        let parts = self.primary_key().iter().filter_map(|at| columns[*at].kind.spell(&row[*at]));
        let key = self.key().key(parts);
        self.check_size("key", &key, KEY_BYTES_MAX).map(|()| key.into())
    }

    fn check_value(&self, column: &Column, value: &Value) -> Result<(), Violation> {
        match value {
            Value::Null => self.check_null(column),
            Value::Invalid => {
                let Column { name, kind, .. } = column;
                let message = format!(
                    "a row of the table {} has a value that does not fit the {kind} column {name:?}: set that column too",
                    self.name()
                );
                let state = SqlState::INVALID_TEXT_REPRESENTATION;
                let violation = self.violation(state, String::new(), message);
                Err(Violation { column: Some(name.clone()), ..violation })
            }
            _ => Ok(()),
        }
    }

    fn check_size(&self, what: &str, bytes: &[u8], bytes_max: usize) -> Result<(), Violation> {
        if bytes.len() <= bytes_max {
            return Ok(());
        }
        let (name, length, start) = (self.name(), bytes.len(), excerpt(bytes));
        let message = format!(
            "the {what} {start} of a row of the table {name} has {length} bytes, and may have {bytes_max}"
        );
        Err(self.violation(SqlState::PROGRAM_LIMIT_EXCEEDED, start, message))
    }

    /// Checks `NOT NULL` and `CHECK`, and returns what to store. `old` is the stored value of a row that is updated. Its
    /// undeclared and its unchanged fields stay as they are.
    pub fn encode(
        &self,
        row: &[Value],
        old: Option<(&[u8], ValueKind)>,
    ) -> Result<Encoded, Violation> {
        let columns = &self.declaration().columns;
        columns.iter().zip(row).try_for_each(|(column, value)| self.check_value(column, value))?;
        self.check_constraints(|at| row[at].clone())?;
        let key = self.key_of(row)?;
        let before = old.map(|(value, kind)| self.decode_lossy(&key, value, kind));
        let is_changed = |at: usize| before.as_ref().is_none_or(|before| before[at] != row[at]);
        let changed = Vec::from_iter(
            (0..columns.len())
                .filter(|at| matches!(self.sources[*at], Source::Field(..)) && is_changed(*at))
                .map(|at| (&columns[at], &row[at])),
        );
        let whole = self.sources.iter().position(|own| matches!(own, Source::WholeValue));
        let whole = whole.filter(|at| is_changed(*at));
        let whole = whole.filter(|at| !self.has_fields() || !row[*at].is_null());
        let (value, kind) = match (whole, old) {
            (Some(at), _) => {
                (columns[at].kind.spell(&row[at]).unwrap_or_default(), ValueKind::String)
            }
            (None, Some((value, kind))) if changed.is_empty() => {
                (Bytes::copy_from_slice(value), kind)
            }
            (None, Some((value, ValueKind::Hash))) => {
                (changed_hash(value, &changed), ValueKind::Hash)
            }
            (None, Some((value, kind))) if !members(value, kind, |_, _| {}) => {
                return Err(self.no_record(value));
            }
            (None, _) => (object(old.map(|(value, _)| value), &changed), ValueKind::String),
        };
        self.check_size("value", &value, VALUE_BYTES_MAX)?;
        let encoded = Encoded { key, value, kind };
        let is_plain = |own: &Source| matches!(own, Source::Part { .. } | Source::Field(_, None));
        if kind == ValueKind::Hash || !self.sources.iter().all(is_plain) {
            self.check_round_trip(row, &encoded, whole.is_some())?;
        }
        Ok(encoded)
    }

    /// Refuses a row that would be read with other values. That can happen where columns read the same bytes, as `_value` and
    /// `tags.region` do, or where there is no null.
    fn check_round_trip(
        &self,
        row: &[Value],
        Encoded { key, value, kind }: &Encoded,
        sets_whole_value: bool,
    ) -> Result<(), Violation> {
        let read = self.decode_lossy(key, value, *kind);
        let is_empty_hash = *kind == ValueKind::Hash && hash::fields(value).next().is_none();
        for (at, column) in self.declaration().columns.iter().enumerate() {
            let follows_fields = column.is_whole_value() && !sets_whole_value;
            if (read[at] != row[at] && !follows_fields) || (is_empty_hash && row[at].is_null()) {
                let text = row[at].to_text().unwrap_or(Bytes::from_static(b"null"));
                let why =
                    "a write by table cannot store it in this row, so write the row with a put";
                return Err(self.refusal(SqlState::FEATURE_NOT_SUPPORTED, column, &text, why));
            }
        }
        Ok(())
    }

    /// The values of a stored row. It checks their types, and no constraint.
    pub fn decode(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Result<Row, Violation> {
        let row = self.decode_lossy(key, value, kind);
        let Some(at) = row.iter().position(|own| *own == Value::Invalid) else { return Ok(row) };
        let stored = StoredRow::new(self, key, value, kind);
        Err(if stored.lacks_record { self.no_record(value) } else { stored.misfit(at) })
    }

    /// The same, with [`Value::Invalid`] for each value that does not fit, and for all fields of a row that is no record.
    pub fn decode_lossy(&self, key: &[u8], value: &[u8], kind: ValueKind) -> Row {
        let stored = StoredRow::new(self, key, value, kind);
        let read = |(at, source): (usize, &Source)| match source {
            Source::Field(..) if stored.lacks_record => Value::Invalid,
            Source::WholeValue if kind == ValueKind::Hash => {
                self.declaration().columns[at].kind.read(Cell::Json(&object_of_hash(value)))
            }
            _ => stored.value(at),
        };
        self.sources.iter().enumerate().map(read).collect()
    }
}
