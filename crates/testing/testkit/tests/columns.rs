//! Cached columns on real processes, which also compare every chunk that they use with the stored rows.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, metric};
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, Client, KeyRange, Sql};
use isotherm_testkit::{ClusterOptions, Member};
use std::time::Duration;

pub const TOTAL: &str = "SELECT count(*), sum(price * qty) FROM orders";

async fn start(memory_bytes: usize) -> (Operated, Client) {
    let mut options = with_redis(1);
    options.env.insert("ISOTHERM_COLUMN_MEMORY_BYTES".into(), memory_bytes.to_string());
    // Stored columns would replace the expected scans at some moment.
    options.env.insert("ISOTHERM_COLUMN_DISK_BYTES".into(), "0".into());
    start_with_orders(options).await
}

/// A cluster without a scheduler. Each of its 20,000 orders adds 1 to the [`TOTAL`].
pub async fn start_with_orders(options: ClusterOptions) -> (Operated, Client) {
    let operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    let file = tempfile::Builder::new().suffix(".csv").tempfile().unwrap();
    let lines: String = (10_000..30_000).map(|id| format!("{id},0.5,2\n")).collect();
    std::fs::write(&file, format!("id,price,qty\n{lines}")).unwrap();
    operator.ok(&format!("import {} --record --prefix orders/ --key id", file.path().display()));
    let client = client(&operator.cluster);
    (operator, client)
}

/// Checks what `EXPLAIN ANALYZE` says, and then the total with and without columns.
pub async fn check(client: &Client, explained: &str, total: &str) {
    let explanation = answer(client, Sql::new(format!("EXPLAIN ANALYZE {TOTAL}"))).await;
    assert!(explanation.contains(explained), "{explanation}");
    assert_eq!(answer(client, TOTAL).await, total);
    assert_eq!(answer(client, Sql::new(TOTAL).no_index()).await, total);
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_columns_follow_writes_expiry_splits_and_merges() {
    let (operator, client) = start(64 << 20).await;
    check(&client, "columns 20000 of 20000 rows", "20000 20000").await;
    let before = client.timestamp().await.unwrap();
    let fields = vec![("price".into(), "7".into()), ("qty".into(), "1".into())];
    client
        .execute(
            Action::value_op("orders/hash", ValueOp::HashSet { fields, only_new: false }),
            None,
        )
        .await
        .unwrap();
    client.delete("orders/10000").await.unwrap();
    client.execute(Action::expire("orders/15000", Duration::from_millis(1)), None).await.unwrap();
    eventually(PATIENCE, async || {
        client.get("orders/15000").await.unwrap().map_or(Ok(()), |row| Err(format!("{row:?}")))
    })
    .await;
    check(&client, "columns 19999 of 19999 rows", "19999 20005").await;
    assert_eq!(answer(&client, Sql::new(TOTAL).at(before)).await, "20000 20000");

    // Only the chunk that is cut has to be read again.
    client.admin().split("orders/20000").await.unwrap();
    client
        .transact(
            ["orders/10001", "orders/29999"]
                .map(|key| Action::put(key, r#"{"price":3,"qty":2}"#))
                .into(),
        )
        .await
        .unwrap();
    check(&client, "storage 4096 of 19999 rows", "19999 20015").await;
    let left = client.admin().ranges(&KeyRange::prefix(b"orders/")).await.unwrap()[0].descriptor.id;
    client.admin().merge_ranges(left, PATIENCE).await.unwrap();
    check(&client, "columns 19999 of 19999 rows", "19999 20015").await;

    let http = operator.cluster.process(Member::Node(0)).http();
    let is_sampled = async || metric(http, "isotherm_column_samples_total").await > 0.0;
    eventually(PATIENCE, async || {
        is_sampled().await.then_some(()).ok_or("no chunk was compared".to_owned())
    })
    .await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_beyond_the_memory_are_scanned() {
    let (_operator, client) = start(60_000).await;
    // It replaces the columns of the import that no query reads.
    answer(&client, TOTAL).await;
    for _ in 0..2 {
        check(&client, "of 20000 rows: the memory for columns is full", "20000 20000").await;
    }
    let explanation = answer(&client, Sql::new(format!("EXPLAIN ANALYZE {TOTAL}"))).await;
    assert!(!explanation.contains("storage 20000 of"), "{explanation}");
}
