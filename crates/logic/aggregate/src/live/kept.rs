//! What an index keeps, and what a query takes of it.

use crate::{Function, Query};

/// What an index keeps for each group of rows.
#[derive(Debug, Clone, Copy)]
pub struct Kept {
    pub numbers: bool,
    pub float: bool,
    pub squares: bool,
    pub extremes: bool,
}

impl Kept {
    pub fn of(index: &Query) -> Self {
        let functions = &index.functions;
        Self {
            numbers: functions.any(Function::is_numeric),
            float: index.source.is_float(),
            squares: functions.any(|f| f == Function::Stddev),
            extremes: functions.any(|f| matches!(f, Function::Min | Function::Max)),
        }
    }
}

/// What a query takes of an aggregate that is not grouped. Queries with the same value have the same results.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LiveResults {
    sums: bool,
    squares: bool,
    min: bool,
    max: bool,
    integers: bool,
    bare_numbers: bool,
    is_tried: bool,
}

impl LiveResults {
    /// The results of `query`, which an index has.
    pub fn of(query: &Query) -> Self {
        let has = |function| query.functions.any(|f| f == function);
        Self {
            sums: query.layout.sums.is_some(),
            squares: has(Function::Stddev),
            min: has(Function::Min),
            max: has(Function::Max),
            integers: query.needs_integers,
            bare_numbers: query.needs_bare_numbers,
            is_tried: query.value.is_tried,
        }
    }
}
