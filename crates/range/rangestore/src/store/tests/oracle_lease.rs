//! A deposed oracle goes on issuing leased timestamps. Each scenario runs with its rule, and without it.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::testing::{Cluster, attempt, put};
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::request::Write;
use isotherm_types::{Fault, NodeId, RaftTiming, RangeId, WriteId};
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);

/// One range, led by node 1. All nodes have the lease of an oracle that is deposed, and their clocks stand still.
async fn start(nodes: u64, without: Option<Fault>) -> Cluster {
    let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
    let cluster = Cluster::start(nodes, tuning).await;
    cluster.use_leases();
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    cluster.write(vec![put("k", "old")]).await;
    for (_, store) in cluster.stores() {
        for fault in without.into_iter().chain([Fault::FrozenNodeClock]) {
            store.ctx.faults.set(fault, 1);
        }
        store.ctx.oracle.timestamp().await.unwrap();
    }
    cluster.oracle.depose();
    cluster
}

/// Whether a write changes a snapshot that node 1 has served.
async fn snapshot_changes(has_new_leader: bool, without: Option<Fault>) -> bool {
    let cluster = start(3, without).await;
    let at = cluster.oracle.timestamp().await.ok();
    let before = cluster.read("k", at).await;
    if has_new_leader {
        cluster.net.isolate(NodeId(1), true);
        let leads = |node| cluster.store(node).replica(R).unwrap().status().is_leader;
        cluster.wait_for("another node leads", || leads(2) || leads(3)).await;
        cluster.net.isolate(NodeId(1), false);
        cluster.wait_for("the old leader follows", || !leads(1)).await;
    }
    cluster.write(vec![put("k", "new")]).await;
    let after = cluster.read("k", at).await;
    cluster.stop().await;
    before != after
}

#[tokio::test]
async fn leased_timestamp_lies_above_the_reads_of_its_node() {
    assert!(!snapshot_changes(false, None).await);
    assert!(snapshot_changes(false, Some(Fault::LeaseBelowReads)).await);
}

#[tokio::test]
async fn first_timestamp_of_a_leader_is_confirmed() {
    assert!(!snapshot_changes(true, None).await);
    assert!(snapshot_changes(true, Some(Fault::LeaseAtOnce)).await);
}

#[tokio::test]
async fn leased_timestamp_lies_above_the_prepares_of_other_nodes() {
    for without in [None, Some(Fault::LeaseBelowPrepares)] {
        for is_known in [true, false] {
            let cluster = start(1, without).await;
            let prepared = cluster.oracle.timestamp().await.unwrap();
            cluster.store(1).note_prepare(is_known.then_some(prepared));
            let written = cluster.write(vec![put("k", "new")]).await;
            assert_eq!(written.ts > prepared, without.is_none(), "known: {is_known}");
            cluster.stop().await;
        }
    }
}

#[tokio::test]
async fn remote_commit_of_prepared_keys_revokes_the_lease() {
    for has_prepares in [true, false] {
        let cluster = start(1, None).await;
        let prepared = cluster.oracle.timestamp().await.unwrap();
        cluster.store(1).note_remote_step(&TxnStep::Commit {
            attempt: attempt(1),
            request: cluster.write_id(),
            digest: 0,
            ops: Vec::new(),
            others: if has_prepares { vec!["z".into()] } else { Vec::new() },
            before: None,
            wants_results: false,
        });
        let written = cluster.write(vec![put("k", "new")]).await;
        assert_eq!(written.ts > prepared, has_prepares);
        cluster.stop().await;
    }
}

#[tokio::test]
async fn clock_of_the_node_ends_the_lease_of_the_oracle() {
    for (is_frozen, by_quorum) in [(false, false), (false, true), (true, false)] {
        let cluster = start(1, None).await;
        let ctx = &cluster.store(1).ctx;
        ctx.faults.set(Fault::FrozenNodeClock, is_frozen.into());
        ctx.read_quorum.store(by_quorum, Ordering::Relaxed);
        tokio::time::sleep(RaftTiming::META.lease()).await;
        let of_successor = cluster.oracle.timestamp().await.unwrap();
        let written = cluster.write(vec![put("k", "new")]).await;
        assert_eq!(written.ts < of_successor, is_frozen);
        cluster.stop().await;
    }
}

