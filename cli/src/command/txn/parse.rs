//! Reads the operations of a transaction, and checks all of them before any is sent.

use super::words::{Flags, Words, split};
use crate::failure::{Failure, REFUSED};
use crate::numbers::time_to_live;
use crate::text::Encoding;
use bytes::Bytes;
use isotherm_client::{Action, SizeLimit};
use isotherm_types::Timestamp;
use isotherm_types::limits::{
    self, TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX,
};
use std::collections::BTreeSet;
use std::io::Read;
use std::time::Duration;

/// Room for the largest transaction with every byte escaped.
const INPUT_BYTES_MAX: usize = 8 * TRANSACTION_BYTES_MAX;
/// A message can quote a word of any length.
const MESSAGE_BYTES_MAX: usize = 400;

/// Each operation, with what it takes.
const FORMS: [(&str, &str); 7] = [
    ("check", "KEY VALUE, KEY --absent or KEY --written-at TS"),
    ("get", "KEY"),
    ("put", "KEY VALUE [--ttl TIME]"),
    ("delete", "KEY"),
    ("add", "KEY N [--min A] [--max B] [--ttl TIME]"),
    ("expire", "KEY TIME"),
    ("persist", "KEY"),
];

/// A line that has an operation.
#[derive(Debug)]
pub struct Operation {
    /// The first line is 1.
    pub line: usize,
    pub name: &'static str,
    pub action: Action,
}

pub fn read(input: impl Read, encoding: Encoding) -> Result<Vec<Operation>, Failure> {
    let mut text = Vec::new();
    let read = input.take(INPUT_BYTES_MAX as u64 + 1).read_to_end(&mut text);
    read.map_err(|error| Failure::usage(format!("cannot read the operations: {error}")))?;
    within(text.len(), INPUT_BYTES_MAX, "bytes of input")?;
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&text);
    let (mut operations, mut keys, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
    let mut add = |line: usize, text: &[u8]| -> Result<(), Failure> {
        let Some(operation) = operation(line, text, encoding)? else { return Ok(()) };
        keys.insert(operation.action.key().clone());
        bytes += operation.action.size_bytes();
        operations.push(operation);
        within(operations.len(), TRANSACTION_OPS_MAX, "operations")?;
        within(keys.len(), TRANSACTION_KEYS_MAX, "keys")?;
        within(bytes, TRANSACTION_BYTES_MAX, "bytes of keys and values")
    };
    for (line, text) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        add(line, text).map_err(|Failure { code, mut message }| {
            limits::cut_to(&mut message, MESSAGE_BYTES_MAX);
            Failure::new(code, format!("line {line}: {message}; nothing was written"))
        })?;
    }
    if operations.is_empty() {
        return Err(Failure::usage("the input has no operations: see `isotherm txn --help`"));
    }
    Ok(operations)
}

fn within(count: usize, max: usize, what: &str) -> Result<(), Failure> {
    if count <= max {
        return Ok(());
    }
    Err(Failure::new(REFUSED, format!("the transaction has more than {max} {what}, the limit")))
}

/// `None` for an empty line or a comment.
fn operation(line: usize, text: &[u8], encoding: Encoding) -> Result<Option<Operation>, Failure> {
    let text = std::str::from_utf8(text.strip_suffix(b"\r").unwrap_or(text))
        .map_err(|_| Failure::usage("not UTF-8: convert the file, or use --hex or --base64"))?;
    let Words { operands, mut flags } = split(text)?;
    let Some(first) = operands.first().map(String::as_str).or(flags.left()) else {
        return Ok(None);
    };
    let Some((name, form)) = FORMS.into_iter().find(|(name, _)| *name == first) else {
        let names = FORMS.map(|(name, _)| name).join(", ");
        return Err(Failure::usage(format!("{first:?} is no operation: use one of {names}")));
    };
    match (action(&operands, &mut flags, encoding)?, flags.left()) {
        (Some(action), None) => Ok(Some(Operation { line, name, action })),
        (Some(_), Some(flag)) => {
            Err(Failure::usage(format!("unexpected {flag:?}: {name} takes {form}")))
        }
        (None, _) => Err(Failure::usage(format!(
            "{name} takes {form} (quote a word that has spaces, or begins with # or --)"
        ))),
    }
}

/// `None` if the operands do not fit the operation.
fn action(
    operands: &[String],
    flags: &mut Flags,
    encoding: Encoding,
) -> Result<Option<Action>, Failure> {
    let [name, key, rest @ ..] = operands else { return Ok(None) };
    let decode = |typed: &str, limit: SizeLimit| -> Result<Bytes, Failure> {
        let bytes = encoding.parse(typed)?;
        limit.check(bytes.len())?;
        Ok(bytes)
    };
    let key = decode(key, SizeLimit::KeyBytes)?;
    if key.is_empty() {
        return Err(Failure::usage("the key is empty: give at least 1 byte"));
    }
    Ok(Some(match (name.as_str(), rest) {
        ("check", [value]) => Action::check_value(key, decode(value, SizeLimit::ValueBytes)?),
        ("check", []) => match (flags.take("--absent"), flags.take("--written-at")) {
            (Some(_), None) => Action::check_absent(key),
            (None, Some(ts)) => Action::check_written_at(key, timestamp(&ts)?),
            _ => return Ok(None),
        },
        ("get", []) => Action::get(key),
        ("put", [value]) => {
            with_ttl(Action::put(key, decode(value, SizeLimit::ValueBytes)?), flags)?
        }
        ("delete", []) => Action::delete(key),
        ("add", [by]) => with_ttl(with_bounds(Action::add(key, integer("N", by)?), flags)?, flags)?,
        ("expire", [time]) => Action::expire(key, ttl(time)?),
        ("persist", []) => Action::persist(key),
        _ => return Ok(None),
    }))
}

fn with_bounds(mut add: Action, flags: &mut Flags) -> Result<Action, Failure> {
    let mut bound = |name: &str| flags.take(name).map(|typed| integer(name, &typed)).transpose();
    let (min, max) = (bound("--min")?, bound("--max")?);
    if min.zip(max).is_some_and(|(min, max)| min > max) {
        return Err(Failure::usage("--min is above --max"));
    }
    if let Some(min) = min {
        add = add.min(min);
    }
    if let Some(max) = max {
        add = add.max(max);
    }
    Ok(add)
}

fn with_ttl(action: Action, flags: &mut Flags) -> Result<Action, Failure> {
    match flags.take("--ttl") {
        Some(time) => Ok(action.ttl(ttl(&time)?)),
        None => Ok(action),
    }
}

fn ttl(typed: &str) -> Result<Duration, Failure> {
    time_to_live(typed)
        .map_err(|why| Failure::usage(format!("{typed:?} is no time to live: {why}")))
}

fn integer(what: &str, typed: &str) -> Result<i64, Failure> {
    typed
        .parse()
        .map_err(|_| Failure::usage(format!("{what} must be a 64-bit integer, not {typed:?}")))
}

fn timestamp(typed: &str) -> Result<Timestamp, Failure> {
    let wrong = |_| Failure::usage(format!("--written-at takes the ts of a read, not {typed:?}"));
    typed.parse::<u64>().map(Timestamp).map_err(wrong)
}
