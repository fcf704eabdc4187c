//! Reads the records of a file. What it does not know is an error, so that a typo cannot switch off a case.

use super::case::{Case, EMPTY, Expected, TYPES, has_type};
use crate::{Context, Postgres};
use isotherm_pgtypes::Scalar;
use isotherm_plan::value::{Exact, Time, Value};
use isotherm_schema::{Table, Tables};
use isotherm_types::{Timestamp, ValueKind};
use std::collections::BTreeMap;

pub enum Record<'a> {
    Put(&'a str, Vec<u8>, ValueKind),
    Clear,
    /// It only changes how the later cases are read.
    Dialect,
    Include(&'a str),
    Case(Box<Case<'a>>),
}

/// Each record, with the number of its first line.
pub fn records(text: &str) -> impl Iterator<Item = (usize, Result<Record<'_>, String>)> {
    let mut lines = (1..).zip(text.lines());
    let (mut context, mut declared) = (Context::default(), BTreeMap::new());
    std::iter::from_fn(move || {
        let (number, first) = lines.find(|(_, line)| !line.is_empty() && !line.starts_with('#'))?;
        let mut more = lines.by_ref().map(|(_, line)| line).take_while(|line| !line.is_empty());
        if let Some(declaration) = first.strip_prefix("table ") {
            let setting = setting(declaration).map(|(name, value)| declared.insert(name, value));
            context.tables = Tables::of_settings(&declared).into();
            return Some((number, setting.map(|_| Record::Dialect)));
        }
        Some((number, record(first, &mut more, &mut context)))
    })
}

/// Of a name, a pattern and columns.
fn setting(declaration: &str) -> Result<(String, String), String> {
    let (name, rest) = first_word(declaration);
    let (key, columns) = first_word(rest);
    let columns = columns.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
    Ok((format!("{}{name}", Table::SETTING), Table::new(key.parse()?, columns)?.to_string()))
}

fn first_word(line: &str) -> (&str, &str) {
    line.split_once(' ').unwrap_or((line, ""))
}

fn text_of(written: &str) -> &str {
    if written == EMPTY { "" } else { written }
}

fn record<'a>(
    first: &'a str,
    more: &mut dyn Iterator<Item = &'a str>,
    context: &mut Context,
) -> Result<Record<'a>, String> {
    Ok(match first_word(first) {
        ("put", rest) => {
            let (key, value) = rest.split_once(' ').ok_or("put needs a key and a value")?;
            Record::Put(key, text_of(value).into(), ValueKind::String)
        }
        ("hash", rest) => {
            let (key, fields) = first_word(rest);
            let words = Vec::from_iter(fields.split(' ').map(text_of));
            let (pairs, []) = words.as_chunks::<2>() else {
                return Err("hash needs a key, and a value for each field".to_owned());
            };
            let hash =
                isotherm_values::hash::encode(pairs.iter().map(|[name, value]| (name, value)));
            Record::Put(key, hash.into(), ValueKind::Hash)
        }
        ("clear", "") => Record::Clear,
        ("dialect", "postgres") => {
            context.postgres = Some(Postgres { values: Some(Vec::new()), ..Postgres::default() });
            Record::Dialect
        }
        ("include", name) => Record::Include(name),
        _ => Record::Case(case(first, more, context.clone())?.into()),
    })
}

fn case<'a>(
    mut line: &'a str,
    more: &mut dyn Iterator<Item = &'a str>,
    mut context: Context,
) -> Result<Case<'a>, String> {
    let (mut names, mut span) = (None, None);
    let (mut bound, mut description) = (Vec::new(), None);
    let types = loop {
        let malformed = || format!("unknown or malformed directive: {line:?}");
        match first_word(line) {
            ("parameter", rest) => context.parameters.push(parameter(rest).ok_or_else(malformed)?),
            ("now", ms) => {
                context.at = Timestamp::from_physical_ms(ms.parse().map_err(|_| malformed())?)
            }
            ("namespace", prefix) => context.namespace = prefix.to_owned().into(),
            ("zone", name) => {
                context.postgres.as_mut().ok_or_else(malformed)?.zone = Some(name.to_owned())
            }
            ("bind", rest) => {
                let (name, text) = first_word(rest);
                let kind = match name.strip_suffix("[]") {
                    Some(element) => Scalar::of_name(element).map(Scalar::array),
                    None => Scalar::of_name(name).map(Into::into),
                };
                let postgres = context.postgres.as_mut().filter(|_| kind.is_some() || name == "?");
                postgres.ok_or_else(malformed)?.types.push(kind);
                bound.push(text_of(text));
            }
            ("types", all) if description.is_none() => description = Some(all),
            ("names", all) if names.is_none() => names = Some(all),
            ("span", bounds) if span.is_none() => span = Some(bounds),
            ("statement", "error") => break None,
            ("query", types) if types.chars().all(|letter| TYPES.contains(letter)) => {
                break Some(types);
            }
            _ => return Err(malformed()),
        }
        line = more.next().ok_or("a query or statement must follow without an empty line")?;
    };
    let body = Vec::from_iter(more);
    let divider = body.iter().position(|line| *line == "----").ok_or("the line ---- is missing")?;
    let (sql, lines) = (body[..divider].join("\n"), body[divider + 1..].to_vec());
    let expected = match types {
        Some(types) => Expected::Rows { types, lines },
        None if lines.concat().trim().is_empty() => {
            return Err("a part of the error must follow ----".to_owned());
        }
        None => Expected::Error(lines.join("\n")),
    };
    Ok(Case { sql, context, names, bound, description, span, expected })
}

fn parameter(written: &str) -> Option<Value> {
    match first_word(written) {
        ("NULL", "") => Some(Value::Null),
        ("B", text) => text.parse().ok().map(Value::Bool),
        ("D", text) => Time::parse(text.as_bytes()).map(Value::Time),
        ("I", text) => {
            Exact::parse(text.as_bytes()).map(Value::Number).filter(|value| has_type(value, 'I'))
        }
        ("R", text) => Exact::parse(text.as_bytes()).map(Value::Number),
        ("T", text) => Some(Value::text(text_of(text))),
        _ => None,
    }
}
