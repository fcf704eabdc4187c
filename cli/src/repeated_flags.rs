//! Flags that select data and are given twice. clap uses the last value, but the user most likely means both.
//!
//! Variables and files add no flag that the command line has, so overriding them is no repetition.

use crate::failure::Failure;
use clap::{ArgAction, ArgMatches, Command};
use std::ffi::OsString;

/// The flags that select rows, their parts, what is computed of them, or the file that has them. The others tune a command,
/// so their last value overrides.
const SELECTING: &[&str] = &[
    "after",
    "at",
    "base",
    "before",
    "by",
    "file",
    "fn",
    "from",
    "group-by",
    "into",
    "keep",
    "key",
    "key-template",
    "node",
    "out",
    "prefix",
    "range",
    "rows-at",
    "sheet",
    "table",
    "to",
    "until",
    "value",
    "where",
];

/// Fails if `args`, which clap has parsed to `matches`, have different values for such a flag.
pub fn check(
    mut command: &Command,
    mut matches: &ArgMatches,
    args: &[OsString],
) -> Result<(), Failure> {
    let mut path = Vec::new();
    while let Some((name, inner)) = matches.subcommand()
        && let Some(found) = command.find_subcommand(name)
    {
        path.push(name);
        (command, matches) = (found, inner);
    }
    let path = path.join(" ");
    let single = command.get_arguments().filter(|arg| matches!(arg.get_action(), ArgAction::Set));
    for flag in single.filter_map(|arg| arg.get_long()).filter(|flag| SELECTING.contains(flag)) {
        let values = values(args, &format!("--{flag}"));
        let Some((last, earlier)) = values.split_last() else { continue };
        if let Some(other) = earlier.iter().find(|value| *value != last) {
            let advice = advice(&path, flag);
            return Err(Failure::usage(format!(
                "{path} takes one --{flag}, but got {other:?} and {last:?}{advice}"
            )));
        }
    }
    Ok(())
}

/// The values of a flag, in order. No value is mistaken for a flag: clap has accepted none that begins with `--`.
fn values(args: &[OsString], flag: &str) -> Vec<String> {
    let mut words = args.iter().map(|arg| arg.to_string_lossy()).take_while(|word| word != "--");
    let mut values = Vec::new();
    while let Some(word) = words.next() {
        match word.split_once('=') {
            Some((name, value)) if name == flag => values.push(value.to_owned()),
            None if word == flag => values.extend(words.next().map(String::from)),
            _ => {}
        }
    }
    values
}

fn advice(command: &str, flag: &str) -> &'static str {
    match (command, flag) {
        (_, "where") => ": join conditions with `and`",
        (_, "fn") => ": separate functions by commas",
        ("import", "key") => ": --key-template builds keys from several columns",
        ("import", "value") => ": --record stores all columns",
        (_, "prefix" | "value" | "table" | "sheet") => ": run the command once for each",
        _ => "",
    }
}
