//! A deposed oracle goes on issuing leased timestamps. Each scenario runs with its rule, and without it.

use crate::context::{StoreTuning, TimestampSource};
use crate::testing::{Cluster, attempt, put};
use isotherm_rangestate::txn::TxnStep;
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
            mark: Default::default(),
        });
        let written = cluster.write(vec![put("k", "new")]).await;
        assert_eq!(written.ts > prepared, has_prepares);
        cluster.stop().await;
    }
}

#[tokio::test]
async fn clock_of_the_node_or_the_setting_ends_the_lease_of_the_oracle() {
    for (is_frozen, by_quorum) in [(false, false), (true, true), (true, false)] {
        let cluster = start(1, None).await;
        let ctx = &cluster.store(1).ctx;
        ctx.faults.set(Fault::FrozenNodeClock, is_frozen.into());
        ctx.read_quorum.store(by_quorum, Ordering::Relaxed);
        tokio::time::sleep(RaftTiming::META.lease()).await;
        let of_successor = cluster.oracle.timestamp().await.unwrap();
        let written = cluster.write(vec![put("k", "new")]).await;
        assert_eq!(written.ts < of_successor, is_frozen && !by_quorum);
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
