#![allow(clippy::unwrap_used)]

use super::examples::{self, EXAMPLES};
use super::{is_global, parse};
use crate::args::Args;
use crate::environment::name_variables;
use clap::error::ErrorKind;
use clap::{Arg, Command, CommandFactory, FromArgMatches};
use std::ffi::OsString;

/// With a fixed width, because clap asks the terminal of the test otherwise.
fn root() -> Command {
    name_variables(Args::command().term_width(100))
}

/// A command and all commands below it, each with its path.
fn tree(path: &str, command: &Command) -> Vec<(String, Command)> {
    let mut all = vec![(path.to_owned(), command.clone())];
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        all.extend(tree(&examples::path_of(path, inner), inner));
    }
    all
}

/// The arguments that a shell passes for a line with single quotes, and perhaps a redirection at its end.
fn words(line: &str) -> Vec<OsString> {
    let mut words = vec!["isotherm"];
    for (n, part) in line.split('\'').enumerate() {
        match n % 2 {
            0 => words.extend(part.split_whitespace()),
            _ => words.push(part),
        }
    }
    words.into_iter().take_while(|word| *word != ">").map(OsString::from).collect()
}

fn help(root: Command, line: &str) -> String {
    let error = parse(root, &words(line)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::DisplayHelp, "{line}: {error}");
    error.to_string()
}

#[test]
fn every_command_that_runs_has_an_example() {
    for (path, command) in tree("", &root()) {
        assert!(
            command.is_subcommand_required_set() || !examples::own(&path).is_empty(),
            "add an example of `{path}` to cli/src/help/examples.rs"
        );
    }
}

#[test]
fn every_example_parses_as_its_command() {
    for &(path, lines) in EXAMPLES {
        for line in lines {
            let matches = parse(root(), &words(line)).unwrap_or_else(|e| panic!("{line}: {e}"));
            assert!(Args::from_arg_matches(&matches).is_ok(), "{line}");
            let (mut names, mut rest) = (Vec::new(), &matches);
            while let Some((name, inner)) = rest.subcommand() {
                names.push(name);
                rest = inner;
            }
            assert!(path.is_empty() || names.join(" ") == path, "{line} is not `{path}`");
        }
    }
}

#[test]
fn help_shows_examples_then_own_flags_then_global_flags() {
    for (path, command) in tree("", &root()) {
        let text = help(root(), &format!("{path} --help"));
        assert_eq!(text, help(root(), &format!("{path} -h")), "see `with_compact_values`");
        let lines = examples::shown(&path, &command).join("\n  ");
        assert!(!lines.is_empty() && !text.contains("\n\n\n"), "{text}");
        let (_, rest) = text.split_once(&format!("Examples:\n  {lines}\n")).expect(&text);
        let (own, global) = rest.split_once("Global options:").expect(&text);
        let flags = command.get_arguments().filter(|a| !is_global(a) && !a.is_hide_set());
        for flag in flags.filter_map(Arg::get_long) {
            assert!(own.contains(&format!(" --{flag}")), "{flag}: {text}");
        }
        assert!(global.contains("--log-json") && !own.contains("--log-json"), "{text}");
        assert_eq!(text.contains("ISOTHERM_TIMEOUT"), path.is_empty(), "{text}");
    }
}

#[test]
fn help_of_put_fits_on_a_screen_however_it_is_requested() {
    let text = help(root(), "put --help");
    assert!(text.lines().count() <= 22, "{text}");
    for line in ["put -h", "help put", "--hex put k --help"] {
        assert_eq!(help(root(), line), text, "{line}");
    }
}

#[test]
fn group_without_a_subcommand_shows_its_help_and_fails() {
    let error = parse(root(), &words("range")).unwrap_err();
    assert_eq!((error.exit_code(), error.to_string()), (2, help(root(), "range --help")));
}

#[test]
fn examples_stay_on_one_line_in_a_narrow_terminal() {
    let text = help(name_variables(Args::command().term_width(40)), "aggregate --help");
    assert!(text.contains(&examples::own("aggregate")[0]), "{text}");
}

#[test]
fn help_keeps_the_default_and_the_meanings_of_values() {
    let text = help(root(), "bench --help").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(text.contains("[default: uniform] uniform: All keys equally often"), "{text}");
}

#[test]
fn help_names_a_variable_without_its_value() {
    // Cargo sets this one, and a test cannot set another safely.
    let variable = "CARGO_MANIFEST_DIR";
    let secret = std::env::var(variable).unwrap();
    let flag = Arg::new("secret").long("secret").env(variable);
    let root = name_variables(
        Args::command().mut_subcommand("put", |put| put.arg(flag.clone())).arg(flag),
    );
    for line in ["--help", "put --help"] {
        let text = help(root.clone(), line);
        assert!(text.contains(&format!("{variable}]")) && !text.contains(&secret), "{text}");
    }
}
