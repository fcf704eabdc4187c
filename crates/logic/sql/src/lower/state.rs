//! The state of lowering: the context of the statement, and the tables and aliases that expressions can refer to.

use crate::error::SqlError;
use crate::graph::{Graph, NodeId, SourceId, StageId};
use crate::sample::Samples;
use crate::stages::Source;
use crate::steps::Checkpoint;
use crate::warning::Warning;
use indexmap::IndexSet;
use isotherm_pgtypes::{Datum, Type};
use isotherm_plan::value::Value;
use isotherm_schema::Tables;
use isotherm_types::limits::SQL_WARNINGS_MAX;
use isotherm_types::{Key, KeyRange, Timestamp};
use sqlparser::ast::{Ident, NamedWindowDefinition, Query};
use std::cell::Cell;
use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::sync::Arc;

/// The position of the parameter that stands for `now()`, if a plan [awaits it](Lowering::awaits_now).
pub(crate) const NOW: usize = usize::MAX;

/// What a statement depends on beside its text.
#[derive(Debug, Clone, Default)]
pub struct Context {
    /// The values of `$1`, `$2` and so on.
    pub parameters: Vec<Value>,
    /// The timestamp of the read, which is also `now()`.
    pub at: Timestamp,
    /// Precedes the prefix of the table, and is no part of `_key`. Each database of the Redis port has one.
    pub namespace: Key,
    /// Set for PostgreSQL's dialect, in which a statement means what it does in PostgreSQL, or is refused.
    pub postgres: Option<Postgres>,
    /// The declared tables. Their names take precedence over prefixes of keys.
    pub tables: Arc<Tables>,
    /// Lets the caller pause or end parsing and planning.
    pub checkpoint: Checkpoint,
}

/// What a statement in PostgreSQL's dialect depends on.
#[derive(Debug, Clone, Default)]
pub struct Postgres {
    /// The time zone of the session; `None` for UTC.
    pub zone: Option<String>,
    /// When the transaction began, which is `now()`; `None`: with this statement.
    pub began: Option<Timestamp>,
    /// The types of the first parameters. A missing one is inferred.
    pub types: Vec<Option<Type>>,
    /// Replaces [`Context::parameters`]. Without values, the statement can only be described.
    pub values: Option<Vec<Datum>>,
    /// The text is that of a write, and the statement is its [source](crate::dml).
    pub is_source: bool,
}

/// The name of a column of the result.
#[derive(Clone)]
pub(crate) struct Alias {
    pub name: String,
    pub id: NodeId,
    /// Within an expression the name means a field, as the second `day` in `date_trunc('month', day) AS day` does.
    pub yields_to_field: bool,
    /// What its expression has added to [`Names::mentioned`].
    pub mentioned: HashSet<Vec<u8>>,
    /// What its expression has added to [`Names::expanded`].
    pub size: usize,
}

impl Alias {
    /// Whether its expression reads a column that has its name.
    pub fn reads_own_name(&self) -> bool {
        self.mentioned.contains(self.name.to_ascii_lowercase().as_bytes())
    }
}

/// The names that an item of `FROM` offers.
#[derive(Clone, Default)]
pub(crate) struct Relation {
    /// The name that may precede columns.
    pub name: Option<String>,
    /// Whether `name` can also be a field. It can unless it is an alias, which the author has chosen to differ from the
    /// fields.
    pub name_can_be_field: bool,
    /// The columns of a subquery or a declared table.
    pub columns: Vec<(String, NodeId)>,
    /// The stored table in which any other name is a field.
    pub table: Option<SourceId>,
    /// Whether the table is declared. Then only `_key` and `_value` reach beyond its columns.
    pub is_declared: bool,
    /// The tables whose `*` is among the columns, as long as no stage lies between.
    pub stars: Vec<SourceId>,
    /// Whether the columns include the `*` of a table without rows, so that any other name is null.
    pub is_blank: bool,
    /// Whether a sample has decided the order of the columns.
    pub is_sampled: bool,
    /// Whether the relation is the right side of a left join.
    pub is_optional: bool,
    /// The columns of `USING`. Unless they are qualified, they mean those of an earlier table.
    pub shared: Vec<Ident>,
}

/// What is known about the names of the current `SELECT`.
#[derive(Default)]
pub(crate) struct Names {
    pub relations: Vec<Rc<Relation>>,
    /// The sources whose rows the aggregates take.
    pub inputs: Vec<SourceId>,
    /// The columns that were used, in lower case and without their tables.
    pub mentioned: HashSet<Vec<u8>>,
    /// The aliases in PostgreSQL's dialect. No expression can use them, so they only serve to explain an error.
    pub unusable: Vec<String>,
    /// Set for `GROUP BY`, `HAVING` and `ORDER BY`.
    pub prefers_aliases: bool,
    /// The aliases that these clauses have used.
    pub preferred: Vec<Ident>,
    /// The number of expressions so far, if aliases were written out.
    pub expanded: usize,
    /// The `WINDOW` clause.
    pub windows: Rc<[NamedWindowDefinition]>,
    /// While a call with `OVER` is lowered, its [depth](Lowering::depth).
    pub window_depth: Option<usize>,
}

#[derive(Default)]
pub(crate) struct Lowering {
    pub context: Context,
    pub graph: Graph,
    pub sources: Vec<Source>,
    pub samples: Samples,
    /// The spans whose samples were needed but not provided. If there are any, the statement has to be lowered again.
    pub missed: IndexSet<KeyRange>,
    /// The relations of the enclosing queries. They only serve to refuse a correlated subquery.
    pub outer: Vec<Rc<Relation>>,
    /// The stage and the value of each subquery, by its address in the syntax tree.
    pub subqueries: HashMap<*const Query, (StageId, NodeId)>,
    /// The aliases that the current clause can use.
    pub aliases: Vec<Alias>,
    pub names: Names,
    /// Set by `SETTINGS empty_text = 'null'`.
    pub empty_is_null: bool,
    /// Whether the statement reads a declared table, whose values are converted in both dialects.
    pub reads_declared: bool,
    /// The instants that were made from local times of a zone other than UTC. A folded constant no longer shows that.
    pub zoned_instants: HashSet<NodeId>,
    /// Set within `epoch`, and within an expression that is compared with an interval.
    pub wants_seconds: bool,
    /// The quotients that may be rounded (`false`), and the products of such quotients (`true`).
    pub quotients: HashMap<NodeId, bool>,
    pub depth: usize,
    /// Warnings about the statement itself, which do not depend on the rows.
    pub warnings: Vec<Warning>,
    /// The first ambiguity of the statement. It is reported unless there is a plain mistake too.
    pub ambiguity: Option<SqlError>,
    /// Makes `now()` a parameter, for a plan that runs many times.
    pub awaits_now: bool,
    /// Set once a constant stands in for a value that is not known yet. The plan then only describes the statement.
    pub has_stand_ins: Cell<bool>,
}

impl Lowering {
    pub fn new(context: Context) -> Self {
        let graph = Graph::new(context.postgres.is_some(), context.checkpoint);
        Self { graph, context, ..Self::default() }
    }

    pub fn is_postgres(&self) -> bool {
        self.context.postgres.is_some()
    }

    pub fn note_ambiguity(&mut self, error: SqlError) {
        self.ambiguity.get_or_insert(error);
    }

    /// Adds a warning once, and leaves room for those about the rows.
    pub fn warn(&mut self, warning: Warning) {
        warning.add_to(&mut self.warnings, SQL_WARNINGS_MAX / 4);
    }
}
