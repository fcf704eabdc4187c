//! `ttl`, `expire`, `persist`, and writes with `--ttl`.

use super::client;
use crate::args::Global;
use crate::failure::{Failure, NOT_FOUND, UNEXPECTED};
use crate::output::{self, OutputFormat};
use isotherm_client::{Action, ActionResult, Client, ClientError, Ttl, Write, WriteResult};
use isotherm_types::Timestamp;
use serde_json::json;
use std::time::{Duration, UNIX_EPOCH};

pub async fn show(global: &Global, key: &str) -> Result<(), Failure> {
    let bytes = global.encoding().parse(key)?;
    let (at, remaining) = match client(global)?.ttl(bytes).await? {
        Ttl::Absent => return Err(no_such_key(key)),
        Ttl::Never => (None, None),
        Ttl::Expires { at, remaining, .. } => (Some(at), Some(remaining)),
        _ => return Err(other_result()),
    };
    match (global.plain(), remaining) {
        (OutputFormat::Json, _) => output::json(&json!({
            "expires_at": at.map(|at| output::digits(at.get())),
            "expires_time": at.map(date),
            "ttl_ms": remaining.map(|left| left.as_millis() as u64),
        })),
        (OutputFormat::Table, Some(left)) => {
            output::line(&humantime::format_duration(left).to_string())
        }
        (OutputFormat::Table, None) => output::line("never"),
    }
}

/// Replaces the deadline of a key, or removes it.
pub async fn set(global: &Global, key: &str, ttl: Option<Duration>) -> Result<(), Failure> {
    let bytes = global.encoding().parse(key)?;
    let action = match ttl {
        Some(ttl) => Action::expire(bytes, ttl),
        None => Action::persist(bytes),
    };
    match client(global)?.execute(action, None).await.map_err(write_failure)? {
        ActionResult::ExpirySet { existed: false, .. } => Err(no_such_key(key)),
        ActionResult::ExpirySet { ts, had_expiry, .. } => match global.plain() {
            OutputFormat::Json => {
                output::json(&json!({"had_deadline": had_expiry, "ts": output::digits(ts.get())}))
            }
            OutputFormat::Table => Ok(()),
        },
        _ => Err(other_result()),
    }
}

pub async fn write_with_ttl(
    client: &Client,
    write: Write,
    ttl: Option<Duration>,
) -> Result<WriteResult, Failure> {
    let Some(ttl) = ttl else { return Ok(client.write_as(write, None).await?) };
    match client.execute(Action::from(write).ttl(ttl), None).await.map_err(write_failure)? {
        ActionResult::Written(result) => Ok(result),
        _ => Err(other_result()),
    }
}

/// Before an upgrade is finalized, the exit code is that for an old node, and not that of a failed guard or comparison.
pub fn write_failure(error: ClientError) -> Failure {
    if error.needs_upgrade() {
        return Failure::usage(error.message);
    }
    error.into()
}

fn date(at: Timestamp) -> String {
    /// The end of the year 9999, after which RFC 3339 has no times.
    const MS_MAX: u64 = 253_402_300_799_999;
    let since = Duration::from_millis(at.physical_ms().min(MS_MAX));
    humantime::format_rfc3339_millis(UNIX_EPOCH + since).to_string()
}

/// The failure for a result of another kind than its request.
pub fn other_result() -> Failure {
    Failure::new(UNEXPECTED, "the request was executed, but the response lacks its result")
}

fn no_such_key(key: &str) -> Failure {
    Failure::new(NOT_FOUND, format!("{key}: no such key"))
}
