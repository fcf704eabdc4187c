//! The conversions that PostgreSQL makes without a cast. In the native dialect, these functions leave all nodes as they are.

use super::numbers::written_type;
use super::state::Lowering;
use crate::error::{Result, refuse_as};
use crate::graph::{Node, NodeId};
use crate::kinds::{self, is_number, is_text, is_time};
use isotherm_pgtypes::{Datum, Scalar, SqlState, Type, WireFormat, Zone, decode};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::Value;
use sqlparser::ast::Expr;

/// Whether the evaluator compares values of these types as they are.
fn are_alike(a: Scalar, b: Scalar) -> bool {
    a == b || [is_number, is_text, is_time].iter().any(|is| is(a) && is(b))
}

fn mismatch<T>(a: Type, b: Type) -> Result<T> {
    let quotes = if is_time(a.scalar) && b.scalar == Scalar::Int4 {
        "write a date in quotes, as in '2026-01-10', or "
    } else {
        ""
    };
    refuse_as(
        SqlState::DATATYPE_MISMATCH,
        format!("the types {a} and {b} cannot be matched: {quotes}cast one of them"),
    )
}

impl Lowering {
    /// The type of a node. `None` for a text, a null or a parameter whose context decides its type.
    pub fn type_of(&self, id: NodeId) -> Option<Type> {
        self.graph.type_of(id)
    }

    pub(super) fn decoded(&self, text: &[u8], kind: Type) -> Result<Datum> {
        let zone = self.context.postgres.as_ref().and_then(|own| own.zone.as_deref());
        let zone = zone.filter(|_| is_time(kind.scalar)).map(Zone::named).transpose()?;
        Ok(decode(kind, WireFormat::Text, text, &zone.unwrap_or_default())?)
    }

    /// Gives a type to a node that has none.
    pub fn coerce(&mut self, id: NodeId, target: Scalar) -> Result<NodeId> {
        if self.type_of(id).is_none() { self.convert(id, target) } else { Ok(id) }
    }

    /// Lowers an expression, which gets the type `target` if it has none.
    pub fn expr_as(&mut self, expr: &Expr, target: Scalar) -> Result<NodeId> {
        let id = self.expr(expr)?;
        self.coerce(id, target)
    }

    /// Lowers a condition, and labels it so that its invalid values can be reported.
    pub fn condition(&mut self, expr: &Expr) -> Result<NodeId> {
        self.expr_as(expr, Scalar::Bool).map(|id| self.label(id, expr))
    }

    /// Converts a node to a type that is [common](kinds::common) to its own and another.
    pub fn convert(&mut self, id: NodeId, target: Scalar) -> Result<NodeId> {
        let own = self.graph.scalar(id);
        if !self.is_postgres() || own == Some(target) {
            return Ok(id);
        }
        if is_time(target) {
            return self.convert_time(id, target);
        }
        let kind = self.type_of(id).or_else(|| {
            let text = self.graph.constant(id)?.to_text().unwrap_or_default();
            Some(written_type(String::from_utf8_lossy(&text).trim()))
        });
        let op = kinds::conversion(target).or((target == Scalar::Uuid).then_some(Op::CastUuid));
        let new = match (self.graph.constant(id), own, op) {
            (Some(Value::Text(text)), ..) => match self.decoded(text, target.into())? {
                Datum::Scalar(value) => self.graph.literal(value),
                Datum::Array(_) => id,
            },
            (_, Some(own), Some(op)) if !is_number(own) => self.graph.call(op, &[id]),
            _ => id,
        };
        let new = self.graph.with_type(new, kinds::converted(kind, target));
        Ok(self.graph.label_like(new, id))
    }

    /// The type to which all these nodes convert. `None` if none of them has a type.
    pub fn common_type(&self, any: &[NodeId]) -> Result<Option<Scalar>> {
        let mut known = any.iter().filter_map(|id| self.type_of(*id));
        let Some(first) = known.next() else { return Ok(None) };
        let both = |a, b| kinds::common(a, b).map_or_else(|| mismatch(a, b), Ok);
        Ok(Some(known.try_fold(first, both)?.scalar))
    }

