//! The casts that a statement spells, with PostgreSQL's rules in its dialect.

use super::state::Lowering;
use crate::error::{Result, excerpt, refuse, refuse_as};
use crate::graph::{Node, NodeId};
use crate::kinds::{self, is_float, is_integer, is_number, is_text, is_time};
use isotherm_pgtypes::{DecimalPlaces, Scalar, SqlState, Type};
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::value::{Exact, Rounding, Value};
use sqlparser::ast::DataType;

/// Parses the name of a type, and the numbers in its parentheses.
pub(crate) fn named(target: &DataType) -> Result<(Scalar, Vec<i64>)> {
    let written = target.to_string().to_lowercase().replace('"', "");
    let (start, rest) = written.split_once('(').unwrap_or((&written, ""));
    let (numbers, end) = rest.split_once(')').unwrap_or_default();
    let numbers: Option<Vec<i64>> =
        numbers.split_terminator(',').map(|own| own.trim().parse().ok()).collect();
    match (Scalar::of_name(&[start, end].concat()), numbers.as_deref()) {
        (_, Some([1..=24])) if start == "float" => Ok((Scalar::Float4, Vec::new())),
        (_, Some([25..=53])) if start == "float" => Ok((Scalar::Float8, Vec::new())),
        (Some(scalar), Some(numbers)) => Ok((scalar, numbers.into())),
        _ => unknown(target),
    }
}

fn unknown<T>(target: &DataType) -> Result<T> {
    refuse_as(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!(
            "this cast to {} is not supported: use numeric, integer, bigint, double precision, text, varchar, uuid, boolean, date, timestamp or timestamptz",
            excerpt(target)
        ),
    )
}

fn can_cast(from: Scalar, to: Scalar) -> bool {
    let is_amount = |own| is_number(own) || own == Scalar::Bool;
    from == to
        || is_text(from)
        || (is_text(to) && from != Scalar::Bytea)
        || (is_amount(from) && is_amount(to))
        || (is_time(from) && is_time(to))
}

impl Lowering {
    /// `TRY_CAST`.
    pub(super) fn tried_cast(&mut self, mut id: NodeId, target: &DataType) -> Result<NodeId> {
        if self.is_postgres() {
            let scalar = named(target)?.0;
            if let Some(Value::Text(text)) = self.graph.constant(id)
                && self.decoded(text, scalar.into()).is_err()
            {
                id = self.graph.literal(Value::Null);
            }
        }
        if let (Node::Field(..), Some(op)) = (self.graph.node(id), self.graph.conversion_of(id))
            && (self.names.relations.len() > 1 || self.reads_declared)
        {
            // A join or a window fetches the field itself first, and would report its invalid values then.
            let text = self.graph.add(Node::Spelling(id));
            let value = self.graph.call(op, &[text]);
            id = self.graph.typed_like(value, id);
        }
        self.written_cast(id, target).map(|id| self.quietly(id))
    }

    pub fn written_cast(&mut self, mut id: NodeId, target: &DataType) -> Result<NodeId> {
        if !self.is_postgres() {
            return self.cast(id, target);
        }
        let ((to, numbers), from) = (named(target)?, self.type_of(id));
        if let Some(from) = from.filter(|from| !can_cast(from.scalar, to)) {
            return refuse_as(
                SqlState("42846"),
                format!("cannot cast type {from} to {}: cast it to text first", Type::from(to)),
            );
        }
        if let Some(Value::Text(_)) = self.graph.constant(id) {
            id = self.convert(id, to)?;
        }
        id = self.coerce(id, to)?;
        let (from, mut kind) =
            (self.graph.scalar(id).unwrap_or(to), kinds::converted(self.type_of(id), to));
        let new = match (to, &numbers[..]) {
            (Scalar::Numeric | Scalar::Float8, []) => self.graph.call(Op::CastNumber, &[id]),
            (Scalar::Numeric, [precision] | [precision, _]) => {
                let scale = numbers.get(1).copied().unwrap_or(0);
                (kind.precision, kind.scale) = (Some(*precision as u16), Some(scale as u16));
                kind.places = DecimalPlaces::Fixed;
                self.cast_decimal(id, *precision as u64, scale)?
            }
            (Scalar::Text | Scalar::Varchar, []) if is_text(from) => id,
            (Scalar::Text | Scalar::Varchar, []) => self.cast(id, &DataType::Text)?,
            (Scalar::Varchar, [length @ 1..=i64::MAX]) => {
                let [first, length] = [1, *length as u64].map(|own| self.graph.literal(own));
                let text = self.cast(id, &DataType::Text)?;
                self.graph.call(Op::Substring, &[text, first, length])
            }
            (Scalar::Bpchar | Scalar::Char, _) => {
                return refuse("a cast to char is not supported: use varchar, which does not pad");
            }
            (_, []) if is_time(to) => self.convert(id, to)?,
            (Scalar::Timestamp | Scalar::TimestampTz, [places]) => {
                self.convert(id, to).map(|time| self.with_places(time, *places))?
            }
            (Scalar::Bool, []) => {
                self.graph.call(if is_text(from) { Op::And } else { Op::CastBool }, &[id])
            }
            (_, []) if from == to => id,
            // JDBC sends a document as `varchar`. It is parsed above, once it is a constant.
            (Scalar::Json | Scalar::Jsonb, [])
                if self.graph.constant(id) == Some(&Value::Null) || self.awaits_values(id) =>
            {
                id
            }
            (Scalar::Uuid, []) => self.graph.call(Op::CastUuid, &[id]),
            (Scalar::Float4, []) => {
                let bounds = [-34_028_236, 34_028_236].map(|own| Exact::of_big(own.into(), 31));
                let [low, high] = bounds.map(|bound| self.graph.literal(Value::Number(bound)));
                let number = self.graph.call(Op::CastNumber, &[id]);
                self.graph.call(Op::Within, &[number, low, high])
            }
            (_, []) if is_integer(to) && to != Scalar::Oid => {
                let whole = self.before_integer(id, from);
                self.cast_integer(whole, 8 * kind.size() as u32)
            }
            _ => return unknown(target),
        };
        if is_number(to) && self.graph.constant(new) == Some(&Value::Invalid) {
            return refuse_as(
                SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
                format!("a value is out of range for type {kind}: use a wider type"),
            );
        }
        Ok(self.graph.with_type(new, kind))
    }

    /// Prepares a cast to an integer. A float has its own rounding, and a text with a point or an exponent is invalid.
    fn before_integer(&mut self, id: NodeId, from: Scalar) -> NodeId {
        if !is_text(from) {
            return if is_float(from) { self.rounded(id, Rounding::Nearest) } else { id };
        }
        let graph = &mut self.graph;
        let [allowed, empty] =
            ["0123456789+- \t\r\n", ""].map(|own| graph.literal(Value::text(own)));
        let sides = [graph.call(Op::Trim { start: true, end: true }, &[id, allowed]), empty];
        let number = graph.call(Op::CastNumber, &[id]);
        let invalid = graph.call(Op::Within, &[number; 3]);
        let cases = [graph.call(Op::Compare(Comparison::Equal), &sides), number, invalid];
        graph.call(Op::Case, &cases)
    }
}
