//! One comparison of a condition, for the rows of a batch.

use crate::input::{Flaw, Place};
use crate::number::{Number, PLACES};
use crate::reader::{Reader, decimal_places};
use crate::scalar::{Incomparable, Manner, Scalar};
use crate::{AggregateError, ValueSource};
use isotherm_plan::batch::{Batch, Cell, Column, Meaning};
use isotherm_plan::expr::{Comparison, ExternalFunction, Vector, compare_column};
use isotherm_plan::spelled;
use isotherm_plan::value::Value;
use std::borrow::Cow;
use std::cmp::Ordering;

/// Its result is invalid for a row that cannot be compared. That is an error unless the rest of the condition decides.
#[derive(Debug)]
pub(crate) struct Compare {
    comparison: Comparison,
    manner: Manner,
    sides: [Side; 2],
    /// A side has `try:`, so sides that cannot be compared make it false.
    is_tried: bool,
}

#[derive(Debug)]
pub(crate) enum Side {
    Literal(Scalar<'static>),
    /// With what reads its numbers.
    Column(Reader, ValueSource),
}

/// The side that has a flaw.
type Flawed<'c> = (&'c Reader, Flaw);

impl Side {
    fn reader(&self) -> Option<&Reader> {
        if let Self::Column(reader, _) = self { Some(reader) } else { None }
    }

    fn scalar<'c: 'a, 'a>(
        &'c self,
        batch: &'a Batch,
        row: usize,
        buffer: &'a mut Vec<u8>,
    ) -> Result<Option<Cow<'a, Scalar<'a>>>, Flawed<'c>> {
        match self {
            Self::Literal(literal) => Ok(Some(Cow::Borrowed(literal))),
            Self::Column(reader, source) => {
                let cell = reader.cell(batch, row, buffer).map_err(|flaw| (reader, flaw))?;
                Ok(scalar(cell, reader, source).map(Cow::Owned))
            }
        }
    }
}

fn scalar<'c>(cell: Cell<'c>, reader: &Reader, source: &ValueSource) -> Option<Scalar<'c>> {
    match reader.input.place {
        Place::Key => Some(Scalar::Bytes(cell.bytes()?.into())),
        _ => Scalar::of_cell(cell, source),
    }
}

impl Compare {
    pub fn new(comparison: Comparison, sides: [Side; 2]) -> Self {
        let manner = Manner {
            is_equality: matches!(comparison, Comparison::Equal | Comparison::NotEqual),
            has_literal: sides[1].reader().is_none(),
        };
        let is_tried = sides.iter().filter_map(Side::reader).any(|own| own.input.is_tried);
        Self { comparison, manner, sides, is_tried }
    }

    fn order(
        &self,
        left: Option<&Scalar<'_>>,
        right: Option<&Scalar<'_>>,
    ) -> Result<Option<Ordering>, Incomparable> {
        let Some((left, right)) = left.zip(right) else { return Ok(None) };
        let order = left.compare(right, self.manner);
        if self.is_tried { order.or(Ok(None)) } else { order }
    }

    fn truth<E>(&self, order: Result<Option<Ordering>, E>) -> Value {
        order.map_or(Value::Invalid, |order| {
            Value::Bool(order.is_some_and(|order| self.comparison.holds(order)))
        })
    }

    fn order_in_row(
        &self,
        batch: &Batch,
        row: usize,
        [left, right]: &mut [Vec<u8>; 2],
    ) -> Result<Option<Ordering>, Flawed<'_>> {
        let left = self.sides[0].scalar(batch, row, left)?;
        let right = self.sides[1].scalar(batch, row, right)?;
        self.order(left.as_deref(), right.as_deref()).map_err(|Incomparable| {
            let reader = self.sides[0].reader().expect("the parser compares two literals");
            (reader, Flaw::Incomparable(right.as_deref().map_or("null", Scalar::described)))
        })
    }

    /// Why it is invalid for a row, if it is.
    pub fn error(&self, batch: &Batch, row: usize) -> Option<AggregateError> {
        let (reader, flaw) = self.order_in_row(batch, row, &mut Default::default()).err()?;
        Some(reader.error(batch, row, flaw))
    }

    /// Spells only a few cells of a packed column, where they are in the same order as its values.
    fn by_order(
        &self,
        (column, rows): (&Column, Option<&[u16]>),
        (reader, source): (&Reader, &ValueSource),
        literal: &Scalar<'_>,
    ) -> Option<Vector> {
        let integer = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<i64>().ok();
        // Integers in quotes are not in the order of their texts, but equal ones have the same text.
        let mut id = None;
        let is_in_order = match (column, literal) {
            (Column::Times(_) | Column::Uuids(_), Scalar::Text(_)) | (_, Scalar::Null) => true,
            (Column::Integers(own), Scalar::Text(_)) => own.meaning() == Meaning::DateText,
            (Column::Quoted(own), Scalar::Text(text))
                if self.manner.is_equality && own.meaning() == Meaning::Scaled(0) =>
            {
                id = integer(text).filter(|id| id.to_string().as_bytes() == &**text);
                id.is_some()
            }
            (_, Scalar::Number(..)) => !source.is_binary(),
            _ => false,
        };
        // Whether cells can be compared depends only on their spelling, and the loop asks for one cell of each.
        let has_invalid = std::cell::Cell::new(false);
        let order_of = |cell: Cell<'_>| {
            let own = scalar(cell, reader, source)?;
            if let Some(text) = own.text().filter(|_| id.is_some()) {
                return Some(integer(text).cmp(&id));
            }
            self.order(Some(&own), Some(literal)).inspect_err(|_| has_invalid.set(true)).ok()?
        };
        let truths = is_in_order.then(|| spelled::compare(column, rows, self.comparison, order_of));
        truths.flatten().filter(|_| !has_invalid.get())
    }

    /// Uses the typed loop of SQL where the rules agree.
    fn as_in_sql(
        &self,
        column: &Column,
        source: &ValueSource,
        literal: &Scalar<'_>,
    ) -> Option<Vector> {
        let Column::Integers(column) = column else { return None };
        let constant = match literal {
            _ if column.has_nulls() => return None,
            Scalar::Number(Number::Decimal(decimal), _)
                if decimal.small_units(PLACES).is_some() =>
            {
                decimal_places(column, source).map(|_| Value::Number(decimal.clone()))?
            }
            Scalar::Text(text) if column.meaning() == Meaning::DateText => Value::text(text),
            _ => return None,
        };
        compare_column(column, self.comparison, &constant)
    }
}

impl ExternalFunction for Compare {
    fn evaluate(&self, batch: &Batch, rows: Option<&[u16]>) -> Vector {
        if let [Side::Column(reader, source), Side::Literal(literal)] = &self.sides
            && reader.is_direct(batch)
        {
            let column = &*batch.columns[reader.column];
            let typed = if rows.is_none() { self.as_in_sql(column, source, literal) } else { None };
            let by_order = || {
                (batch.rows > 1)
                    .then(|| self.by_order((column, rows), (reader, source), literal))?
            };
            return typed.or_else(by_order).unwrap_or_else(|| {
                Vector::of_cells(column, rows, |cell| {
                    self.truth(self.order(scalar(cell, reader, source).as_ref(), Some(literal)))
                })
            });
        }
        let mut buffers = Default::default();
        let of_row = |at: usize| {
            let row = rows.map_or(at, |rows| rows[at].into());
            self.truth(self.order_in_row(batch, row, &mut buffers))
        };
        Vector::Values((0..rows.map_or(batch.rows, <[u16]>::len)).map(of_row).collect())
    }
}
