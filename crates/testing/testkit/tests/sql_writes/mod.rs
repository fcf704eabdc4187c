//! `INSERT`, `UPDATE` and `DELETE` on nodes with 512 MiB. The crate `sql` has the tests of the language.

mod blocks;
mod command;
mod large;

use crate::common::operated::with_redis;
use crate::common::operator::Operator;
use crate::common::sql_answer::answer;
use futures::future::join_all;
use isotherm_client::{Client, ClientOptions, Executed, Sql};
use isotherm_testkit::{ClusterOptions, ProcessCluster, isotherm_binary};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn run(client: &Client, sql: &str) -> Executed {
    client.execute_sql(sql).await.unwrap_or_else(|error| panic!("{sql:.200}: {error:?}"))
}

/// Returns the message.
async fn refused(client: &Client, sql: &str, code: &str) -> String {
    let error = client.execute_sql(sql).await.expect_err(sql);
    assert_eq!(error.sqlstate(), Some(code), "{sql:.200}: {error:?}");
    error.message
}

async fn statement_changes_all_its_rows_or_none(client: &Client) {
    run(client, "CREATE TABLE items (id integer PRIMARY KEY, n bigint CHECK (n < 100))").await;
    run(client, "INSERT INTO items VALUES (1, 10), (2, 20), (4, 40)").await;
    for (sql, code) in [
        ("INSERT INTO items VALUES (5, 0), (4, 0)", "23505"),
        ("INSERT INTO items VALUES (5, 0), (5, 0)", "23505"),
        ("INSERT INTO items VALUES (5, 0), (5, 1) ON CONFLICT (id) DO UPDATE SET n = 2", "21000"),
        ("UPDATE items SET n = n * 3", "23514"),
        ("UPDATE items SET id = id + 1", "23505"),
        ("UPDATE items SET id = 4 WHERE id = 1", "23505"),
    ] {
        refused(client, sql, code).await;
    }
    assert_eq!(answer(client, "SELECT * FROM items").await, "1 10; 2 20; 4 40");
    for (sql, count) in [
        ("INSERT INTO items VALUES (1, 0) ON CONFLICT DO NOTHING", 0),
        ("INSERT INTO items VALUES (1, 0), (5, 50), (5, 0) ON CONFLICT DO NOTHING", 1),
        ("UPDATE items SET id = id - 1", 4),
        ("UPDATE items SET n = n + 1 FROM generate_series(1, 3) g WHERE id < g", 2),
        ("DELETE FROM items WHERE id = 3", 1),
        ("DELETE FROM items WHERE id = 3", 0),
    ] {
        assert_eq!(run(client, sql).await.count, count, "{sql}");
    }
    assert_eq!(answer(client, "SELECT * FROM items").await, "0 11; 1 21; 4 50");
}

async fn increments_of_many_clients_all_count(client: &Client) {
    run(client, "CREATE TABLE hits (id text PRIMARY KEY, n bigint)").await;
    run(client, "INSERT INTO hits VALUES ('a', 0), ('b', 0)").await;
    let statements = [
        "UPDATE hits SET n = n + 1 WHERE id = 'a'",
        "INSERT INTO hits VALUES ('a', 1) ON CONFLICT (id) DO UPDATE SET n = hits.n + excluded.n",
        "UPDATE hits SET n = n + 1",
        "UPDATE hits SET n = n + 1 WHERE id = 'b'; UPDATE hits SET n = n + 1 WHERE id = 'a'",
    ];
    let repeat = async |sql: &str| {
        for _ in 0..5 {
            run(client, sql).await;
        }
    };
    join_all(statements.into_iter().cycle().take(16).map(repeat)).await;
    assert_eq!(answer(client, "SELECT * FROM hits").await, "a 80; b 40");
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_writes_are_atomic_alone_in_blocks_and_in_each_part() {
    let env = [("ISOTHERM_MEMORY_BYTES".to_owned(), (512 << 20).to_string())].into();
    let options = ClusterOptions {
        nodes: 2,
        replicas: 1,
        ranges: 1,
        postgres: true,
        env,
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let meta = cluster.meta_addresses();
    let client =
        Client::connect(ClientOptions { meta, timeout: TIMEOUT, ..ClientOptions::default() })
            .unwrap();
    statement_changes_all_its_rows_or_none(&client).await;
    increments_of_many_clients_all_count(&client).await;
    blocks::check(&cluster).await;
    command::check(&cluster);
    large::check(&client).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_writes_need_the_rights_to_the_keys_that_they_read_and_write() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    root.ok("cert create-client ann --write notes/ann/ --read notes/bob/ --ca ca --out ann");
    let (all, ann) = (root.client(), root.acting_as("ann").client());
    let tables = "CREATE TABLE notes (owner text, id text, n bigint, PRIMARY KEY (owner, id));
        CREATE TABLE salaries (id text PRIMARY KEY, secret bigint);
        INSERT INTO notes VALUES ('bob', 'b', 2), ('eve', 'e', 3)";
    run(&all, tables).await;
    run(&ann, "INSERT INTO notes SELECT 'ann', id, n FROM notes WHERE owner = 'bob'").await;
    run(&ann, "UPDATE notes SET n = n + 10 WHERE owner = 'ann'").await;
    for sql in [
        "INSERT INTO notes VALUES ('ann', 'a', 1), ('bob', 'a', 1)",
        "INSERT INTO notes VALUES ('eve', 'e', 1) ON CONFLICT DO NOTHING",
        "INSERT INTO notes SELECT 'ann', id, n FROM notes WHERE owner = 'eve'",
        "INSERT INTO notes SELECT 'ann', id, secrets FROM salaries",
        "UPDATE notes SET owner = 'bob', id = 'c' WHERE owner = 'ann' AND id = 'b'",
        "UPDATE notes SET n = 0 WHERE owner = 'eve' AND id = 'e' AND n = 4",
        "UPDATE salaries SET secrets = 1",
        "DELETE FROM notes WHERE owner = 'bob'",
        "DELETE FROM notes",
        "DELETE FROM absent",
        "DROP TABLE notes",
    ] {
        let error = ann.execute_sql(Sql::new(sql)).await.expect_err(sql);
        assert!(
            error.message.contains("rights") && !error.message.contains("secret"),
            "{sql}: {error:?}"
        );
    }
    assert_eq!(answer(&all, "SELECT * FROM notes").await, "ann b 12; bob b 2; eve e 3");
}
