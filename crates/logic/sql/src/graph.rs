//! All expressions of a statement. Equal expressions share one node, and constant ones are folded at once.

use crate::clock::TimeKind;
use crate::kinds::{self, scalar_of};
pub(crate) use crate::node::{Node, NodeId, Origin, SourceId, Sources, StageId};
use crate::steps::{Checkpoint, StepCounter};
use indexmap::IndexSet;
use isotherm_pgtypes::{Scalar, Type};
use isotherm_plan::batch::{Field, Step};
use isotherm_plan::expr::{Comparison, Extreme, Op, TextOrder, Texts, TimeOp};
use isotherm_plan::sink::{Function, Measure, Statistic};
use isotherm_plan::value::{Conversion, Interval, Value};
use isotherm_schema::ColumnType;
use std::collections::{HashMap, HashSet};

/// Limit on the total [cost](Op::cost) of constant folding. The rest is left to the evaluator, which has a limit and can be
/// cancelled.
const FOLDING_MAX: usize = 256 << 10;
/// A new node counts as this many steps, so that their limit also bounds the memory of the graph.
const NEW_NODE_STEPS: usize = 16;
/// Hashing this many bytes of a constant counts as a step, and so does passing this many entries of a list.
const ITEMS_PER_STEP: usize = 128;

/// Whether `CASE` or `coalesce` can return its argument at this position.
pub(crate) fn is_result(op: Op, arguments: &[NodeId], at: usize) -> bool {
    op == Op::Coalesce || at % 2 == 1 || at + 1 == arguments.len()
}

/// Properties of a node's subtree. They are cached, because a walk would visit a shared node once for each path to it.
struct Traits {
    has_aggregate: bool,
    has_window: bool,
    /// Its position in [`Graph::shapes`].
    shape: usize,
    origin: Origin,
    sources: Sources,
    /// The number of nodes in the subtree if none were shared.
    size: usize,
}

/// The state of type inference, which only PostgreSQL's dialect has.
#[derive(Default)]
pub(crate) struct Typing {
    /// For each parameter without a type, the type that its first use asks for.
    pub inferred: HashMap<usize, Type>,
}

#[derive(Default)]
pub(crate) struct Graph {
    nodes: IndexSet<(Node, Option<Type>)>,
    /// Set in PostgreSQL's dialect.
    pub typing: Option<Typing>,
    /// The types of the fields of declared tables.
    pub declared: HashMap<SourceId, HashMap<Field, ColumnType>>,
    /// The text that a field of a declared table stands for in the rows that lack it.
    pub missing: HashMap<(SourceId, Field), Vec<u8>>,
    traits: Vec<Traits>,
    /// The nodes with unquoted names in lower case, so that `GROUP BY region` covers `SELECT Region`.
    shapes: IndexSet<Node>,
    folding_cost: usize,
    /// The text in the statement of each node that an error can name.
    pub labels: HashMap<NodeId, String>,
    /// The nodes whose texts are JSON, as far as neither a type nor a declaration shows that.
    pub json: HashSet<NodeId>,
    /// Counts all work of planning.
    pub steps: StepCounter,
}

impl Graph {
    pub fn new(has_types: bool, checkpoint: Checkpoint) -> Self {
        Self {
            typing: has_types.then(Typing::default),
            steps: StepCounter::new(checkpoint),
            ..Self::default()
        }
    }

    /// The type of a node. `None` in the native dialect, and for a text, a null or a parameter whose context decides its
    /// type.
    pub fn type_of(&self, id: NodeId) -> Option<Type> {
        self.nodes[id].1
    }

    pub fn add(&mut self, node: Node) -> NodeId {
        let kind = self.derived_type(&node);
        self.intern(node, kind)
    }

