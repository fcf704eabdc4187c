//! `bench meter` on real processes.

use crate::common::script::Script;
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn bench_meter_verifies_its_own_tables_and_leaves_others_alone() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let run = |line: &str, code: i32| {
        let output = script.run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, code, "{line}: {output:?}");
        output
    };
    let bench = "bench meter --customers 20 --clients 16 --seconds 1 --duplicate-percent 40 --refused-percent 40";
    run("put real/used/000001/2026-03 7", 0);
    for flags in ["--prefix real/", "--prefix real/ --resume"] {
        let refused = run(&format!("{bench} {flags}"), 5);
        assert!(refused.err.contains("real/used/000001/2026-03 exists"), "{refused:?}");
    }
    assert_eq!(run("aggregate --fn sum -o json", 0).json()["sum"], 7);

    let first =
        run(&format!("{bench} --earlier-events 700 --presplit 4 --report-seconds 5 -o json"), 0);
    assert!(first.err.contains(r#""until_s":1"#), "{first:?}");
    let first = first.json();
    let [counted, refused, duplicates] =
        ["counted", "refused", "duplicates"].map(|name| first[name].as_u64().unwrap());
    assert!(counted > 0 && refused > 0 && duplicates > 0, "{first}");
    let ops = first["ops"].as_u64().unwrap();
    assert!(ops >= first["timeline"][0].as_u64().unwrap(), "reported events still count: {first}");
    assert_eq!(first["verified"]["events"], 700 + counted + refused, "{first}");
    let counters = run("aggregate --prefix bench-meter/used/ --fn sum -o json", 0).json();
    assert_eq!(first["verified"]["units"], counters["sum"]);

    run(bench, 5);
    let paced = run(&format!("{bench} --resume --rate 20 --accept-delays --dashboard -o table"), 0);
    assert!(
        paced.out.contains("dashboard: 1 totals") && paced.out.contains("verified: "),
        "{paced:?}"
    );

    for layout in ["--prefix two/", "--prefix one/ --one-range"] {
        let batches = run(&format!("{bench} {layout} --batch 25 --presplit 4 -o json"), 0).json();
        let [counted, refused, duplicates] =
            ["counted", "refused", "duplicates"].map(|name| batches[name].as_u64().unwrap());
        assert!(counted > 0 && refused > 0 && duplicates > 0, "{batches}");
        assert_eq!(batches["verified"]["events"], counted + refused, "{batches}");
    }
    let mixed = run(&format!("{bench} --prefix one/ --resume"), 5);
    assert!(mixed.err.contains("another layout"), "{mixed:?}");

    run("incr bench-meter/used/000001/2026-03", 0);
    let wrong = run(&format!("{bench} --resume"), 1);
    assert!(wrong.err.contains("customer 1 has a counter of"), "{wrong:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn bench_meter_follows_its_rates_and_stays_exact_when_events_are_given_up() {
    let env = [("ISOTHERM_LOG_SYNC_DELAY".to_owned(), "100ms".to_owned())].into();
    let options =
        ClusterOptions { nodes: 1, replicas: 1, ranges: 1, env, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let run = |flags: &str| {
        let line = format!(
            "bench meter --resume --customers 20 --refused-percent 20 --clients 1 -o json {flags}"
        );
        script.run(&line.split(' ').collect::<Vec<_>>())
    };
    for flags in ["--tries 3", "--rust-client"] {
        let output = run(&format!("--rates 10:1,40:1 --deadline 20s {flags}"));
        assert_eq!(output.code, 0, "{output:?}");
        let seconds = output.err.lines().filter_map(|line| line.parse::<serde_json::Value>().ok());
        let due = seconds
            .map(|of| of["succeeded"].as_u64().unwrap() + of["never_begun"].as_u64().unwrap());
        assert_eq!(due.collect::<Vec<_>>(), [10, 40], "{output:?}");
    }

    // No sync ends within this deadline, but the events are stored afterwards.
    let output = run("--rates 20:2 --deadline 90ms --tries 1");
    assert!(output.code > 1 && output.err.contains("no operation succeeded"), "{output:?}");
    assert!(output.json()["counted"].as_u64().unwrap() > 0, "{output:?}");

    assert_eq!(script.run(&["incr", "bench-meter/used/000001/2026-03"]).code, 0);
    let wrong = run("--rates 5:1");
    assert!(wrong.code == 1 && wrong.err.contains("customer 1 has a counter of"), "{wrong:?}");
}
