//! Statements that end before their last row.

use super::fixture::{FIRST, WIDE_ROWS, begin_wide, connect, end_wide, total, wait_for_gauge};
use super::wire::{Wire, cancel_request, query};
use crate::common::operated::{Operated, PATIENCE};
use isotherm_net::Credentials;
use isotherm_testkit::{Member, ProcessCluster};

const SECOND: Member = Member::Node(1);
const SCANS: &str = "isotherm_aggregates_active";
const SCANNED: &str = "isotherm_scanned_rows_total";

/// Without TLS, as libpq sends it. The node disconnects when it has delivered the request.
pub async fn cancel(cluster: &ProcessCluster, node: Member, key: [i32; 2]) {
    let mut wire = Wire::open(cluster.postgres_address(node), &Credentials::plain()).await;
    wire.check(&[cancel_request(key)], "disconnected").await;
}

pub async fn cancel_needs_the_secret_at_any_node(cluster: &ProcessCluster) {
    let wire = &mut connect(cluster, FIRST).await;
    for node in [FIRST, SECOND] {
        begin_wide(wire).await;
        cancel(cluster, node, wire.key).await;
        assert!(!end_wide(wire).await && wire.error.contains("user request"), "{}", wire.error);
    }
    // One that comes too late spares the next statement.
    cancel(cluster, FIRST, wire.key).await;
    begin_wide(wire).await;
    for node in [FIRST, SECOND] {
        cancel(cluster, node, [wire.key[0], wire.key[1] ^ 1]).await;
    }
    assert!(end_wide(wire).await, "{}", wire.error);
}

pub async fn scan_ends_with_its_statement(cluster: &ProcessCluster) {
    // Each pattern nearly matches at each position of each value, so that a whole scan takes many seconds.
    let likes = ('b'..='z').map(|last| format!("_value LIKE '%{}{last}%'", "a_".repeat(10)));
    let slow = format!("SELECT count(*) FROM wide WHERE {}", Vec::from_iter(likes).join(" OR "));
    wait_for_gauge(cluster, SCANS, false).await;
    for cause in ["statement timeout", "user request", "closed socket"] {
        let (mut wire, before) = (connect(cluster, FIRST).await, total(cluster, SCANNED).await);
        if cause == "statement timeout" {
            wire.refuses(&format!("SET statement_timeout = 300; {slow}"), "57014").await;
        } else {
            wire.send(&[query(&slow)]).await;
            wait_for_gauge(cluster, SCANS, true).await;
        }
        if cause == "user request" {
            cancel(cluster, SECOND, wire.key).await;
            assert!(wire.rest().await.join(", ").ends_with("error 57014, ready I"));
        }
        if cause == "closed socket" {
            drop(wire);
        } else {
            assert!(wire.error.contains(cause), "{}", wire.error);
            assert_eq!(wire.rows("SELECT 1").await, "1");
        }
        wait_for_gauge(cluster, SCANS, false).await;
        let rows = total(cluster, SCANNED).await - before;
        assert!(rows < WIDE_ROWS as f64, "{rows} rows were read despite the {cause}");
    }
}

pub async fn killed_node_never_shortens_a_result(operator: &mut Operated) {
    let lost = &mut connect(&operator.cluster, FIRST).await;
    let other = &mut connect(&operator.cluster, SECOND).await;
    begin_wide(lost).await;
    begin_wide(other).await;
    operator.kill(&[FIRST]);
    assert!(!end_wide(lost).await);
    end_wide(other).await;

    // Now every range loses its quorum.
    let panel = &mut connect(&operator.cluster, SECOND).await;
    assert_eq!(panel.rows("SELECT sum(n) FROM small").await, "15");
    begin_wide(other).await;
    operator.kill(&[Member::Node(2)]);
    // A lease can outlast the quorum.
    let refused = tokio::time::timeout(PATIENCE, async {
        while panel.try_rows("SELECT sum(n) FROM small").await.is_ok() {}
    });
    tokio::join!(refused, end_wide(other)).0.expect("an error");
    assert!(panel.error.contains("see `isotherm status`"), "{}", panel.error);
    assert_eq!(other.rows("SHOW TimeZone").await, "UTC");
}
