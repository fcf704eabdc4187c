//! The cases in `cases/*.sql`, whose answers `cases/record.py` has taken from PostgreSQL.
//!
//! An empty line ends a case. It has a statement, a line `----`, the types of parameters and columns, and the rows, which are
//! sorted unless the statement has `ORDER BY`. `-- bind` gives a parameter.

use super::caller::{Answer, ask};
use crate::concerns;
use std::fs;

fn show(sql: &str, Answer { description, mut rows, .. }: Answer) -> String {
    let parameters =
        description.parameters.iter().zip(1..).map(|(kind, at)| format!("${at} {kind}"));
    let columns =
        description.columns.iter().map(|column| format!("{} {}", column.name, column.kind));
    if !sql.contains("ORDER BY") {
        rows.sort();
    }
    rows.insert(0, parameters.chain(columns).collect::<Vec<_>>().join(", "));
    rows.join("\n")
}

#[test]
fn answers_are_those_of_postgres() {
    let (mut count, mut failures) = (0, String::new());
    let paths = fs::read_dir("cases").unwrap().map(|entry| entry.unwrap().path());
    for path in paths.filter(|path| path.extension().is_some_and(|end| end == "sql")) {
        for case in fs::read_to_string(&path).unwrap().trim_end().split("\n\n") {
            let (sql, expected) = case.split_once("\n----\n").unwrap();
            let (found, why) = match ask(sql) {
                _ if !path.ends_with("language.sql") && !concerns(sql) => {
                    ("it goes to the planner".to_owned(), String::new())
                }
                Ok(answer) => (show(sql, answer), String::new()),
                Err(error) => (format!("error {}", error.state.0), error.message),
            };
            if found != expected {
                failures += &format!("\n\n{case}\n---- but found\n{found}\n{why}");
            }
            count += 1;
        }
    }
    assert!(count > 50 && failures.is_empty(), "of {count} cases:{failures}");
}
