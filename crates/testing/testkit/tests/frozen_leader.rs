//! What the Rust client does while the node of a leader is frozen.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually};
use crate::live_totals::count_and_sum_sql;
use crate::watch::{next, of_prefix, split};
use isotherm_client::{BulkPace, Client, ClientOptions, NodeId, Write};
use isotherm_testkit::ClusterOptions;
use std::time::Duration;
use tokio::time::timeout;

async fn start() -> Operated {
    Operated::start_empty(ClusterOptions { ranges: 1, ..ClusterOptions::default() }).await
}

/// The leader of the first range.
async fn leader(client: &Client) -> NodeId {
    let known = async {
        loop {
            if let Some(leader) = client.admin().range_of_key(b"a").await.unwrap().leader {
                return leader;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(PATIENCE, known).await.expect("the range has no leader")
}

fn freeze(operator: &mut Operated, node: NodeId) {
    let member = operator.cluster.nodes().into_iter().find(|m| operator.id(*m) == node.get());
    operator.cluster.process_mut(member.unwrap()).pause().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_without_an_id_apply_once_after_a_split_and_a_lost_response() {
    let mut operator = start().await;
    let meta = operator.cluster.meta_addresses();
    let options = ClientOptions { meta, timeout: PATIENCE, ..ClientOptions::default() };
    let (writer, admin) = (Client::connect(options).unwrap(), client(&operator.cluster));
    let keys = ["x", "a", "y", "b"];
    let writes = || keys.map(|key| Write::incr(key, 1)).to_vec();
    writer.batch(writes()).await.unwrap();

    // The writer learns of the split only after its requests to the frozen node.
    let node = leader(&admin).await;
    split(&admin, "m").await;
    freeze(&mut operator, node);
    let pace = BulkPace::default();
    let (atomic, all, bulk) = tokio::join!(
        writer.batch(writes()),
        writer.write_all(writes()),
        writer.write_bulk(writes(), &pace)
    );
    assert_eq!([atomic, all, bulk].map(|results| results.unwrap().len()), [keys.len(); 3]);
    for key in keys {
        assert_eq!(writer.get(key).await.unwrap().unwrap().value, "4", "{key}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_are_dropped_early_reach_the_new_leader() {
    const LIMIT: Duration = Duration::from_millis(400);
    let mut operator = start().await;
    let [writer, reader, watcher] = [(); 3].map(|()| client(&operator.cluster));
    writer.put("n/1", "1").await.unwrap();
    reader.query(&*count_and_sum_sql("n/")).await.unwrap();
    let mut watch = watcher.watch(of_prefix("n/"));
    next(&mut watch).await;
    freeze(&mut operator, leader(&writer).await);

    eventually(PATIENCE, async || {
        let written = timeout(LIMIT, writer.put("n/2", "2")).await;
        match (written, timeout(LIMIT, reader.query(&*count_and_sum_sql("n/"))).await) {
            (Ok(Ok(_)), Ok(Ok(_))) => Ok(()),
            failed => Err(format!("{failed:?}")),
        }
    })
    .await;
    let change = async {
        loop {
            if let Ok(Ok(Some(message))) = timeout(LIMIT, watch.next()).await
                && let Some(change) = message.changes.first()
            {
                return change.key.clone();
            }
        }
    };
    assert_eq!(
        timeout(PATIENCE, change).await.expect("the watch stays with the frozen node"),
        "n/2"
    );
}
