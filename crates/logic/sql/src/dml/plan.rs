//! A write that is ready to run.

use super::row_program::RowProgram;
use super::scope::Assignments;
use isotherm_pgtypes::{Column, Description};
use isotherm_schema::Table;
use isotherm_types::Key;

/// The first word of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "these are the statements of SQL")]
pub enum Verb {
    Insert,
    Update,
    Delete,
    Copy,
}

impl Verb {
    /// The word in capitals.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Copy => "COPY",
        }
    }

    /// What PostgreSQL answers after `count` rows.
    pub fn tag(self, count: u64) -> String {
        format!("{}{} {count}", self.name(), if self == Self::Insert { " 0" } else { "" })
    }
}

/// A planned write. Unless it [needs values](Self::needs_values), it runs with any values of its parameters.
pub struct WritePlan {
    pub(super) verb: Verb,
    pub(super) table: Table,
    pub(super) namespace: Key,
    pub(super) description: Description,
    pub(super) needs_values: bool,
    pub(super) work: Work,
    pub(super) returning: Option<RowProgram>,
}

pub(super) enum Work {
    Insert {
        /// The columns that get the values of the source, or of each row of `values`.
        targets: Vec<usize>,
        /// Empty if the source gives the rows.
        values: Vec<Values>,
        on_conflict: OnConflict,
    },
    Change {
        set: Set,
        /// `None` if only the source can evaluate the expressions, because they read more than the row.
        own: Option<Assignments>,
    },
}

/// Some rows of `VALUES`.
pub(super) struct Values {
    /// Gives all values but `DEFAULT`, row after row.
    pub program: RowProgram,
    pub rows: usize,
    /// For each value, whether it is not `DEFAULT`.
    pub is_given: Vec<bool>,
}

/// The columns of `SET`.
#[derive(Default)]
pub(super) struct Set {
    pub given: Vec<usize>,
    pub defaults: Vec<usize>,
}

pub(super) enum OnConflict {
    Fail,
    Skip,
    /// The program runs on the stored row and on `excluded`.
    Update(Set, RowProgram),
}

impl Set {
    fn changes_key(&self, table: &Table) -> bool {
        self.given.iter().chain(&self.defaults).any(|at| table.primary_key().contains(at))
    }
}

impl WritePlan {
    /// What it does.
    pub fn verb(&self) -> Verb {
        self.verb
    }

    /// The table that it changes. Its keys include the namespace.
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// The types of its parameters, and the columns of `RETURNING`.
    pub fn description(&self) -> &Description {
        &self.description
    }

    /// The columns that each row of `COPY` has.
    pub fn copied_columns(&self) -> Vec<Column> {
        let Work::Insert { targets, .. } = &self.work else { return Vec::new() };
        let all = crate::declared_columns(&self.table);
        targets.iter().map(|at| all[*at].clone()).collect()
    }

    /// Whether it only describes the statement, which has to be planned again with the values of its parameters.
    pub fn needs_values(&self) -> bool {
        self.needs_values
    }

    /// Whether a stored row of a candidate can only make it fail, so that a guard can take the place of a read.
    pub fn fails_at_duplicates(&self) -> bool {
        matches!(self.work, Work::Insert { on_conflict: OnConflict::Fail, .. })
    }

    /// Whether it leaves the stored row of a candidate alone.
    pub fn skips_duplicates(&self) -> bool {
        matches!(self.work, Work::Insert { on_conflict: OnConflict::Skip, .. })
    }

    /// The clause that keeps it from running in parts, if it has one. A row that moves to another key or is updated by
    /// `ON CONFLICT` could be changed again by a later part.
    pub fn obstacle_to_parts(&self) -> Option<&'static str> {
        match &self.work {
            _ if self.returning.is_some() => Some("RETURNING"),
            Work::Insert { on_conflict: OnConflict::Update(..), .. } => Some("DO UPDATE"),
            Work::Change { set, .. } if set.changes_key(&self.table) => {
                Some("a change of the primary key")
            }
            _ => None,
        }
    }

    /// Its memory, apart from that of the texts in the statement.
    pub fn size_bytes(&self) -> usize {
        /// For the declaration.
        const COLUMN_BYTES: usize = 256;
        let mut programs = Vec::from_iter(&self.returning);
        match &self.work {
            Work::Insert { values, on_conflict, .. } => {
                programs.extend(values.iter().map(|own| &own.program));
                if let OnConflict::Update(_, program) = on_conflict {
                    programs.push(program);
                }
            }
            Work::Change { own, .. } => {
                programs.extend(own.iter().flat_map(|own| own.key.iter().chain([&own.program])));
            }
        }
        programs.into_iter().map(RowProgram::size_bytes).sum::<usize>()
            + size_of_val(&self.description.parameters[..])
            + (self.table.columns().count() + self.description.columns.len()) * COLUMN_BYTES
    }
}
