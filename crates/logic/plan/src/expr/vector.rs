//! The values of one expression for some rows.

use crate::batch::{Cell, Column, IntegerColumn, Meaning};
use crate::value::{Exact, Value, tuple, uuid};
use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

/// Most entries of a dictionary that all become values at once.
const FEW_ENTRIES: usize = 128;
/// Longer entries are only copied for the rows that have them.
const SHORT_BYTES: u32 = 256;

/// Truth values as bits, so that `AND` and `OR` are bitwise operations.
pub(crate) mod truth {
    pub const NULL: u8 = 0;
    pub const TRUE: u8 = 1;
    pub const FALSE: u8 = 2;
    pub const INVALID: u8 = 4;

    #[inline]
    pub fn of(holds: bool) -> u8 {
        if holds { TRUE } else { FALSE }
    }
}

/// One value for each row.
#[derive(Debug, Clone)]
pub enum Vector {
    /// The same for all.
    Constant(Value),
    /// Numbers or dates.
    Integers(Integers),
    /// Numbers with many digits.
    Wide(Wide),
    /// Cells that are not values yet, because most operations need no copy of them.
    Stored(Stored),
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

/// Numbers at one scale. Their sum has 128 bits too.
#[derive(Debug, Clone)]
pub struct Wide {
    /// One for each row; any for a null.
    pub units: Vec<i128>,
    /// The decimal places of a unit.
    pub scale: u32,
    /// Whether each row is null; `None` if none is.
    pub nulls: Option<Vec<bool>>,
}

impl Wide {
    /// The units of a row, unless it is null.
    #[inline]
    pub fn get(&self, row: usize) -> Option<i128> {
        self.nulls.as_ref().is_none_or(|nulls| !nulls[row]).then(|| self.units[row])
    }
}

/// Some rows of a column that is packed, or has only simple cells. None is invalid.
#[derive(Debug, Clone)]
pub struct Stored {
    pub(crate) column: Arc<Column>,
    /// `None`: all.
    pub(crate) rows: Option<Vec<u16>>,
    values: OnceCell<Box<Vector>>,
}

impl Stored {
    #[inline]
    pub(crate) fn row(&self, at: usize) -> usize {
        self.rows.as_ref().map_or(at, |rows| rows[at].into())
    }

    /// The text of a row, if the column has it as it is.
    #[inline]
    pub(crate) fn text(&self, at: usize) -> Option<&[u8]> {
        match &*self.column {
            Column::Cells(cells) => cells.get(self.row(at)).simple_text(),
            Column::Dictionary { codes, entries } => {
                entries.get(codes.get(self.row(at)) as usize).simple_text()
            }
            _ => None,
        }
    }

    /// One for each row, if the column has UUIDs; any for a null.
    pub(crate) fn uuids(&self) -> Option<Cow<'_, [u128]>> {
        let Column::Uuids(column) = &*self.column else { return None };
        Some(match &self.rows {
            None => Cow::Borrowed(&column.uuids),
            Some(rows) => rows.iter().map(|row| column.uuids[usize::from(*row)]).collect(),
        })
    }

    /// The numbers or instants that the cells spell, if the column has them.
    pub(crate) fn converted(&self) -> Option<Vector> {
        let Column::Decimals(column) = &*self.column else {
            return Some(Vector::Integers(Integers::of(
                self.column.integers()?,
                self.rows.as_deref(),
            )));
        };
        let (units, scale) = column.units(self.rows.as_deref());
        Some(Vector::Wide(Wide {
            units,
            scale,
            nulls: self.column.spellings()?.nulls(self.rows.as_deref()),
        }))
    }
}

impl Integers {
    /// Other `values` for the same rows.
    pub(super) fn with(&self, meaning: Meaning, bounds: (i64, i64), values: Vec<i64>) -> Self {
        Self { meaning, values, bounds, nulls: self.nulls.clone() }
    }

    /// The integers of ascending `rows`, or of all rows.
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

