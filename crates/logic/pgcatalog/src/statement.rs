//! The way of a statement through the parser, the binder and the machine.

use crate::bind::bind;
use crate::error::Result;
use crate::facts::{Facts, Outcome};
use crate::parse::{on_own_stack, parse};
use crate::run::{Budget, execute};
use isotherm_pgtypes::{Column, Datum, Description, SqlState, Type};
use isotherm_sql::Checkpoint;

/// The parameters and columns of a statement. `types` are those that the client has declared.
pub fn describe(sql: &str, types: &[Option<Type>], checkpoint: Checkpoint) -> Result<Description> {
    on_own_stack(|| {
        let query = parse(sql, checkpoint)?;
        let mut tree = bind(&query, types.to_vec(), checkpoint)?;
        if !tree.parameters.is_empty() {
            // An early use of a parameter now sees the type that a later one gave it, as it will in `run`.
            tree = bind(&query, tree.parameters.into_iter().map(Some).collect(), checkpoint)?;
        }
        let columns = tree.queries.swap_remove(tree.root).columns.into_iter();
        let columns = columns.map(|(name, kind)| Column { name, kind: kind.announced() }).collect();
        Ok(Description { parameters: tree.parameters, columns })
    })
}

/// Runs a statement with parameters of the described `types`. It regularly asks `admits` whether it may hold a given total
/// of bytes, and fails if not. That total excludes the syntax tree, for which the caller reserves memory.
pub fn run(
    sql: &str,
    types: &[Type],
    values: &[Datum],
    facts: &Facts,
    checkpoint: Checkpoint,
    admits: &dyn Fn(usize) -> bool,
) -> Result<Outcome> {
    on_own_stack(|| {
        let tree =
            bind(&*parse(sql, checkpoint)?, types.iter().copied().map(Some).collect(), checkpoint)?;
        if tree.parameters.len() != values.len() {
            let (used, given) = (tree.parameters.len(), values.len());
            let message = format!(
                "the number of parameters is {used} in the statement, but {given} in the request"
            );
            return Err(SqlState::UNDEFINED_PARAMETER.error(message));
        }
        execute(&tree, values, facts, Budget::new(admits))
    })
}
