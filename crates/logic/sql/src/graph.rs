//! All expressions of a statement. Equal ones are one node, and constant ones are computed at once.

use indexmap::IndexSet;
use isotherm_plan::batch::{Field, Step};
use isotherm_plan::expr::{Comparison, Op, TextOrder};
use isotherm_plan::sink::Function;
use isotherm_plan::value::{Interval, Value};
use std::collections::{HashMap, HashSet};

/// Most [cost](Op::cost) of computing constants. The rest is left to the evaluator, which has a limit and can be cancelled.
const FOLDING_MAX: usize = 256 << 10;

pub(crate) type NodeId = usize;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Node {
    Constant(Value),
    Key,
    Field(Field),
    /// The stored text of a [`Node::Field`].
    Spelling(NodeId),
    Call(Op, Vec<NodeId>),
    Aggregate(Function, NodeId),
}

/// What is known about the values of a node before any row is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// Some can be the unconverted values of a field.
    Field,
    /// All are times or null.
    Time,
    /// Some are the results of text functions.
    Text,
    /// All are keys, or were cast to text, so their reader expects the order of bytes.
    Bytes,
    Other,
}

/// Whether `CASE` or `coalesce` can return its argument at this position.
fn is_result(op: Op, arguments: &[NodeId], at: usize) -> bool {
    op == Op::Coalesce || at % 2 == 1 || at + 1 == arguments.len()
}

#[derive(Default)]
pub(crate) struct Graph {
    nodes: IndexSet<Node>,
    /// For each node, whether it contains an aggregate, its position in `shapes`, and its origin.
    /// They are kept, because a walk would visit a shared node once for each path to it.
    traits: Vec<(bool, usize, Origin)>,
    /// The nodes with unquoted names in lower case, so that `GROUP BY region` covers `SELECT Region`.
    shapes: IndexSet<Node>,
    folding_cost: usize,
    /// How the statement spells the nodes that warnings can name.
    pub labels: HashMap<NodeId, String>,
}

impl Graph {
    pub fn add(&mut self, node: Node) -> NodeId {
        if let Some(known) = self.nodes.get_index_of(&node) {
            return known;
        }
        let folded = |step: &Step| match step {
            Step::AnyCase(name) => Step::Exact(name.to_ascii_lowercase()),
            other => other.clone(),
        };
        let (has_aggregate, shape) = match &node {
            Node::Field(Field::Path(steps, records)) => {
                (false, Node::Field(Field::Path(steps.iter().map(folded).collect(), *records)))
            }
            Node::Spelling(field) => (false, Node::Spelling(self.shape(*field))),
            Node::Call(op, all) => (
                all.iter().any(|id| self.has_aggregate(*id)),
                Node::Call(*op, all.iter().map(|id| self.shape(*id)).collect()),
            ),
            Node::Aggregate(function, argument) => {
                (true, Node::Aggregate(*function, self.shape(*argument)))
            }
            other => (false, other.clone()),
        };
        let origin = self.origin(&node);
        self.traits.push((has_aggregate, self.shapes.insert_full(shape).0, origin));
        self.nodes.insert_full(node).0
    }

    fn origin(&self, node: &Node) -> Origin {
        match node {
            Node::Field(_) => Origin::Field,
            Node::Key | Node::Call(Op::CastText, _) => Origin::Bytes,
            Node::Call(Op::Concat | Op::Lower | Op::Upper | Op::Substring | Op::SplitPart, _) => {
                Origin::Text
            }
            Node::Constant(Value::Time(_))
            | Node::Call(
                Op::ParseTime
                | Op::CastDate
                | Op::CastTimestamp
                | Op::FromEpoch
                | Op::Shift(_)
                | Op::Truncate(_),
                _,
            ) => Origin::Time,
            Node::Aggregate(function, argument) if function.is_extreme() => {
                self.traits[*argument].2
            }
            Node::Call(op @ (Op::Case | Op::Coalesce), all) => all
                .iter()
                .enumerate()
                .filter(|&(at, id)| {
                    is_result(*op, all, at) && self.constant(*id) != Some(&Value::Null)
                })
                .map(|(_, id)| self.traits[*id].2)
                .reduce(|a, b| match (a, b) {
                    (Origin::Field, _) | (_, Origin::Field) => Origin::Field,
                    (Origin::Text, _) | (_, Origin::Text) => Origin::Text,
                    _ if a == b => a,
                    _ => Origin::Other,
                })
                .unwrap_or(Origin::Other),
            _ => Origin::Other,
        }
    }

    pub fn literal(&mut self, value: impl Into<Value>) -> NodeId {
        self.add(Node::Constant(value.into()))
    }

