//! Results of SQL in a short form for comparisons.

use isotherm_client::{Client, QueryResult, Sql, SqlValue};

/// The rows, as in `a 1; b NULL`.
pub fn shown(result: &QueryResult) -> String {
    let line = |row: &Vec<SqlValue>| Vec::from_iter(row.iter().map(SqlValue::to_string)).join(" ");
    Vec::from_iter(result.rows.iter().map(line)).join("; ")
}

/// The [`shown`] rows of a statement that must succeed.
pub async fn answer(client: &Client, sql: impl Into<Sql>) -> String {
    let sql = sql.into();
    shown(&client.query(sql.clone()).await.unwrap_or_else(|error| panic!("{sql:?}: {error:?}")))
}
