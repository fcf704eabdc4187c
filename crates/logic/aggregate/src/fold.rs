//! Folding rows into a partial.

use crate::group::name_of;
use crate::input::Flaw;
use crate::number::{Number, fixed, is_bigint};
use crate::reader::{Reader, decimal_places};
use crate::sink::{Numbers, Sink};
use crate::{AggregateError, Digest, Partial, Query, Result, ValueSource};
use isotherm_plan::batch::{Batch, BatchBuilder, Cell, Column};
use isotherm_plan::expr::{Evaluation, Input};
use isotherm_plan::spelled::{self, CellGroups, bare_number};
use isotherm_types::{Timestamp, ValueKind};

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
    pub(crate) partial: Partial,
    /// The positions of the groups of cells, so that each name is computed once.
    pub(crate) known: Option<Box<CellGroups>>,
    /// The previous row's group, which neighbours often share.
    last: Option<u32>,
    /// The rows that are not evaluated yet, and their digests if the query has that function.
    pending: BatchBuilder,
    digests: Vec<Digest>,
    buffer: Vec<u8>,
}

impl<'q> Fold<'q> {
    /// Creates a fold without rows.
    pub fn new(query: &'q Query) -> Self {
        let pending = BatchBuilder::new(&query.lowered.fields, query.lowered.program.weight());
        Self {
            query,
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
        if self.query.layout.digest.is_some() {
            let mut digest = Digest::default();
            digest.add_typed(
                key.get(self.query.layout.digest_skips..).unwrap_or_default(),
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
        let (query, layout) = (self.query, &self.query.layout);
        let mut sink = Sink::new(&mut self.partial, query, groups)?;
        if layout.digest.is_some() {
            sink.add_digests(|at| self.digests[rows.row(at)])?;
        }
        let Some(reader) = &lowered.value else { return Ok(()) };
        let (source, column) = (&query.source, &*batch.columns[reader.column]);
        let is_direct = reader.is_direct(batch);
        let spells_decimals = match column {
            Column::Integers(own) | Column::Quoted(own) => decimal_places(own, source).is_some(),
            // Quantiles need doubles, which are quicker to make at the scale of each number than at that of its column.
            _ => {
                layout.quantiles.is_none()
                    && matches!(source, ValueSource::Text | ValueSource::Json(..))
            }
        };
        if is_direct
            && spells_decimals
            && layout.distinct.is_none()
            && !query.needs_integers
            && let Some(decimals) = spelled::numbers(column, rows.selection())
        {
            return sink.add_packed(decimals);
        }
        let (mut numbers, mut buffer) = (Numbers::with_capacity(layout, rows.rows()), Vec::new());
        for at in 0..rows.rows() {
            let row = rows.row(at);
            let packed = bare_number(column, row).filter(|_| is_direct);
            let mut number = packed.and_then(|units| source.number_of_units(units));
            if number.is_some() {
                // `distinct` reads the text only of a string, or of what is no number.
                sink.add_distinct(at, number.as_ref(), b"")?;
            } else {
                let error = |flaw| reader.error(batch, row, flaw);
                let cell = reader.cell(batch, row, &mut buffer).map_err(error)?;
                number = cell.bytes().and_then(|part| source.number(part));
                if layout.has_numbers()
                    && !reader.input.is_tried
                    && is_unusable(cell, number.as_ref())
                {
                    return Err(error(Flaw::IsNot(source.wanted(number.as_ref()))));
                }
                if let Some(part) = cell.bytes() {
                    sink.add_distinct(at, number.as_ref(), part)?;
                }
            }
            if query.needs_integers
                && let Some(Number::Decimal(decimal)) = &number
                && fixed(decimal).is_some_and(|units| !is_bigint(units))
            {
                numbers.skip(at);
            }
            if layout.has_numbers() {
                numbers.push(at, number);
            }
        }
        sink.add_numbers(numbers)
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

    #[inline(always)]
    fn group(&mut self, name: Option<&[u8]>) -> Result<u32> {
        if let Some(last) = self.last
            && name_of(self.partial.groups.key(last)) == name
        {
            return Ok(last);
        }
        let group = self.partial.find(name, self.query, &mut self.buffer)?;
        self.last = Some(group);
        Ok(group)
    }

    /// Returns the partial of all added rows.
    pub fn finish(self) -> Partial {
        self.partial
    }
}
