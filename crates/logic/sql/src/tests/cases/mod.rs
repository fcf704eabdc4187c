//! Runs the sqllogictest files in `tests/cases`, whose README describes the format.

mod case;
mod files;
mod mistakes;
mod parse;

use std::path::Path;

#[test]
fn sql_cases_hold_however_the_rows_are_divided() {
    // Read at run time, because several checkouts can share a target directory.
    let package = std::env::var("CARGO_MANIFEST_DIR").expect("cargo runs the test");
    let failures = files::failures(&Path::new(&package).join("tests/cases"));
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
}
