//! `txn`: runs the operations of a file as one transaction.

mod parse;
#[cfg(test)]
mod parse_tests;
mod words;

use super::expiry::{other_result, write_failure};
use super::{client, hash};
use crate::args::{Global, Txn};
use crate::failure::{CONDITION, Failure};
use crate::output::{self, OutputFormat};
use crate::text::Encoding;
use isotherm_client::{
    ActionResult, GuardReason, RequestId, TransactOptions, TransactOutcome, WriteResult,
};
use isotherm_types::ValueKind;
use parse::Operation;
use serde_json::{Map, Value, json};
use std::fs::File;
use std::io::IsTerminal;
use std::path::Path;

pub async fn run(global: &Global, args: Txn) -> Result<(), Failure> {
    let encoding = global.encoding();
    let operations = read(&args.file, encoding)?;
    let mut options = TransactOptions::default();
    if let Some(id) = args.request_id {
        options = options.with_request(RequestId { id, since: args.request_since });
    }
    let actions: Vec<_> = operations.iter().map(|operation| operation.action.clone()).collect();
    let (client, deadline) = (client(global)?, tokio::time::Instant::now() + global.timeout());
    match client.transact_with(actions, options).await.map_err(write_failure)? {
        TransactOutcome::Committed { ts, results, .. } => {
            let mut typed = Vec::new();
            for (of, result) in operations.iter().zip(&results) {
                let kind = match result {
                    ActionResult::Got(Some(value)) => {
                        hash::kind_of(&client, of.action.key(), value, ts, deadline).await
                    }
                    _ => ValueKind::String,
                };
                typed.push((of, result, kind));
            }
            let mut results = typed.into_iter();
            if global.plain() == OutputFormat::Table {
                return results
                    .try_for_each(|(of, result, kind)| print(of, result, kind, encoding));
            }
            let results: Vec<_> =
                results.map(|(of, result, kind)| to_json(of, result, kind, encoding)).collect();
            output::json(
                &json!({"committed": true, "results": results, "ts": output::digits(ts.get())}),
            )
        }
        TransactOutcome::GuardFailed(failed) => {
            let guard = operations.get(failed.position).ok_or_else(other_result)?;
            Err(guard_failure(global, guard, failed.reason))
        }
        _ => Err(other_result()),
    }
}

fn read(path: &Path, encoding: Encoding) -> Result<Vec<Operation>, Failure> {
    if path.as_os_str() != "-" {
        let unreadable = |error| Failure::usage(format!("cannot read {}: {error}", path.display()));
        return parse::read(File::open(path).map_err(unreadable)?, encoding);
    }
    if std::io::stdin().is_terminal() {
        output::stderr_line("Type one operation per line. Ctrl-D runs them, Ctrl-C cancels.");
    }
    parse::read(std::io::stdin().lock(), encoding)
}

/// Prints key and value of a `get` or an `add`; an absent key stands alone.
fn print(
    operation: &Operation,
    result: &ActionResult,
    kind: ValueKind,
    encoding: Encoding,
) -> Result<(), Failure> {
    let key = &operation.action.key()[..];
    match result {
        ActionResult::Got(Some(value)) => hash::print_row(encoding, key, kind, value),
        ActionResult::Got(None) => output::values(encoding, &[key]),
        ActionResult::Written(WriteResult::Incremented(sum)) => {
            output::line(&format!("{}\t{}", encoding.show(key), sum.value))
        }
        ActionResult::ExpirySet { existed: false, .. } => {
            let (line, name, key) = (operation.line, operation.name, encoding.show(key));
            output::stderr_line(&format!("warning: line {line}: {name} {key}: no such key"));
            Ok(())
        }
        ActionResult::Forgotten if matches!(operation.name, "get" | "add") => {
            output::stderr_line(&format!(
                "warning: line {}: committed, but the result is too large or no longer stored",
                operation.line
            ));
            Ok(())
        }
        _ => Ok(()),
    }
}

fn identify(operation: &Operation, encoding: Encoding) -> Map<String, Value> {
    let mut object = Map::new();
    encoding.field(&mut object, "key", operation.action.key());
    object.insert("line".to_owned(), operation.line.into());
    object.insert("op".to_owned(), operation.name.into());
    object
}

fn to_json(
    operation: &Operation,
    result: &ActionResult,
    kind: ValueKind,
    encoding: Encoding,
) -> Value {
    let mut object = identify(operation, encoding);
    if let ActionResult::Got(Some(value)) = result {
        encoding.field(&mut object, "value", value);
        hash::describe(&mut object, encoding, kind, Some(value));
    }
    let (name, value) = match result {
        ActionResult::Got(value) => ("found", json!(value.is_some())),
        ActionResult::Written(WriteResult::Incremented(sum)) => ("value", json!(sum.value)),
        ActionResult::Written(WriteResult::Deleted(done)) => ("existed", json!(done.existed)),
        ActionResult::ExpirySet { existed, .. } => ("existed", json!(existed)),
        ActionResult::Forgotten => ("forgotten", json!(true)),
        _ => return object.into(),
    };
    object.insert(name.to_owned(), value);
    object.into()
}

fn guard_failure(global: &Global, guard: &Operation, reason: GuardReason) -> Failure {
    let (reason, why) = match reason {
        GuardReason::Exists => ("exists", "the key exists"),
        GuardReason::Absent => ("absent", "no such key"),
        GuardReason::Changed => ("changed", "the key has another value or timestamp"),
        GuardReason::NotANumber => ("not_a_number", "the value is not a decimal 64-bit integer"),
        GuardReason::Overflow => ("overflow", "the sum does not fit into 64 bits"),
        GuardReason::BelowMin => ("below_min", "the sum would be below --min"),
        GuardReason::AboveMax => ("above_max", "the sum would be above --max"),
        _ => ("other", "the guard failed"),
    };
    if global.plain() == OutputFormat::Json {
        let mut object = identify(guard, global.encoding());
        object.insert("reason".to_owned(), reason.into());
        // A closed pipe must not turn the exit code into that of a commit.
        let _ = output::json(&json!({"committed": false, "failed_guard": object}));
    }
    let (line, name, key) = (guard.line, guard.name, global.encoding().show(guard.action.key()));
    Failure::new(CONDITION, format!("line {line}: {name} {key}: {why}; nothing was written"))
}
