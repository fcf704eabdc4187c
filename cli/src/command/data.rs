//! `put`, `get`, `cas`, `incr` and `delete`.

use super::at::ReadTime;
use super::client;
use super::expiry::{other_result, write_with_ttl};
use super::hash;
use super::trace::Traced;
use crate::args::Global;
use crate::failure::{CONDITION, Failure, NOT_FOUND, REFUSED, UNEXPECTED};
use crate::output::{self, OutputFormat};
use crate::text::At;
use isotherm_client::{Write as KeyWrite, WriteResult};
use isotherm_types::{ValueKind, limits};
use serde_json::{Map, Value, json};
use std::fs::File;
use std::io::{BufRead, IsTerminal, Read, Write};
use std::path::Path;
use std::time::Duration;

pub async fn put(
    global: &Global,
    key: &str,
    value: Option<&str>,
    file: Option<&Path>,
    ttl: Option<Duration>,
    trace: bool,
) -> Result<(), Failure> {
    let encoding = global.encoding();
    let value = match (value, file) {
        (Some("-"), _) => read_value(&mut std::io::stdin().lock())?,
        (Some(value), _) => encoding.parse(value)?,
        (None, Some(file)) => {
            let shown = file.display();
            let unreadable = |error| Failure::usage(format!("cannot read {shown}: {error}"));
            read_value(&mut File::open(file).map_err(unreadable)?)?
        }
        (None, None) => return Err(Failure::usage("put takes KEY VALUE, KEY - or KEY --file F")),
    };
    let key = encoding.parse(key)?;
    let traced = Traced::new(client(global)?, trace);
    let written = write_with_ttl(&traced.client, KeyWrite::put(key, value), ttl).await;
    let WriteResult::Put { ts } = written.inspect_err(|_| traced.print())? else {
        return Err(other_result());
    };
    match global.plain() {
        OutputFormat::Json => {
            let mut object = Map::new();
            object.insert("ts".to_owned(), output::digits(ts.get()));
            object.extend(traced.json().map(|trace| ("trace".to_owned(), trace)));
            output::json(&Value::from(object))
        }
        OutputFormat::Table => {
            traced.print();
            Ok(())
        }
    }
}

/// Reads a value to the end of the input. Refuses one that is too large, without reading all of it.
fn read_value(input: &mut dyn Read) -> Result<bytes::Bytes, Failure> {
    let mut value = Vec::new();
    input.take(limits::VALUE_BYTES_MAX as u64 + 1).read_to_end(&mut value)?;
    if value.len() > limits::VALUE_BYTES_MAX {
        let why = format!("the value has more than {} bytes, the limit", limits::VALUE_BYTES_MAX);
        return Err(Failure::new(REFUSED, why));
    }
    Ok(value.into())
}

pub async fn get(
    global: &Global,
    key: &str,
    at: Option<At>,
    out: Option<&Path>,
    trace: bool,
) -> Result<(), Failure> {
    let encoding = global.encoding();
    let bytes = encoding.parse(key)?;
    let client = client(global)?;
    let read_time = ReadTime::resolve(&client, at).await?;
    let traced = Traced::new(client.clone(), trace);
    let row = traced.client.get_entry(bytes.clone(), read_time.at()).await;
    let is_in_json =
        matches!(row, Ok(Some(_))) && out.is_none() && global.plain() == OutputFormat::Json;
    if !is_in_json {
        traced.print();
    }
    let row = match row {
        Ok(row) => row,
        Err(error) => return Err(read_time.failure(&client, error).await),
    };
    let Some(row) = row else {
        return Err(Failure::new(NOT_FOUND, format!("{key}: no such key")));
    };
    if row.kind == ValueKind::Hash && (out.is_some() || global.plain() == OutputFormat::Table) {
        let why =
            format!("{key} is a hash: -o json shows its fields, as does HGETALL on the Redis port");
        return Err(Failure::new(CONDITION, why));
    }
    if let Some(out) = out {
        let shown = out.display();
        return std::fs::write(out, &row.value)
            .map_err(|error| Failure::usage(format!("cannot write {shown}: {error}")));
    }
    match global.plain() {
        OutputFormat::Json => {
            let mut object = Map::new();
            encoding.field(&mut object, "key", &bytes);
            encoding.field(&mut object, "value", &row.value);
            hash::describe(&mut object, encoding, row.kind, Some(&row.value[..]));
            object.insert("ts".to_owned(), output::digits(row.ts.get()));
            object.extend(
                row.expires_at.map(|at| ("expires_at".to_owned(), output::digits(at.get()))),
            );
            object.extend(traced.json().map(|trace| ("trace".to_owned(), trace)));
            output::json(&Value::from(object))
        }
        OutputFormat::Table => output::value(encoding, &row.value),
    }
}

