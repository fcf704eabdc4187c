//! The commands that problems and errors advise exist, with these arguments.
#![allow(clippy::unwrap_used)]

use crate::args::Args;
use clap::CommandFactory;
use std::path::Path;

/// The sources are read, because some problems need a broken disk or clock to show.
const SOURCES: [&str; 4] = [
    "client/src/connection.rs",
    "meta/src/nodes/decommission.rs",
    "meta/src/problems.rs",
    "meta/src/registry/view.rs",
];

/// What an operator types for a word of the advice; `None` for the continuation of a line.
fn typed(word: &str) -> Option<String> {
    match word {
        "\\" => None,
        _ if word == "ID" || word.starts_with('{') => Some("1".to_owned()),
        _ => Some(word.replace("NEW", "4").replace("HOST:PORT", "127.0.0.1:1")),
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
            let words = line.split_whitespace().filter_map(typed);
            if let Err(error) = Args::command().try_get_matches_from(words) {
                panic!("{source}: {line}: {error}");
            }
        }
    }
}
