//! Transactions and deadlines through the Rust client, on real processes.

use crate::common::client;
use isotherm_client::{
    Action, ActionResult, BulkPace, Bytes, Client, GuardReason, RequestId, ScanOptions, Timestamp,
    TransactOptions, TransactOutcome, Ttl, Write,
};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;
use tokio::task::JoinSet;

const HOUR: Duration = Duration::from_secs(3600);

/// One node, on which `a` and `z` are in different ranges.
async fn start() -> (ProcessCluster, Client) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    client.admin().split("m").await.unwrap();
    (cluster, client)
}

/// Appends to `a`, and counts that in `z`.
async fn append(client: Client) {
    let done = client.transaction(|txn| async move {
        let mut list = txn.get("a").await?.unwrap_or_default().to_vec();
        list.push(b'x');
        txn.put("a", list);
        txn.push(Action::add("z", 1));
        Ok(())
    });
    done.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_over_two_ranges_are_applied_once_or_not_at_all() {
    let (_cluster, client) = start().await;
    let appends: JoinSet<()> = (0..4).map(|_| append(client.clone())).collect();
    appends.join_all().await;

    // Empties `z`, so a second evaluation fails.
    let transfer = || vec![Action::add("b", 4), Action::add("z", -4).min(0)];
    let since = Some(client.timestamp().await.unwrap());
    let once = TransactOptions::default().with_request(RequestId { id: [7; 16], since });
    let first = client.transact_with(transfer(), once).await.unwrap();
    assert!(matches!(first, TransactOutcome::Committed { .. }), "{first:?}");
    assert_eq!(client.transact_with(transfer(), once).await.unwrap(), first);
    let second = client.transact(transfer()).await.unwrap();
    let TransactOutcome::GuardFailed(guard) = &second else { panic!("{second:?}") };
    assert_eq!((guard.position, guard.reason), (1, GuardReason::BelowMin));
    for (key, value) in [("a", "xxxx"), ("b", "4"), ("z", "0")] {
        assert_eq!(client.get(key).await.unwrap().unwrap().value, value, "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn interactive_transaction_reads_its_own_writes_as_the_range_applies_them() {
    let (_cluster, client) = start().await;
    let ts = client.put_with_ttl("z", "1", HOUR).await.unwrap();
    let done = client.transaction(|txn| async move {
        let (key, past) = (Bytes::from("z"), Timestamp::from_physical_ms(1));
        let cas = |expected: &'static str| {
            Action::from(Write::Cas {
                key: "z".into(),
                expected: Some(expected.into()),
                value: "text".into(),
            })
        };
        let actions = [
            Action::from(Write::RemoveVersion { key: key.clone(), ts }),
            Action::incr("z", 1).expires_at(past),
            Action::incr("z", 2),
            cas("2"),
            Action::from(Write::CasRemove { key, expected: Some("text".into()) }),
            Action::add("z", 5),
            Action::expire_at("z", past),
            Action::put("z", "last"),
            Action::delete("z"),
        ];
        let mut seen = Vec::new();
        for action in actions {
            txn.push(action);
            txn.push(Action::get("z"));
            seen.push(ActionResult::Got(txn.get("z").await?));
        }
        Ok(seen)
    });
    let done = done.await.unwrap();
    let got: Vec<_> = done.results.into_iter().skip(1).step_by(2).collect();
    assert_eq!(done.value, got);
}

#[tokio::test(flavor = "multi_thread")]
async fn deadlines_are_set_shown_and_removed() {
    let (_cluster, client) = start().await;
    let at =
        Timestamp::from_physical_ms(client.timestamp().await.unwrap().physical_ms() + 3_600_000);
    let rows = vec![Action::put("a", "v").expires_at(at), Action::put("z", "v")];
    client.execute_bulk(rows, &BulkPace::default()).await.unwrap();
    let page = client.scan(ScanOptions::default()).next_entries().await.unwrap().unwrap();
    assert_eq!(page.entries[0].1.expires_at, Some(at));
    let ttl = client.ttl("a").await.unwrap();
    assert!(
        matches!(ttl, Ttl::Expires { remaining, .. } if (HOUR / 2..=HOUR).contains(&remaining)),
        "{ttl:?}"
    );

    assert!(client.persist("a").await.unwrap());
    assert_eq!(client.ttl("a").await.unwrap(), Ttl::Never);
    assert!(client.expire("z", Duration::from_millis(1)).await.unwrap());
    let expired = async {
        while client.ttl("z").await.unwrap() != Ttl::Absent {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), expired).await.unwrap();
    assert!(!client.expire("z", HOUR).await.unwrap());
}
