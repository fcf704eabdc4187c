//! The types of nodes in PostgreSQL's dialect. A type is a part of a node's identity, so `1` and `1.0` stay apart although their
//! values are equal, and whatever looks for a field or a constant still finds it.

use crate::clock::TimeKind;
use crate::graph::{Graph, Node, NodeId, Origin, is_result};
use crate::kinds;
use isotherm_pgtypes::{Scalar, Type};
use isotherm_plan::expr::Op;
use isotherm_plan::sink::window::WindowFunction;

impl Origin {
    pub fn of_type(kind: Type) -> Self {
        match kind.scalar {
            Scalar::TimestampTz => Self::Time(TimeKind::Instant),
            Scalar::Date | Scalar::Timestamp => Self::Time(TimeKind::Plain),
            Scalar::Bool | Scalar::Interval => Self::Other,
            other if kinds::is_number(other) => Self::Other,
            _ => Self::Bytes,
        }
    }
}

impl Graph {
    pub fn scalar(&self, id: NodeId) -> Option<Scalar> {
        self.type_of(id).map(|own| own.scalar)
    }

    /// Whether the node is a timestamp, with or without a zone.
    pub fn is_timestamp(&self, id: NodeId) -> bool {
        matches!(self.scalar(id), Some(Scalar::Timestamp | Scalar::TimestampTz))
    }

    /// The type of a column with these parts.
    pub fn column_type(&self, parts: &[NodeId]) -> Type {
        let known = parts.iter().filter_map(|id| self.type_of(*id));
        known.reduce(|a, b| kinds::common(a, b).unwrap_or(a)).unwrap_or(Scalar::Text.into())
    }

    /// The same values under another type. This converts nothing, and has no effect in the native dialect.
    pub fn with_type(&mut self, id: NodeId, kind: impl Into<Type>) -> NodeId {
        if self.typing.is_none() {
            return id;
        }
        let kind = kind.into();
        if let (&Node::Parameter(position), None) = (self.node(id), self.type_of(id)) {
            self.infer(position, kind.scalar.into());
        }
        let new = self.intern(self.node(id).clone(), Some(kind));
        self.label_like(new, id)
    }

    pub fn typed_like(&mut self, new: NodeId, old: NodeId) -> NodeId {
        self.type_of(old).map_or(new, |kind| self.with_type(new, kind))
    }

    pub fn inferred(&self, parameter: usize) -> Option<Type> {
        self.typing.as_ref()?.inferred.get(&parameter).copied()
    }

    pub fn infer(&mut self, parameter: usize, kind: Type) {
        if let Some(typing) = &mut self.typing {
            typing.inferred.entry(parameter).or_insert(kind);
        }
    }

    pub fn infer_arguments(&mut self, op: Op, arguments: &[NodeId]) {
        for (at, id) in arguments.iter().enumerate() {
            if let (&Node::Parameter(position), None) = (self.node(*id), self.type_of(*id))
                && let Some(scalar) = kinds::of_argument(op, at, arguments.len())
            {
                self.infer(position, scalar.into());
            }
        }
    }

    /// The type that follows from the parts of a node.
    pub fn derived_type(&self, node: &Node) -> Option<Type> {
        self.typing.as_ref()?;
        let all = node.arguments();
        let [first, last] = [all.first(), all.last()].map(|id| self.type_of(*id?));
        Some(match node {
            Node::Constant(value) => kinds::of_value(value)?,
            _ if let Some(kind) = self.declared_type(node) => kind.planned_type(),
            Node::Field(..) | Node::Key(_) | Node::Spelling(_) => Scalar::Text.into(),
            Node::Call(Op::Coalesce | Op::Extreme(_), _) | Node::Branch(..) => {
                self.column_type(all)
            }
            Node::Call(Op::Case, _) => self.column_type(&Vec::from_iter(
                (0..all.len()).filter(|at| is_result(Op::Case, all, *at)).map(|at| all[at]),
            )),
            Node::Call(op, _) => kinds::of_call(*op, first, last)?,
            Node::Aggregate(function, _) => kinds::of_aggregate(*function, first),
            Node::Grouping(_) => Scalar::Int4.into(),
            Node::In(..) | Node::Among(..) => Scalar::Bool.into(),
            Node::Window(window, _) => {
                use WindowFunction as F;
                match window.function {
                    F::RowNumber | F::Rank | F::DenseRank => Scalar::Int8.into(),
                    F::PercentRank | F::CumeDist => Scalar::Float8.into(),
                    F::Ntile(_) => Scalar::Int4.into(),
                    F::Aggregate(function) => kinds::of_aggregate(function, first),
                    F::Lead(_) | F::NthValue(_) | F::LastValue => {
                        Type { precision: None, ..self.column_type(window.split(all)[0]) }
                    }
                }
            }
            Node::Clocked(..) => first?,
            Node::Parameter(_) | Node::Column(..) | Node::Scalar(..) | Node::Position(_) => {
                return None;
            }
        })
    }

    /// See [`Self::as_text`]. A field gives its spelling also where it does not fit its type.
    pub fn typed_text(&mut self, id: NodeId, kind: Type) -> NodeId {
        match self.node(id) {
            _ if kinds::is_number(kind.scalar) => self.number_text(id, kind),
            Node::Field(..) if kind.scalar == Scalar::Bool => {
                let text = self.add(Node::Spelling(id));
                let truth = self.call(Op::And, &[text]);
                let any = [self.call(Op::CastText, &[truth]), text];
                self.call(Op::Coalesce, &any)
            }
            Node::Field(..) if self.conversion_of(id).is_some() => self.add(Node::Spelling(id)),
            _ => id,
        }
    }
}
