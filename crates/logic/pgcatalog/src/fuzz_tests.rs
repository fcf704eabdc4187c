//! Statements of users.

use crate::concerns;
use crate::tests::caller::{ask_about, usual_tables};
use isotherm_fuzz::fuzz;
use isotherm_pgtypes::SqlState;
use std::cell::Cell;

#[test]
fn fuzz_catalog_statement() {
    let files = [include_str!("../cases/drivers.sql"), include_str!("../cases/language.sql")];
    let cases = files.into_iter().flat_map(|file| file.split("\n\n"));
    let tables = usual_tables();
    fuzz("catalog_statement", cases.filter_map(|case| case.split("\n----\n").next()), |input| {
        let (sql, checks) = (String::from_utf8_lossy(input), Cell::new(0));
        concerns(&sql);
        // The fuzzer measures the memory, and so finds what is not counted.
        let admits = |bytes| bytes < 1 << 20 && checks.replace(checks.get() + 1) < 30;
        if let Err(error) = ask_about(&tables, &sql, &admits) {
            assert_ne!(error.state, SqlState::INTERNAL_ERROR, "{error}");
        }
    });
}