    pub fn intern(&mut self, node: Node, kind: Option<Type>) -> NodeId {
        let bytes = if let Node::Constant(value) = &node { value.heap_bytes() } else { 0 };
        self.steps.take(1 + node.arguments().len() + bytes / ITEMS_PER_STEP);
        let key = (node, kind);
        if let Some(known) = self.nodes.get_index_of(&key) {
            return known;
        }
        self.steps.take(NEW_NODE_STEPS);
        let node = &key.0;
        let folded = |step: &Step| match step {
            Step::AnyCase(name) => Step::Exact(name.to_ascii_lowercase()),
            other => other.clone(),
        };
        let mut shape = node.clone();
        shape.arguments_mut().iter_mut().for_each(|id| *id = self.shape(*id));
        if let Node::Field(_, Field::Path(steps, _)) = &mut shape {
            *steps = steps.iter().map(folded).collect();
        }
        let below = || node.arguments().iter().map(|id| &self.traits[*id]);
        let sources = below().fold(0, |all, own| all | own.sources);
        let traits = Traits {
            has_aggregate: matches!(node, Node::Aggregate(..) | Node::Grouping(_))
                || below().any(|own| own.has_aggregate),
            has_window: matches!(node, Node::Window(..)) || below().any(|own| own.has_window),
            origin: kind.map_or_else(|| self.origin_of(node), Origin::of_type),
            sources: node.source().map_or(sources, |source| 1 << source),
            size: below().map(|own| own.size).fold(1, usize::saturating_add),
            shape: match shape {
                Node::Clocked(inner, _) => inner,
                _ => self.shapes.insert_full(shape).0,
            },
        };
        self.traits.push(traits);
        self.nodes.insert_full(key).0
    }

    fn origin_of(&self, node: &Node) -> Origin {
        match node {
            _ if let Some(kind) = self.declared_type(node) => {
                Origin::of_type(scalar_of(kind).into())
            }
            Node::Field(..) => Origin::Field,
            Node::Window(window, operands) if window.function.passes_values_on() => {
                self.common_origin(window.split(operands)[0].iter().copied())
            }
            Node::Column(.., origin) | Node::Scalar(_, origin) => *origin,
            Node::Branch(_, all) => self.column_origin(all),
            Node::Key(_) | Node::Call(Op::CastText | Op::KeyPart { .. }, _) => Origin::Bytes,
            Node::Call(Op::Concat | Op::Lower | Op::Upper | Op::Substring | Op::SplitPart, _) => {
                Origin::Text
            }
            Node::Constant(time @ Value::Time(_)) => Origin::Time(TimeKind::of(time)),
            Node::Clocked(_, clock) => Origin::Time(*clock),
            Node::Call(op, all) if let Some(clock) = self.clock_of(*op, all) => Origin::Time(clock),
            Node::Call(Op::Time(TimeOp::Format), _) => Origin::Bytes,
            Node::Aggregate(function, argument) if function.sorts() => match self.node(*argument) {
                Node::Call(Op::Pair, pair) => self.origin(pair[1]),
                _ => self.origin(*argument),
            },
            Node::Call(Op::CastUuid | Op::Extreme(Extreme { texts: Texts::Bytes, .. }), _) => {
                Origin::Bytes
            }
            Node::Call(Op::Extreme(_), all) => self.common_origin(all.iter().copied()),
            Node::Call(Op::Trim { .. } | Op::Replace, _)
            | Node::Aggregate(Function::Statistic(Statistic { measure: Measure::List, .. }), _) => {
                Origin::Text
            }
            Node::Call(op @ (Op::Case | Op::Coalesce), all) => self.common_origin(
                (0..all.len()).filter(|at| is_result(*op, all, *at)).map(|at| all[at]),
            ),
            _ => Origin::Other,
        }
    }

