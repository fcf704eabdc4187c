//! What expressions can refer to.

use crate::graph::{Graph, NodeId};
use crate::warning::Warning;
use isotherm_plan::value::Value;
use isotherm_types::{Key, Timestamp};

/// What a statement depends on beside its text.
#[derive(Debug, Clone, Default)]
pub struct Context {
    /// The values of `$1`, `$2` and so on.
    pub parameters: Vec<Value>,
    /// The timestamp of the read, which is also `now()`.
    pub at: Timestamp,
    /// Precedes the prefix of the table, and is no part of `_key`. Each database of the Redis port has one.
    pub namespace: Key,
}

/// The name of a column of the result.
pub(crate) struct Alias {
    pub name: String,
    pub id: NodeId,
    /// Within an expression the name means a field, as the second `day` in `date_trunc('month', day) AS day` does.
    pub yields_to_field: bool,
}

#[derive(Default)]
pub(crate) struct Lowering {
    pub context: Context,
    pub graph: Graph,
    /// The name that may precede columns; `None` without a table.
    pub qualifier: Option<String>,
    /// The aliases that the current clause can use.
    pub aliases: Vec<Alias>,
    pub depth: usize,
    /// About the statement itself, whatever the rows are.
    pub warning: Option<Warning>,
}
