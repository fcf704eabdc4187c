//! What nodes have to report for the scheduler to split a range, or to leave it whole.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually, ranges};
use isotherm_client::Action;
use isotherm_testkit::ClusterOptions;
use tokio::task::JoinSet;

async fn one_range() -> Operated {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    Operated::start_empty(options).await
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_range_is_not_split_through_its_transactions() {
    let operator = one_range().await;
    let client = client(&operator.cluster);
    operator.ok("config set split.hot_cores 0.001");
    let mut writers = JoinSet::new();
    for writer in 0..32 {
        let client = client.clone();
        writers.spawn(async move {
            loop {
                let keys =
                    ["c/counter".to_owned(), format!("c/row/{writer}"), "c/total".to_owned()];
                client.transact(keys.map(|key| Action::add(key, 1)).into()).await.unwrap();
            }
        });
    }
    let first = ranges(&client).await[0].descriptor.id;
    eventually(PATIENCE, async || {
        let explained = format!("{:?}", client.admin().explain(first).await);
        let is_declined = explained.contains("would cut the transactions of 100 % of the load");
        if is_declined { Ok(()) } else { Err(explained) }
    })
    .await;
    assert_eq!(ranges(&client).await.len(), 1);
    assert!(writers.try_join_next().is_none(), "a transaction has failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_range_is_split_although_nobody_uses_it() {
    let mut operator = one_range().await;
    let client = client(&operator.cluster);
    let mut random = fastrand::Rng::with_seed(1);
    for row in 0..200 {
        // Random, so that it is as large on disk.
        let mut value = vec![0; 200 << 10];
        random.fill(&mut value);
        client.put(format!("row/{row:03}"), value).await.unwrap();
    }
    // Afterwards neither the node nor the meta service knows any load of the range.
    let members = operator.cluster.members();
    for node in operator.cluster.nodes() {
        operator.stop(node).await;
    }
    operator.kill(&operator.cluster.metas());
    operator.launch(&members);
    operator.eventually_ok("config set split.size 30MiB");
    eventually(PATIENCE, async || match ranges(&client).await.len() {
        1 => Err(format!("{:?}", operator.run("range explain r1"))),
        _ => Ok(()),
    })
    .await;
}
