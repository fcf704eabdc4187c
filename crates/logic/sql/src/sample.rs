//! The fields of the first rows of a prefix, for `*`, `DESCRIBE`, ambiguous names and errors. They never decide how a value is read.

use crate::error::excerpt;
use indexmap::IndexMap;
use isotherm_pgtypes::Scalar;
use isotherm_plan::batch::{Cell, Field, Records, Step, members};
use isotherm_plan::diagnostics::Need;
use isotherm_plan::similar;
use isotherm_plan::value::Value;
use isotherm_types::limits::SQL_NAME_BYTES_MAX;
use isotherm_types::{KeyRange, ValueKind};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

const BYTES_MAX: usize = 8 << 20;
const FIELDS_MAX: usize = 1000;
const DEPTH_MAX: usize = 4;
/// Memory of the statistics of a field, beside its name.
const FIELD_BYTES: usize = 640;

/// The samples of a statement, by their spans.
pub type Samples = HashMap<KeyRange, Arc<Sample>>;

/// What the first rows of a span contain.
#[derive(Clone, Default)]
pub struct Sample {
    rows: u64,
    bytes: usize,
    keys: SampledField,
    /// The fields by their paths. The path is empty for values that are not records.
    fields: IndexMap<Vec<Vec<u8>>, SampledField>,
    has_left_out: bool,
}

#[derive(Clone, Default)]
pub(crate) struct SampledField {
    /// The types that the values have or spell. `None` stands for other text.
    pub readings: BTreeSet<Option<Need>>,
    /// How many decimal places the numbers with a point have, in hashes.
    pub places: BTreeSet<usize>,
    /// Whether one of those numbers [may be an id](Cell::may_be_id).
    pub has_ids: bool,
    types: BTreeSet<&'static str>,
    values: u64,
    pub example: Option<String>,
}

/// The number of digits after the point of a number.
pub(crate) fn places(number: &[u8]) -> Option<usize> {
    number.iter().rev().position(|byte| *byte == b'.')
}

impl SampledField {
    pub fn has_only_dates(&self) -> bool {
        self.types.iter().eq(&["date"])
    }

    fn read(&mut self, cell: Cell<'_>, value: &Value) {
        let ordinal = value.ordinal();
        self.readings.insert(match ordinal {
            Value::Number(_) => Some(Need::Number),
            Value::Time(_) => Some(Need::Time),
            _ => ordinal.to_bool().map(|_| Need::Bool),
        });
        if let (Cell::Plain(text), Value::Number(_)) = (cell, ordinal) {
            self.places.extend(places(text));
            self.has_ids |= cell.may_be_id();
        }
    }

    fn add(&mut self, kind: &'static str, text: &[u8]) {
        self.types.insert(kind);
        self.values += 1;
        self.example.get_or_insert_with(|| excerpt(String::from_utf8_lossy(text)));
    }
}

