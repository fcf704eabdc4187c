//! Folding rows into a partial.

use crate::lowered::{decimal_places, part_of};
use crate::number::Number;
use crate::numbers::Needs;
use crate::{AggregateError, Decimal, Digest, Partial, Query, Result, distinct};
use isotherm_plan::batch::{Batch, BatchBuilder, Column};
use isotherm_plan::expr::{Evaluation, Input, Integers, Vector};
use isotherm_plan::value::Value;
use isotherm_types::{Timestamp, ValueKind};

/// Folds rows into a [`Partial`], one after the other.
pub struct Fold<'q> {
    query: &'q Query,
    needs: Needs,
    pub(crate) partial: Partial,
    /// Position of the previous row's group, which neighbours often share.
    last: Option<usize>,
    /// The rows that are not evaluated yet, and their digests if the query has that function.
    pending: BatchBuilder,
    digests: Vec<Digest>,
    buffer: Vec<u8>,
}

impl<'q> Fold<'q> {
    /// Creates a fold without rows.
    pub fn new(query: &'q Query) -> Self {
        let (needs, pending) = (
            Needs::of(query),
            BatchBuilder::new(&query.lowered.fields, query.lowered.program.weight()),
        );
        Self {
            query,
            needs,
            partial: Partial::new(),
            last: None,
            pending,
            digests: Vec::new(),
            buffer: Vec::new(),
        }
    }

    /// Adds a row.
    #[inline]
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> Result<()> {
        self.add_expiring(key, value, None)
    }

    /// Adds a row that may have a deadline, which only a digest depends on.
    #[inline]
    pub fn add_expiring(
        &mut self,
        key: &[u8],
        value: &[u8],
        expires_at: Option<Timestamp>,
    ) -> Result<()> {
        self.add_typed(key, value, ValueKind::String, expires_at)
    }

    /// Adds a row of any type.
    #[inline]
    pub fn add_typed(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires_at: Option<Timestamp>,
    ) -> Result<()> {
        // A batch of one row, because `finish` cannot return an error.
        self.push(key, value, kind, expires_at)?;
        self.flush()
    }

    /// Adds a row to the next batch. It counts only after [`Self::flush`].
    #[doc(hidden)]
    #[inline]
    pub fn push(
        &mut self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires_at: Option<Timestamp>,
    ) -> Result<()> {
        if let Some(skipped) = self.needs.digest {
            let mut digest = Digest::default();
            digest.add_typed(
                key.get(skipped as usize..).unwrap_or_default(),
                value,
                kind,
                expires_at,
                &mut self.buffer,
            );
            self.digests.push(digest);
        }
        if self.pending.push(key, value, kind).map_err(AggregateError::of_plan)? {
            self.flush()
        } else {
            Ok(())
        }
    }

    /// Evaluates the pushed rows.
    #[doc(hidden)]
    pub fn flush(&mut self) -> Result<()> {
        let batch = self.pending.take();
        let added = self.add_batch(&batch);
        self.digests.clear();
        added
    }

    pub(crate) fn add_batch(&mut self, batch: &Batch) -> Result<()> {
        batch
            .parts(self.query.lowered.program.weight())
            .try_for_each(|part| self.add_part(batch, part))
    }

    fn add_part(&mut self, batch: &Batch, part: std::ops::Range<usize>) -> Result<()> {
        let lowered = &self.query.lowered;
        let mut rows = Evaluation::new(&lowered.program, Input::Batch(batch), part);
        rows.filter(lowered.condition).map_err(AggregateError::of_plan)?;
        let groups = match lowered.group {
            _ if rows.rows() == 0 => return Ok(()),
            Some(id) => {
                self.groups(&*rows.vector(id).map_err(AggregateError::of_plan)?, rows.rows())?
            }
            None => vec![self.group(&Value::Null)?; rows.rows()],
        };
        if self.needs.digest.is_some() {
            groups.iter().enumerate().for_each(|(at, group)| {
                self.partial.groups[*group].digest.merge(self.digests[rows.row(at)])
            });
        }
        let Some(column) = lowered.value.map(|at| &*batch.columns[at]) else {
            groups.iter().for_each(|group| self.partial.groups[*group].rows += 1);
            return Ok(());
        };
        if let Column::Integers(column) = column
            && !self.needs.distinct
            && let Some(places) = decimal_places(column, &self.query.values.source)
        {
            return self.add_integers(&groups, &Integers::of(column, rows.selection()), places);
        }
        let mut buffer = Vec::new();
        groups.into_iter().enumerate().try_for_each(|(at, group)| {
            let part = part_of(column.cell(rows.row(at), &mut buffer));
            self.accumulate(group, part.and_then(|part| self.query.number(part)), part)
        })
    }

    /// Neighbours of one group are added at once.
    fn add_integers(&mut self, groups: &[usize], integers: &Integers, places: u32) -> Result<()> {
        let (unit, mut rows) = (10_i64.pow(18 - places), 0..0);
        for run in groups.chunk_by(usize::eq) {
            rows = rows.end..rows.end + run.len();
            let group = &mut self.partial.groups[run[0]];
            if integers.nulls.is_none()
                && group.numbers.as_mut().is_some_and(|numbers| {
                    numbers.add_multiples(&integers.values[rows.clone()], unit)
                })
            {
                group.rows += run.len() as u64;
                continue;
            }
            let decimal =
                |units: i64| Number::Decimal(Decimal(i128::from(units) * i128::from(unit)));
            rows.clone().try_for_each(|row| {
                self.accumulate(run[0], integers.get(row).map(decimal), None)
            })?;
        }
        Ok(())
    }

    /// Adds a row to a group. Only `distinct` needs the `part` that the number was read from.
    #[inline(always)]
    fn accumulate(
        &mut self,
        group: usize,
        number: Option<Number>,
        part: Option<&[u8]>,
    ) -> Result<()> {
        let (query, group) = (self.query, &mut self.partial.groups[group]);
        group.rows += 1;
        let mut grown = 0;
        if let Some(numbers) = &mut group.numbers {
            match number.as_ref().and_then(|number| numbers.add(number)) {
                Some(more) => grown = more,
                None => group.skipped += 1,
            }
        }
        if let (Some(distinct), Some(part)) = (&mut group.distinct, part) {
            let before = distinct.size_bytes();
            distinct::add(distinct, number.as_ref(), &query.values.source, part, query.rules);
            grown += distinct.size_bytes().saturating_sub(before);
        }
        if grown > 0 {
            self.partial.grew(grown)?;
        }
        Ok(())
    }

    fn groups(&mut self, names: &Vector, rows: usize) -> Result<Vec<usize>> {
        let Vector::Coded(codes, names) = names else {
            return (0..rows).map(|row| self.group(&names.get(row))).collect();
        };
        let mut known = vec![None; names.len()];
        let of_code = |code: usize| match known[code] {
            Some(group) => Ok(group),
            None => self.group(&names[code]).inspect(|group| known[code] = Some(*group)),
        };
        codes.iter().map(|code| usize::from(*code)).map(of_code).collect()
    }

    #[inline]
    fn group(&mut self, name: &Value) -> Result<usize> {
        let name = if let Value::Text(name) = name { Some(&name[..]) } else { None };
        if let Some(last) = self.last
            && self.partial.groups[last].name.as_deref() == name
        {
            return Ok(last);
        }
        let at = self.partial.find(name, self.needs, self.query.groups_max)?;
        self.last = Some(at);
        Ok(at)
    }

    /// Returns the partial of all added rows.
    pub fn finish(self) -> Partial {
        self.partial
    }
}
