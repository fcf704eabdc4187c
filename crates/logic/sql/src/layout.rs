//! Where the inputs of a block are when it runs.

use crate::condition::Condition;
use crate::graph::{NodeId, SourceId, Sources};
use indexmap::IndexMap;
use isotherm_plan::expr::{Dictionary, Op};
use isotherm_plan::join::JoinKind;

#[derive(Clone, Default)]
pub(crate) struct JoinLayout {
    pub probed: Probed,
    /// The conditions that the probed rows have to meet before any join.
    pub conditions: Vec<Condition>,
    pub lookups: Vec<LookupJoin>,
}

/// The probe side: the input whose rows look for partners in all others.
#[derive(Clone, Default)]
pub(crate) enum Probed {
    /// There is no `FROM`.
    #[default]
    Nothing,
    /// The leaders scan this stored table.
    Stored(SourceId),
    /// The coordinator has the rows. The map gives the column of each leaf expression.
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
    /// This field and the next are explained at [`Join`](isotherm_plan::join::Join).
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
