//! A join, as a plan describes it.

use super::classes::kind;
use super::index::Index;
use crate::diagnostics::{Diagnostics, Topic};
use crate::error::{Result, require};
use crate::expr::{Comparison, Dictionary, Expr, ExprId, NO_ROW, Program};
use crate::sink::MEMORY_MAX;
use crate::value::Value;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::mem::Discriminant;
use std::sync::{Arc, OnceLock};

/// What becomes of rows without a partner.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinKind {
    /// They are left out.
    Inner,
    /// Rows of the input are kept without a partner.
    Left,
    /// Rows of the table are kept without a partner. Only the coordinator can [add them](crate::Fold::of_unmatched), after it has all partials.
    Right,
}

/// An equality by which partners are found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinKey {
    /// A comparison by `=`, whose first argument does not read the table.
    pub equality: ExprId,
    /// The column that is its second argument.
    pub column: usize,
}

/// Pairs each row with its partners in a table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Join {
    /// Only the first join of a plan can be [`JoinKind::Right`].
    pub kind: JoinKind,
    /// What a partner has to meet beside the keys.
    pub on: Option<ExprId>,
    /// Only rows for which this is true go on, whether they have a partner or not.
    pub filter: Option<ExprId>,
    /// Without any, every row of the table is tried.
    pub(super) keys: Vec<JoinKey>,
    pub(super) columns: Vec<Dictionary>,
    rows: usize,
    #[serde(skip)]
    index: Arc<OnceLock<Index>>,
    /// For each key, its types in all parts of the table so far.
    #[serde(skip)]
    kinds: Vec<HashSet<Discriminant<Value>>>,
}

impl Join {
    /// A join with a table that has this number of `rows`.
    pub fn new(kind: JoinKind, keys: Vec<JoinKey>, columns: Vec<Dictionary>, rows: usize) -> Self {
        let (index, kinds) = Default::default();
        Self { kind, on: None, filter: None, keys, columns, rows, index, kinds }
    }

    /// Replaces the rows of its table by another part of it. The `columns` have to mean the same.
    pub fn set_table(&mut self, columns: Vec<Dictionary>, rows: usize) {
        (self.columns, self.rows, self.index) = (columns, rows, Arc::default());
        self.kinds.resize(self.keys.len(), HashSet::new());
        for (key, kinds) in self.keys.iter().zip(&mut self.kinds) {
            let values = self.columns[key.column].entries().iter();
            kinds.extend(values.filter(|value| !value.is_null()).map(kind));
        }
    }

    /// Whether a key has several types in the parts so far. A value without a partner then shows no wrong type.
    pub(super) fn is_mixed(&self, key: usize) -> bool {
        self.kinds.get(key).is_some_and(|kinds| kinds.len() > 1)
    }

    /// Whether some `diagnostics` object to the type of a key that has turned out to have several. They can come from a part with only one.
    pub fn has_outdated(&self, diagnostics: &Diagnostics) -> bool {
        let is_mixed = |subject| {
            self.keys
                .iter()
                .enumerate()
                .any(|(at, key)| key.equality == subject && self.is_mixed(at))
        };
        diagnostics.iter().any(|(subject, topic, _)| topic != Topic::Typed && is_mixed(subject))
    }

    pub(crate) fn index(&self) -> &Index {
        self.index.get_or_init(|| Index::of(self.key_columns(), self.rows))
    }

    /// The different values of a column of its table.
    pub fn entries(&self, column: usize) -> &[Value] {
        self.columns[column].entries()
    }

    fn key_columns(&self) -> impl Iterator<Item = &Dictionary> {
        self.keys.iter().map(|key| &self.columns[key.column])
    }

    /// Memory in bytes, with the index.
    pub fn size_bytes(&self) -> usize {
        self.columns.iter().map(Dictionary::size_bytes).sum::<usize>()
            + Index::size_bytes(self.key_columns(), self.rows)
    }

    /// The join that pairs any row with all rows that have not found a partner.
    pub(crate) fn of_unmatched(&self, diagnostics: &Diagnostics) -> Self {
        let rows = Vec::from_iter((0..self.rows).filter(|row| !diagnostics.is_matched(*row)));
        let part = |column: &Dictionary| Dictionary::of(rows.iter().map(|row| column.get(*row)));
        let columns = self.columns.iter().map(part).collect();
        Self { filter: self.filter, ..Self::new(JoinKind::Inner, Vec::new(), columns, rows.len()) }
    }

    pub(crate) fn validate(&self, program: &Program) -> Result<()> {
        let is_key = |key: &JoinKey| {
            key.column < self.columns.len()
                && matches!(program.0.get(key.equality), Some(Expr::Call(op, _)) if op.comparison() == Some(Comparison::Equal))
        };
        require(
            self.keys.iter().all(is_key)
                && self.rows < NO_ROW as usize
                && self.columns.iter().all(|column| column.codes().len() == self.rows)
                && self.on.iter().chain(&self.filter).all(|id| *id < program.0.len()),
            "an unusable join",
        )
    }

    /// Checks the valid joins of another process, before anything takes time for each entry of each key.
    pub(crate) fn check_received(all: &[Self], program: &Program) -> Result<()> {
        // Each has an expression of its own, by which it counts for the weight of the plan.
        let parts: usize = all.iter().map(|join| join.keys.len() + join.columns.len()).sum();
        let indexed = all.iter().flat_map(Self::key_columns).map(|own| size_of_val(own.entries()));
        require(
            parts <= program.0.len() && indexed.sum::<usize>() <= MEMORY_MAX,
            "its joins are too large",
        )?;
        let columns = all.iter().flat_map(|join| &join.columns);
        columns.flat_map(Dictionary::entries).try_for_each(Program::validate_value)
    }
}

impl PartialEq for Join {
    fn eq(&self, other: &Self) -> bool {
        (self.kind, self.on, self.filter, self.rows, &self.keys, &self.columns)
            == (other.kind, other.on, other.filter, other.rows, &other.keys, &other.columns)
    }
}

impl Eq for Join {}
