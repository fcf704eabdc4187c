//! The part of `table check` that compares counters with their rows.

use crate::failure::{CONDITION, Failure};
use crate::output;
use isotherm_client::Client;
use isotherm_schema::Tables;
use isotherm_table_writer::{DefineError, TableWriter};
use serde_json::{Value, json};

/// What was found in one counter.
pub struct CounterReport {
    name: String,
    wrong_groups: u64,
    /// The first of those groups, or why the counter cannot be read.
    findings: Vec<String>,
    /// The number of changes of a repair.
    repaired: Option<u64>,
}

fn failure(error: DefineError) -> Failure {
    match error {
        DefineError::Statement(error) => Failure::new(CONDITION, error.message),
        DefineError::Failed(error) => error.into(),
    }
}

/// Checks the counter called `name`, or those that the table of that name feeds. With `repair` it first corrects them.
pub async fn check(
    client: &Client,
    tables: &Tables,
    name: &str,
    (repair, limit): (bool, usize),
) -> Result<Vec<CounterReport>, Failure> {
    let (writer, mut reports) = (TableWriter::new(client.clone()), Vec::new());
    let all = Vec::from_iter(tables.counter(name).into_iter().chain(tables.counters_fed_by(name)));
    for (_, counter) in all {
        let name = counter.name.clone();
        let repaired =
            if repair { Some(writer.repair(&name).await.map_err(failure)?) } else { None };
        let (wrong_groups, findings) = match writer.wrong_groups(&name, limit).await {
            Ok(found) => (found.count, found.shown),
            Err(DefineError::Statement(error)) => (0, vec![error.message]),
            Err(error) => return Err(failure(error)),
        };
        reports.push(CounterReport { name, wrong_groups, findings, repaired });
    }
    Ok(reports)
}

pub fn are_right(reports: &[CounterReport]) -> bool {
    reports.iter().all(|report| report.findings.is_empty())
}

pub fn as_json(reports: &[CounterReport]) -> Value {
    let one = |CounterReport { name, wrong_groups, findings, repaired }: &CounterReport| json!({"name": name, "wrong_groups": wrong_groups, "findings": findings, "repaired": repaired});
    reports.iter().map(one).collect()
}

pub fn print(reports: &[CounterReport]) -> Result<(), Failure> {
    for CounterReport { name, wrong_groups, findings, repaired } in reports {
        findings.iter().try_for_each(|finding| output::line(finding))?;
        let repaired = repaired.map_or(String::new(), |count| format!("; repaired: {count}"));
        let advice = if *wrong_groups > 0 { "; add --repair to correct them" } else { "" };
        if *wrong_groups > 0 || findings.is_empty() {
            output::line(&format!(
                "counter {name}: wrong groups: {wrong_groups}{repaired}{advice}"
            ))?;
        }
    }
    Ok(())
}
