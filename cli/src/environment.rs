//! Flags from environment variables: `ISOTHERM_VALUE_SIZE` sets `--value-size`.
//!
//! A variable is added to the arguments as its flag, before those of the command line, so that the command
//! line takes precedence. It is ignored if it is empty, if it turns a switch off, or if it conflicts with a
//! flag of the command line. Flags that confirm a destructive command, or select what it removes, have no
//! variable.

use clap::builder::Resettable;
use clap::{Arg, ArgAction, Command};
use std::ffi::{OsStr, OsString};

/// Variables that are valid for a single process only. `up` does not pass them to the processes it starts.
pub const PROCESS_VARIABLES: [&str; 12] = [
    "ISOTHERM_AUDIT_DIR",
    "ISOTHERM_CONFIG",
    "ISOTHERM_CERTS",
    "ISOTHERM_ID",
    "ISOTHERM_LISTEN",
    "ISOTHERM_HTTP",
    "ISOTHERM_REDIS_LISTEN",
    "ISOTHERM_POSTGRES_LISTEN",
    "ISOTHERM_ADVERTISE",
    "ISOTHERM_DATA_DIR",
    "ISOTHERM_CLEAR_DAMAGE",
    "ISOTHERM_JOIN",
];

/// Flags, with their command, that are accepted on the command line only.
const COMMAND_LINE_ONLY: &[(&str, &str)] = &[
    ("put", "ttl"),
    ("cas", "ttl"),
    ("incr", "ttl"),
    ("import", "ttl"),
    ("import", "resume"),
    ("import", "overwrite"),
    ("import", "partial"),
    // With one id for all transactions, only the first would be applied.
    ("txn", "request-id"),
    ("txn", "request-since"),
    // The variable of the first would be that of `import --key`.
    ("create", "key"),
    ("create", "column"),
    ("alter", "key"),
    ("alter", "column"),
    ("alter", "drop-column"),
    ("suggest", "column"),
    ("decommission", "allow-zone-risk"),
    ("can-stop", "no-reserve"),
    ("apply", "yes"),
    ("apply", "allow-empty"),
    ("restore", "from"),
    ("restore", "to"),
    ("delete", "yes"),
    ("delete", "all"),
    ("delete", "prefix"),
    ("prune", "yes"),
    ("prune", "no-verify"),
    ("restore", "yes"),
    ("restore", "overwrite"),
    ("restore", "resume"),
    ("restore", "no-tables"),
    ("restore", "no-revocations"),
    ("undo", "prefix"),
    ("undo", "to"),
    ("undo", "until"),
    ("undo", "yes"),
    ("undo", "partial"),
    ("undo", "delete-renewed"),
    ("erase", "prefix"),
    ("erase", "before"),
    ("erase", "keep-rows"),
    ("grant", "all"),
    ("revoke", "all"),
    ("create-client", "all"),
    ("create-client", "read-all"),
    ("bench", "overwrite"),
    ("sweep", "overwrite"),
    ("transfer", "overwrite"),
    ("meter", "resume"),
    ("node", "insecure"),
    ("meta", "insecure"),
    ("up", "insecure"),
    ("up", "listen-all"),
    ("meta", "yes"),
];

/// Whether a flag is accepted on the command line only, not as a variable or in a file.
pub fn is_command_line_only(command: &str, flag: &str) -> bool {
    COMMAND_LINE_ONLY.contains(&(command, flag))
}

/// Builds the commands, which have no flags before, and assigns a variable to every flag that has none yet.
pub fn name_variables(mut root: Command) -> Command {
    root.build();
    with_all_variables(root)
}

fn with_all_variables(command: Command) -> Command {
    let name = command.get_name().to_owned();
    command.mut_args(|arg| with_variable(&name, arg)).mut_subcommands(with_all_variables)
}

fn with_variable(command: &str, arg: Arg) -> Arg {
    match (arg.get_long(), arg.get_env()) {
        (Some(name), None)
            if !matches!(name, "help" | "version") && !is_command_line_only(command, name) =>
        {
            let name = format!("ISOTHERM_{}", name.to_uppercase().replace('-', "_"));
            // Leaks once per flag: clap needs names of the lifetime `'static`.
            arg.env(&*Box::leak(name.into_boxed_str()))
        }
        _ => arg,
    }
}

/// Replaces the variables by a text in the help: [`add_flags`] has evaluated them.
pub fn show_in_help(command: Command) -> Command {
    let name = |arg: Arg| match arg.get_env().map(|name| name.to_string_lossy().into_owned()) {
        None => arg,
        Some(name) => {
            let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
            arg.help(format!("{help} [env: {name}]")).env(Resettable::Reset)
        }
    };
    command.mut_args(name).mut_subcommands(show_in_help)
}

/// The argument that the value of a variable stands for; `None` if it is empty or turns a switch off.
fn argument(arg: &Arg, value: Option<OsString>) -> Option<OsString> {
    let value = value.filter(|value| !value.is_empty())?;
    let long = arg.get_long()?;
    if matches!(arg.get_action(), ArgAction::SetTrue) {
        let off = ["0", "false", "no", "off", "n", "f"];
        let is_off =
            value.to_str().is_some_and(|v| off.contains(&v.trim().to_lowercase().as_str()));
        return (!is_off).then(|| format!("--{long}").into());
    }
    let mut argument = OsString::from(format!("--{long}="));
    argument.push(value);
    Some(argument)
}

/// Adds the flags that environment variables set to `args`.
pub fn add_flags(command: &Command, args: Vec<OsString>) -> Vec<OsString> {
    with_variables(command, args, |name| std::env::var_os(name))
}