    pub fn call(&mut self, op: Op, arguments: &[NodeId]) -> NodeId {
        let constants: Option<Vec<Value>> =
            arguments.iter().map(|id| self.constant(*id).cloned()).collect();
        match (op, constants) {
            (_, Some(all)) if self.folding_cost + op.cost(&all) <= FOLDING_MAX => {
                self.folding_cost += op.cost(&all);
                self.literal(op.apply(&all))
            }
            (Op::Case | Op::Coalesce, _) => {
                // Beside a time, a field is read as one. As text it would sort after all times.
                let has_time = arguments.iter().any(|id| self.is_time(*id));
                let typed = |(at, id): (usize, &NodeId)| match self.node(*id) {
                    Node::Field(_) if has_time && is_result(op, arguments, at) => {
                        self.call(Op::Shift(Interval::default()), &[*id])
                    }
                    _ => *id,
                };
                let arguments = arguments.iter().enumerate().map(typed).collect();
                self.add(Node::Call(op, arguments))
            }
            _ => self.add(Node::Call(op, arguments.to_vec())),
        }
    }

    /// The typed loops and the narrowing of spans expect a constant on the right.
    pub fn compare(
        &mut self,
        op: fn(Comparison) -> Op,
        comparison: Comparison,
        [a, b]: [NodeId; 2],
    ) -> NodeId {
        match self.constant(a) {
            Some(_) => self.call(op(comparison.flipped()), &[b, a]),
            None => self.call(op(comparison), &[a, b]),
        }
    }

    /// The operation that compares two texts of these sides as their reader expects.
    pub fn comparison_of(&self, sides: [NodeId; 2]) -> fn(Comparison) -> Op {
        match sides.map(|id| self.traits[id].2) {
            origins if origins.contains(&Origin::Bytes) => Op::Compare,
            origins if origins.contains(&Origin::Field) => Op::CompareTyped,
            _ => Op::CompareChecked,
        }
    }

    /// How the texts of a node are sorted at first; `None` if their order cannot surprise.
    pub fn text_order(&self, id: NodeId) -> Option<TextOrder> {
        match self.traits[id].2 {
            Origin::Field => Some(TextOrder::Typed),
            Origin::Text => Some(TextOrder::Bytes),
            Origin::Time | Origin::Bytes | Origin::Other => None,
        }
    }

    /// The node as the argument of a text function, which sees a field as it is stored.
    pub fn as_text(&mut self, id: NodeId) -> NodeId {
        if let Node::Field(_) = self.node(id) { self.add(Node::Spelling(id)) } else { id }
    }

    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id]
    }

    pub fn constant(&self, id: NodeId) -> Option<&Value> {
        if let Node::Constant(value) = self.node(id) { Some(value) } else { None }
    }

    /// Whether the node is a field, or can pass on the value of one unchanged.
    pub fn is_field(&self, id: NodeId) -> bool {
        self.traits[id].2 == Origin::Field
    }

    pub fn is_time(&self, id: NodeId) -> bool {
        self.traits[id].2 == Origin::Time
    }

    pub fn has_aggregate(&self, id: NodeId) -> bool {
        self.traits[id].0
    }

    fn shape(&self, id: NodeId) -> usize {
        self.traits[id].1
    }

    /// The position of `id` in `list`, or else of an expression that differs only in the case of names.
    pub fn position(&self, list: &[NodeId], id: NodeId) -> Option<usize> {
        list.iter()
            .position(|other| *other == id)
            .or_else(|| list.iter().position(|other| self.shape(*other) == self.shape(id)))
    }

    /// Whether an expression reads the column with this name.
    pub fn reads(&self, id: NodeId, name: &str) -> bool {
        let (mut open, mut seen) = (vec![id], HashSet::new());
        while let Some(id) = open.pop() {
            let (own, below): (Option<&[u8]>, &[NodeId]) = match self.node(id) {
                Node::Key => (Some(b"_key"), &[]),
                Node::Field(Field::Value) => (Some(b"_value"), &[]),
                Node::Field(Field::Path(steps, _)) if steps.len() == 1 => (steps[0].name(), &[]),
                Node::Spelling(inner) | Node::Aggregate(_, inner) => {
                    (None, std::slice::from_ref(inner))
                }
                Node::Call(_, arguments) => (None, arguments),
                Node::Field(_) | Node::Constant(_) => (None, &[]),
            };
            if own.is_some_and(|own| own.eq_ignore_ascii_case(name.as_bytes())) {
                return true;
            }
            open.extend(below.iter().filter(|id| seen.insert(**id)));
        }
        false
    }
}
