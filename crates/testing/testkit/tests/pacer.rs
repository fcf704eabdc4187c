//! Statements take turns on a node, so that they leave room for writes and for each other.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually};
use futures::future::select_all;
use isotherm_testkit::{ClusterOptions, Member, http};

const JOIN: &str = "SELECT count(*) FROM generate_series(1, 3000) a(i) JOIN generate_series(1, 3000) b(i) ON a.i / (b.i + 1) > 1.1";

/// The threads of a process that use a core or wait for one.
fn runnable_threads(pid: u32) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    let states = threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("stat")));
    states.filter(|state| state.contains(") R ")).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn many_joins_occupy_few_threads_and_let_writes_and_small_statements_pass() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    let (node, client) = (operator.cluster.process(Member::Node(0)), client(&operator.cluster));
    // For each core an async thread and two slots, and then those of the storage.
    let threads_max = 3 * std::thread::available_parallelism().unwrap().get() + 8;
    client.put("calls/0", "1").await.unwrap();

    let joins = select_all((0..48).map(|_| Box::pin(client.query(JOIN))));
    let beside = async {
        let mut crowded = 0;
        for call in 1..40 {
            client.put(format!("calls/{call}"), "1").await.unwrap();
            let threads = runnable_threads(node.pid().unwrap());
            crowded += usize::from(threads > threads_max);
            assert!(crowded < 10, "{threads} threads compete with the writes");
        }
        assert_eq!(answer(&client, "SELECT count(*) FROM calls").await, "40");
    };
    tokio::select! {
        biased;
        (ended, ..) = joins => panic!("the small requests have waited for a join: {ended:?}"),
        () = beside => {}
    }

    eventually(PATIENCE, async || {
        let (_, text) = http::get(node.http(), "/metrics", PATIENCE).await.unwrap();
        let has_ended = text.contains("isotherm_pacer_jobs{class=\"queries\"} 0\n");
        assert!(text.contains("isotherm_pacer_cpu_seconds_sum{class=\"queries\"}"), "{text}");
        if has_ended { Ok(()) } else { Err(text) }
    })
    .await;
}
