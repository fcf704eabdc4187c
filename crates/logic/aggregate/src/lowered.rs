//! A query as a program for the evaluator of plans.
//!
//! Its rules differ from those of SQL: a comparison is never null, and groups go by spelling. So comparisons (`compare.rs`) and
//! the names of groups are functions of this crate.

use crate::compare::{Compare, Side};
use crate::filter::{Node, Operand};
use crate::input::{Flaw, Input, Place};
use crate::{AggregateError, Function, Query, ValueSource};
use isotherm_plan::batch::{Batch, Cell, Field, IntegerColumn, Meaning};
use isotherm_plan::expr::{Expr, ExprId, External, Op, Program};
use isotherm_plan::value::Value;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub(crate) struct Lowered {
    pub fields: Vec<Field>,
    pub program: Program,
    /// Holds for the keys of a declared table. Other rows are not looked at.
    pub shape: Option<ExprId>,
    pub condition: Option<ExprId>,
    pub comparisons: Vec<Arc<Compare>>,
    pub group: Option<Reader>,
    /// What becomes numbers, if a function needs it.
    pub value: Option<Reader>,
    /// The fields that some row must have, with their columns. Nodes and clients name them by their positions here.
    pub required: Vec<(Input, usize)>,
}

/// Reads an input from batches.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    pub input: Input,
    pub column: usize,
    /// The column of [`Field::Broken`], if such a row is an error.
    broken: Option<usize>,
    /// The column of keys, if a row can be an error.
    keys: Option<usize>,
}

impl Reader {
    /// Whether it is certain that [`Self::cell`] is the stored cell in every row, so that loops may read the column.
    pub fn is_direct(&self, batch: &Batch) -> bool {
        let has_flaw = |like: Cell<'_>| {
            self.input.place.flaw(like, false).is_some()
                && batch.columns[self.column].has_variant(like)
        };
        let has_broken = |at: usize| batch.columns[at].has_variant(Cell::Plain(b""));
        ![Cell::Missing, Cell::Json(b""), Cell::Plain(b"")].into_iter().any(has_flaw)
            && !self.broken.is_some_and(has_broken)
    }

    /// The cell of a row. With `try:`, one that has a flaw is missing.
    #[inline]
    pub fn cell<'a>(
        &self,
        batch: &'a Batch,
        row: usize,
        buffer: &'a mut Vec<u8>,
    ) -> Result<Cell<'a>, Flaw> {
        let cell = batch.columns[self.column].cell(row, buffer);
        let is_broken = |at: usize| batch.columns[at].cell(row, &mut Vec::new()) != Cell::Missing;
        let is_broken = matches!(cell, Cell::Missing) && self.broken.is_some_and(is_broken);
        match self.input.place.flaw(cell, is_broken) {
            None => Ok(cell),
            Some(_) if self.input.is_tried => Ok(Cell::Missing),
            Some(flaw) => Err(flaw),
        }
    }

    /// The error for a row with a flaw.
    #[cold]
    pub fn error(&self, batch: &Batch, row: usize, flaw: Flaw) -> AggregateError {
        let (mut key, mut cell) = (Vec::new(), Vec::new());
        let key = self.keys.and_then(|at| batch.columns[at].cell(row, &mut key).bytes());
        let cell = batch.columns[self.column].cell(row, &mut cell);
        self.input.error(key.unwrap_or_default(), cell, flaw)
    }
}

/// The places of a column's numbers, if `source` reads each as the decimal that it spells.
pub(crate) fn decimal_places(column: &IntegerColumn, source: &ValueSource) -> Option<u32> {
    match (column.meaning(), source) {
        (Meaning::Scaled(scale), ValueSource::Text | ValueSource::Json(..))
        | (Meaning::Scaled(scale @ 0), ValueSource::I64) => Some(scale),
        _ => None,
    }
}

impl Lowered {
    pub fn of(query: &Query) -> Self {
        let mut lowered = Self::default();
        lowered.condition =
            query.filter.as_ref().map(|filter| lowered.add_condition(&filter.0, query));
        lowered.shape = query.keys.as_ref().map(|shape| lowered.add_shape(shape));
        lowered.group = query.is_grouped().then(|| lowered.reader(&query.group));
        let reads_values = query.functions.any(|f| f.is_numeric() || f == Function::Distinct);
        lowered.value = reads_values.then(|| lowered.reader(&query.value));
        lowered
    }

    fn column(&mut self, field: Field) -> usize {
        self.fields.iter().position(|known| *known == field).unwrap_or_else(|| {
            self.fields.push(field);
            self.fields.len() - 1
        })
    }

    fn reader(&mut self, input: &Input) -> Reader {
        let (column, can_fail) = (self.column(input.place.field()), !input.is_tried);
        let is_new = self.required.iter().all(|(_, known)| *known != column);
        if can_fail && input.place.is_field() && is_new {
            self.required.push((input.clone(), column));
        }
        let reads_json = matches!(input.place, Place::Json(_));
        Reader {
            input: input.clone(),
            column,
            broken: (can_fail && reads_json).then(|| self.column(Field::Broken)),
            keys: can_fail.then(|| self.column(Field::Key)),
        }
    }

    fn add_condition(&mut self, node: &Node, query: &Query) -> ExprId {
        let (op, operands) = match node {
            Node::Or(any) => (Op::Or, &any[..]),
            Node::And(all) => (Op::And, &all[..]),
            Node::Not(inner) => (Op::Not, std::slice::from_ref(&**inner)),
            Node::Compare(left, comparison, right) => {
                let sides = [left, right].map(|operand| self.side(operand, query));
                let compare = Arc::new(Compare::new(*comparison, sides));
                self.comparisons.push(compare.clone());
                return self.program.push(Expr::External(External(compare)));
            }
        };
        let arguments = operands.iter().map(|operand| self.add_condition(operand, query)).collect();
        self.program.push(Expr::Call(op, arguments))
    }

    fn add_shape(&mut self, shape: &[u8]) -> ExprId {
        let sides = [
            Expr::Key { column: self.column(Field::Key), skipped: 0 },
            Expr::Constant(Value::text(shape)),
        ];
        let sides = sides.map(|side| self.program.push(side)).into();
        self.program.push(Expr::Call(Op::KeyMatches, sides))
    }

    fn side(&mut self, operand: &Operand, query: &Query) -> Side {
        match operand {
            Operand::Literal(literal) => Side::Literal(literal.clone()),
            Operand::Input(input) => Side::Column(self.reader(input), ValueSource::Text),
            Operand::Value => Side::Column(self.reader(&query.value), query.source.clone()),
        }
    }
}