    /// Gives one type to values that end up in one column.
    pub fn unify<'n>(&mut self, any: impl IntoIterator<Item = &'n mut NodeId>) -> Result<()> {
        let any = Vec::from_iter(any);
        let target = self.common_type(&Vec::from_iter(any.iter().map(|id| **id)))?;
        for id in any {
            // A null stays without a type, which would erase the decimal places of the other values.
            if self.graph.constant(*id) != Some(&Value::Null) || self.type_of(*id).is_some() {
                *id = self.convert(*id, target.unwrap_or(Scalar::Text))?;
                *id = self.without_dates(*id);
            }
        }
        Ok(())
    }

    /// Converts the sides of a comparison, unless both are numbers, texts or times.
    pub(super) fn comparable(&mut self, mut sides: [NodeId; 2]) -> Result<[NodeId; 2]> {
        let target = self.common_type(&sides)?.filter(|own| !is_text(*own));
        let target = target.unwrap_or(Scalar::Text);
        for id in &mut sides {
            if self.graph.scalar(*id).is_none_or(|own| !are_alike(own, target)) {
                *id = self.convert(*id, target)?;
            }
        }
        Ok(self.on_one_clock(sides))
    }

    /// Converts the left side of `IN` with a subquery, whose values cannot be converted any more.
    pub(super) fn comparable_with(&mut self, left: NodeId, member: NodeId) -> Result<NodeId> {
        let left =
            if self.is_zoned(member) { self.convert(left, Scalar::TimestampTz)? } else { left };
        let [new, converted] = self.comparable([left, member])?;
        let Some((own, other)) = self.type_of(new).zip(self.type_of(member)) else {
            return Ok(new);
        };
        if converted == member { Ok(new) } else { mismatch(own, other) }
    }

    /// Whether a node can be invalid, so that taking it for null would hide an error.
    fn can_hide_errors(&self, id: NodeId) -> bool {
        (self.is_postgres() || self.reads_declared)
            && match self.graph.node(id) {
                Node::Field(..) => self.graph.conversion_of(id).is_some(),
                Node::Clocked(inner, _) => self.can_hide_errors(*inner),
                node => matches!(node, Node::Call(..) | Node::Branch(..)),
            }
    }

    /// A test that is true for a value, null for null, and invalid for an invalid value.
    fn is_present(&mut self, id: NodeId) -> NodeId {
        if self.graph.stored_type(id) == Some(Scalar::Bool) {
            // Only this form has a typed loop for booleans.
            let any = [id, self.graph.call(Op::Not, &[id])];
            return self.graph.call(Op::Or, &any);
        }
        self.graph.call(Op::Compare(Comparison::Equal), &[id, id])
    }

    /// Lowers `IS NULL`. An invalid value stays invalid, because PostgreSQL would have failed at it.
    pub(super) fn null_test(&mut self, id: NodeId) -> NodeId {
        let id = self.with_any_unit(id);
        // The cells of a field are tested as they are stored.
        if !self.can_hide_errors(id) || matches!(self.graph.node(id), Node::Field(..)) {
            return self.graph.call(Op::IsNull, &[id]);
        }
        let [no, yes] = [false, true].map(|truth| self.graph.literal(Value::Bool(truth)));
        let cases = [self.is_present(id), no, yes];
        self.graph.call(Op::Case, &cases)
    }

    /// Lowers `coalesce`. As in [`Self::null_test`], an invalid value stays invalid.
    pub(super) fn first_present(&mut self, any: &[NodeId]) -> NodeId {
        let (tested, last) = any.split_at(any.len() - 1);
        if !tested.iter().any(|id| self.can_hide_errors(*id)) {
            return self.graph.call(Op::Coalesce, any);
        }
        let cases = Vec::from_iter(tested.iter().flat_map(|id| [self.is_present(*id), *id]));
        self.graph.call(Op::Case, &[&cases, last].concat())
    }
}
