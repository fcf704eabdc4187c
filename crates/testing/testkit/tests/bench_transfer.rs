//! `bench transfer` on real processes.

use crate::common::script::Script;
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn bench_transfer_keeps_the_total_and_overwrites_only_when_asked() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let run = |line: &str, code: i32| {
        let output = script.run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, code, "{line}: {output:?}");
        output
    };
    let sum = || run("aggregate --fn sum -o json", 0).json()["sum"].clone();
    let bench = "bench transfer --prefix a/ --accounts 4 --balance 10 --clients 4 --seconds 1";
    run("config set scheduler.enabled false", 0);
    run("put a/000002 7", 0);
    run("put a/other 1000", 0);

    let refused = run(bench, 5);
    assert!(refused.err.contains("a/000002 exists"), "{refused:?}");
    assert_eq!(sum(), 1007);

    let within = run(&format!("{bench} --overwrite --presplit 1 -o table"), 0);
    assert!(within.out.contains("across two ranges: 0.0 %"), "{within:?}");
    assert!(within.out.contains("4 accounts still total 40"), "{within:?}");

    run("range split a/000002", 0);
    script.until(&["range", "list", "-o", "json"], |listed| listed.json().get(1).is_some());
    let across = run(&format!("{bench} --overwrite --presplit 2 --hot-account -o json"), 0).json();
    assert_eq!(across["across_ranges_percent"], 100.0, "{across}");
    assert_eq!(across["total"], 40, "{across}");
    // It shares the range of the hot account, so it is in no transfer.
    assert_eq!(run("aggregate --prefix a/000001 --fn sum -o json", 0).json()["sum"], 10);
    assert_eq!(sum(), 1040);
}