    /// A code for each row, and the first row with each code. `None` unless the values repeat.
    pub(crate) fn coded(&self) -> Option<(Vec<u16>, Vec<usize>)> {
        let (min, max) = self.bounds;
        if max.abs_diff(min) >= self.values.len() as u64 {
            return self.coded_by_hash();
        }
        let null = max.abs_diff(min) as usize + 1;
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

    fn coded_by_hash(&self) -> Option<(Vec<u16>, Vec<usize>)> {
        let (mut known, mut firsts, rows) =
            (foldhash::HashMap::default(), Vec::new(), self.values.len());
        let code = |row| {
            let code = *known.entry(self.get(row)).or_insert_with(|| {
                firsts.push(row);
                (firsts.len() - 1) as u16
            });
            (firsts.len() <= rows / 4).then_some(code)
        };
        Some(((0..rows).map(code).collect::<Option<_>>()?, firsts))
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
    /// The values of ascending `rows` of a column, or of all rows.
    pub fn of_column(column: &Arc<Column>, rows: Option<&[u16]>) -> Self {
        let stored = || Stored {
            column: column.clone(),
            rows: rows.map(<[u16]>::to_vec),
            values: OnceCell::new(),
        };
        match &**column {
            Column::Integers(column) => Self::Integers(Integers::of(column, rows)),
            Column::Decimals(decimals)
                if !decimals.has_quotes()
                    && let Some(numbers) = stored().converted() =>
            {
                numbers
            }
            Column::Dictionary { entries, .. } if entries.count() <= FEW_ENTRIES => {
                Self::of_cells(column, rows, |cell| cell.value())
            }
            _ if column.spellings().is_some() || column.traits().are_simple => {
                Self::Stored(stored())
            }
            _ => Self::of_cells(column, rows, |cell| cell.value()),
        }
    }

    /// Its memory without that of its texts, in bytes.
    pub(super) fn size_bytes(&self) -> usize {
        match self {
            Self::Constant(_) | Self::Stored(_) => 0,
            Self::Integers(own) => size_of_val(&own.values[..]),
            Self::Wide(own) => size_of_val(&own.units[..]),
            Self::Truths(truths) => truths.len(),
            Self::Coded(_, values) | Self::Values(values) => size_of_val(&values[..]),
        }
    }

    /// The bytes of the texts of its `rows`, unless the size of a batch bounds them.
    pub(super) fn copied_bytes(&self, rows: usize) -> usize {
        let is_long = |value: &Value| value.heap_bytes() > SHORT_BYTES as usize;
        match self {
            Self::Constant(value) if is_long(value) => rows * value.heap_bytes(),
            Self::Coded(_, values) | Self::Values(values) if values.iter().any(is_long) => {
                (0..rows).map(|row| self.get(row).heap_bytes()).sum()
            }
            _ => 0,
        }
    }

    /// The same values, none of which is still [stored](Self::Stored).
    pub(crate) fn loaded(&self) -> &Self {
        let Self::Stored(Stored { column, rows, values }) = self else { return self };
        values
            .get_or_init(|| Box::new(Self::of_cells(column, rows.as_deref(), |cell| cell.value())))
    }

    /// Whether each of its `rows` is null or invalid. With `None`, none is.
    pub fn nulls(&self, rows: usize) -> Option<Cow<'_, [bool]>> {
        match self {
            Self::Integers(Integers { nulls, .. }) | Self::Wide(Wide { nulls, .. }) => {
                nulls.as_deref().map(Cow::from)
            }
            Self::Stored(stored) => match stored.column.spellings() {
                Some(spellings) => spellings.nulls(stored.rows.as_deref()).map(Cow::from),
                None => Some(
                    (0..rows)
                        .map(|row| stored.text(row).is_none() && self.get(row).is_null())
                        .collect(),
                ),
            },
            Self::Constant(value) if !value.is_null() => None,
            Self::Coded(_, values) if !values.iter().any(Value::is_null) => None,
            _ => Some((0..rows).map(|row| self.get(row).is_null()).collect()),
        }
    }

    /// Whether its form rules out [nanoseconds](Value::dropped_nanos).
    pub(crate) fn has_whole_micros(&self) -> bool {
        match self {
            Self::Stored(stored) if let Column::Times(times) = &*stored.column => {
                !times.has_nanos()
            }
            Self::Stored(stored) => stored.column.spellings().is_some(),
            _ => matches!(self, Self::Integers(_) | Self::Wide(_)),
        }
    }

    /// Appends the value of a row to the key of a group.
    #[inline]
    pub(crate) fn push_key(&self, row: usize, out: &mut Vec<u8>) {
        if let Self::Stored(stored) = self {
            if let Some(text) = stored.text(row) {
                return tuple::push_text(text, out);
            }
            // A null is kept as zero.
            if let Column::Uuids(column) = &*stored.column
                && let number @ 1.. = column.uuids[stored.row(row)]
            {
                return tuple::push_text(&uuid::text(number), out);
            }
        }
        tuple::push_key(&self.get(row), tuple::Direction::default(), out);
    }

    /// A function of the cells of ascending `rows`, or of all rows. Where cells repeat, it runs once for each different one.
    pub fn of_cells(
        column: &Column,
        rows: Option<&[u16]>,
        mut read: impl FnMut(Cell<'_>) -> Value,
    ) -> Self {
        let mut buffer = Vec::new();
        let mut read_row =
            |at: usize| read(column.cell(rows.map_or(at, |rows| rows[at].into()), &mut buffer));
        let count = rows.map_or(column.count(), <[u16]>::len);
        match column {
            Column::Dictionary { entries, .. } if entries.count() == 1 => {
                Self::Constant(read(entries.get(0)))
            }
            Column::Dictionary { codes, entries }
                if rows.is_none()
                    || (entries.count() < count && column.traits().longest <= SHORT_BYTES) =>
            {
                Self::Coded(codes.map(rows, |code| code as u16), entries.iter().map(read).collect())
            }
            Column::Integers(own) | Column::Quoted(own)
                if own.spellings.are_equal()
                    && let Some((codes, firsts)) = Integers::of(own, rows).coded() =>
            {
                Self::Coded(codes, firsts.into_iter().map(read_row).collect())
            }
            Column::Keys(keys) => Self::Values(keys.cells(rows).iter().map(read).collect()),
            _ => Self::Values((0..count).map(&mut read_row).collect()),
        }
    }

    /// The value of a row.
    #[inline]
    pub fn get(&self, row: usize) -> Cow<'_, Value> {
        use std::borrow::Cow::{Borrowed, Owned};
        match self {
            Self::Constant(value) => Borrowed(value),
            Self::Coded(codes, values) => Borrowed(&values[usize::from(codes[row])]),
            Self::Values(values) => Borrowed(&values[row]),
            Self::Integers(integers) => {
                Owned(integers.get(row).map_or(Value::Null, |value| integers.meaning.value(value)))
            }
            Self::Wide(wide) => Owned(
                wide.get(row)
                    .map_or(Value::Null, |units| Value::Number(Exact::new(units, wide.scale))),
            ),
            Self::Stored(stored) => {
                Owned(stored.column.cell(stored.row(row), &mut Vec::new()).value())
            }
            Self::Truths(truths) => Owned(match truths[row] {
                truth::NULL => Value::Null,
                truth::INVALID => Value::Invalid,
                known => Value::Bool(known == truth::TRUE),
            }),
        }
    }

    /// The values as conditions.
    pub(crate) fn truths(&self, rows: usize) -> Cow<'_, [u8]> {
        match self {
            Self::Truths(truths) => truths.into(),
            Self::Constant(value) => vec![truth_of(value); rows].into(),
            Self::Coded(codes, values) => {
                let truths: Vec<u8> = values.iter().map(truth_of).collect();
                codes.iter().map(|code| truths[usize::from(*code)]).collect()
            }
            Self::Integers(Integers {
                meaning: Meaning::Scaled(0),
                bounds: (0.., ..=1),
                nulls: None,
                values,
            }) => values.iter().map(|bit| truth::of(*bit == 1)).collect(),
            _ => (0..rows).map(|row| truth_of(&self.get(row))).collect(),
        }
    }

    /// How many of its `rows` are invalid.
    pub(crate) fn invalid(&self, rows: usize) -> u64 {
        match self {
            Self::Integers(_) | Self::Wide(_) | Self::Stored(_) => 0,
            Self::Truths(truths) => memchr::memchr_iter(truth::INVALID, truths).count() as u64,
            Self::Constant(value) if *value != Value::Invalid => 0,
            Self::Coded(_, values) if !values.contains(&Value::Invalid) => 0,
            _ => (0..rows).filter(|row| matches!(*self.get(*row), Value::Invalid)).count() as u64,
        }
    }
}
