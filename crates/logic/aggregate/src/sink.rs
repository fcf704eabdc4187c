//! Gives the rows of a batch to the accumulators of their groups.

use crate::layout::{Layout, ROWS};
use crate::number::{Number, PLACES, ordinal};
use crate::{AggregateError, Digest, Partial, Query, Result, distinct};
use isotherm_plan::batch::Meaning;
use isotherm_plan::expr::{Integers, Vector, Wide};
use isotherm_plan::sink::{Accumulator, Assignment, Function};
use isotherm_plan::value::{Exact, Value};

/// The sum of a batch of units below this has 128 bits.
const UNITS_END: u128 = 1 << 110;

/// The numbers of a batch that were read one by one.
pub(crate) struct Numbers {
    is_float: bool,
    /// One for each row if the query reads decimals.
    decimals: Vec<Option<Exact>>,
    /// One for each row if the query reads doubles, with NaN for none.
    floats: Vec<f64>,
    /// The rows that count as skipped.
    skipped: Vec<usize>,
}

impl Numbers {
    pub fn with_capacity(layout: &Layout, rows: usize) -> Self {
        let (decimals, floats) = if layout.is_float { (0, rows) } else { (rows, 0) };
        let (decimals, floats) = (Vec::with_capacity(decimals), Vec::with_capacity(floats));
        Self { is_float: layout.is_float, decimals, floats, skipped: Vec::new() }
    }

    /// Appends the number of the next `row`.
    #[inline(always)]
    pub fn push(&mut self, row: usize, number: Option<Number>) {
        match number {
            Some(Number::Decimal(decimal)) => self.decimals.push(Some(decimal)),
            Some(Number::Float(float)) => self.floats.push(float),
            _ => {
                self.skip(row);
                if self.is_float { self.floats.push(f64::NAN) } else { self.decimals.push(None) }
            }
        }
    }

    pub fn skip(&mut self, row: usize) {
        self.skipped.push(row);
    }
}

/// Removes the values of the null rows. It has no branch, because nulls are hard to predict.
fn remove_nulls<T: Copy>(values: &mut Vec<T>, nulls: &[bool]) {
    let mut kept = 0;
    for (row, is_null) in nulls.iter().enumerate() {
        values[kept] = values[row];
        kept += usize::from(!is_null);
    }
    values.truncate(kept);
}

/// The groups of the rows of one batch.
pub(crate) struct Sink<'p> {
    partial: &'p mut Partial,
    query: &'p Query,
    rows: Assignment,
}

impl<'p> Sink<'p> {
    /// Counts each row in its group.
    pub fn new(partial: &'p mut Partial, query: &'p Query, groups: Vec<u32>) -> Result<Self> {
        let rows = partial.groups.assign(groups);
        let mut sink = Self { partial, query, rows };
        sink.add(ROWS, Function::Count, &Vector::Constant(Value::Bool(true)))?;
        Ok(sink)
    }

    fn add(&mut self, at: usize, function: Function, values: &Vector) -> Result<()> {
        self.partial.groups.add(at, function, &self.rows, values).map_err(AggregateError::of_groups)
    }

    /// Changes the accumulator `at` of the group of a row.
    #[inline]
    fn change(
        &mut self,
        at: usize,
        row: usize,
        change: impl FnOnce(&mut Accumulator),
    ) -> Result<()> {
        let changed = self.partial.groups.change(at, self.rows.groups()[row], |state| {
            change(state);
            Ok(())
        });
        changed.map_err(AggregateError::of_groups)
    }

    pub fn add_digests(&mut self, digest_of: impl Fn(usize) -> Digest) -> Result<()> {
        self.rows.groups().iter().enumerate().try_for_each(|(row, group)| {
            let state = Accumulator::Digest(digest_of(row).0);
            self.partial.add_state(*group, self.query.layout.digest, state, self.query)
        })
    }

    /// Gives `distinct`, if the query has it, the `part` of a row, and the number that was read from it.
    #[inline(always)]
    pub fn add_distinct(&mut self, row: usize, number: Option<&Number>, part: &[u8]) -> Result<()> {
        let query = self.query;
        let Some(at) = query.layout.distinct else { return Ok(()) };
        self.change(at, row, |state| {
            if let Accumulator::Empty = state {
                *state = Accumulator::Distinct(Box::default());
            }
            if let Accumulator::Distinct(sketch) = state {
                distinct::add(sketch, number, &query.source, part);
            }
        })
    }

