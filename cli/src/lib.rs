//! `isotherm`: runs, uses, administers and load-tests a cluster.
//!
//! A library, so that the program for tests (`examples/isotherm-faults.rs`) does not compile it again.
//!
//! | module | contents |
//! |---|---|
//! | `args` | the flags of all commands, with environment variables and defaults |
//! | `help` | the layout of `--help`, and the examples |
//! | `environment` | flags from environment variables |
//! | `config_file` | flags from a TOML file |
//! | `repeated_flags` | flags that select data and are given twice |
//! | `leading_comment` | queries that look like a flag |
//! | `command` | the commands, one file per command or group |
//! | `numbers` | parsers for numbers and durations with bounds |
//! | `text` | encodings of keys and values |
//! | `output` | tables and JSON |
//! | `failure` | errors and their exit codes |

mod args;
mod command;
mod config_file;
mod environment;
mod failure;
mod formulas;
mod help;
mod leading_comment;
mod numbers;
mod output;
mod repeated_flags;
#[cfg(test)]
mod surface_tests;
mod text;

use clap::{Args, Command, CommandFactory, FromArgMatches};
use std::ffi::OsString;
use std::process::ExitCode;

/// Also used by RocksDB: with the system allocator, memory freed by many threads stays allocated, hundreds of
/// MiB within minutes.
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Runs the command of this process's command line.
pub fn run() -> ExitCode {
    match run_command_line() {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            if !failure.message.is_empty() {
                output::stderr_line(&format!("isotherm: {}", failure.message));
            }
            ExitCode::from(failure.code)
        }
    }
}

/// RocksDB is compiled for these instructions (scripts/rocksdb.sh); without them the process would crash with
/// SIGILL later.
#[cfg(target_arch = "x86_64")]
fn check_processor() -> Result<(), failure::Failure> {
    if std::arch::is_x86_feature_detected!("sse4.2")
        && std::arch::is_x86_feature_detected!("pclmulqdq")
    {
        return Ok(());
    }
    let why =
        "this processor lacks SSE4.2 or PCLMULQDQ, which every x86-64 processor since 2011 has";
    Err(failure::Failure::new(failure::UNEXPECTED, why))
}

#[cfg(not(target_arch = "x86_64"))]
fn check_processor() -> Result<(), failure::Failure> {
    Ok(())
}

/// The commands that `command_line` can call. Building the others would take longer than most commands run, even without their own
/// flags, because each gets a copy of the global ones. It serves only to parse a valid line.
fn only_named(command_line: &[OsString]) -> Command {
    let (all, is_named) =
        (args::Args::command(), |name: &str| command_line.iter().any(|arg| arg == name));
    let named = all
        .get_subcommands()
        .filter(|command| is_named(command.get_name()) || command.get_all_aliases().any(is_named));
    let root = Command::new("isotherm").args_override_self(true).subcommand_required(true);
    args::Global::augment_args(root).subcommands(named.cloned())
}

fn run_command_line() -> Result<(), failure::Failure> {
    check_processor()?;
    let command_line: Vec<_> = std::env::args_os().collect();
    let mut command = environment::name_variables(only_named(&command_line));
    let command_line = leading_comment::indent(&command, command_line);
    let all_args = config_file::add_flags(&command, command_line)?;
    let all_args = environment::add_flags(&command, all_args);
    let matches = help::parse(command.clone(), &all_args).or_else(|_| {
        // Help and suggestions need all commands. The file is not read again, because it may be a pipe.
        command = environment::name_variables(args::Args::command());
        help::parse(command.clone(), &all_args)
    });
    // Also for help and version, which clap prints to stdout with exit code 0.
    let matches = matches.unwrap_or_else(|error| error.exit());
    repeated_flags::check(&command, &matches, &all_args)?;
    let mut args = args::Args::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    if let (args::Command::Meta(meta), Some((_, given))) = (&mut args.command, matches.subcommand())
    {
        meta.has_default_ranges =
            given.value_source("bootstrap_ranges") == Some(clap::parser::ValueSource::DefaultValue);
    }
    command::run(args)
}
