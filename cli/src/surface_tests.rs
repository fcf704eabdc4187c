//! Command lines that worked with a release are still accepted.

use crate::args::Args;
use crate::environment::name_variables;
use clap::{Arg, Command, CommandFactory};
use isotherm_compat::{Lines, Snapshot};

fn name(arg: &Arg) -> String {
    match (arg.get_index(), arg.get_long()) {
        (Some(index), _) => format!("<{index}>"),
        (None, Some(long)) => format!("--{long}"),
        (None, None) => arg.get_id().to_string(),
    }
}

fn facts(arg: &Arg) -> Vec<String> {
    let mut facts = vec![format!("action {:?}", arg.get_action())];
    facts.extend(arg.is_global_set().then(|| "global".to_owned()));
    facts.extend(arg.get_short().map(|short| format!("short -{short}")));
    facts.extend(arg.get_all_aliases().into_iter().flatten().map(|alias| format!("alias {alias}")));
    facts.extend(arg.get_env().map(|name| format!("variable {}", name.display())));
    facts.extend(arg.get_value_delimiter().map(|sign| format!("delimiter {sign}")));
    if arg.get_action().takes_values() {
        facts.extend(
            arg.get_default_values().iter().map(|v| format!("default {:?}", v.to_string_lossy())),
        );
        facts.extend(arg.get_possible_values().iter().map(|v| format!("value {}", v.get_name())));
    }
    facts
}

fn describe(path: &str, command: &Command, lines: &mut Lines) {
    // One line for all of them, which another required argument changes.
    let required: Lines =
        command.get_arguments().filter(|arg| arg.is_required_set()).map(name).collect();
    lines.insert(format!("{path}: requires {required:?}"));
    lines.extend(command.get_all_aliases().map(|alias| format!("{path}: alias {alias}")));
    for arg in command.get_arguments() {
        let is_everywhere =
            arg.is_global_set() || matches!(arg.get_long(), Some("help" | "version"));
        if !is_everywhere || path == "isotherm" {
            lines.extend(facts(arg).iter().map(|fact| format!("{path} {}: {fact}", name(arg))));
        }
    }
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        describe(&format!("{path} {}", inner.get_name()), inner, lines);
    }
}

fn surface(command: Command) -> Lines {
    let command = name_variables(command);
    let mut lines = Lines::new();
    describe("isotherm", &command, &mut lines);
    lines
}

#[test]
fn commands_flags_and_variables_are_only_added() {
    Snapshot::open("commands").check(&surface(Args::command()));
}

#[test]
fn removed_flag_and_new_required_flag_are_breaks() {
    let flag = |name: &'static str| Arg::new(name).long(name);
    let with = |flags: Vec<Arg>| surface(Command::new("isotherm").args(flags));
    let before = with(vec![flag("old")]);
    assert!(before.is_subset(&with(vec![flag("old"), flag("new")])));
    assert!(!before.is_subset(&with(vec![flag("new")])));
    assert!(!before.is_subset(&with(vec![flag("old").env("OTHER")])));
    assert!(!before.is_subset(&with(vec![flag("old"), flag("new").required(true)])));
}