    /// The kind of time that an operation returns, if it returns times.
    fn clock_of(&self, op: Op, arguments: &[NodeId]) -> Option<TimeKind> {
        let (first, last) = (*arguments.first()?, *arguments.last()?);
        let own = || self.clock(first).or_else(|| self.constant(first).map(TimeKind::of));
        let is_local = self.clock(first) == Some(TimeKind::Local);
        Some(match op {
            Op::Time(TimeOp::Zoned(Conversion::ToLocal)) => TimeKind::Local,
            Op::Time(TimeOp::Zoned(Conversion::ToInstant)) | Op::FromEpoch => TimeKind::Instant,
            Op::CastDate | Op::Add if is_local => TimeKind::Local,
            Op::Subtract
                if is_local && self.constant(last).and_then(Value::to_number).is_some() =>
            {
                TimeKind::Local
            }
            Op::CastDate | Op::OnlyDate | Op::OnlyLocalTime | Op::ParseTime => TimeKind::Plain,
            Op::CastTimestamp => match own() {
                Some(TimeKind::Instant) if self.is_time(first) => TimeKind::Plain,
                None if self.origin(first) == Origin::Other => TimeKind::Plain,
                Some(TimeKind::Instant) | None => TimeKind::Cast,
                Some(clock) => clock,
            },
            Op::Shift(_) | Op::Truncate(_) | Op::Time(TimeOp::Bucket(_) | TimeOp::ShiftBy(_)) => {
                own().unwrap_or(match self.node(first) {
                    Node::Call(Op::Add | Op::Subtract, _) => TimeKind::Plain,
                    _ => TimeKind::Instant,
                })
            }
            _ => return None,
        })
    }

    pub fn clock(&self, id: NodeId) -> Option<TimeKind> {
        if let Origin::Time(clock) = self.origin(id) { Some(clock) } else { None }
    }

    /// Marks a node that has times as having this kind of time.
    pub fn with_clock(&mut self, id: NodeId, clock: TimeKind) -> NodeId {
        match *self.node(id) {
            Node::Clocked(inner, _) => self.with_clock(inner, clock),
            _ if self.clock(id).is_none_or(|own| own == clock) => id,
            _ if let Some(own) = self.scalar(id) => match (clock, own) {
                (TimeKind::Instant, _) => self.with_type(id, Scalar::TimestampTz),
                (_, Scalar::Date) => id,
                _ => self.with_type(id, Scalar::Timestamp),
            },
            _ => self.add(Node::Clocked(id, clock)),
        }
    }

    /// The node as it appears in a result. A local time becomes text, because with a `Z` it would pass for an instant.
    pub fn shown(&mut self, id: NodeId) -> NodeId {
        if self.clock(id) != Some(TimeKind::Local) {
            return id;
        }
        let text = self.call(Op::Time(TimeOp::LocalText), &[id]);
        self.label_like(text, id)
    }

    pub fn origin(&self, id: NodeId) -> Origin {
        self.traits[id].origin
    }

    /// The arguments among which a call such as `CASE` chooses its value. Empty for other nodes.
    pub fn choices(&self, id: NodeId) -> Vec<NodeId> {
        match self.node(id) {
            Node::Call(Op::Extreme(_) | Op::Coalesce, all) => all.clone(),
            Node::Call(Op::Case, all) => {
                all.iter().skip(1).step_by(2).chain(all.last()).copied().collect()
            }
            _ => Vec::new(),
        }
    }

    /// The origin of a column of a union. As in a comparison, a cast to text in one part asks for the order of bytes.
    pub fn column_origin(&self, parts: &[NodeId]) -> Origin {
        match parts.iter().any(|id| self.origin(*id) == Origin::Bytes) {
            true => Origin::Bytes,
            false => self.common_origin(parts.iter().copied()),
        }
    }

    /// The origin of an expression whose values come from any of these nodes.
    fn common_origin(&self, any: impl Iterator<Item = NodeId>) -> Origin {
        any.filter(|id| self.constant(*id) != Some(&Value::Null))
            .map(|id| self.origin(id))
            .reduce(|a, b| match (a, b) {
                (Origin::Field, _) | (_, Origin::Field) => Origin::Field,
                (Origin::Text, _) | (_, Origin::Text) => Origin::Text,
                (Origin::Time(a), Origin::Time(b)) => Origin::Time(a.max(b)),
                (local @ Origin::Time(TimeKind::Local), _)
                | (_, local @ Origin::Time(TimeKind::Local)) => local,
                _ if a == b => a,
                _ => Origin::Other,
            })
            .unwrap_or(Origin::Other)
    }

