//! Parses the commands on keys of any type, and on spans.

use super::arguments::{glob, integer, is, is_flush_mode, lower_case, unsigned};
use super::errors::bad_syntax;
use super::parsed::{Command, Data, Parsed, Span};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_types::limits::SQL_PARAMETERS_MAX;

/// The options of `SCAN` and `HSCAN`.
pub(super) struct ScanOptions {
    pub(super) pattern: Option<Bytes>,
    count: usize,
    kind: Option<Bytes>,
}

impl ScanOptions {
    pub(super) fn read(options: &[Bytes], allows_type: bool) -> Result<Self, Reply> {
        let mut read = Self { pattern: None, count: 10, kind: None };
        for option in options.chunks(2) {
            match option {
                [name, pattern] if is(name, "match") => read.pattern = Some(glob(pattern)?),
                [name, kind] if allows_type && is(name, "type") => {
                    read.kind = Some(lower_case(kind))
                }
                [name, count] if is(name, "count") => {
                    let count = usize::try_from(integer(count)?).ok();
                    read.count = count.filter(|count| *count > 0).ok_or_else(bad_syntax)?;
                }
                _ => return Err(bad_syntax()),
            }
        }
        Ok(read)
    }
}

/// Redis reads cursors with `strtoul`, which accepts a sign and an empty text.
pub(super) fn cursor(arg: &[u8]) -> Result<u64, Reply> {
    let number = match arg {
        [] => Some(0),
        [b'-', b'0'..=b'9', ..] => unsigned(&arg[1..]).map(u64::wrapping_neg),
        _ => unsigned(arg),
    };
    number.ok_or_else(|| Reply::error("ERR invalid cursor"))
}

pub(super) fn scan(args: &[Bytes]) -> Parsed {
    let cursor = cursor(&args[1])?;
    let ScanOptions { pattern, count, kind } = ScanOptions::read(&args[2..], true)?;
    Ok(Command::Span(Span::Scan { cursor, pattern, count, kind }))
}

pub(super) fn list(args: &[Bytes]) -> Parsed {
    Ok(Command::Span(Span::Keys(glob(&args[1])?)))
}

pub(super) fn rename(args: &[Bytes], only_new: bool) -> Parsed {
    Ok(Command::Data(Data::Rename { from: args[1].clone(), to: args[2].clone(), only_new }))
}

pub(super) fn flush(args: &[Bytes], all: bool) -> Parsed {
    if is_flush_mode(&args[1..]) {
        Ok(Command::Span(Span::Flush { all }))
    } else {
        Err(bad_syntax())
    }
}

fn text(arg: &[u8]) -> Result<String, Reply> {
    String::from_utf8(arg.to_vec())
        .map_err(|_| Reply::error("ERR the texts of a query must be UTF-8"))
}

fn timestamp(arg: &[u8]) -> Result<u64, Reply> {
    unsigned(arg).ok_or_else(|| Reply::error("ERR AT needs a timestamp as a decimal number"))
}

pub(super) fn aggregate(args: &[Bytes]) -> Parsed {
    let (prefix, functions) = (args[1].clone(), text(&args[2])?.to_ascii_lowercase());
    let (mut value, mut group_by, mut condition, mut at) = (None, None, None, None);
    for option in args[3..].chunks(2) {
        // Dropping one of two conditions would give a wrong total.
        let is_valid = match option {
            [name, arg] if is(name, "value") => value.replace(text(arg)?).is_none(),
            [name, arg] if is(name, "groupby") => group_by.replace(text(arg)?).is_none(),
            [name, arg] if is(name, "where") => condition.replace(text(arg)?).is_none(),
            [name, arg] if is(name, "at") => at.replace(timestamp(arg)?).is_none(),
            _ => false,
        };
        if !is_valid {
            return Err(Reply::error(
                "ERR syntax error: give VALUE, GROUPBY, WHERE and AT at most once, each with one argument",
            ));
        }
    }
    Ok(Command::Span(Span::Aggregate { prefix, functions, value, group_by, condition, at }))
}

pub(super) fn query(args: &[Bytes]) -> Parsed {
    let (at, rest) = match &args[2..] {
        [name, arg, rest @ ..] if is(name, "at") => (Some(timestamp(arg)?), rest),
        rest => (None, rest),
    };
    let values = match rest {
        [] => rest,
        [name, values @ ..] if is(name, "params") => values,
        _ => {
            return Err(Reply::error(
                "ERR syntax error: give the statement as one argument, then AT with a timestamp, then PARAMS with values",
            ));
        }
    };
    // One parameter too many is enough for the statement to be refused.
    let parameters = values.iter().take(SQL_PARAMETERS_MAX + 1).cloned().collect();
    Ok(Command::Span(Span::Query { sql: text(&args[1])?, parameters, at }))
}
