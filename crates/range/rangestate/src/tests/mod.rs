//! Runs the golden scripts in `crates/range/rangestate/tests/scripts`, whose README describes the commands.
#![allow(clippy::unwrap_used)]

mod changes;
pub(crate) mod parse;
mod queues;
mod ranges;
mod show;
mod value_limits;

use crate::state::{ApplyRules, TxnFaults};
use ranges::Ranges;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

pub(crate) const RULES: ApplyRules = ApplyRules {
    retention_ms: 60_000,
    results_max: 1_000_000,
    no_dedup: false,
    no_session_floor: false,
    no_span_check: false,
    no_result_bound: false,
    use_expired_results: false,
    txn_faults: TxnFaults::NONE,
    suite: false,
};

/// Returns `script` with the output that its commands have now. With `restarts`, all ranges are loaded from the engine
/// before each command.
fn run(name: &str, script: &str, restarts: bool) -> String {
    let mut ranges: Option<Ranges> = None;
    let mut output: Vec<String> = Vec::new();
    for (at, line) in script.lines().enumerate() {
        if line.is_empty() || line.starts_with(['#', '>']) {
            output.push(line.to_owned());
        }
        let Some(command) = line.strip_prefix('>') else { continue };
        let command = command.replace(',', " , ");
        let words: Vec<&str> = command.split_whitespace().collect();
        let printed = catch_unwind(AssertUnwindSafe(|| {
            if words[0] == "new" {
                ranges = Some(Ranges::new(words[1..].to_vec()));
                return Vec::new();
            }
            let ranges = ranges.as_mut().expect("a script begins with `new`");
            if restarts {
                ranges.restart();
            }
            ranges.run(&words)
        }));
        output.extend(printed.unwrap_or_else(|_| panic!("{name}:{}: {line}", at + 1)));
    }
    output.join("\n") + "\n"
}

/// The first line that differs, with its number.
fn difference(expected: &str, found: &str) -> Option<String> {
    let at = expected.lines().zip(found.lines()).take_while(|(a, b)| a == b).count();
    let [expected, found] = [expected, found].map(|text| text.lines().nth(at).unwrap_or("(end)"));
    (expected != found).then(|| format!("{}: expected `{expected}`, found `{found}`", at + 1))
}

#[test]
fn golden_scripts_have_their_output_with_and_without_restarts() {
    // Read at run time, because several checkouts can share a target directory.
    let folder = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("tests/scripts");
    let mut paths: Vec<_> =
        fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    paths.sort();
    assert!(!paths.is_empty(), "no scripts were found");
    let mut failures = Vec::new();
    for path in paths {
        let (name, script) = (path.display().to_string(), fs::read_to_string(&path).unwrap());
        let output = run(&name, &script, false);
        if std::env::var_os("ISOTHERM_WRITE_SCRIPTS").is_some() {
            fs::write(&path, &output).unwrap();
        } else if let Some(line) = difference(&script, &output) {
            failures.push(format!("{name}:{line} (ISOTHERM_WRITE_SCRIPTS=1 records it)"));
        }
        if let Some(line) = difference(&output, &run(&name, &script, true)) {
            failures.push(format!("{name}:{line}, but only after a restart"));
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn script_with_wrong_missing_or_extra_output_fails() {
    let check = |output: &str| {
        let script = format!("> new\n> rows\n{output}");
        difference(&script, &run("test", &script, false)).unwrap()
    };
    assert_eq!(check("a = 1\n"), "3: expected `a = 1`, found `no rows`");
    assert_eq!(check(""), "3: expected `(end)`, found `no rows`");
    assert_eq!(check("no rows\na = 1\n"), "4: expected `a = 1`, found `(end)`");
}
