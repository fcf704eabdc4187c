//! The statements as they were written. Names without quotes are in lower case.

use isotherm_schema::{ColumnType, Measure};
use sqlparser::ast::Expr;

pub(super) enum Statement {
    CreateTable(NewTable),
    AlterTable { name: String, if_exists: bool, actions: Vec<Action> },
    DropTables(Names),
    Truncate(Names),
    CreateCounter(Box<NewCounter>),
    AlterCounter { name: String, measures: Vec<Measure> },
    DropCounters(Names),
}

impl Statement {
    pub fn tag(&self) -> &'static str {
        match self {
            Self::CreateTable(_) => "CREATE TABLE",
            Self::AlterTable { .. } => "ALTER TABLE",
            Self::DropTables(_) => "DROP TABLE",
            Self::Truncate(_) => "TRUNCATE TABLE",
            Self::CreateCounter(_) => "CREATE COUNTER",
            Self::AlterCounter { .. } => "ALTER COUNTER",
            Self::DropCounters(_) => "DROP COUNTER",
        }
    }
}

/// What a statement drops or empties. No name occurs twice.
pub(super) struct Names {
    pub all: Vec<String>,
    pub if_exists: bool,
    pub cascades: bool,
}

pub(super) struct NewTable {
    pub name: String,
    pub if_not_exists: bool,
    pub columns: Vec<NewColumn>,
    /// The constraints of the table and of its columns, in the order in which they were written.
    pub constraints: Vec<Constraint>,
    /// The pattern in `WITH (key = '…')`.
    pub key: Option<String>,
}

pub(super) struct NewColumn {
    pub name: String,
    pub kind: ColumnType,
    pub not_null: bool,
    pub default: Option<Box<Expr>>,
}

pub(super) struct Constraint {
    pub name: Option<String>,
    pub rule: Rule,
}

pub(super) enum Rule {
    PrimaryKey(Vec<String>),
    Check(Box<Expr>),
}

pub(super) enum Action {
    AddColumn { column: NewColumn, constraints: Vec<Constraint>, if_not_exists: bool },
    DropColumn { name: String, if_exists: bool },
    RenameColumn { old: String, new: String },
    RenameTable(String),
    RenameConstraint { old: String, new: String },
    SetDefault { column: String, default: Option<Box<Expr>> },
    SetNotNull { column: String, not_null: bool },
    SetType { column: String, kind: ColumnType },
    AddConstraint(Constraint),
    DropConstraint { name: String, if_exists: bool },
}

pub(super) struct NewCounter {
    pub name: String,
    pub if_not_exists: bool,
    pub table: String,
    pub group_by: Vec<String>,
    pub measures: Vec<Measure>,
    pub filter: Option<Expr>,
}
