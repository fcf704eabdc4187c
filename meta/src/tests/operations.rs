//! Execution of moves and merges.
#![allow(clippy::unwrap_used)]

use super::fixtures::{bootstrapped, member, register};
use super::test_member::eventually;
use crate::service::GrpcNodes;
use crate::state::{Command, NodeDetails};
use crate::steps::{RangeLeaders, RangeStep};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{KeyRange, NodeId, RangeEpoch, RangeId};
use std::sync::Arc;
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn move_is_resumed_by_a_restarted_leader_and_undone_after_its_time_limit() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    bootstrapped(&first).await;
    let to = register(&first, 0, "node:4").await.node_id;
    let d = first.state().ranges().get(RangeId(1)).unwrap().clone();
    let from_node = d.replicas[0].node.get();
    let request = pb::MoveRangeRequest { range_id: 1, from_node, to_node: to, limit_ms: 3000 };
    let started = first.service.move_range(request).await.unwrap().operation.unwrap();
    assert_eq!((started.state.as_str(), started.to_replica), ("running", 4));
    assert_eq!(first.service.move_range(request).await.unwrap_err().code(), Code::Condition);
    first.close().await;
    let second = member(dir.path()).await;
    let current = || {
        let listed = second.service.list_operations(pb::ListOperationsRequest { id: started.id });
        listed.unwrap().operations.remove(0)
    };
    // No process listens on the addresses of the nodes, so the step fails and is retried.
    eventually("the step is retried", || current().step.contains("add learner 4")).await;
    eventually("the time limit is over", || current().state == "failed").await;
    assert!(current().reason.contains("not done in time") && current().ended_ms > 0);
    let cancel = pb::CancelOperationRequest { id: started.id };
    assert_eq!(second.service.cancel_operation(cancel).await.unwrap_err().code(), Code::Condition);
    let again = second.service.move_range(request).await.unwrap().operation.unwrap();
    assert_eq!(again.to_replica, 5, "the id of the first replica is not used again");
    let cancel = pb::CancelOperationRequest { id: again.id };
    second.service.cancel_operation(cancel).await.unwrap();
    let ended = || {
        let listed = second.service.list_operations(pb::ListOperationsRequest { id: again.id });
        listed.unwrap().operations.remove(0).state == "cancelled"
    };
    eventually("the move is cancelled", ended).await;
    second.close().await;
}

/// All replicas are on a node that accepts connections and never responds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_node_delays_a_step_by_its_timeout_at_most() {
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = hung.local_addr().unwrap().to_string();
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let meta = &member.parts.meta;
    let details = NodeDetails { address, ..Default::default() };
    meta.propose(Command::RegisterNode { node: None, details }, None).await.unwrap();
    let spans = KeyRange::all().split_at(&["k".into()]).unwrap();
    let ranges = spans.into_iter().map(|span| (span, vec![NodeId(1)])).collect();
    meta.propose(Command::Bootstrap { ranges }, None).await.unwrap();
    let registry = member.parts.registry.clone();
    let leaders = RangeLeaders::new(meta.clone(), registry, Arc::new(GrpcNodes(meta.clone())));
    let range = member.state().ranges().get(RangeId(1)).unwrap().clone();
    let (epoch, other) = (RangeEpoch::FIRST, RangeId(2));
    for step in [
        RangeStep::Freeze { epoch, into: other, into_epoch: epoch },
        RangeStep::Fence { epoch, right: other },
    ] {
        let started = Instant::now();
        leaders.execute(&range, &step).await.expect_err("the node does not respond");
        assert!(started.elapsed() < Duration::from_secs(3), "{:?}", started.elapsed());
    }
    drop(leaders);
    member.close().await;
}
