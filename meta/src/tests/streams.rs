//! Replication streams between members.
#![allow(clippy::unwrap_used)]

use super::fixtures::member;
use super::test_member::eventually;
use futures::{FutureExt, SinkExt, StreamExt, sink};
use isotherm_raft::{FrameHeader, FrameReceiver};
use isotherm_types::{NodeId, RangeId, ReplicaId};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stream_of_a_silent_peer_is_released_when_it_is_no_longer_served() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let (peer, requests) = mpsc::channel(1);
    let (from_replica, to_replica) = (ReplicaId(2), ReplicaId(1));
    let header = FrameHeader { range: RangeId::META, from_replica, to_replica, method: 0 };
    let responses = Box::pin(sink::drain().sink_map_err(|never| match never {}));
    let requests = ReceiverStream::new(requests).boxed();
    let served = member.group.clone().stream(NodeId(2), header, requests, responses);
    assert!(served.now_or_never().is_none(), "it waits for the first request");
    eventually("the requests are dropped", || peer.is_closed()).await;
    member.close().await;
}
