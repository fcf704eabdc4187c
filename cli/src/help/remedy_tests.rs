//! The commands that problems and errors advise exist, with these arguments.
#![allow(clippy::unwrap_used)]

use crate::args::Args;
use clap::CommandFactory;
use clap::error::ErrorKind;
use std::path::Path;

/// The sources are read, because some problems need a broken disk or clock to show.
const SOURCES: &[&str] = &[
    "cli/src/command/local/without_meta.rs",
    "cli/src/command/recover/meta.rs",
    "cli/src/command/recover/ranges.rs",
    "client/src/connection.rs",
    "crates/operate/recovery/src/ranges/error.rs",
    "crates/operate/recovery/src/ranges/planner.rs",
    "crates/base/transport/src/meta_link/search.rs",
    "meta/src/error.rs",
    "meta/src/member/voter_readmission.rs",
    "meta/src/membership/order.rs",
    "meta/src/nodes/decommission.rs",
    "meta/src/oracle/clock_guard.rs",
    "meta/src/problems.rs",
    "meta/src/recovery/inventory.rs",
    "meta/src/registry/view.rs",
    "meta/src/service/range_recovery.rs",
    "meta/src/state/recovery.rs",
    "meta/src/zones.rs",
    "node/src/error.rs",
];

/// Advice may name these without any argument, because only the operator knows the file or the member.
const NAMED_ALONE: [&str; 4] = ["meta add", "meta replace", "recover apply", "restore"];

/// What an operator types for a word of the advice; `None` for the continuation of a line.
fn typed(word: &str) -> Option<String> {
    match word {
        "\\" => None,
        "{opposite}" => Some("add".to_owned()),
        _ if word.ends_with("=HOST:PORT") => Some("4=127.0.0.1:1".to_owned()),
        _ if word == "ID" || word.starts_with('{') => Some("1".to_owned()),
        _ => Some(word.replace("HOST:PORT", "127.0.0.1:1")),
    }
}

#[test]
fn every_command_that_a_problem_names_parses() {
    // Read at run time, because several checkouts can share a target directory.
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("..");
    for source in SOURCES {
        let text = std::fs::read_to_string(root.join(source)).unwrap();
        let lines: Vec<_> = text.split('`').filter(|part| part.starts_with("isotherm ")).collect();
        assert!(!lines.is_empty(), "{source} names no command");
        for line in lines {
            let words: Vec<_> = line.split_whitespace().filter_map(typed).collect();
            let is_alone = NAMED_ALONE.contains(&words[1..].join(" ").as_str());
            if let Err(error) = Args::command().try_get_matches_from(words) {
                assert!(
                    is_alone && error.kind() == ErrorKind::MissingRequiredArgument,
                    "{source}: {line}: {error}"
                );
            }
        }
    }
}
