//! The values of one expression for some rows.

use crate::batch::{Cell, Column, IntegerColumn, Meaning};
use crate::simd;
use crate::value::Value;

/// Truth values as bits, so that `AND` and `OR` are bitwise operations.
pub(crate) mod truth {
    pub const NULL: u8 = 0;
    pub const TRUE: u8 = 1;
    pub const FALSE: u8 = 2;
    pub const INVALID: u8 = 4;
}

/// One value for each row.
#[derive(Debug, Clone)]
pub enum Vector {
    /// The same for all.
    Constant(Value),
    /// Numbers or dates.
    Integers(Integers),
    /// Results of conditions.
    Truths(Vec<u8>),
    /// For each row, a position in the values. A function of it runs once per value.
    Coded(Vec<u16>, Vec<Value>),
    /// Anything else.
    Values(Vec<Value>),
}

/// Integers with known bounds, which prove that a loop cannot overflow.
#[derive(Debug, Clone)]
pub struct Integers {
    /// What they stand for.
    pub meaning: Meaning,
    /// One for each row; any within the bounds for a null.
    pub values: Vec<i64>,
    /// No value is smaller than the first, or larger than the second.
    pub bounds: (i64, i64),
    /// Whether each row is null; `None` if none is.
    pub nulls: Option<Vec<bool>>,
}

impl Integers {
    /// Those of ascending `rows`, or of all rows.
    pub fn of(column: &IntegerColumn, rows: Option<&[u16]>) -> Self {
        Self {
            meaning: column.meaning(),
            values: column.integers(rows),
            bounds: column.bounds(),
            nulls: column.nulls(rows),
        }
    }

    /// The integer of a row, unless it is null.
    #[inline]
    pub fn get(&self, row: usize) -> Option<i64> {
        self.nulls.as_ref().is_none_or(|nulls| !nulls[row]).then(|| self.values[row])
    }

    /// A code for each row, and the first row with each code. `None` unless the bounds promise that values repeat.
    pub(crate) fn coded(&self) -> Option<(Vec<u16>, Vec<usize>)> {
        let (min, max) = self.bounds;
        let null =
            usize::try_from(max.abs_diff(min)).ok().filter(|width| *width < self.values.len())? + 1;
        let (mut known, mut firsts) = (vec![None; null + 1], Vec::new());
        let code = |row| {
            *known[self.get(row).map_or(null, |value| value.abs_diff(min) as usize)]
                .get_or_insert_with(|| {
                    firsts.push(row);
                    (firsts.len() - 1) as u16
                })
        };
        Some(((0..self.values.len()).map(code).collect(), firsts))
    }
}

pub(super) fn truth_of(value: &Value) -> u8 {
    match (value.to_bool(), value) {
        (Some(true), _) => truth::TRUE,
        (Some(false), _) => truth::FALSE,
        (None, Value::Null) => truth::NULL,
        (None, _) => truth::INVALID,
    }
}

impl Vector {
    /// A function of the cells of ascending `rows`, or of all rows. Where cells repeat, it runs once for each different one.
    pub fn of_cells(
        column: &Column,
        rows: Option<&[u16]>,
        mut read: impl FnMut(Cell<'_>) -> Value,
    ) -> Self {
        let mut buffer = Vec::new();
        let mut read_row =
            |at: usize| read(column.cell(rows.map_or(at, |rows| rows[at].into()), &mut buffer));
        let count = match (column, rows) {
            (Column::Dictionary { codes, entries }, None) => {
                return Self::Coded(codes.clone(), entries.iter().map(read).collect());
            }
            (Column::Dictionary { codes, entries }, Some(rows)) if entries.count() < rows.len() => {
                return Self::Coded(
                    simd::gather(codes, rows, |code| code),
                    entries.iter().map(read).collect(),
                );
            }
            (Column::Integers(column), _) => {
                let integers = Integers::of(column, rows);
                if column.has_one_spelling()
                    && let Some((codes, firsts)) = integers.coded()
                {
                    return Self::Coded(codes, firsts.into_iter().map(read_row).collect());
                }
                integers.values.len()
            }
            (Column::Keys(keys), _) => {
                return Self::Values(keys.cells(rows).iter().map(read).collect());
            }
            (_, Some(rows)) => rows.len(),
            (Column::Cells(cells), None) => cells.count(),
        };
        Self::Values((0..count).map(&mut read_row).collect())
    }

    /// The value of a row.
    #[inline]
    pub fn get(&self, row: usize) -> std::borrow::Cow<'_, Value> {
        use std::borrow::Cow::{Borrowed, Owned};
        match self {
            Self::Constant(value) => Borrowed(value),
            Self::Coded(codes, values) => Borrowed(&values[usize::from(codes[row])]),
            Self::Values(values) => Borrowed(&values[row]),
            Self::Integers(integers) => {
                Owned(integers.get(row).map_or(Value::Null, |value| integers.meaning.value(value)))
            }
            Self::Truths(truths) => Owned(match truths[row] {
                truth::NULL => Value::Null,
                truth::INVALID => Value::Invalid,
                known => Value::Bool(known == truth::TRUE),
            }),
        }
    }

    /// The values as conditions.
    pub(crate) fn truths(&self, rows: usize) -> std::borrow::Cow<'_, [u8]> {
        match self {
            Self::Truths(truths) => truths.into(),
            Self::Constant(value) => vec![truth_of(value); rows].into(),
            Self::Coded(codes, values) => {
                let truths: Vec<u8> = values.iter().map(truth_of).collect();
                codes.iter().map(|code| truths[usize::from(*code)]).collect()
            }
            _ => (0..rows).map(|row| truth_of(&self.get(row))).collect(),
        }
    }

    /// How many of its `rows` are invalid.
    pub(crate) fn invalid(&self, rows: usize) -> u64 {
        match self {
            Self::Integers(_) => 0,
            Self::Constant(value) if *value != Value::Invalid => 0,
            Self::Coded(_, values) if !values.contains(&Value::Invalid) => 0,
            _ => (0..rows).filter(|row| matches!(*self.get(*row), Value::Invalid)).count() as u64,
        }
    }
}
