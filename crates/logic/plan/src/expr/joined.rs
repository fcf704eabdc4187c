//! The columns of a small table, and their values for the rows that were joined with it.

use super::vector::{Integers, Vector};
use crate::batch::spellings::{QUOTED, Spellings};
use crate::batch::{Column, Meaning, UuidColumn};
use crate::simd;
use crate::value::{DAY, POWERS, Value, uuid};
use indexmap::IndexSet;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// The partner of a row that has none.
pub(crate) const NO_ROW: u32 = u32::MAX;
/// Most entries that are copied for each batch, whether its rows have them or not.
const FEW_ENTRIES: usize = 64;
/// Most entries for each row of a batch at which an array finds the used ones more quickly than a hash table.
const ENTRIES_PER_ROW: usize = 16;

/// A column of computed values. Cheap to clone.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "(Vec<Value>, Vec<u32>)", into = "(Vec<Value>, Vec<u32>)")]
pub struct Dictionary(Arc<Coded>);

#[derive(Debug)]
struct Coded {
    entries: Vec<Value>,
    codes: Vec<u32>,
    forms: Forms,
}

/// What typed loops take in place of the entries. A column has at most one of them.
#[derive(Debug, Default)]
struct Forms {
    /// One for each row, if all entries are short numbers, or all are times.
    integers: OnceLock<Option<Integers>>,
    /// The same for numbers of which some are texts.
    spelled: OnceLock<Option<Integers>>,
    /// One for each entry, if all are UUIDs.
    uuids: OnceLock<Option<Vec<u128>>>,
}

/// The rows of a table that the rows of an input are joined with.
pub(crate) struct Partners<'a> {
    pub columns: &'a [Dictionary],
    /// One for each row of the input; any for those that are not selected.
    pub rows: Vec<u32>,
}

impl Partners<'_> {
    /// The partners of the `selected` rows, or of all.
    pub(super) fn of(&self, selected: Option<&[u16]>) -> Cow<'_, [u32]> {
        selected
            .map_or(Cow::from(&self.rows), |rows| simd::gather(&self.rows, rows, |row| row).into())
    }
}

impl Dictionary {
    /// The column with these values.
    pub fn of<'v>(values: impl Iterator<Item = &'v Value>) -> Self {
        let mut entries = IndexSet::<_, foldhash::fast::RandomState>::default();
        let codes = values.map(|value| entries.insert_full(value).0 as u32).collect();
        let entries = entries.into_iter().cloned().collect();
        Self(Arc::new(Coded { entries, codes, forms: Forms::default() }))
    }

    /// Its different values.
    pub fn entries(&self) -> &[Value] {
        &self.0.entries
    }

    /// For each row, a position in the entries.
    pub(crate) fn codes(&self) -> &[u32] {
        &self.0.codes
    }

    pub(crate) fn get(&self, row: usize) -> &Value {
        &self.0.entries[self.0.codes[row] as usize]
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let entries =
            self.entries().iter().map(|value| size_of::<(Value, u128)>() + value.heap_bytes());
        entries.sum::<usize>() + self.codes().len() * size_of::<(u32, i64)>()
    }

    /// The values of these rows, of which [`NO_ROW`] is null.
    pub(super) fn gather(&self, rows: &[u32]) -> Vector {
        let Coded { entries, codes, forms } = &*self.0;
        let code = |row: &u32| codes.get(*row as usize).map_or(entries.len(), |at| *at as usize);
        let value = |code: usize| entries.get(code).cloned().unwrap_or(Value::Null);
        if rows.iter().all(|row| *row == rows[0]) {
            return Vector::Constant(value(code(rows.first().unwrap_or(&NO_ROW))));
        }
        if let Some(all) = forms.integers.get_or_init(|| self.to_integers(entries)) {
            return Vector::Integers(all.gather(rows));
        }
        let has_gaps = rows.contains(&NO_ROW);
        if entries.len() <= FEW_ENTRIES.min(rows.len()) {
            let values = (0..entries.len() + usize::from(has_gaps)).map(value).collect();
            return Vector::Coded(rows.iter().map(|row| code(row) as u16).collect(), values);
        }
        if !has_gaps
            && let Some(all) = forms.uuids.get_or_init(|| self.to_uuids())
            && let Some(spellings) = Spellings::of(&[QUOTED])
        {
            let uuids = rows.iter().map(|row| all[code(row)]).collect();
            return Vector::of_column(&Column::Uuids(UuidColumn { uuids, spellings }).into(), None);
        }
        if entries.len() <= ENTRIES_PER_ROW * rows.len() {
            let (mut known, mut values) = (vec![None; entries.len() + 1], Vec::new());
            let renumbered = |code: usize| {
                *known[code].get_or_insert_with(|| {
                    values.push(value(code));
                    (values.len() - 1) as u16
                })
            };
            return Vector::Coded(rows.iter().map(code).map(renumbered).collect(), values);
        }
        let mut used = IndexSet::<_, foldhash::fast::RandomState>::default();
        let codes = rows.iter().map(|row| used.insert_full(code(row)).0 as u16).collect();
        Vector::Coded(codes, used.into_iter().map(value).collect())
    }

    /// The numbers that its rows spell, if the column has texts and all are short numbers.
    pub(super) fn spelled_numbers(&self) -> Option<&Integers> {
        let number = |value: &Value| match value {
            Value::Null => Some(Value::Null),
            _ => value.to_number().map(Value::Number),
        };
        let all = || {
            self.entries().iter().find(|value| matches!(value, Value::Text(_)))?;
            self.to_integers(&self.entries().iter().map(number).collect::<Option<Vec<_>>>()?)
        };
        self.0.forms.spelled.get_or_init(all).as_ref()
    }

    fn to_integers(&self, entries: &[Value]) -> Option<Integers> {
        Some(Integers::of_values(entries.iter())?.gather(self.codes()))
    }

    fn to_uuids(&self) -> Option<Vec<u128>> {
        let parse =
            |value: &Value| if let Value::Text(text) = value { uuid::parse(text) } else { None };
        self.entries().iter().map(parse).collect()
    }
}

