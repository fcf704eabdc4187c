//! The columns, values, types, warnings and errors that statements had in a release.

use super::root;
use crate::common::client;
use crate::common::operated::{Operated, with_redis};
use isotherm_client::{ErrorKind, QueryResult, Sql, SqlValue};
use isotherm_compat::{Lines, Snapshot};
use isotherm_testkit::{ClusterOptions, Member};

/// The lines of a file in the folder `sql`, without comments.
pub fn lines_of(name: &str) -> Vec<String> {
    let path = root().join("crates/testing/testkit/tests/surface/sql").join(name);
    let text = std::fs::read_to_string(path).unwrap();
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with("--"));
    lines.map(str::to_owned).collect()
}

fn literal(value: &SqlValue) -> String {
    match value {
        SqlValue::Null | SqlValue::Bool(_) | SqlValue::Number(_) => value.to_string(),
        SqlValue::Text(text) => format!("{text:?}"),
        other => format!("{other:?}"),
    }
}

/// Each warning has its own line, because a result may gain warnings.
fn describe(statement: &str, result: &QueryResult) -> Lines {
    let row = |row: &Vec<SqlValue>| Vec::from_iter(row.iter().map(literal)).join(", ");
    let rows = Vec::from_iter(result.rows.iter().map(row)).join("; ");
    let warnings = result.summary.warnings.iter();
    let facts = warnings.map(|warning| format!("warning {}", warning.code));
    let facts = facts.chain([format!("columns {:?}", result.columns), format!("rows [{rows}]")]);
    facts.map(|fact| format!("{statement} => {fact}")).collect()
}

/// A cluster with the tables that the recorded statements read.
pub async fn start_with_tables(options: ClusterOptions) -> Operated {
    let operator = Operated::start_empty(options).await;
    operator.ok("range split orders/05");
    let client = client(&operator.cluster);
    for row in lines_of("rows.txt") {
        let (key, value) = row.split_once(' ').unwrap();
        client.put(key.to_owned(), value.to_owned()).await.unwrap();
    }
    client.put("binary/1", &b"\xff\x00"[..]).await.unwrap();
    let mut redis = operator.cluster.redis(Member::Node(0)).await;
    for hash in ["user:1 name ada points 12", "user:2 name bob points 30"] {
        assert_eq!(redis.run(&format!("HSET {hash}")).await.text(), "2");
    }
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_statements_keep_their_results() {
    let operator = start_with_tables(with_redis(1)).await;
    let client = client(&operator.cluster);
    let (snapshot, mut lines) = (Snapshot::open("sql-results"), Lines::new());
    for statement in lines_of("statements.sql") {
        let (text, parameters) = statement.split_once(" -- with ").unwrap_or((&statement, ""));
        let sql = parameters.split_whitespace().fold(Sql::new(text), Sql::bind);
        let mut results = Vec::new();
        // The second run fills the cache of columns, and the third can use it.
        for sql in [sql.clone().no_index(), sql.clone(), sql] {
            let result = client.query(sql).await;
            results.push(match result {
                Ok(result) => describe(&statement, &result),
                Err(error) => {
                    assert_eq!(error.kind, ErrorKind::Invalid, "{statement}: {error}");
                    [format!("{statement} => error")].into()
                }
            });
        }
        results.dedup();
        assert_eq!(results.len(), 1, "{results:#?}");
        for line in results[0].difference(snapshot.lines()) {
            println!("not in the snapshot: {line}");
        }
        lines.append(&mut results[0]);
    }
    snapshot.check(&lines);
}
