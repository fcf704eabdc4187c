//! `COMMAND` with its subcommands, and `HELP`.

use super::arguments::{glob, is, lower_case};
use super::errors::bad_syntax;
use super::parsed::{Command, Parsed};
use super::pattern;
use super::spec::{Keys, Spec, Table};
use super::syntax::{self, map};
use crate::resp::Reply;
use bytes::Bytes;

/// Most names in one request. A description is far larger than its name.
const NAMES_MAX: usize = 128;

fn array(items: impl IntoIterator<Item = Reply>) -> Parsed {
    Ok(Command::Reply(Reply::Array(items.into_iter().collect())))
}

fn words(words: impl Iterator<Item = &'static str>) -> Reply {
    Reply::Set(words.map(Reply::status).collect())
}

/// The entries with these names; all commands if there are no names.
fn named<'a>(table: &'a Table, names: &[Bytes]) -> Result<Vec<Option<&'a Spec>>, Reply> {
    match names.len() {
        0 => Ok(table.commands.iter().map(Some).collect()),
        1..=NAMES_MAX => {
            Ok(names.iter().map(|name| table.all().find(|spec| is(name, spec.name))).collect())
        }
        _ => Err(Reply::error(format!("ERR name at most {NAMES_MAX} commands, or none for all"))),
    }
}

pub(super) fn count(table: &Table) -> Parsed {
    Ok(Command::Reply(Reply::Integer(table.commands.len() as i64)))
}

pub(super) fn info(table: &Table, names: &[Bytes]) -> Parsed {
    array(named(table, names)?.into_iter().map(|spec| spec.map_or(Reply::Null, info_of)))
}

fn info_of(spec: &Spec) -> Reply {
    let (first, last, step) = match spec.key_specs.last() {
        None | Some((Keys::Counted, _)) => (0, 0, 0),
        Some((Keys::At(index), _)) => (1, *index as i64, 1),
        Some((Keys::Two, _)) => (1, 2, 1),
        Some((Keys::Every(step), _)) => (1, -1, *step as i64),
    };
    let subcommands: Vec<Reply> = spec.subcommands.iter().map(info_of).collect();
    Reply::Array(vec![
        Reply::bulk(spec.name),
        Reply::Integer(spec.arity),
        words(spec.flags.split(' ').filter(|word| !word.starts_with('@'))),
        Reply::Integer(first),
        Reply::Integer(last),
        Reply::Integer(step),
        words(spec.flags.split(' ').filter(|word| word.starts_with('@'))),
        // The tips, which are for clients of Redis Cluster.
        Reply::Set(Vec::new()),
        Reply::Set(spec.key_specs.iter().map(|&(keys, flags)| key_spec(keys, flags)).collect()),
        if subcommands.is_empty() { Reply::Set(subcommands) } else { Reply::Array(subcommands) },
    ])
}

fn key_spec(keys: Keys, flags: &'static str) -> Reply {
    fn rule(kind: &'static str, numbers: &[(&'static str, i64)]) -> Reply {
        let numbers = map(numbers.iter().map(|&(name, number)| (name, Reply::Integer(number))));
        map([("type", Reply::bulk(kind)), ("spec", numbers)])
    }
    let range = |last, step| rule("range", &[("lastkey", last), ("keystep", step), ("limit", 0)]);
    let (index, find) = match keys {
        Keys::At(index) => (index as i64, range(0, 1)),
        Keys::Two => (1, range(1, 1)),
        Keys::Every(step) => (1, range(-1, step as i64)),
        Keys::Counted => (2, rule("keynum", &[("keynumidx", 0), ("firstkey", 1), ("keystep", 1)])),
    };
    let begin = rule("index", &[("index", index)]);
    map([("flags", words(flags.split(' '))), ("begin_search", begin), ("find_keys", find)])
}

pub(super) fn docs(table: &Table, names: &[Bytes]) -> Parsed {
    Ok(Command::Reply(map(named(table, names)?.into_iter().flatten().map(docs_of))))
}

fn docs_of(spec: &Spec) -> (&'static str, Reply) {
    let mut entries =
        vec![("summary", Reply::bulk(spec.summary)), ("group", Reply::bulk(spec.group))];
    if !spec.syntax.is_empty() {
        entries.push(("arguments", syntax::arguments(spec.syntax)));
    }
    if !spec.subcommands.is_empty() {
        entries.push(("subcommands", map(spec.subcommands.iter().map(docs_of))));
    }
    (spec.name, map(entries))
}

pub(super) fn list(table: &Table, options: &[Bytes]) -> Parsed {
    let mut specs: Vec<&Spec> = table.all().collect();
    match options {
        [] => {}
        [option, ..] if !is(option, "filterby") => return Err(bad_syntax()),
        [_, filter, _] if is(filter, "module") => specs.clear(),
        [_, filter, wanted] if is(filter, "aclcat") => specs.retain(|spec| {
            spec.flags
                .split(' ')
                .filter_map(|word| word.strip_prefix('@'))
                .any(|name| is(wanted, name))
        }),
        [_, filter, wanted] if is(filter, "pattern") => {
            let wanted = glob(&lower_case(wanted))?;
            specs.retain(|spec| pattern::matches(&wanted, spec.name.as_bytes()));
        }
        _ => return Err(bad_syntax()),
    }
    array(specs.into_iter().map(|spec| Reply::bulk(spec.name)))
}

fn with_keys<'a>(table: &'a Table, request: &[Bytes]) -> Result<&'a Spec, Reply> {
    let spec = table.find(request).map_err(|_| Reply::error("ERR Invalid command specified"))?;
    if spec.key_specs.is_empty() {
        return Err(Reply::error("ERR The command has no key arguments"));
    }
    if spec.check_arity(request).is_err() {
        return Err(Reply::error("ERR Invalid number of arguments specified for command"));
    }
    Ok(spec)
}

pub(super) fn keys(table: &Table, request: &[Bytes]) -> Parsed {
    array(with_keys(table, request)?.keys(request).cloned().map(Reply::Bulk))
}

pub(super) fn keys_and_flags(table: &Table, request: &[Bytes]) -> Parsed {
    let spec = with_keys(table, request)?;
    let mut found = Vec::new();
    for &(keys, flags) in &spec.key_specs {
        let flags = match spec.name {
            "set" if request[3..].iter().any(|option| is(option, "get")) => "RW access update",
            "set" => "OW update",
            _ => flags,
        };
        for key in keys.of(request) {
            found.push(Reply::Array(vec![Reply::Bulk(key.clone()), words(flags.split(' '))]));
        }
    }
    array(found)
}

pub(super) fn help(table: &Table, args: &[Bytes]) -> Parsed {
    let subcommands = table.find(&args[..1])?.subcommands.iter();
    let lines = subcommands.flat_map(|spec| [spec.usage(), format!("    {}", spec.summary)]);
    array(lines.map(|line| Reply::Status(Bytes::from(line))))
}
