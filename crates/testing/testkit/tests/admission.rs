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
