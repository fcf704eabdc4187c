//! A query of `sql` that begins with a `--` comment looks like a flag.
//!
//! clap's `allow_hyphen_values` would also take `-ocsv` and misspelled flags for the query.

use crate::environment::subcommand;
use clap::Command;
use std::ffi::OsString;

/// Puts a space before such a query. Unlike a flag it has a line break, which ends its comment.
pub fn indent(command: &Command, mut args: Vec<OsString>) -> Vec<OsString> {
    let (first, sub) = subcommand(command, &args);
    if sub.get_name() != "sql" {
        return args;
    }
    let mut rest = args.iter_mut().skip(first);
    while let Some(arg) = rest.next() {
        let Some(text) = arg.to_str() else { continue };
        if text == "--param" {
            rest.next();
        } else if text.starts_with("--") && text.contains('\n') && !text.starts_with("--param=") {
            *arg = format!(" {text}").into();
        }
    }
    args
}
