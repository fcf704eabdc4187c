//! Leaders check every write against the declared tables, and the commands that write many rows keep counters right.

mod commands;
mod ports;
mod rights;

use crate::common::operated::{Operated, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually};
use isotherm_client::{Client, ClientError};
use std::time::Duration;

async fn start(nodes: usize) -> (Operated, Client) {
    let operator = Operated::start_empty(with_redis(nodes)).await;
    operator.eventually_ok("upgrade finalize");
    operator.ok("config set scheduler.enabled false");
    let client = client(&operator.cluster);
    (operator, client)
}

pub async fn execute(client: &Client, statements: &str) {
    for statement in statements.split_terminator(';') {
        client.execute_sql(statement).await.unwrap_or_else(|error| panic!("{statement}: {error}"));
    }
}

async fn split(client: &Client, keys: &[&'static str]) {
    for key in keys {
        let split =
            async || client.admin().split(*key).await.map(drop).map_err(|error| error.message);
        eventually(Duration::from_secs(30), split).await;
    }
}

/// Asserts that a write is refused with this SQLSTATE, and that its message has all `words`.
#[track_caller]
fn assert_refused<T: std::fmt::Debug>(
    written: Result<T, ClientError>,
    state: &str,
    words: &[&str],
) {
    let error = written.unwrap_err();
    assert_eq!(error.violation().map(|rule| rule.sqlstate.as_str()), Some(state), "{error:?}");
    assert!(words.iter().all(|word| error.message.contains(word)), "{error}");
}

pub const COUNTED: &str = "CREATE TABLE quotas (customer text PRIMARY KEY, units bigint NOT NULL);
    CREATE TABLE events (customer text, id text, units bigint NOT NULL, PRIMARY KEY (customer, id));
    INSERT INTO quotas VALUES ('acme', 100), ('bolt', 100);
    INSERT INTO events VALUES ('acme', 'e1', 10), ('acme', 'e2', 20), ('bolt', 'e1', 5);
    CREATE COUNTER used ON events (customer) SUM (units) MAX quotas.units";

/// Asserts that the counter and the rows of [`COUNTED`] both have these sums.
pub async fn assert_used(client: &Client, expected: &str) {
    let summed =
        answer(client, "SELECT customer, sum(units) FROM events GROUP BY 1 ORDER BY 1").await;
    let counted = answer(client, "SELECT customer, units FROM used ORDER BY 1").await;
    assert_eq!([summed, counted], [expected, expected]);
}
