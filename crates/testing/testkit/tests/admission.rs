//! An import yields to other clients without a flag.

use crate::common::load::Load;
use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually, metric};
use isotherm_testkit::{ClusterOptions, Member};

const PACED: &str = "isotherm_bulk_writes_paced_total";

#[tokio::test(flavor = "multi_thread")]
async fn import_is_paced_only_beside_other_clients() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    let (http, file) =
        (operator.cluster.process(Member::Node(0)).http(), operator.path("rows.tsv"));
    let rows: Vec<_> = (0..1000).map(|n| format!("row/{n}\t{}\n", "v".repeat(4096))).collect();
    std::fs::write(&file, rows.concat()).unwrap();
    operator.ok(&format!("import {}", file.display()));
    assert_eq!(metric(http, PACED).await, 0.0);

    let load = Load::increments(&client(&operator.cluster), 2, 2);
    let has_begun = || std::future::ready((load.done() > 0).then_some(()).ok_or_else(String::new));
    eventually(PATIENCE, has_begun).await;
    operator.ok(&format!("import {} --prefix beside/", file.display()));
    load.finish().await;
    assert!(metric(http, PACED).await > 0.0);
    let total = operator.ok("aggregate --prefix beside/ --fn count --output json").json();
    assert_eq!(total["count"], 1000);
}

#[tokio::test(flavor = "multi_thread")]
async fn import_and_restore_do_not_yield_to_their_own_reads() {
    let options =
        || ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let paced =
        |operator: &Operated| metric(operator.cluster.process(Member::Node(0)).http(), PACED);
    let source = Operated::start_empty(options()).await;
    let (file, backup) = (source.path("events.csv"), source.path("backup"));
    std::fs::write(&file, "id,units\na,1\nb,2\n").unwrap();
    // The first check finds no key, and the second compares the rows.
    for _ in 0..2 {
        source.ok(&format!("import {} --record --key id --prefix events/", file.display()));
        assert_eq!(paced(&source).await, 0.0);
    }
    source.ok(&format!("backup create {}", backup.display()));

    let target = Operated::start_empty(options()).await;
    target.ok(&format!("restore {}", backup.display()));
    assert_eq!(paced(&target).await, 0.0);
    let total = target.ok("aggregate --prefix events/ --fn count --output json").json();
    assert_eq!(total["count"], 2);
}
