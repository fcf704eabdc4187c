//! Counters: the count and the sums of each group of a table's rows.

use crate::predicate::Predicate;
use serde::{Deserialize, Serialize};

/// The declaration of a counter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counter {
    /// Its name, which no table has.
    pub name: String,
    /// The columns that make a group.
    pub group_by: Vec<String>,
    /// What it sums.
    pub sums: Vec<CounterSum>,
    /// It counts only the rows for which this is true.
    pub filter: Option<Predicate>,
}

/// One sum of a counter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterSum {
    /// The column.
    pub column: String,
    /// The least sum.
    pub min: Option<Bound>,
    /// The greatest sum.
    pub max: Option<Bound>,
}

/// A limit of a sum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bound {
    /// A decimal number.
    Constant(String),
    /// A column of the table whose primary key is among the columns of the group.
    Column {
        /// The table.
        table: String,
        /// Its column.
        column: String,
    },
}
