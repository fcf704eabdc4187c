//! A query as a program for the evaluator of plans.
//!
//! Its rules differ from those of SQL: a comparison is never null, nothing converts, and groups go by spelling. So comparisons and
//! the names of groups are functions of this crate.

use crate::filter::{Node, Operand};
use crate::number::Number;
use crate::scalar::Scalar;
use crate::value_reader::ValueReader;
use crate::{GroupBy, Rules, ValueSource};
use isotherm_plan::batch::{Batch, Cell, Column, Field, IntegerColumn, Meaning, Records, Step};
use isotherm_plan::expr::{
    Comparison, Expr, ExprId, External, ExternalFunction, Op, Program, Vector, compare_column,
};
use isotherm_plan::spelled;
use isotherm_plan::value::{Exact, Value};
use std::borrow::Cow;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub(crate) struct Lowered {
    pub fields: Vec<Field>,
    pub program: Program,
    pub condition: Option<ExprId>,
    pub group: Option<GroupName>,
    /// The column that becomes numbers, if a function needs it.
    pub value: Option<usize>,
}

/// The bytes of a cell. JSON that is not UTF-8 counts as missing.
pub(crate) fn part_of(cell: Cell<'_>) -> Option<&[u8]> {
    cell.bytes()
        .filter(|bytes| matches!(cell, Cell::Plain(_)) || std::str::from_utf8(bytes).is_ok())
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
    fn column(&mut self, field: Field) -> usize {
        self.fields.iter().position(|known| *known == field).unwrap_or_else(|| {
            self.fields.push(field);
            self.fields.len() - 1
        })
    }

    fn json_column(&mut self, slot: usize, reader: &ValueReader) -> usize {
        self.column(Field::Path(reader.paths.path(slot).exact_steps(), Records::Json))
    }

    fn hash_column(&mut self, slot: usize, reader: &ValueReader) -> usize {
        self.column(Field::Path(
            vec![Step::Exact(reader.fields.name(Some(slot)).unwrap_or_default().to_vec())],
            Records::Hashes,
        ))
    }

    fn external(&mut self, function: impl ExternalFunction + 'static) -> ExprId {
        self.program.push(Expr::External(External(Arc::new(function))))
    }

    pub fn add_value(&mut self, reader: &ValueReader) -> usize {
        match (reader.source_slot, reader.source_field) {
            (Some(slot), _) => self.json_column(slot, reader),
            (None, Some(slot)) => self.hash_column(slot, reader),
            (None, None) => self.column(Field::StringValue),
        }
    }

    pub fn add_grouping(&mut self, by: &GroupBy, rules: Rules) -> GroupName {
        let column = self.column(if let GroupBy::Json(path, _) = by {
            Field::Path(path.exact_steps(), Records::Json)
        } else {
            Field::Key
        });
        GroupName { column, by: Some((by.clone(), rules)) }
    }

    pub fn add_hash_grouping(&mut self, slot: usize, reader: &ValueReader) -> GroupName {
        let column = self.hash_column(slot, reader);
        GroupName { column, by: None }
    }

    pub fn add_condition(&mut self, node: &Node, reader: &ValueReader) -> ExprId {
        let (op, operands) = match node {
            Node::Or(any) => (Op::Or, &any[..]),
            Node::And(all) => (Op::And, &all[..]),
            Node::Not(inner) => (Op::Not, std::slice::from_ref(&**inner)),
            Node::Compare(left, operator, right) => {
                let comparison = match *operator {
                    "=" => Comparison::Equal,
                    "!=" => Comparison::NotEqual,
                    "<" => Comparison::Less,
                    "<=" => Comparison::LessOrEqual,
                    ">" => Comparison::Greater,
                    _ => Comparison::GreaterOrEqual,
                };
                let sides = [left, right].map(|operand| self.side(operand, reader));
                return self.external(Compare { comparison, sides });
            }
        };
        let arguments =
            operands.iter().map(|operand| self.add_condition(operand, reader)).collect();
        self.program.push(Expr::Call(op, arguments))
    }

    /// Adds the shape of the keys to the condition.
    pub fn require_keys(&mut self, shape: &[u8]) {
        let sides = [
            Expr::Key { column: self.column(Field::Key), skipped: 0 },
            Expr::Constant(Value::text(shape)),
        ];
        let sides = sides.map(|side| self.program.push(side)).into();
        let fits = self.program.push(Expr::Call(Op::KeyMatches, sides));
        self.condition = Some(
            self.condition
                .map_or(fits, |own| self.program.push(Expr::Call(Op::And, vec![fits, own]))),
        );
    }

    fn side(&mut self, operand: &Operand, reader: &ValueReader) -> Side {
        match operand {
            Operand::Literal(literal) => Side::Literal(literal.clone()),
            Operand::Key => Side::Column(self.column(Field::Key), Reading::Key),
            Operand::Json(slot) => Side::Column(self.json_column(*slot, reader), Reading::Json),
            Operand::Field(slot) => {
                Side::Column(self.hash_column(*slot, reader), Reading::Value(ValueSource::Text))
            }
            Operand::Value => {
                Side::Column(self.add_value(reader), Reading::Value(reader.source.clone()))
            }
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct GroupName {
    pub column: usize,
    /// `None`: the cell is the name.
    by: Option<(GroupBy, Rules)>,
}

impl GroupName {
    #[inline]
    pub fn of<'c>(&self, cell: Cell<'c>) -> Option<Cow<'c, [u8]>> {
        let bytes = cell.bytes()?;
        match &self.by {
            Some((by, rules)) => by.group(bytes, *rules, || std::str::from_utf8(bytes).ok()),
            None => Some(bytes.into()),
        }
    }
}

#[derive(Debug)]
struct Compare {
    comparison: Comparison,
    sides: [Side; 2],
}

#[derive(Debug)]
enum Side {
    Literal(Scalar<'static>),
    Column(usize, Reading),
}

#[derive(Debug)]
enum Reading {
    Key,
    Json,
    Value(ValueSource),
}

impl Reading {
    fn scalar<'c>(&self, cell: Cell<'c>) -> Option<Scalar<'c>> {
        match self {
            Self::Key => Some(Scalar::Text(cell.bytes()?.into())),
            Self::Json => Scalar::of_json(std::str::from_utf8(cell.bytes()?).ok()?),
            Self::Value(source) => Some(Scalar::of_value(part_of(cell)?, source)),
        }
    }
}