fn with_variables(
    command: &Command,
    args: Vec<OsString>,
    variable: impl Fn(&OsStr) -> Option<OsString>,
) -> Vec<OsString> {
    let (at, sub) = subcommand(command, &args);
    let is_given = |arg: &Arg| contains_flag(&args, arg);
    let excludes = |one: &Arg, other: &Arg| {
        sub.get_arg_conflicts_with(one).iter().any(|arg| arg.get_id() == other.get_id())
    };
    let mut added = Vec::new();
    for arg in sub.get_arguments().filter(|arg| !is_given(arg)) {
        let Some(argument) = arg.get_env().and_then(|name| argument(arg, variable(name))) else {
            continue;
        };
        let mut given = sub.get_arguments().filter(|other| is_given(other));
        if !given.any(|other| excludes(arg, other) || excludes(other, arg)) {
            added.push(argument);
        }
    }
    let mut all = args;
    // Before the given flags, because clap uses the last occurrence.
    all.splice(at..at, added);
    all
}

/// Whether `args` contain a flag, before or after the subcommand.
pub fn contains_flag(args: &[OsString], argument: &Arg) -> bool {
    let long = argument.get_long().map(|name| format!("--{name}"));
    let short = argument.get_short().map(|letter| format!("-{letter}"));
    args.iter().skip(1).take_while(|arg| *arg != "--").any(|arg| {
        let arg = arg.to_string_lossy();
        let name = arg.split_once('=').map_or(&*arg, |(name, _)| name);
        long.as_deref() == Some(name)
            || short.as_deref().is_some_and(|s| arg.starts_with(s) && !arg.starts_with("--"))
    })
}

/// The subcommand that `args` select, and the position of its first argument.
pub fn subcommand<'a>(root: &'a Command, args: &[OsString]) -> (usize, &'a Command) {
    let (mut at, mut command) = (1, root);
    for (position, arg) in args.iter().enumerate().skip(1) {
        if let Some(found) = command.find_subcommand(arg) {
            (at, command) = (position + 1, found);
        }
    }
    (at, command)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn flags_without_variable(command: &Command) -> Vec<String> {
        let named = command.get_arguments().filter_map(|a| Some((a, a.get_long()?)));
        let is_command_line_only = |long| COMMAND_LINE_ONLY.contains(&(command.get_name(), long));
        let missing = named.filter(|(a, long)| {
            a.get_env().is_none()
                && !matches!(*long, "help" | "version")
                && !is_command_line_only(long)
        });
        let mut found: Vec<_> =
            missing.map(|(_, long)| format!("{} --{long}", command.get_name())).collect();
        found.extend(command.get_subcommands().flat_map(flags_without_variable));
        found
    }

    #[test]
    fn every_flag_has_a_variable() {
        let command = name_variables(crate::args::Args::command());
        assert_eq!(flags_without_variable(&command), Vec::<String>::new());
    }

    fn completed(variables: &[(&str, &str)], args: &[&str]) -> Vec<String> {
        let command = name_variables(crate::args::Args::command());
        let args = args.iter().map(OsString::from).collect();
        let all = with_variables(&command, args, |variable| {
            let found = variables.iter().find(|(name, _)| *name == variable);
            found.map(|(_, value)| OsString::from(value))
        });
        all.iter().map(|arg| arg.to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn command_line_takes_precedence_over_variables() {
        let get = ["isotherm", "get", "k"];
        assert_eq!(completed(&[("ISOTHERM_HEX", "1")], &get), ["isotherm", "get", "--hex", "k"]);
        for off in ["0", "false", "", "No"] {
            assert_eq!(completed(&[("ISOTHERM_HEX", off)], &get), get, "{off:?}");
        }
        let base64 = ["isotherm", "get", "k", "--base64"];
        assert_eq!(completed(&[("ISOTHERM_HEX", "1")], &base64), base64, "the flags conflict");
        let limited = ["isotherm", "--timeout", "1s", "get", "k"];
        assert_eq!(completed(&[("ISOTHERM_TIMEOUT", "9s")], &limited), limited);
        let scan = ["isotherm", "scan", "--from", "a"];
        assert_eq!(completed(&[("ISOTHERM_PREFIX", "p/")], &scan), scan);
        let found = completed(&[("ISOTHERM_TIMEOUT", ""), ("ISOTHERM_OUTPUT", "json")], &get);
        assert_eq!(found, ["isotherm", "get", "--output=json", "k"]);
    }

    #[test]
    fn variables_do_not_select_or_confirm_a_delete() {
        let all = [("ISOTHERM_PREFIX", "p/"), ("ISOTHERM_YES", "1"), ("ISOTHERM_ALL", "1")];
        assert_eq!(completed(&all, &["isotherm", "delete"]), ["isotherm", "delete"]);
    }

    #[test]
    fn members_are_listed_in_the_environment_of_a_member() {
        let is_accepted = |variables: &[(&str, &str)], args: &[&str]| {
            show_in_help(crate::args::Args::command())
                .try_get_matches_from(completed(variables, args))
                .is_ok()
        };
        let member = [("ISOTHERM_DATA_DIR", "d"), ("ISOTHERM_ID", "2"), ("ISOTHERM_META", "a:1")];
        let (run, list) = (["isotherm", "meta"], ["isotherm", "meta", "list"]);
        assert!(is_accepted(&member, &list) && is_accepted(&[], &list));
        assert!(is_accepted(&member, &run) && !is_accepted(&[], &run));
    }
}
