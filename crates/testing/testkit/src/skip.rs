//! Tests that cannot run everywhere.

use std::fs::OpenOptions;
use std::io::Write;
use std::{env, thread};

/// Prints that a test is skipped because this machine cannot run it, and `why`. Panics if
/// `ISOTHERM_NO_SKIPS=1` is set, which is meant for machines that can run every test.
pub fn skip(why: &str) {
    assert!(are_skips_allowed(), "ISOTHERM_NO_SKIPS is set, but this test cannot run: {why}");
    eprintln!("SKIPPED: {why}");
    // For scripts/count-skips.sh. A single write, because tests run at the same time.
    if let Some(path) = env::var_os("ISOTHERM_SKIPS_FILE") {
        let test = thread::current();
        let line = format!("{}: {}\n", test.name().unwrap_or("a test"), why.replace('\n', " "));
        let mut file = OpenOptions::new().append(true).open(path).expect("open the list of skips");
        file.write_all(line.as_bytes()).expect("record the skip");
    }
}

/// Whether what this machine cannot run may be skipped: unless `ISOTHERM_NO_SKIPS=1` is set.
pub fn are_skips_allowed() -> bool {
    env::var_os("ISOTHERM_NO_SKIPS").is_none_or(|value| value == "0")
}

/// Whether `make test SUITE=api-pages` runs the tests. It installs gRPC libraries for other languages, without which the tests of
/// `api_pages` end without a result elsewhere, even if `ISOTHERM_NO_SKIPS=1` is set.
pub fn are_api_pages_required() -> bool {
    let is_required = env::var_os("ISOTHERM_API_PAGES").is_some();
    if !is_required {
        eprintln!("NOT RUN: `make test SUITE=api-pages` prepares what this test needs");
    }
    is_required
}