    /// A node like `id`, with other arguments.
    pub fn with_arguments(&mut self, id: NodeId, arguments: &[NodeId]) -> NodeId {
        let new = match self.node(id).clone() {
            node if node.arguments() == arguments => return id,
            Node::Call(op, _) => self.call(op, arguments),
            Node::Clocked(_, clock) => self.with_clock(arguments[0], clock),
            mut node => {
                node.arguments_mut().copy_from_slice(arguments);
                self.add(node)
            }
        };
        let new = self.typed_like(new, id);
        self.label_like(new, id)
    }

    pub fn label_like(&mut self, new: NodeId, old: NodeId) -> NodeId {
        if let Some(label) = self.labels.get(&old).cloned() {
            self.labels.entry(new).or_insert(label);
        }
        new
    }

    /// Rewrites an expression by the map `replaced`, to which every visited node is added.
    pub fn rewrite(&mut self, id: NodeId, replaced: &mut HashMap<NodeId, NodeId>) -> NodeId {
        self.steps.take(1);
        if let Some(known) = replaced.get(&id) {
            return *known;
        }
        let mut arguments = self.node(id).arguments().to_vec();
        arguments.iter_mut().for_each(|argument| *argument = self.rewrite(*argument, replaced));
        *replaced.entry(id).or_insert(self.with_arguments(id, &arguments))
    }

    /// Whether an expression is null if all its leaves are, as in a row for which a left join has found no partner.
    pub fn keeps_null(&mut self, id: NodeId) -> bool {
        let null = self.literal(Value::Null);
        let mut nulls = HashMap::from_iter(self.leaves(&[id]).into_iter().map(|leaf| (leaf, null)));
        let without = self.rewrite(id, &mut nulls);
        self.constant(without) == Some(&Value::Null)
    }

    /// The outermost nodes below `roots` for which `is_wanted` holds.
    pub fn find(&self, roots: &[NodeId], is_wanted: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let (mut open, mut seen, mut found) =
            (Vec::from_iter(roots.iter().rev()), HashSet::new(), Vec::new());
        while let Some(&id) = open.pop() {
            self.steps.take(1);
            match seen.insert(id) {
                true if is_wanted(id) => found.push(id),
                true => open.extend(self.node(id).arguments().iter().rev()),
                false => {}
            }
        }
        found
    }

    pub fn leaves(&self, roots: &[NodeId]) -> Vec<NodeId> {
        self.find(roots, |id| self.node(id).is_leaf())
    }

    pub fn sources(&self, id: NodeId) -> Sources {
        self.traits[id].sources
    }

    pub fn size(&self, id: NodeId) -> usize {
        self.traits[id].size
    }

    pub fn literal(&mut self, value: impl Into<Value>) -> NodeId {
        self.add(Node::Constant(value.into()))
    }

