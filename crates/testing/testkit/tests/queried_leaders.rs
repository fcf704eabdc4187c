//! Leaders spread over restarted and new nodes while a dashboard uses their cached columns.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::sql_answer::answer;
use crate::common::{client, ranges};
use isotherm_client::{Client, NodeId};
use isotherm_testkit::ClusterOptions;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const RANGES: usize = 6;
/// Enough for a leader to report its columns.
const ROWS_PER_RANGE: usize = 21_000;
const SPREAD_WITHIN: Duration = Duration::from_secs(120);
/// Longer than new columns keep their leader.
const REST: Duration = Duration::from_secs(45);

/// Refreshes the dashboard once, and returns how many ranges each node leads afterwards.
async fn refresh(client: &Client) -> BTreeMap<NodeId, usize> {
    let total = answer(client, "SELECT sum(qty) FROM t").await;
    assert_eq!(total, (RANGES * ROWS_PER_RANGE).to_string());
    tokio::time::sleep(Duration::from_secs(2)).await;
    let mut led = BTreeMap::new();
    for leader in ranges(client).await.iter().filter_map(|range| range.leader) {
        *led.entry(leader).or_insert(0) += 1;
    }
    led
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_and_new_nodes_get_leaders_under_a_dashboard() {
    let mut operator =
        Operated::start_empty(ClusterOptions { ranges: 1, ..ClusterOptions::default() }).await;
    // Only balancing is to change the leaders.
    operator.ok("config set merge.cold_cores 0");
    operator.ok("config set split.hot_cores 64");
    for n in 1..RANGES {
        operator.ok(&format!("range split t/{:06}", n * ROWS_PER_RANGE));
    }
    let file = operator.path("t.csv");
    let lines: String = (0..RANGES * ROWS_PER_RANGE).map(|id| format!("{id:06},1\n")).collect();
    std::fs::write(&file, format!("id,qty\n{lines}")).unwrap();
    operator.ok(&format!("import {} --record --prefix t/ --key id", file.display()));
    let client = client(&operator.cluster);

    for node in operator.cluster.nodes() {
        let id = operator.id(node);
        operator.eventually_ok(&format!("node can-stop {id}"));
        operator.ok(&format!("node drain {id} --wait --timeout 60s"));
        operator.stop(node).await;
        refresh(&client).await;
        operator.launch(&[node]);
        operator.cluster.wait_ready(PATIENCE).await.unwrap();
        operator.ok(&format!("node undrain {id}"));
    }
    let restarted = Instant::now();
    let mut led = refresh(&client).await;
    while led.len() < 3 || led.values().any(|&count| count > 3) {
        assert!(restarted.elapsed() < SPREAD_WITHIN, "after the restarts: {led:?}");
        led = refresh(&client).await;
    }

    for _ in 0..3 {
        operator.cluster.add_node(&[]).unwrap();
    }
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    let (grown, mut changed) = (Instant::now(), Instant::now());
    while changed.elapsed() < REST || led.len() <= 3 || led.values().any(|&count| count > 2) {
        assert!(
            grown.elapsed() < SPREAD_WITHIN + REST,
            "with new nodes: {led:?} since {:?}",
            changed.elapsed()
        );
        let now = refresh(&client).await;
        if now != led {
            (led, changed) = (now, Instant::now());
        }
    }
}
