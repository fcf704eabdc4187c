//! Folding rows into a partial.

use crate::input::Flaw;
use crate::number::Number;
use crate::numbers::Needs;
use crate::reader::{Reader, decimal_places};
use crate::{AggregateError, Decimal, Digest, Partial, Query, Result, distinct};
use isotherm_plan::batch::{Batch, BatchBuilder, Cell, Column};
use isotherm_plan::expr::{Evaluation, Input, Integers};
use isotherm_plan::spelled::{CellGroups, bare_number};
use isotherm_types::{Timestamp, ValueKind};

/// Neighbours of one group are added at once if there are so many on average.
const RUN_MIN: usize = 8;

/// Whether a cell has a value, but no `number` that can be added. As in SQL, empty text stands for a missing number.
#[inline]
pub(crate) fn is_unusable(cell: Cell<'_>, number: Option<&Number>) -> bool {
    !number.is_some_and(Number::is_summable)
        && !matches!(cell, Cell::Missing | Cell::Json(b"null"))
        && !cell.is_empty_text()
}

/// Folds rows into a [`Partial`], one after the other. After an error it is of no use.
pub struct Fold<'q> {
    query: &'q Query,
    needs: Needs,
    pub(crate) partial: Partial,
    /// The positions of the groups of cells, so that each name is computed once.
    pub(crate) known: Option<Box<CellGroups>>,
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
            known: None,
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
        // The builder has kept the limits of a part, and measuring its keys again would slow a scan down.
        let added = if batch.rows > 0 { self.add_part(&batch, 0..batch.rows) } else { Ok(()) };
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
        if lowered.shape.is_some() {
            rows.filter(lowered.shape).map_err(AggregateError::of_plan)?;
        }
        self.note_fields(batch, &rows);
        let undecided = rows.filter(lowered.condition).map_err(AggregateError::of_plan)?;
        if let Some(row) = undecided.first() {
            let error = lowered.comparisons.iter().find_map(|own| own.error(batch, (*row).into()));
            return Err(error.expect("only a comparison makes a condition invalid"));
        }
        let groups = match &lowered.group {
            _ if rows.rows() == 0 => return Ok(()),
            Some(reader) => self.groups(reader, batch, &rows)?,
            None => vec![self.group(None)?; rows.rows()],
        };
        if self.needs.digest.is_some() {
            groups.iter().enumerate().for_each(|(at, group)| {
                self.partial.groups[*group as usize].digest.merge(self.digests[rows.row(at)])
            });
        }
        let Some(reader) = &lowered.value else {
            match &mut self.partial.groups[..] {
                [only] => only.rows += groups.len() as u64,
                all => groups.iter().for_each(|group| all[*group as usize].rows += 1),
            }
            return Ok(());
        };
        let (source, Needs { distinct, squares, quantiles, .. }) = (&self.query.source, self.needs);
        let is_plain = !(distinct || squares || quantiles || self.query.needs_integers);
        let (column, is_direct) = (&*batch.columns[reader.column], reader.is_direct(batch));
        if let Column::Integers(column) | Column::Quoted(column) = column
            && is_plain
            && is_direct
            && let Some(places) = decimal_places(column, source)
        {
            self.add_integers(&groups, &Integers::of(column, rows.selection()), places);
            return Ok(());
        }
        let mut buffer = Vec::new();
        for (at, group) in groups.into_iter().enumerate() {
            let (row, group) = (rows.row(at), group as usize);
            match bare_number(column, row)
                .filter(|_| is_direct && !distinct)
                .and_then(|units| source.number_of_units(units))
            {
                Some(Number::Decimal(value)) if is_plain => {
                    self.partial.groups[group].add_plain(Some(value))
                }
                number @ Some(_) => self.accumulate(group, number, None)?,
                None => {
                    let error = |flaw| reader.error(batch, row, flaw);
                    let cell = reader.cell(batch, row, &mut buffer).map_err(error)?;
                    let number = cell.bytes().and_then(|part| source.number(part));
                    if self.needs.numbers
                        && !reader.input.is_tried
                        && is_unusable(cell, number.as_ref())
                    {
                        return Err(error(Flaw::IsNot(source.wanted(number.as_ref()))));
                    }
                    self.accumulate(group, number, cell.bytes())?;
                }
            }
        }
        Ok(())
    }

    /// Notes the fields of the selected rows. Usually the first row has all, and later batches are not searched.
    fn note_fields(&mut self, batch: &Batch, rows: &Evaluation<'_>) {
        let is_visible = |row: &usize| batch.hidden.binary_search(&(*row as u16)).is_err();
        let visible = || (0..rows.rows()).map(|at| rows.row(at)).filter(is_visible);
        if visible().next().is_some() {
            let mut buffer = Vec::new();
            self.partial.found.note_rows(self.query, |_, column| {
                let column = &batch.columns[column];
                !column.is_missing()
                    && visible().any(|row| column.cell(row, &mut buffer) != Cell::Missing)
            });
        }
    }

    /// Only for counts, sums and extremes.
    fn add_integers(&mut self, groups: &[u32], integers: &Integers, places: u32) {
        let (unit, all) = (10_i64.pow(18 - places), &mut self.partial.groups[..]);
        let decimal = |units: i64| Decimal(i128::from(units).wrapping_mul(unit.into()));
        let changes = groups.iter().zip(&groups[1..]).filter(|(a, b)| a != b).count();
        if integers.nulls.is_some() || changes * RUN_MIN > groups.len() {
            for (row, group) in groups.iter().enumerate() {
                all[*group as usize].add_plain(integers.get(row).map(decimal));
            }
            return;
        }
        let mut rows = 0..0;
        for run in groups.chunk_by(|a, b| changes == 0 || a == b) {
            rows = rows.end..rows.end + run.len();
            let (group, values) = (&mut all[run[0] as usize], &integers.values[rows.clone()]);
            if group.numbers.as_mut().is_some_and(|numbers| numbers.add_multiples(values, unit)) {
                group.rows += run.len() as u64;
            } else {
                values.iter().for_each(|units| group.add_plain(Some(decimal(*units))));
            }
        }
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
            let is_unfit = matches!(number, Some(Number::Decimal(own)) if query.needs_integers && !own.is_bigint());
            group.skipped += u64::from(is_unfit);
        }
        if let (Some(distinct), Some(part)) = (&mut group.distinct, part) {
            let before = distinct.size_bytes();
            distinct::add(distinct, number.as_ref(), &query.source, part);
            grown += distinct.size_bytes().saturating_sub(before);
        }
        if grown > 0 {
            self.partial.grew(grown)?;
        }
        Ok(())
    }

    fn groups(
        &mut self,
        reader: &Reader,
        batch: &Batch,
        rows: &Evaluation<'_>,
    ) -> Result<Vec<u32>> {
        let (query, column) = (self.query, &*batch.columns[reader.column]);
        if let Column::Keys(keys) = column {
            return keys
                .cells(rows.selection())
                .iter()
                .map(|key| self.group(query.group_name(key).as_deref()))
                .collect();
        }
        // Keys never repeat, and a single row does not pay for the tables.
        if rows.rows() == 1 || !reader.input.place.is_field() || !reader.is_direct(batch) {
            let mut buffer = Vec::new();
            let of_row = |at| {
                let row = rows.row(at);
                let cell = reader.cell(batch, row, &mut buffer);
                let cell = cell.map_err(|flaw| reader.error(batch, row, flaw))?;
                self.group(query.group_name(cell).as_deref())
            };
            return (0..rows.rows()).map(of_row).collect();
        }
        let (mut known, mut last) = (self.known.take().unwrap_or_default(), Ok(0));
        let group_of = |cell: Cell<'_>| {
            if last.is_ok() {
                last = self.group(query.group_name(cell).as_deref());
            }
            *last.as_ref().unwrap_or(&0)
        };
        let groups = known.find(column, rows.selection(), group_of);
        // After an error it has learned wrong groups, and is dropped.
        last?;
        self.known = Some(known);
        groups.map_err(AggregateError::of_plan)
    }

    #[inline]
    fn group(&mut self, name: Option<&[u8]>) -> Result<u32> {
        if let Some(last) = self.last
            && self.partial.groups[last].name.as_deref() == name
        {
            return Ok(last as u32);
        }
        let at = self.partial.find(name, self.needs, self.query.groups_max)?;
        self.last = Some(at);
        Ok(at as u32)
    }

    /// Returns the partial of all added rows.
    pub fn finish(self) -> Partial {
        self.partial
    }
}
