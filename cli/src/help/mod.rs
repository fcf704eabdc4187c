//! The layout of `--help`: examples, the command's own flags, and then only the names of the global ones.

mod examples;
#[cfg(test)]
mod reference_tests;
#[cfg(test)]
mod remedy_tests;
#[cfg(test)]
mod tests;

use crate::environment::show_in_help;
use clap::error::ErrorKind;
use clap::{Arg, ArgMatches, Command};
use std::ffi::OsString;

const GLOBAL_HEADING: &str = "Global options";

/// Parses `args`, which contain the flags of environment variables already. As in clap, help is returned as an error.
///
/// `command` must be built. That gives each command its own copy of the global flags, which can be hidden there alone.
pub fn parse(command: Command, args: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let command = show_in_help(command);
    // The layout is applied only for help: clap would also leave the flags that it hides out of usage errors.
    command.clone().try_get_matches_from(args).or_else(|error| match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            with_layout(command).try_get_matches_from(args)
        }
        _ => Err(error),
    })
}

fn with_layout(root: Command) -> Command {
    lay_out("", with_compact_values(root))
}

/// Moves the meanings of values into the text of their argument. If clap lists them, it spreads every flag of the
/// command over three lines or more. It decides that when it builds the command, so such an argument needs
/// `hide_possible_values`.
fn with_compact_values(command: Command) -> Command {
    let compact = |arg: Arg| {
        let values = values(&arg);
        if values.iter().all(|(_, meaning)| meaning.is_empty()) {
            return arg;
        }
        let mut text = arg.get_help().map_or_else(|| "One of:".to_owned(), ToString::to_string);
        // clap would append it to the meaning of the last value.
        text.extend(default_of(&arg).map(|value| format!(" [default: {value}]")));
        text.extend(values.iter().map(|(name, meaning)| format!("\n  {name}: {meaning}")));
        arg.help(text).hide_default_value(true)
    };
    command.mut_args(compact).mut_subcommands(with_compact_values)
}

fn lay_out(path: &str, command: Command) -> Command {
    if command.get_name() == "help" {
        return command;
    }
    let style = *command.get_styles().get_header();
    let command = if path.is_empty() {
        command
            .mut_args(|arg| arg.help_heading(GLOBAL_HEADING))
            .after_help("`isotherm COMMAND --help` shows the examples and options of a command.")
    } else {
        let global = command.get_arguments().filter(|arg| is_global(arg));
        let names = global.filter_map(Arg::get_long).collect::<Vec<_>>().join(" --");
        command.mut_args(|arg| if is_global(&arg) { arg.hide(true) } else { arg }).after_help(
            format!("{style}{GLOBAL_HEADING}:{style:#} see `isotherm --help`\n  --{names}"),
        )
    };
    let has_list =
        command.has_subcommands() || command.get_arguments().any(|arg| !arg.is_hide_set());
    let list = if has_list { "\n\n{all-args}" } else { "" };
    // clap does not wrap the text of a template, so an example can be copied from a narrow terminal.
    let lines = examples::shown(path, &command).join("\n  ");
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n\
         {style}Examples:{style:#}\n  {lines}{list}{{after-help}}"
    );
    command
        .help_template(template)
        .mut_subcommands(|inner| lay_out(&examples::path_of(path, &inner), inner))
}

/// Whether every command takes this flag.
fn is_global(arg: &Arg) -> bool {
    arg.is_global_set() || matches!(arg.get_long(), Some("help" | "version"))
}

/// The values that an argument is limited to, each with its meaning, which can be empty.
fn values(arg: &Arg) -> Vec<(String, String)> {
    let visible = arg.get_possible_values().into_iter().filter(|value| !value.is_hide_set());
    visible
        .map(|value| {
            let meaning = value.get_help().map(ToString::to_string).unwrap_or_default();
            (value.get_name().to_owned(), meaning)
        })
        .collect()
}

/// The default that clap gives to an argument with a value, unless it is hidden or empty.
fn default_of(arg: &Arg) -> Option<String> {
    let values: Vec<_> = arg.get_default_values().iter().map(|v| v.to_string_lossy()).collect();
    let text = values.join(",");
    let is_shown = arg.get_action().takes_values() && !arg.is_hide_default_value_set();
    (is_shown && !text.is_empty()).then_some(text)
}
