//! The columns of a small table, and their values for the rows that were joined with it.

use super::vector::{Integers, Vector};
use crate::batch::Meaning;
use crate::value::{DAY, POWERS, Value};
use indexmap::IndexSet;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, OnceLock};

/// The partner of a row that has none.
pub(crate) const NO_ROW: u32 = u32::MAX;
/// Up to so many entries are copied for each batch, whether its rows have them or not.
const FEW_ENTRIES: usize = 64;

/// A column of computed values. Cheap to clone.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "(Vec<Value>, Vec<u32>)", into = "(Vec<Value>, Vec<u32>)")]
pub struct Dictionary(Arc<Coded>);

#[derive(Debug)]
struct Coded {
    entries: Vec<Value>,
    codes: Vec<u32>,
    /// One for each row, if all entries are short numbers, or all are times.
    integers: OnceLock<Option<Integers>>,
}

/// The rows of a table that the rows of an input are joined with.
pub(crate) struct Partners<'a> {
    pub columns: &'a [Dictionary],
    /// One for each row of the input; any for those that are not selected.
    pub rows: Vec<u32>,
}

impl Dictionary {
    /// The column with these values.
    pub fn of<'v>(values: impl Iterator<Item = &'v Value>) -> Self {
        let mut entries = IndexSet::<_, foldhash::fast::RandomState>::default();
        let codes = values.map(|value| entries.insert_full(value).0 as u32).collect();
        let entries = entries.into_iter().cloned().collect();
        Self(Arc::new(Coded { entries, codes, integers: OnceLock::new() }))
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
        let entries = self.entries().iter().map(|value| size_of::<Value>() + value.heap_bytes());
        entries.sum::<usize>() + self.codes().len() * size_of::<(u32, i64)>()
    }

    /// The values of these rows, of which [`NO_ROW`] is null.
    pub(super) fn gather(&self, rows: &[u32]) -> Vector {
        let Coded { entries, codes, integers } = &*self.0;
        let code = |row: &u32| codes.get(*row as usize).map_or(entries.len(), |at| *at as usize);
        let value = |code: usize| entries.get(code).cloned().unwrap_or(Value::Null);
        if rows.iter().all(|row| *row == rows[0]) {
            return Vector::Constant(value(code(rows.first().unwrap_or(&NO_ROW))));
        }
        let has_gaps = rows.contains(&NO_ROW);
        if let Some(all) = integers.get_or_init(|| self.to_integers()) {
            let integer = |row: &u32| *all.values.get(*row as usize).unwrap_or(&all.bounds.0);
            let is_null = |row: &u32| *row == NO_ROW || all.get(*row as usize).is_none();
            return Vector::Integers(Integers {
                meaning: all.meaning,
                bounds: all.bounds,
                values: rows.iter().map(integer).collect(),
                nulls: (has_gaps || all.nulls.is_some())
                    .then(|| rows.iter().map(is_null).collect()),
            });
        }
        if entries.len() <= FEW_ENTRIES.min(rows.len()) {
            let values = (0..entries.len() + usize::from(has_gaps)).map(value).collect();
            return Vector::Coded(rows.iter().map(|row| code(row) as u16).collect(), values);
        }
        let mut used = IndexSet::<_, foldhash::fast::RandomState>::default();
        let codes = rows.iter().map(|row| used.insert_full(code(row)).0 as u16).collect();
        Vector::Coded(codes, used.into_iter().map(value).collect())
    }

    fn to_integers(&self) -> Option<Integers> {
        let present = || self.entries().iter().filter(|value| **value != Value::Null);
        let small = |value: &Value| if let Value::Number(own) = value { own.small() } else { None };
        let meaning = match present().next()? {
            Value::Time(time) if time.is_date() => Meaning::Time { step: DAY, is_date: true },
            Value::Time(_) => Meaning::Time { step: 1, is_date: false },
            _ => Meaning::Scaled(present().try_fold(0, |most, own| Some(small(own)?.1.max(most)))?),
        };
        let integer = |value: &Value| match (value, meaning) {
            (Value::Null, _) => Some(None),
            (Value::Time(time), Meaning::Time { step, is_date }) => {
                (time.is_date() == is_date).then_some(Some(time.micros() / step))
            }
            (_, Meaning::Scaled(scale @ ..=18)) => {
                let (units, own) = small(value)?;
                let units = units.checked_mul(POWERS[(scale - own) as usize])?;
                // The loops expect no more digits than a stored column has.
                (units.checked_abs()? < POWERS[18]).then_some(Some(units as i64))
            }
            _ => None,
        };
        let all: Vec<Option<i64>> = self.entries().iter().map(integer).collect::<Option<_>>()?;
        let bounds = (*all.iter().flatten().min()?, *all.iter().flatten().max()?);
        let of_rows = || self.codes().iter().map(|code| all[*code as usize]);
        Some(Integers {
            meaning,
            bounds,
            values: of_rows().map(|own| own.unwrap_or(bounds.0)).collect(),
            nulls: all.contains(&None).then(|| of_rows().map(|own| own.is_none()).collect()),
        })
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
        Ok(Self(Arc::new(Coded { entries, codes, integers: OnceLock::new() })))
    }
}

impl PartialEq for Dictionary {
    fn eq(&self, other: &Self) -> bool {
        self.entries() == other.entries() && self.codes() == other.codes()
    }
}

impl Eq for Dictionary {}
