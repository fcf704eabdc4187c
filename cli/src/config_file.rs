//! Flags from a file: `--config FILE.toml`.
//!
//! Each key of the file is the name of a flag of the command that runs. The command line takes precedence
//! over environment variables, those over the file, and the file over the defaults. A key that is not the
//! name of a flag is an error, so that no setting is silently ignored.

use crate::environment::{contains_flag, is_command_line_only, subcommand};
use crate::failure::Failure;
use clap::Command;
use std::ffi::OsString;

/// Adds the flags of the configuration file, if one is given, to `args`.
pub fn add_flags(command: &Command, args: Vec<OsString>) -> Result<Vec<OsString>, Failure> {
    let Some(path) = config_path(&args) else { return Ok(args) };
    let shown = path.to_string_lossy().into_owned();
    let text = std::fs::read_to_string(&path)
        .map_err(|e| Failure::usage(format!("cannot read the configuration {shown}: {e}")))?;
    let file: toml::Table =
        text.parse().map_err(|e| Failure::usage(format!("{shown} is not TOML: {e}")))?;
    let (at, sub) = subcommand(command, &args);
    let mut added = Vec::new();
    for (key, value) in file {
        let known = |c: &Command| c.get_arguments().find(|a| a.get_long() == Some(&key)).cloned();
        let Some(found) = known(sub) else {
            let name = sub.get_name();
            return Err(Failure::usage(format!(
                "{shown}: {key:?} is not a flag of `isotherm {name}`; see `isotherm {name} --help`"
            )));
        };
        if is_command_line_only(sub.get_name(), &key) {
            let why = format!(
                "{shown}: {key:?} can remove or expose data and is accepted on the command line only"
            );
            return Err(Failure::usage(why));
        }
        if has_variable(&found) || contains_flag(&args, &found) {
            continue;
        }
        for value in values(&key, value).map_err(|e| Failure::usage(format!("{shown}: {e}")))? {
            match value {
                Some(value) => added.push(OsString::from(format!("--{key}={value}"))),
                None => added.push(OsString::from(format!("--{key}"))),
            }
        }
    }
    let mut all = args;
    // Before the given flags, because clap uses the last occurrence.
    all.splice(at..at, added);
    Ok(all)
}

/// Whether an environment variable sets the flag. That includes a variable that turns a switch off.
fn has_variable(flag: &clap::Arg) -> bool {
    flag.get_env().and_then(std::env::var_os).is_some_and(|value| !value.is_empty())
}

fn config_path(args: &[OsString]) -> Option<OsString> {
    let mut rest = args.iter();
    while let Some(arg) = rest.next() {
        let text = arg.to_string_lossy();
        if text == "--config" {
            return rest.next().cloned();
        }
        if let Some(path) = text.strip_prefix("--config=") {
            return Some(path.into());
        }
    }
    std::env::var_os("ISOTHERM_CONFIG").filter(|path| !path.is_empty())
}

fn values(key: &str, value: toml::Value) -> Result<Vec<Option<String>>, String> {
    Ok(match value {
        toml::Value::String(s) => vec![Some(s)],
        toml::Value::Integer(n) => vec![Some(n.to_string())],
        toml::Value::Float(n) => vec![Some(n.to_string())],
        toml::Value::Boolean(true) => vec![None],
        toml::Value::Boolean(false) => vec![],
        toml::Value::Array(items) => {
            let nested: Result<Vec<_>, _> = items.into_iter().map(|v| values(key, v)).collect();
            nested?.into_iter().flatten().collect()
        }
        toml::Value::Datetime(_) | toml::Value::Table(_) => {
            return Err(format!("{key:?} must be text, a number, true, false, or a list of these"));
        }
    })
}

#[cfg(test)]
#[path = "config_file_fuzz_tests.rs"]
mod fuzz_tests;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use clap::CommandFactory;

    fn completed(file: &str, args: &[&str]) -> Result<Vec<String>, String> {
        let tmp = std::env::temp_dir().join(format!("isotherm-config-{}", fastrand::u64(..)));
        std::fs::write(&tmp, file).unwrap();
        let mut all: Vec<OsString> = args.iter().map(OsString::from).collect();
        all.extend(["--config".into(), tmp.clone().into_os_string()]);
        let done =
            add_flags(&crate::environment::name_variables(crate::args::Args::command()), all);
        std::fs::remove_file(tmp).unwrap();
        let done = done.map_err(|failure| failure.message)?;
        Ok(done.iter().map(|a| a.to_string_lossy().into_owned()).collect())
    }

    #[test]
    fn command_line_takes_precedence_over_file() {
        let file = "listen = \"127.0.0.1:1\"\nlabel = [\"zone=a\", \"rack=1\"]";
        let all = completed(file, &["isotherm", "node", "--listen=x"]).unwrap();
        assert_eq!(
            &all[..5],
            ["isotherm", "node", "--label=zone=a", "--label=rack=1", "--listen=x"]
        );
        let all = completed("meta = \"a:1\"", &["isotherm", "--meta", "b:2", "status"]).unwrap();
        assert_eq!(&all[..4], ["isotherm", "--meta", "b:2", "status"]);
        let all = completed("output = \"table\"", &["isotherm", "-ojson", "status"]).unwrap();
        assert_eq!(&all[..3], ["isotherm", "-ojson", "status"]);
    }

    #[test]
    fn unknown_or_destructive_key_is_refused() {
        let error = completed("lissten = \"x\"", &["isotherm", "node"]).unwrap_err();
        assert!(error.contains("lissten") && error.contains("isotherm node"), "{error}");
        let error = completed("yes = true", &["isotherm", "delete", "k"]).unwrap_err();
        assert!(error.contains("on the command line only"), "{error}");
    }
}