    pub fn call(&mut self, op: Op, arguments: &[NodeId]) -> NodeId {
        self.infer_arguments(op, arguments);
        let constants: Option<Vec<Value>> =
            arguments.iter().map(|id| self.constant(*id).cloned()).collect();
        match (op, constants) {
            // An interval has no value. It becomes seconds, or is refused.
            (Op::Subtract, _) if self.is_timestamp(arguments[1]) => {
                self.add(Node::Call(op, arguments.to_vec()))
            }
            (_, Some(all)) if self.folding_cost + op.cost(&all) <= FOLDING_MAX => {
                self.folding_cost += op.cost(&all);
                let id = self.literal(op.apply(&all));
                let node = Node::Call(op, arguments.to_vec());
                match self.origin_of(&node) {
                    _ if let Some(kind) = self.derived_type(&node) => self.with_type(id, kind),
                    Origin::Time(clock) => self.with_clock(id, clock),
                    _ => id,
                }
            }
            (Op::Case | Op::Coalesce, _) => {
                // Beside a time, a field is read as one. As text it would sort after all times.
                let has_time = arguments.iter().any(|id| self.is_time(*id));
                let typed = |(at, id): (usize, &NodeId)| match self.is_bare_field(*id) {
                    true if has_time && is_result(op, arguments, at) => {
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

    /// Adds a comparison, with a constant on the right, where the typed loops and the narrowing of spans expect it.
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

    /// Chooses the operation that compares texts of these sides in the order that the author expects.
    pub fn comparison_of(&self, sides: [NodeId; 2]) -> fn(Comparison) -> Op {
        match sides.map(|id| self.origin(id)) {
            _ if self.typing.is_some() => Op::Compare,
            origins if origins.contains(&Origin::Bytes) => Op::Compare,
            origins if origins.contains(&Origin::Field) => Op::CompareTyped,
            _ => Op::CompareChecked,
        }
    }

    /// The order that is tried first for the texts of a node; `None` if their order needs no check.
    pub fn text_order(&self, id: NodeId) -> Option<TextOrder> {
        match self.origin(id) {
            Origin::Field => Some(TextOrder::Typed),
            Origin::Text => Some(TextOrder::Bytes),
            Origin::Time(_) | Origin::Bytes | Origin::Other => None,
        }
    }

    /// The node as the argument of a text function, which sees a field as it is stored.
    pub fn as_text(&mut self, id: NodeId) -> NodeId {
        match self.node(id) {
            _ if let Some(kind) = self.type_of(id) => self.typed_text(id, kind),
            Node::Field(..) => self.add(Node::Spelling(id)),
            Node::Branch(..) if self.is_field(id) => self.add(Node::Spelling(id)),
            _ => self.shown(id),
        }
    }

    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().map(|own| &own.0)
    }

    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id].0
    }

    pub fn constant(&self, id: NodeId) -> Option<&Value> {
        match self.node(id) {
            Node::Constant(value) => Some(value),
            Node::Clocked(inner, _) => self.constant(*inner),
            _ => None,
        }
    }

    /// Whether the node is a field, or can pass on the value of one unchanged.
    pub fn is_field(&self, id: NodeId) -> bool {
        self.origin(id) == Origin::Field
    }

    /// Whether the node is a field, or a column of a subquery that can have the values of one.
    pub fn is_bare_field(&self, id: NodeId) -> bool {
        self.is_field(id) && self.node(id).is_leaf()
    }

    /// Whether the texts of a node are JSON.
    pub fn is_json(&self, id: NodeId) -> bool {
        let passes_on = |id| match self.node(id) {
            _ if self.json.contains(&id) || self.stored_type(id).is_some() => false,
            Node::Branch(..) | Node::Call(Op::Case | Op::Coalesce, _) => true,
            _ => false,
        };
        let is_json = |id: NodeId| {
            self.json.contains(&id) || self.stored_type(id).is_some_and(kinds::is_json)
        };
        self.find(&[id], |id| !passes_on(id)).into_iter().any(is_json)
    }

    pub fn is_time(&self, id: NodeId) -> bool {
        self.clock(id).is_some()
    }

    pub fn has_aggregate(&self, id: NodeId) -> bool {
        self.traits[id].has_aggregate
    }

    pub fn has_window(&self, id: NodeId) -> bool {
        self.traits[id].has_window
    }

    fn shape(&self, id: NodeId) -> usize {
        self.traits[id].shape
    }

    /// The position of `id` in `list`, or else of an expression that differs only in the case of names.
    pub fn position(&self, list: &[NodeId], id: NodeId) -> Option<usize> {
        self.steps.take(1 + list.len() / ITEMS_PER_STEP);
        list.iter()
            .position(|other| *other == id)
            .or_else(|| list.iter().position(|other| self.shape(*other) == self.shape(id)))
    }
}
