//! What a transaction sees, and how long the cluster keeps that for it.

use super::fixture::{FIRST, WIDE, connect, one_node, wait_for_gauge};
use super::wire::Wire;
use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually};
use isotherm_client::{ErrorKind, Sql};
use isotherm_testkit::ProcessCluster;

const HOLDS: &str = "isotherm_meta_holds";
const REPEATABLE: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ";

async fn balance(wire: &mut Wire, condition: &str) -> i64 {
    wire.rows(&format!("SELECT sum(_value) FROM bank WHERE {condition}")).await.parse().unwrap()
}

/// Each of the three accounts is in another range.
pub async fn only_repeatable_read_hides_transfers(cluster: &ProcessCluster) {
    let (client, wire) = (client(cluster), &mut connect(cluster, FIRST).await);
    let mut count = 0;
    let mut transfer = async || {
        count += 1;
        let balances = [("bank/0", -3 * count), ("bank/1", count), ("bank/2", 2 * count)];
        let moved = client.transaction(|transaction| async move {
            for (account, balance) in balances {
                transaction.put(account, format!("{balance}"));
            }
            Ok(())
        });
        moved.await.unwrap();
    };
    transfer().await;
    let mut last = 0;
    for begin in [REPEATABLE, "BEGIN", "BEGIN READ ONLY"].repeat(8) {
        wire.rows(begin).await;
        // One transfer races with each statement, and one certainly lies between them.
        let (paid, ()) = tokio::join!(balance(wire, "_key = 'bank/0'"), transfer());
        transfer().await;
        let (received, ()) = tokio::join!(balance(wire, "_key > 'bank/0'"), transfer());
        assert_eq!(paid + received == 0, begin == REPEATABLE, "{begin}: {paid}, {received}");
        assert!(paid < last, "{begin} has kept an earlier snapshot");
        assert_eq!(balance(wire, "true").await, 0);
        last = paid;
        wire.rows("COMMIT").await;
    }
}

pub async fn idle_portal_gives_up_its_history(cluster: &ProcessCluster) {
    let wire = &mut connect(cluster, FIRST).await;
    wait_for_gauge(cluster, HOLDS, false).await;
    // A read at an earlier timestamp protects it at once.
    wire.rows(&format!(
        "{REPEATABLE}; SELECT n FROM small; DECLARE c CURSOR FOR {WIDE}; FETCH 1 c"
    ))
    .await;
    wait_for_gauge(cluster, HOLDS, true).await;
    wait_for_gauge(cluster, HOLDS, false).await;
    wire.refuses("SAVEPOINT s; MOVE ALL c", "57014").await;
    // It must not seem to have reached its end.
    wire.refuses("ROLLBACK TO s; FETCH 1 c", "55000").await;
    assert_eq!(wire.rows("ROLLBACK; SELECT count(*) FROM small").await, "5");
}

/// A new cluster keeps all history for a minute.
#[tokio::test(flavor = "multi_thread")]
async fn idle_transaction_loses_its_snapshot() {
    const READ: &str = "SELECT _value FROM idle";
    let operator = Operated::start_empty(one_node()).await;
    operator.ok("config set history.retention 1s");
    operator.eventually_ok("table create idle --key idle/{id} --column _value:text");
    let cluster = &operator.cluster;
    let (client, wire) = (client(cluster), &mut connect(cluster, FIRST).await);
    client.put("idle/1", "old").await.unwrap();
    assert_eq!(wire.rows(&format!("{REPEATABLE}; {READ}")).await, "old");
    client.put("idle/1", "new").await.unwrap();
    let later = client.timestamp().await.unwrap();
    eventually(2 * PATIENCE, async || match client.query(Sql::new(READ).at(later)).await {
        Err(error) if error.kind == ErrorKind::SnapshotTooOld => Ok(()),
        other => Err(format!("the history is kept: {other:?}")),
    })
    .await;
    wire.refuses(READ, "72000").await;
    assert_eq!(wire.rows(&format!("ROLLBACK; {READ}")).await, "new");
}
