//! One operation of an expression.

use crate::clock::TimeKind;
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Op, Set};
use isotherm_plan::sink::Function;
use isotherm_plan::sink::window::Window;
use isotherm_plan::value::Value;

pub(crate) type NodeId = usize;
/// The position of a table or subquery among all that the statement reads.
pub(crate) type SourceId = usize;
/// A bit for each [`SourceId`].
pub(crate) type Sources = u128;
pub(crate) type StageId = usize;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Node {
    Constant(Value),
    /// A parameter without a value, in a statement that is only described.
    Parameter(usize),
    Key(SourceId),
    Field(SourceId, Field),
    /// The stored text of a [`Node::Field`], or of those in a [`Node::Branch`].
    Spelling(NodeId),
    /// Marks the times of a node as being of another kind. It computes nothing.
    Clocked(NodeId, TimeKind),
    Call(Op, Vec<NodeId>),
    Aggregate(Function, NodeId),
    /// `GROUPING` of a key: 1 in the groups of `ROLLUP` that leave it out, and otherwise 0.
    Grouping(NodeId),
    /// A column of the result of a stage.
    Column(SourceId, usize, Origin),
    /// The number of a row among the rows of a source that the coordinator keeps.
    Position(SourceId),
    /// A column of a union of stored tables, with its expression for each table.
    Branch(SourceId, Vec<NodeId>),
    /// The value of a subquery, until that has run.
    Scalar(StageId, Origin),
    /// `IN` with a subquery, until that has run.
    In(Op, NodeId, StageId),
    Among(Op, NodeId, Set),
    /// A call with `OVER` and its operands, until it has become a column of a stage.
    Window(Box<Window>, Vec<NodeId>),
}

impl Node {
    pub fn arguments(&self) -> &[NodeId] {
        match self {
            Self::Call(_, all) | Self::Branch(_, all) | Self::Window(_, all) => all,
            Self::Spelling(one)
            | Self::Clocked(one, _)
            | Self::Aggregate(_, one)
            | Self::Grouping(one)
            | Self::In(_, one, _)
            | Self::Among(_, one, _) => std::slice::from_ref(one),
            _ => &[],
        }
    }

    pub fn arguments_mut(&mut self) -> &mut [NodeId] {
        match self {
            Self::Call(_, all) | Self::Branch(_, all) | Self::Window(_, all) => all,
            Self::Spelling(one)
            | Self::Clocked(one, _)
            | Self::Aggregate(_, one)
            | Self::Grouping(one)
            | Self::In(_, one, _)
            | Self::Among(_, one, _) => std::slice::from_mut(one),
            _ => &mut [],
        }
    }

    pub fn source(&self) -> Option<SourceId> {
        match self {
            Self::Key(source)
            | Self::Field(source, _)
            | Self::Column(source, ..)
            | Self::Position(source)
            | Self::Branch(source, _) => Some(*source),
            _ => None,
        }
    }

    /// Whether only the node's source can compute it. A leaf is null for a row that has no partner in that source.
    pub fn is_leaf(&self) -> bool {
        self.source().is_some() || matches!(self, Self::Spelling(_))
    }
}

/// What is known about the values of a node before any row is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Origin {
    /// Some values can come unconverted from a field.
    Field,
    /// All values are times or null.
    Time(TimeKind),
    /// Some values are the results of text functions.
    Text,
    /// All values are keys, or were cast to text, so the author expects the order of bytes.
    Bytes,
    Other,
}
