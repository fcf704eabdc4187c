//! A follower that returns beside writes.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually, metric, replicas_are_equal};
use isotherm_testkit::{ClusterOptions, Member};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn follower_needs_one_snapshot_although_more_is_written_meanwhile_than_the_log_keeps() {
    let env = [
        ("ISOTHERM_LOG_RETAIN_BYTES", "65536"),
        ("ISOTHERM_FLUSH_INTERVAL", "200ms"),
        ("ISOTHERM_SNAPSHOT_BYTES_PER_SECOND", "1000000"),
    ];
    let env = env.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let options = ClusterOptions { ranges: 1, env, ..ClusterOptions::default() };
    let mut operator = Operated::start_empty(options).await;
    // Another leader would not know of the snapshot.
    operator.ok("config set scheduler.enabled false");
    let (client, follower) = (client(&operator.cluster), Member::Node(2));
    operator.stop(follower).await;
    let put = async || {
        let mut value = vec![0; 64 << 10];
        fastrand::fill(&mut value);
        client.put(fastrand::u64(..).to_string(), value).await.unwrap();
    };
    // Slowly, so that several flushes purge the log.
    for _ in 0..48 {
        put().await;
        tokio::time::sleep(Duration::from_millis(40)).await;
    }
    operator.launch(&[follower]);
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    let http = operator.cluster.process(follower).http();
    let installed = async || metric(http, "isotherm_snapshots_installed_total").await;
    eventually(PATIENCE, async || {
        put().await;
        if installed().await > 0.0 { Ok(()) } else { Err("no snapshot".to_owned()) }
    })
    .await;
    replicas_are_equal(&client).await;
    assert_eq!(installed().await, 1.0);
}