fn type_of(cell: Cell<'_>, value: &Value) -> Option<&'static str> {
    Some(match (cell, value) {
        (_, Value::Null) => return None,
        (Cell::Json([b'{', ..]), _) => "object",
        (Cell::Json([b'[', ..]), _) => "array",
        (_, Value::Bool(_)) => "boolean",
        (_, Value::Number(_) | Value::Invalid) => "number",
        (_, text) => {
            text.to_time().map_or("text", |time| if time.is_date() { "date" } else { "timestamp" })
        }
    })
}

/// A path as a statement spells it.
fn spelled(path: &[Vec<u8>]) -> String {
    let name = |name: &Vec<u8>| {
        let name = String::from_utf8_lossy(name);
        let is_word = name.starts_with(|c: char| !c.is_numeric())
            && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        if is_word { name.into_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
    };
    let root = path
        .first()
        .is_none_or(|first| first == b"_key" || first == b"_value")
        .then(|| "_value".to_owned());
    Vec::from_iter(root.into_iter().chain(path.iter().map(name))).join(".")
}

impl Sample {
    /// Most rows of a sample.
    pub const ROWS_MAX: u64 = 1000;
    pub(crate) const DESCRIPTION: [(&str, Scalar); 4] = [
        ("column", Scalar::Text),
        ("type", Scalar::Text),
        ("nulls", Scalar::Int8),
        ("example", Scalar::Text),
    ];

    /// Whether further rows would be ignored.
    pub fn is_full(&self) -> bool {
        self.rows >= Self::ROWS_MAX || self.bytes >= BYTES_MAX
    }

    /// Approximate memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.fields.len() * FIELD_BYTES + self.paths().flatten().map(Vec::len).sum::<usize>()
    }

    /// Adds the next row. Its key lacks the namespace.
    pub fn add(&mut self, key: &[u8], value: &[u8], kind: ValueKind) {
        if self.is_full() {
            return;
        }
        self.rows += 1;
        self.bytes += value.len();
        self.keys.add("text", key);
        if !members(value, kind, |name, cell| self.add_field(vec![name.to_vec()], cell)) {
            self.add_field(Vec::new(), Cell::Plain(value));
        }
    }

    fn add_field(&mut self, path: Vec<Vec<u8>>, cell: Cell<'_>) {
        // Nested fields leave room for the top-level ones, which `*` needs.
        let has_capacity = self.fields.len() < FIELDS_MAX / path.len().clamp(1, 2)
            && path.iter().all(|name| name.len() <= SQL_NAME_BYTES_MAX);
        let seen = match self.fields.get_index_of(&path) {
            Some(at) => &mut self.fields[at],
            None if has_capacity => self.fields.entry(path.clone()).or_default(),
            None => {
                self.has_left_out = true;
                return;
            }
        };
        let value = cell.value();
        if let Some(kind) = type_of(cell, &value) {
            let text = cell.spelling().to_text().unwrap_or_default();
            seen.add(kind, &text);
            seen.read(cell, &value);
        }
        if let Cell::Json(json) = cell
            && path.len() < DEPTH_MAX
        {
            members(json, ValueKind::String, |name, cell| {
                self.add_field([&path[..], &[name.to_vec()]].concat(), cell)
            });
        }
    }

    /// The number of its rows.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.is_full() || self.has_left_out
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Vec<Vec<u8>>> {
        self.fields.keys()
    }

    /// The statistics of a field, if the sample has it.
    pub(crate) fn seen(&self, field: &Field) -> Option<&SampledField> {
        let steps = if let Field::Path(steps, _) = field { &steps[..] } else { &[] };
        let path: Vec<Vec<u8>> =
            steps.iter().map(|step| step.name().map(<[u8]>::to_vec)).collect::<Option<_>>()?;
        let is_similar = |own: &[Vec<u8>]| {
            own.len() == path.len() && own.iter().zip(&path).all(|(a, b)| a.eq_ignore_ascii_case(b))
        };
        self.fields
            .get(&path)
            .or_else(|| self.fields.iter().find(|(own, _)| is_similar(own)).map(|(_, seen)| seen))
    }

    /// The columns that `*` stands for.
    pub(crate) fn columns(&self) -> Vec<(String, Field)> {
        let column = |path: &Vec<Vec<u8>>| match &path[..] {
            [] => Some(("_value".to_owned(), Field::Value)),
            [name] => Some((
                String::from_utf8_lossy(name).into_owned(),
                Field::Path(vec![Step::Exact(name.clone())], Records::All),
            )),
            _ => None,
        };
        [("_key".to_owned(), Field::Key)]
            .into_iter()
            .chain(self.fields.keys().filter_map(column))
            .collect()
    }

    /// The rows of `DESCRIBE`.
    pub(crate) fn describe(&self) -> impl Iterator<Item = [Value; 4]> {
        let key = (self.rows > 0).then(|| ("_key".to_owned(), &self.keys));
        key.into_iter().chain(self.fields.iter().map(|(path, seen)| (spelled(path), seen))).map(
            |(name, seen)| {
                let types = if seen.types.is_empty() {
                    Value::Null
                } else {
                    Value::text(Vec::from_iter(seen.types.iter().copied()).join(", "))
                };
                [
                    Value::text(name),
                    types,
                    self.rows.saturating_sub(seen.values).into(),
                    seen.example.as_ref().map_or(Value::Null, Value::text),
                ]
            },
        )
    }

    /// What to write in place of an unknown column.
    pub(crate) fn advice(&self, typed: &str) -> String {
        let paths = self.fields.keys().filter(|path| !path.is_empty());
        let names: Vec<String> = paths
            .map(|path| excerpt(spelled(path)))
            .chain(["_key", "_value"].map(str::to_owned))
            .collect();
        let quotes = if typed.starts_with('"') { " (text goes in single quotes)" } else { "" };
        similar::advice(typed, &Vec::from_iter(names.iter().map(String::as_str)), |name| name)
            + quotes
    }
}
