//! A query as a program for the evaluator of plans.
//!
//! Its rules differ from those of SQL: a comparison is never null, and groups go by spelling. So comparisons (`compare.rs`) and
//! the names of groups are functions of this crate.

use crate::ValueSource;
use crate::compare::{Compare, Side};
use crate::filter::{Filter, Node, Operand};
use crate::input::{Input, Place};
use crate::reader::Reader;
use isotherm_plan::batch::Field;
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

impl Lowered {
    /// `keys` is their shape. `value` is also what a condition means by that word.
    pub fn new(
        filter: Option<&Filter>,
        keys: Option<&[u8]>,
        group: Option<&Input>,
        value: (&Input, &ValueSource),
        reads_values: bool,
    ) -> Self {
        let mut lowered = Self::default();
        lowered.condition = filter.map(|filter| lowered.add_condition(&filter.0, value));
        lowered.shape = keys.map(|shape| lowered.add_shape(shape));
        lowered.group = group.map(|group| lowered.reader(group));
        lowered.value = reads_values.then(|| lowered.reader(value.0));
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

    fn add_condition(&mut self, node: &Node, value: (&Input, &ValueSource)) -> ExprId {
        let (op, operands) = match node {
            Node::Or(any) => (Op::Or, &any[..]),
            Node::And(all) => (Op::And, &all[..]),
            Node::Not(inner) => (Op::Not, std::slice::from_ref(&**inner)),
            Node::Compare(left, comparison, right) => {
                let sides = [left, right].map(|operand| self.side(operand, value));
                let compare = Arc::new(Compare::new(*comparison, sides));
                self.comparisons.push(compare.clone());
                return self.program.push(Expr::External(External(compare)));
            }
        };
        let arguments = operands.iter().map(|operand| self.add_condition(operand, value)).collect();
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

    fn side(&mut self, operand: &Operand, value: (&Input, &ValueSource)) -> Side {
        match operand {
            Operand::Literal(literal) => Side::Literal(literal.clone()),
            Operand::Input(input) => Side::Column(self.reader(input), ValueSource::Text),
            Operand::Value => Side::Column(self.reader(value.0), value.1.clone()),
        }
    }
}
