//! Joins of the two tables of accounts of a branch.

use std::time::Instant;

use serde_json::{Value, json};

use super::client::{Completion, WorkloadClient, found};
use crate::history::Function;
use crate::sql_joins::JoinForm;
use crate::target::Target;

/// Joins in either form.
pub(super) async fn step<T: Target>(client: &mut WorkloadClient<T>, branch: &str) {
    let form = if client.rng.bool() { JoinForm::Lookup } else { JoinForm::Grouped };
    join(client, branch, form).await;
}

/// Joins in both forms until that succeeds. Checkers ignore failed reads, so they would miss that a form always fails.
pub(super) async fn finish<T: Target>(
    client: &mut WorkloadClient<T>,
    branch: &str,
    deadline: Instant,
) -> Result<(), String> {
    for form in [JoinForm::Lookup, JoinForm::Grouped] {
        while let Some(error) = join(client, branch, form).await {
            if Instant::now() >= deadline {
                return Err(format!("the final join ({form:?}) does not succeed: {error}"));
            }
            client.pause_before_retry().await;
        }
    }
    Ok(())
}

/// Returns the error, if there was one.
async fn join<T: Target>(
    client: &mut WorkloadClient<T>,
    branch: &str,
    form: JoinForm,
) -> Option<String> {
    let (target, mut failure) = (client.target.clone(), None);
    let work = async {
        let rows = target.join(branch, form).await;
        failure = rows.as_ref().err().map(ToString::to_string);
        let pair = |row: Vec<String>| Value::from_iter(row.into_iter().map(Some).map(found));
        Ok(Completion::value(rows?.into_iter().map(pair).collect()))
    };
    client.perform(Function::Join, branch, json!(form), work).await;
    failure
}