#[tokio::test]
async fn leased_timestamp_lies_above_the_one_that_the_sender_knew() {
    let cluster = start(1, None).await;
    let issued_at = cluster.oracle.timestamp().await.unwrap();
    assert!(cluster.write(vec![put("k", "unaware")]).await.ts < issued_at);
    let id = WriteId { issued_at, ..cluster.write_id() };
    assert!(cluster.write_as(id, vec![put("k", "aware")]).await.ts > issued_at);
    cluster.stop().await;
}

#[tokio::test]
async fn entry_is_applied_before_its_timestamp_is_confirmed_and_only_the_reply_waits() {
    let tuning = StoreTuning { oracle_timeout: Duration::from_secs(60), ..StoreTuning::default() };
    let cluster = Cluster::start(1, tuning).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let store = cluster.store(1).clone();
    store.set_read_quorum(true);
    store.ctx.faults.set(Fault::FrozenNodeClock, 1);
    cluster.write(vec![put("k", "old")]).await;
    let gate = cluster.oracle.confirmation_gate.clone().write_owned().await;
    let request = WriteRequest::new(cluster.write_id(), vec![put("k", "new")]);
    let write = isotherm_task::spawn(async move {
        store.write(range.id, range.epoch.version, request, Duration::from_secs(60)).await
    });
    while cluster.get("k").await.unwrap() != "new" {
        assert!(!write.is_finished(), "the write has failed");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    // A further read gives a reply that is not held the time to arrive.
    let row = cluster.read("k", cluster.oracle.timestamp().await.ok()).await.unwrap();
    assert!(!write.is_finished());
    drop(gate);
    assert_eq!(write.await.unwrap().unwrap().ts, row.ts);
    cluster.stop().await;
}

#[tokio::test]
async fn attempt_with_an_unconfirmed_timestamp_is_not_acknowledged() {
    for without in [None, Some(Fault::AckUnconfirmed)] {
        let cluster = start(1, without).await;
        cluster.store(1).set_read_quorum(true);
        let of_successor = cluster.oracle.timestamp().await.unwrap();
        match cluster.write_to(1, cluster.write_id(), vec![put("k", "new")]).await {
            Ok(written) => assert!(without.is_some() && written.ts < of_successor),
            Err(error) => assert_eq!((without, error), (None, RangeError::Indeterminate)),
        }
        cluster.stop().await;
    }
}

#[tokio::test]
async fn failed_confirmation_leaves_the_entry_in_place_and_ends_the_lease() {
    let cluster = start(1, None).await;
    cluster.store(1).set_read_quorum(true);
    let of_successor = cluster.oracle.timestamp().await.unwrap();
    let (id, increment) = (cluster.write_id(), vec![Write::incr("n", 1)]);
    assert!(cluster.write_to(1, id, increment.clone()).await.is_err());
    let repeated = cluster.write_to(1, id, increment).await.unwrap();
    let row = cluster.read("n", None).await.unwrap();
    assert_eq!((&row.value[..], row.ts), (&b"1"[..], repeated.ts));
    assert!(cluster.store(1).ctx.oracle.newest() > of_successor, "the retry has asked a quorum");
    cluster.stop().await;
}

#[tokio::test]
async fn node_that_trusts_no_lease_proposes_only_confirmed_timestamps() {
    let cluster = Cluster::start(1, StoreTuning { read_quorum: true, ..Default::default() }).await;
    cluster.seed(&[("", "")]).await;
    cluster.store(1).ctx.faults.set(Fault::FrozenNodeClock, 1);
    cluster.write(vec![put("k", "old")]).await;
    cluster.oracle.depose();
    let of_successor = cluster.oracle.timestamp().await.unwrap();
    assert!(cluster.write(vec![put("k", "new")]).await.ts > of_successor);
    cluster.stop().await;
}