impl Integers {
    /// `None` unless all that are not null are short numbers, or all are times.
    pub(super) fn of_values<'v>(
        all: impl ExactSizeIterator<Item = &'v Value> + Clone,
    ) -> Option<Self> {
        let present = || all.clone().filter(|value| !matches!(value, Value::Null));
        let small = |value: &Value| if let Value::Number(own) = value { own.small() } else { None };
        let meaning = match present().next()? {
            Value::Time(time) if time.is_date() => Meaning::Time { step: DAY, is_date: true },
            Value::Time(_) => Meaning::Time { step: 1, is_date: false },
            _ => Meaning::Scaled(present().try_fold(0, |most, own| Some(small(own)?.1.max(most)))?),
        };
        let integer = |value: &Value| match (value, meaning) {
            (Value::Time(time), Meaning::Time { step, is_date }) => {
                (time.is_date() == is_date).then_some(time.micros() / step)
            }
            (_, Meaning::Scaled(scale @ ..=18)) => {
                let (units, own) = small(value)?;
                let units = units.checked_mul(POWERS[(scale - own) as usize])?;
                // The loops expect no more digits than a stored column has.
                (units.checked_abs()? < POWERS[18]).then_some(units as i64)
            }
            _ => None,
        };
        let (mut values, mut nulls) = (vec![integer(present().next()?)?; all.len()], None);
        for (at, value) in all.enumerate() {
            match value {
                Value::Null => nulls.get_or_insert_with(|| vec![false; values.len()])[at] = true,
                _ => values[at] = integer(value)?,
            }
        }
        let bounds = (values.iter().copied().min()?, values.iter().copied().max()?);
        Some(Self { meaning, values, bounds, nulls })
    }

    /// The integers of these `rows`, with null for [`NO_ROW`].
    pub(super) fn gather(&self, rows: &[u32]) -> Self {
        let (values, any) = (&self.values[..], self.bounds.0);
        let is_null = |row: &u32| *row == NO_ROW || self.get(*row as usize).is_none();
        Self {
            meaning: self.meaning,
            bounds: self.bounds,
            values: rows
                .iter()
                .map(|row| values.get(*row as usize).map_or(any, |own| *own))
                .collect(),
            nulls: (self.nulls.is_some() || rows.contains(&NO_ROW))
                .then(|| rows.iter().map(is_null).collect()),
        }
    }
}

/// The codes are left out if each row has its own entry.
impl From<Dictionary> for (Vec<Value>, Vec<u32>) {
    fn from(column: Dictionary) -> Self {
        let are_plain = column.codes().iter().copied().eq(0..column.entries().len() as u32);
        (column.entries().to_vec(), if are_plain { Vec::new() } else { column.codes().to_vec() })
    }
}

impl TryFrom<(Vec<Value>, Vec<u32>)> for Dictionary {
    type Error = &'static str;

    fn try_from((entries, mut codes): (Vec<Value>, Vec<u32>)) -> Result<Self, Self::Error> {
        if codes.is_empty() {
            codes.extend(0..entries.len() as u32);
        }
        if codes.iter().any(|code| *code as usize >= entries.len()) {
            return Err("a column of a joined table lacks a value");
        }
        Ok(Self(Arc::new(Coded { entries, codes, forms: Forms::default() })))
    }
}

impl PartialEq for Dictionary {
    fn eq(&self, other: &Self) -> bool {
        self.entries() == other.entries() && self.codes() == other.codes()
    }
}

impl Eq for Dictionary {}