    fn skip(&mut self, rows: impl Iterator<Item = usize>) -> Result<()> {
        let groups = Vec::from_iter(rows.map(|row| self.rows.groups()[row]));
        let Some(at) = self.query.layout.skipped.filter(|_| !groups.is_empty()) else {
            return Ok(());
        };
        let (rows, each) =
            (self.partial.groups.assign(groups), Vector::Constant(Value::Bool(true)));
        self.partial
            .groups
            .add(at, Function::Count, &rows, &each)
            .map_err(AggregateError::of_groups)
    }

    fn add_vector(&mut self, decimals: &Vector) -> Result<()> {
        let query = self.query;
        query.layout.of_decimals().try_for_each(|(at, function)| self.add(at, function, decimals))
    }

    /// Adds the decimals of a packed column, and counts its nulls as skipped.
    pub fn add_packed(mut self, mut decimals: Vector) -> Result<()> {
        // The nulls are removed once, because the loops of all functions are quicker without them.
        let nulls = match &mut decimals {
            Vector::Integers(Integers { values, nulls, .. }) => {
                nulls.take().inspect(|nulls| remove_nulls(values, nulls))
            }
            Vector::Wide(Wide { units, nulls, .. }) => {
                nulls.take().inspect(|nulls| remove_nulls(units, nulls))
            }
            _ => unreachable!("packed numbers are integers or wide"),
        };
        if let Some(nulls) = nulls {
            self.skip((0..nulls.len()).filter(|row| nulls[*row]))?;
            let mut groups = self.rows.groups().to_vec();
            remove_nulls(&mut groups, &nulls);
            self.rows = self.partial.groups.assign(groups);
        }
        self.add_vector(&decimals)
    }

    pub fn add_numbers(&mut self, numbers: Numbers) -> Result<()> {
        self.skip(numbers.skipped.into_iter())?;
        match numbers.is_float {
            _ if !self.query.layout.has_numbers() => Ok(()),
            true => self.add_floats(&numbers.floats),
            false => self.add_decimals(&numbers.decimals),
        }
    }

    /// Brings the usual decimals to one scale for the typed loops, and adds the others one by one.
    fn add_decimals(&mut self, decimals: &[Option<Exact>]) -> Result<()> {
        let scales = decimals.iter().flatten().filter_map(Exact::small).map(|(_, scale)| scale);
        let scale = scales.filter(|scale| *scale <= PLACES).max().unwrap_or(0);
        let (mut units, mut nulls) = (vec![0; decimals.len()], None);
        for (row, decimal) in decimals.iter().enumerate() {
            let usual = decimal.as_ref().and_then(|decimal| decimal.small_units(scale));
            if let Some(usual) = usual.filter(|units| units.unsigned_abs() < UNITS_END) {
                units[row] = usual;
                continue;
            }
            nulls.get_or_insert_with(|| vec![false; decimals.len()])[row] = true;
            let Some(decimal) = decimal else { continue };
            for (at, function) in self.query.layout.of_decimals() {
                let added = self.partial.groups.add_number(
                    at,
                    function,
                    self.rows.groups()[row],
                    decimal.clone(),
                );
                added.map_err(AggregateError::of_groups)?;
            }
        }
        self.add_vector(&Vector::Wide(Wide { units, scale, nulls }))
    }

    fn add_floats(&mut self, floats: &[f64]) -> Result<()> {
        let query = self.query;
        let layout = &query.layout;
        if let Some(at) = layout.sums {
            let added = self.partial.groups.add_floats(at, layout.has_squares, &self.rows, floats);
            added.map_err(AggregateError::of_groups)?;
        }
        if layout.bounds != [None; 2] {
            let has_nulls = floats.iter().any(|float| float.is_nan());
            let ordinals = Vector::Integers(Integers {
                meaning: Meaning::Scaled(0),
                values: floats.iter().copied().map(ordinal).collect(),
                bounds: (i64::MIN, i64::MAX),
                nulls: has_nulls.then(|| floats.iter().map(|float| float.is_nan()).collect()),
            });
            for at in layout.bounds.into_iter().flatten() {
                self.add(at, layout.states[at], &ordinals)?;
            }
        }
        let Some(at) = layout.quantiles else { return Ok(()) };
        for (row, float) in floats.iter().enumerate().filter(|(_, float)| !float.is_nan()) {
            self.change(at, row, |state| {
                if let Accumulator::Empty = state {
                    *state = Accumulator::Quantiles(Box::default());
                }
                if let Accumulator::Quantiles(sketch) = state {
                    sketch.add(*float);
                }
            })?;
        }
        Ok(())
    }
}
