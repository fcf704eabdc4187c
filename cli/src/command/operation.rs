//! `operation`, and the commands that start one: the meta service moves replicas and merges ranges in steps.

use super::client;
use super::wait::Wait;
use crate::args::{Global, OperationCommand};
use crate::failure::{CONDITION, Failure};
use crate::output::{self, OutputFormat};
use isotherm_client::{Client, ClientError, Operation};
use isotherm_console::json;
use std::time::Duration;

/// Interval at which `--wait` polls the operation.
const POLL: Duration = Duration::from_millis(100);

pub fn operation_row(o: &Operation) -> Vec<String> {
    let took = |ms: u64| format!("{:.1} s", ms as f64 / 1000.0);
    let places = match o.right {
        Some(right) => format!("{right} -> {}", o.range),
        None if o.from.0.get() == 0 => format!("+ {}", o.to.0),
        None => format!("{} -> {}", o.from.0, o.to.0),
    };
    let note = if o.reason.is_empty() { &o.step } else { &o.reason };
    vec![
        o.id.to_string(),
        o.kind.to_string(),
        o.range.to_string(),
        places,
        o.state.to_string(),
        if o.ended_ms > 0 { took(o.ended_ms.saturating_sub(o.started_ms)) } else { "-".to_owned() },
        note.clone(),
    ]
}

pub const HEADER: [&str; 7] = ["OPERATION", "KIND", "RANGE", "FROM -> TO", "STATE", "TOOK", "NOTE"];

fn show(global: &Global, operation: &Operation) -> Result<(), Failure> {
    match global.format() {
        OutputFormat::Json => output::json(&json::operation(operation)),
        OutputFormat::Table => output::table(&HEADER, vec![operation_row(operation)]),
    }
}

pub async fn run(global: &Global, command: OperationCommand) -> Result<(), Failure> {
    let client = client(global)?;
    match command {
        OperationCommand::List => {
            let operations = client.admin().operations().await?;
            match global.format() {
                OutputFormat::Json => {
                    output::json(&operations.iter().map(json::operation).collect())
                }
                OutputFormat::Table => {
                    output::table(&HEADER, operations.iter().map(operation_row).collect())
                }
            }
        }
        OperationCommand::Show { id } => show(global, &client.admin().operation(id).await?),
        OperationCommand::Cancel { id } => {
            show(global, &client.admin().cancel_operation(id).await?)
        }
    }
}

/// Sends the request for an operation, waits for its end if `wait` is set, and prints the operation. Fails if
/// the operation has failed.
pub async fn follow(
    global: &Global,
    client: &Client,
    request: impl Future<Output = Result<Operation, ClientError>>,
    wait: bool,
) -> Result<(), Failure> {
    let operation = if wait {
        let mut wait = Wait::new(global);
        let mut operation = wait.step(request).await?;
        while !operation.state.has_ended() {
            let Operation { id, kind, range, state, step, .. } = &operation;
            wait.report(format!("operation {id}, {kind} of {range}: {state}; {step}"));
            wait.pause(POLL).await?;
            operation = wait.step(client.admin().operation(operation.id)).await?;
        }
        operation
    } else {
        request.await?
    };
    show(global, &operation)?;
    if operation.state.was_rolled_back() {
        let Operation { kind, range, reason, .. } = &operation;
        let why = format!("the {kind} of {range} failed: {reason}");
        return Err(Failure::new(CONDITION, why));
    }
    Ok(())
}