pub async fn cas(
    global: &Global,
    key: &str,
    expected_or_new: &str,
    new: Option<&str>,
    absent: bool,
    ttl: Option<Duration>,
) -> Result<(), Failure> {
    let encoding = global.encoding();
    let (expected, new) = match (absent, new) {
        (true, None) => (None, expected_or_new),
        (false, Some(new)) => (Some(encoding.parse(expected_or_new)?), new),
        (true, Some(_)) => {
            return Err(Failure::usage("--absent takes no expected value: cas KEY NEW --absent"));
        }
        (false, None) => {
            return Err(Failure::usage("cas takes KEY EXPECTED NEW, or KEY NEW --absent"));
        }
    };
    let bytes = encoding.parse(key)?;
    let write = KeyWrite::Cas { key: bytes.clone(), expected, value: encoding.parse(new)? };
    let (client, deadline) = (client(global)?, tokio::time::Instant::now() + global.timeout());
    let WriteResult::Cas(outcome) = write_with_ttl(&client, write, ttl).await? else {
        return Err(other_result());
    };
    let current = outcome.current.as_deref().unwrap_or_default();
    let kind = hash::kind_of(&client, &bytes, current, outcome.ts, deadline).await;
    match global.plain() {
        OutputFormat::Json => {
            let mut object = Map::new();
            object.insert("applied".to_owned(), outcome.applied.into());
            object.insert("ts".to_owned(), output::digits(outcome.ts.get()));
            if let Some(current) = &outcome.current {
                encoding.field(&mut object, "current", current);
                hash::describe(&mut object, encoding, kind, Some(current));
            }
            if outcome.current_forgotten {
                object.insert("current_forgotten".to_owned(), true.into());
            }
            output::json(&Value::from(object))?;
        }
        OutputFormat::Table => {
            if kind == ValueKind::Hash {
                output::stderr_line(&format!("{key} is a hash: -o json shows its fields"));
            } else if let Some(current) = &outcome.current {
                output::value(encoding, current)?;
            }
        }
    }
    match outcome.applied {
        true => Ok(()),
        false if outcome.current_forgotten => Err(Failure::new(
            CONDITION,
            format!(
                "{key}: held another value, nothing was set. That value is unknown, because the first \
                 response was lost"
            ),
        )),
        false if outcome.current.is_none() => {
            Err(Failure::new(CONDITION, format!("{key}: no such key, nothing was set")))
        }
        false => {
            Err(Failure::new(CONDITION, format!("{key}: holds another value, nothing was set")))
        }
    }
}

pub async fn incr(
    global: &Global,
    key: &str,
    by: i64,
    ttl: Option<Duration>,
) -> Result<(), Failure> {
    let write = KeyWrite::incr(global.encoding().parse(key)?, by);
    let done = match write_with_ttl(&client(global)?, write, ttl).await? {
        WriteResult::Incremented(done) => done,
        WriteResult::Refused { reason } => return Err(Failure::new(CONDITION, reason)),
        _ => return Err(other_result()),
    };
    match global.plain() {
        OutputFormat::Json => {
            output::json(&json!({"value": done.value, "ts": output::digits(done.ts.get())}))
        }
        OutputFormat::Table => output::line(&done.value.to_string()),
    }
}

pub async fn delete(global: &Global, key: &str) -> Result<(), Failure> {
    let client = client(global)?;
    let done = client.delete(global.encoding().parse(key)?).await?;
    match global.plain() {
        OutputFormat::Json => {
            output::json(&json!({"existed": done.existed, "ts": output::digits(done.ts.get())}))
        }
        OutputFormat::Table => Ok(()),
    }
}

/// Asks for confirmation of a destructive command. Fails if stdin is not a terminal and `--yes` is missing.
pub fn confirm(what: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(format!("this would {what}; confirm it with --yes")));
    }
    // An error is ignored: without a confirmation nothing is removed.
    let _ = write!(std::io::stderr(), "This will {what}. Continue? [y/N] ");
    let mut reply = String::new();
    std::io::stdin().lock().read_line(&mut reply)?;
    match reply.trim() {
        "y" | "Y" | "yes" => Ok(()),
        _ => Err(Failure::new(UNEXPECTED, "nothing was removed")),
    }
}
