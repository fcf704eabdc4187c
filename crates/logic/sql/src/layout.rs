//! Where the inputs of a block are when it runs.

use crate::condition::Condition;
use crate::graph::{NodeId, SourceId, Sources};
use indexmap::IndexMap;
use isotherm_plan::expr::{Dictionary, Op};
use isotherm_plan::join::JoinKind;

#[derive(Clone, Default)]
pub(crate) struct JoinLayout {
    pub probed: Probed,
    /// What its rows have to meet before any join.
    pub conditions: Vec<Condition>,
    pub lookups: Vec<LookupJoin>,
}

/// The input whose rows look for partners in all others.
#[derive(Clone, Default)]
pub(crate) enum Probed {
    /// There is no `FROM`.
    #[default]
    Nothing,
    /// The leaders read it.
    Stored(SourceId),
    /// The coordinator has its rows, with these leaves in these columns.
    Kept(IndexMap<NodeId, usize>),
}

/// A join with a table that the coordinator has.
#[derive(Clone)]
pub(crate) struct LookupJoin {
    pub name: String,
    pub sources: Sources,
    pub kind: JoinKind,
    pub rows: usize,
    pub columns: IndexMap<NodeId, Dictionary>,
    pub keys: Vec<LookupKey>,
    /// Most rows with one key.
    pub fan_out: usize,
    /// See [`Join`](isotherm_plan::join::Join) for these.
    pub on: Option<NodeId>,
    pub filter: Option<NodeId>,
}

/// An equality between the rows so far and the table.
#[derive(Clone)]
pub(crate) struct LookupKey {
    pub op: Op,
    pub probe: NodeId,
    pub own: NodeId,
    pub values: Dictionary,
}
