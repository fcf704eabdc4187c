//! Parameters in PostgreSQL's dialect, which can lack their types and values, and the arrays of `ANY` and `ALL`.

use super::casts::named;
use super::state::Lowering;
use super::times::comparison;
use crate::error::{Result, SqlError, excerpt, refuse, unsupported};
use crate::graph::{Node, NodeId};
use crate::kinds::is_text;
use crate::parse::parameter;
use isotherm_pgtypes::{Datum, Scalar, Type};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::Value;
use sqlparser::ast::{self, ArrayElemTypeDef, BinaryOperator, CastKind, DataType, Expr};

fn no_array<T>(expr: &Expr) -> Result<T> {
    refuse(format!(
        "ANY and ALL take ARRAY[…], a text such as '{{1,2}}' or a parameter that is an array, but not {}",
        excerpt(expr)
    ))
}

impl Lowering {
    /// The declared or inferred type of a parameter.
    pub(super) fn parameter_type(&self, position: usize) -> Option<Type> {
        let declared = self.context.postgres.as_ref().and_then(|own| *own.types.get(position)?);
        declared.or(self.graph.inferred(position))
    }

    /// The type and the value of a parameter, as far as they are known.
    fn given(&self, position: usize) -> (Option<Type>, Option<Datum>) {
        let postgres = self.context.postgres.as_ref();

        (
            self.parameter_type(position),
            postgres.and_then(|own| own.values.as_ref()?.get(position).cloned()),
        )
    }

    pub(super) fn typed_parameter(&mut self, position: usize) -> Result<NodeId> {
        let (kind, value) = self.given(position);
        let id = match (value, kind.is_some_and(|own| own.is_array)) {
            (Some(Datum::Scalar(value)), false) => self.graph.literal(value),
            // An interval has to be a constant everywhere.
            (None, _) if kind == Some(Scalar::Interval.into()) => {
                self.has_stand_ins.set(true);
                self.graph.literal(Value::text("1 day"))
            }
            (None, false) => self.graph.add(Node::Parameter(position)),
            _ => return unsupported("an array outside of ANY and ALL"),
        };
        Ok(kind.map_or(id, |kind| self.graph.with_type(id, kind)))
    }

    /// Whether a node will be a constant once the parameters have values.
    pub(super) fn awaits_values(&self, id: NodeId) -> bool {
        let graph = &self.graph;
        let is_open = |id| !matches!(graph.node(id), Node::Call(..) | Node::Constant(_));
        let open = graph.find(&[id], is_open);
        let awaits =
            !open.is_empty() && open.iter().all(|id| matches!(graph.node(*id), Node::Parameter(_)));
        self.has_stand_ins.update(|before| before || awaits);
        awaits
    }

    /// Evaluates a constant, which gets the type `target` if it has none. While its parameters lack values, the result is
    /// `stand_in`.
    pub(super) fn constant_as(
        &mut self,
        expr: &Expr,
        what: &str,
        target: Scalar,
        stand_in: &str,
    ) -> Result<Value> {
        let id = self.expr_as(expr, target)?;
        self.constant_of(id, expr, what, stand_in)
    }

    /// [`Self::constant_as`] for an `expr` that was lowered to `id` already.
    pub(super) fn constant_of(
        &self,
        id: NodeId,
        expr: &Expr,
        what: &str,
        stand_in: &str,
    ) -> Result<Value> {
        let value = self.graph.constant(id).cloned();
        value.or_else(|| self.awaits_values(id).then(|| Value::text(stand_in))).ok_or_else(|| {
            SqlError::new(format!("{what} must be a constant, but is {}", excerpt(expr)))
        })
    }

    /// Lowers a comparison with `ANY`, for which `connective` is `OR`, or with `ALL`. Also returns whether the result has to
    /// be negated.
    pub(super) fn quantified(
        &mut self,
        [left, right]: [&Expr; 2],
        operator: &BinaryOperator,
        connective: Op,
    ) -> Result<(NodeId, bool)> {
        // `<> ALL` is lowered like `NOT IN`, so that it becomes a lookup in a set.
        let (comparison, connective, is_negated) = match (comparison(operator), connective) {
            (Some(Comparison::NotEqual), Op::And) => (Comparison::Equal, Op::Or, true),
            (Some(other), _) => (other, connective, false),
            (None, _) => return unsupported(format_args!("{operator} with ANY or ALL")),
        };
        if let (Expr::Subquery(query), Comparison::Equal, Op::Or) = (right, comparison, connective)
        {
            return Ok((self.in_subquery(left, query)?, is_negated));
        }
        let left = self.expr(left)?;
        let own = self.graph.scalar(left).filter(|own| !is_text(*own));
        let mut each = self.elements(right, own.unwrap_or(Scalar::Text))?;
        self.expand(each.len())?;
        for id in &mut each {
            *id = self.typed_comparison(comparison, [left, *id], false)?;
        }
        if each.is_empty() {
            // The left side stays, because an aggregate in it makes the rows one group.
            let both =
                [self.graph.literal(Value::Bool(false)), self.graph.call(Op::IsNull, &[left])];
            return Ok((self.graph.call(Op::And, &both), is_negated || connective == Op::And));
        }
        Ok((self.graph.call(connective, &each), is_negated))
    }

    /// The elements of an array. They have the type `expected` unless they have their own. A null array has one element,
    /// which is null.
    pub(super) fn elements(&mut self, mut array: &Expr, expected: Scalar) -> Result<Vec<NodeId>> {
        let mut casts = Vec::new();
        let literal = loop {
            match array {
                Expr::Nested(inner) => array = inner,
                Expr::Cast {
                    kind: CastKind::Cast | CastKind::DoubleColon,
                    expr,
                    data_type: DataType::Array(ArrayElemTypeDef::SquareBracket(element, _)),
                    format: None,
                } if casts.len() < 2 => {
                    casts.push(&**element);
                    array = expr;
                }
                Expr::Value(literal) => break Some(&literal.value),
                _ => break None,
            }
        };
        let expected =
            casts.last().map_or(Ok(expected), |own| named(own).map(|own| own.0))?.array();
        let mut all = match (array, literal) {
            (Expr::Array(list), _) => list.elem.iter().map(|one| self.expr(one)).collect(),
            (_, Some(literal)) => {
                self.unpack(literal, expected)?.map_or_else(|| no_array(array), Ok)
            }
            _ => no_array(array),
        }?;
        for id in &mut all {
            *id = casts.iter().try_rfold(*id, |id, target| self.written_cast(id, target))?;
        }
        Ok(all)
    }

    /// The elements of an array that is a literal or a parameter. `None` if it is not an array.
    fn unpack(&mut self, literal: &ast::Value, mut kind: Type) -> Result<Option<Vec<NodeId>>> {
        let datum = match literal {
            ast::Value::SingleQuotedString(text) => self.decoded(text.as_bytes(), kind)?,
            ast::Value::Null => Datum::NULL,
            ast::Value::Placeholder(name) => {
                self.graph.infer(parameter(name)?, kind);
                let (given, value) = self.given(parameter(name)?);
                kind = given.unwrap_or(kind);
                self.has_stand_ins.update(|before| before || value.is_none());
                value.unwrap_or(Datum::NULL)
            }
            _ => return Ok(None),
        };
        let values = match datum {
            Datum::Array(all) => all,
            Datum::Scalar(Value::Null) if kind.is_array => vec![Value::Null],
            Datum::Scalar(_) => return Ok(None),
        };
        let node = |value| {
            let id = self.graph.literal(value);
            self.graph.with_type(id, kind.scalar)
        };
        Ok(Some(values.into_iter().map(node).collect()))
    }
}
