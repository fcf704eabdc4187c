//! What expressions can refer to.

use crate::graph::{Graph, NodeId};
use crate::warning::Warning;
use indexmap::IndexMap;
use isotherm_plan::batch::Field;
use isotherm_plan::value::Value;
use isotherm_types::limits::SQL_WARNINGS_MAX;
use isotherm_types::{Key, Timestamp};
use sqlparser::ast::Ident;
use std::collections::HashMap;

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
    /// What its expression has added to [`Names::expanded`].
    pub size: usize,
}

/// What is known about names that can have two meanings.
#[derive(Default)]
pub(crate) struct Names {
    /// The paths of the sample.
    pub sampled: Vec<Vec<Vec<u8>>>,
    /// Whether a meaning was chosen by these paths.
    pub needs_sample: bool,
    /// The table has no alias, so the qualifier was not chosen to differ from the fields.
    pub qualifier_can_be_field: bool,
    /// Set for `GROUP BY`, `HAVING` and `ORDER BY`.
    pub prefers_aliases: bool,
    /// The aliases that these clauses have used.
    pub preferred: Vec<Ident>,
    /// The fields that a name was not taken for, each with the warning that is due if a row has it.
    pub hidden: IndexMap<Field, Warning>,
    /// The number of expressions so far, if aliases were written out.
    pub expanded: usize,
}

#[derive(Default)]
pub(crate) struct Lowering {
    pub context: Context,
    pub graph: Graph,
    /// The name that may precede columns; `None` without a table.
    pub qualifier: Option<String>,
    /// The aliases that the current clause can use.
    pub aliases: Vec<Alias>,
    pub names: Names,
    /// What `SETTINGS empty_text` says.
    pub empty_is_value: Option<bool>,
    /// The quotients that may be rounded, and with `true` their multiples.
    pub quotients: HashMap<NodeId, bool>,
    pub depth: usize,
    /// About the statement itself, whatever the rows are.
    pub warnings: Vec<Warning>,
}

impl Lowering {
    /// Adds a warning once, and leaves room for those about the rows.
    pub fn warn(&mut self, warning: Warning) {
        if self.warnings.len() < SQL_WARNINGS_MAX / 4 && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }
}