impl Side {
    fn scalar<'a>(
        &'a self,
        batch: &'a Batch,
        row: usize,
        buffer: &'a mut Vec<u8>,
    ) -> Option<Cow<'a, Scalar<'a>>> {
        match self {
            Self::Literal(literal) => Some(Cow::Borrowed(literal)),
            Self::Column(column, reading) => {
                reading.scalar(batch.columns[*column].cell(row, buffer)).map(Cow::Owned)
            }
        }
    }
}

impl Compare {
    fn holds(&self, left: Option<&Scalar<'_>>, right: Option<&Scalar<'_>>) -> Value {
        Value::Bool(
            left.zip(right)
                .and_then(|(left, right)| left.compare(right))
                .is_some_and(|order| self.comparison.holds(order)),
        )
    }

    /// Spells only a few cells of a packed column, where they are in the same order as its values.
    fn by_order(
        &self,
        column: &Column,
        rows: Option<&[u16]>,
        reading: &Reading,
        literal: &Scalar<'_>,
    ) -> Option<Vector> {
        let is_equality = matches!(self.comparison, Comparison::Equal | Comparison::NotEqual);
        let is_in_order = match (column, literal) {
            (Column::Times(_) | Column::Uuids(_), Scalar::Text(_)) | (_, Scalar::Null) => true,
            (Column::Integers(own), Scalar::Text(_)) => own.meaning() == Meaning::DateText,
            (Column::Quoted(own), Scalar::Text(text))
                if is_equality && own.meaning() == Meaning::Scaled(0) =>
            {
                let integer = |text: &[u8]| std::str::from_utf8(text).ok()?.parse::<i64>().ok();
                let wanted = integer(text).filter(|id| id.to_string().as_bytes() == &**text)?;
                return spelled::compare(column, rows, self.comparison, |cell| {
                    Some(integer(reading.scalar(cell)?.text()?).cmp(&Some(wanted)))
                });
            }
            (_, Scalar::Number(..)) => {
                !matches!(reading, Reading::Value(source) if source.is_binary())
            }
            _ => false,
        };
        let order_of = |cell: Cell<'_>| reading.scalar(cell)?.compare(literal);
        is_in_order.then(|| spelled::compare(column, rows, self.comparison, order_of))?
    }

    /// Uses the typed loop of SQL where the rules agree.
    fn as_in_sql(
        &self,
        column: &Column,
        reading: &Reading,
        literal: &Scalar<'_>,
    ) -> Option<Vector> {
        let Column::Integers(column) = column else { return None };
        let source = if let Reading::Value(source) = reading { source } else { &ValueSource::Text };
        let constant = match literal {
            _ if column.has_nulls() => return None,
            Scalar::Number(Number::Decimal(decimal), _) => {
                decimal_places(column, source).map(|_| Value::Number(Exact::new(decimal.0, 18)))?
            }
            Scalar::Text(text) if column.meaning() == Meaning::DateText => Value::text(text),
            _ => return None,
        };
        compare_column(column, self.comparison, &constant)
    }
}

impl ExternalFunction for Compare {
    fn evaluate(&self, batch: &Batch, rows: Option<&[u16]>) -> Vector {
        if let [Side::Column(column, reading), Side::Literal(literal)] = &self.sides {
            let column = &batch.columns[*column];
            let typed =
                if rows.is_none() { self.as_in_sql(column, reading, literal) } else { None };
            let by_order =
                || (batch.rows > 1).then(|| self.by_order(column, rows, reading, literal))?;
            return typed.or_else(by_order).unwrap_or_else(|| {
                Vector::of_cells(column, rows, |cell| {
                    self.holds(reading.scalar(cell).as_ref(), Some(literal))
                })
            });
        }
        let (mut left, mut right) = (Vec::new(), Vec::new());
        let of_row = |at: usize| {
            let row = rows.map_or(at, |rows| rows[at].into());
            self.holds(
                self.sides[0].scalar(batch, row, &mut left).as_deref(),
                self.sides[1].scalar(batch, row, &mut right).as_deref(),
            )
        };
        Vector::Values((0..rows.map_or(batch.rows, <[u16]>::len)).map(of_row).collect())
    }
}
