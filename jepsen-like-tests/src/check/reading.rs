//! What the checkers of transactions share: typed parts of operations, the final read, and minimum amounts of work.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Verdict;
use crate::history::Function;
use crate::operation::{Operation, Outcome};

/// Least number of acknowledged commits of a run.
pub(super) const COMMITS_MIN: usize = 10;

pub(super) fn parse<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    T::deserialize(value).map_err(|error| format!("malformed history: {error}: {value}"))
}

/// The list in the `result` of an acknowledged operation; empty for all others.
pub(super) fn results<T: DeserializeOwned>(operation: &Operation) -> Result<Vec<T>, String> {
    match &operation.result {
        _ if operation.outcome != Outcome::Ok => Ok(Vec::new()),
        Some(result) => parse(result),
        None => Err(format!("malformed history: {} has no result", describe(operation))),
    }
}

pub(super) fn describe(operation: &Operation) -> String {
    let Operation { process, f, key, input, invoked, .. } = operation;
    let result = operation.result.as_ref().map(|r| format!(" -> {r}")).unwrap_or_default();
    format!("{} {key}{input}{result} (process {process} at {invoked} ns)", f.name())
}

/// The last operation. It must be a successful `f` of the present state, begun after all other successes.
pub(super) fn final_read(operations: &[Operation], f: Function) -> Result<&Operation, String> {
    let (last, others) = operations.split_last().ok_or("the history is empty")?;
    let is_alone = others.iter().all(|o| o.outcome != Outcome::Ok || o.completed < last.invoked);
    if last.f == f && last.outcome == Outcome::Ok && last.input.is_null() && is_alone {
        Ok(last)
    } else {
        Err(format!("the history has no final {}", f.name()))
    }
}

/// A run that did too little shows no violation, but does not pass.
pub(super) fn require(count: usize, least: usize, what: &str) -> Result<(), Verdict> {
    if count >= least {
        return Ok(());
    }
    Err(Verdict::Undecided(format!("too few {what}: {count}, a run needs {least}")))
}
