//! A statement whose names and types are resolved.
//!
//! Each source of rows has a slot of its own, which holds its current row. An expression reads slots, so a subquery needs
//! nothing else to see the rows around it, and the slots that something uses tell when it can be evaluated and reused.

use crate::content::{ColumnRow, Content};
use crate::kind::Kind;
use isotherm_pgtypes::{Datum, PgError, Type};
use sqlparser::ast::SetOperator;
use std::rc::Rc;

pub(crate) type Slot = usize;
/// A bit for each slot.
pub(crate) type Slots = u128;
/// A position in [`Tree::queries`].
pub(crate) type QueryId = usize;

/// The first bit stands for no slot, but marks a call with an effect.
pub(crate) const EFFECT: Slots = 1;

pub(crate) fn each(mut slots: Slots) -> impl Iterator<Item = Slot> {
    std::iter::from_fn(move || {
        let slot = slots.trailing_zeros() as Slot;
        slots &= slots.checked_sub(1)?;
        Some(slot)
    })
}

pub(crate) struct Tree {
    pub queries: Vec<Query>,
    pub root: QueryId,
    pub parameters: Vec<Type>,
}

#[derive(Clone, PartialEq)]
pub(crate) struct Node {
    /// How many nodes a walk visits, which shared arguments can make exponential. A long constant counts as several.
    pub size: usize,
    pub uses: Slots,
    pub kind: Kind,
    pub op: Op,
    pub args: Rc<[Node]>,
}

#[derive(Clone, PartialEq)]
pub(crate) enum Op {
    Constant(Datum),
    Parameter(usize),
    Column(Slot, usize),
    /// The column at this position has one value, unless an outer join has found no row.
    Fixed(Slot, usize, Datum),
    Fail(PgError),
    Cast,
    And,
    Or,
    Not,
    /// `IS NOT DISTINCT FROM`.
    Same,
    /// Pairs of a condition and a result, and then the last result.
    Case,
    Coalesce,
    Array,
    /// A comparison or a pattern, by its operator.
    Test(&'static str),
    /// Like `Test` against `ANY` item of an array, or against `ALL` items if the flag is set.
    Quantified(&'static str, bool),
    Arithmetic(&'static str),
    Call(&'static str),
    Value(QueryId),
    Exists(QueryId),
    ArrayOf(QueryId),
    In(QueryId),
}

impl Node {
    pub fn new(op: Op, args: Vec<Self>, kind: Kind) -> Self {
        let own = if let Op::Column(slot, _) | Op::Fixed(slot, ..) = op { 1 << slot } else { 0 };
        let bytes = if let Op::Constant(value) = &op { value.heap_bytes() } else { 0 };
        let size = args.iter().fold(1 + bytes / 64, |size, arg| arg.size.saturating_add(size));
        Self { size, uses: own | uses(&args), kind, op, args: args.into() }
    }

    pub fn leaf(op: Op, kind: Kind) -> Self {
        Self::new(op, Vec::new(), kind)
    }
}

pub(crate) fn uses(nodes: &[Node]) -> Slots {
    nodes.iter().fold(0, |all, node| all | node.uses)
}

pub(crate) struct Query {
    pub body: Body,
    pub columns: Vec<(String, Kind)>,
    /// The slots that the query reads of the queries around it. Without any, it runs only once.
    pub uses: Slots,
}

pub(crate) enum Body {
    Select(Box<Select>),
    Values(Vec<Vec<Node>>),
    Set {
        op: SetOperator,
        keeps_all: bool,
        left: QueryId,
        right: QueryId,
    },
    /// `next` finds the rows of the round before through [`Source::Round`].
    Recursive {
        slot: Slot,
        keeps_all: bool,
        first: QueryId,
        next: QueryId,
    },
}

/// A `SELECT`. Its fields are in the order in which they apply.
#[derive(Default)]
pub(crate) struct Select {
    /// The slots of `from` and of the calls.
    pub slots: Slots,
    pub from: Join,
    pub groups: Option<Vec<Node>>,
    pub aggregates: Calls,
    pub having: Vec<Node>,
    pub windows: Calls,
    pub sets: Calls,
    pub order: Order,
    pub distinct: Option<Vec<Node>>,
    pub offset: Option<Node>,
    pub limit: Option<Node>,
    pub outputs: Vec<Node>,
}

/// Calls that take or give several rows. Their results form the row of a slot.
#[derive(Default)]
pub(crate) struct Calls {
    pub slot: Slot,
    pub all: Vec<Call>,
}

#[derive(Default, PartialEq)]
pub(crate) struct Call {
    pub name: &'static str,
    pub args: Vec<Node>,
    pub is_distinct: bool,
    pub filter: Vec<Node>,
    pub partition: Vec<Node>,
    pub order: Order,
}

impl Call {
    pub fn uses(&self) -> Slots {
        uses(&self.args) | uses(&self.filter) | uses(&self.partition) | uses(&self.order.keys)
    }
}

#[derive(Default, PartialEq)]
pub(crate) struct Order {
    pub keys: Vec<Node>,
    /// Whether a key descends, and whether its nulls come first.
    pub directions: Vec<(bool, bool)>,
}

/// Nested loops, the outermost first.
#[derive(Default)]
pub(crate) struct Join {
    /// The conditions that use none of the join's slots.
    pub conditions: Vec<Node>,
    pub steps: Vec<Step>,
    pub slots: Slots,
    /// The slots that the join uses beside its own.
    pub uses: Slots,
}

pub(crate) struct Step {
    pub source: Source,
    /// The slots that the step fills: one, except for [`Source::Optional`].
    pub slots: Slots,
    /// The slots that its source uses.
    pub uses: Slots,
    /// Rows that never change are read once. Those that pass these filters are hashed by `keys`, and found by `probes`.
    pub filters: Vec<Node>,
    pub keys: Vec<Node>,
    pub probes: Vec<Node>,
    pub conditions: Vec<Node>,
}

impl Step {
    pub fn new(source: Source, slots: Slots, uses: Slots) -> Self {
        let (filters, keys, probes, conditions) = Default::default();
        Self { source, slots, uses, filters, keys, probes, conditions }
    }

    pub fn is_hashed(&self) -> bool {
        self.uses == 0 && !matches!(self.source, Source::Optional(_))
    }
}

pub(crate) enum Source {
    Relation(&'static Content),
    /// The columns of the table in this slot.
    Columns(Slot, ColumnRow),
    Query(QueryId),
    Round(Slot),
    /// A function that returns rows, each with a value and its position.
    Function(Node),
    /// The side of an outer join that can be null.
    Optional(Join),
}
