//! Requests that a replication stream sends ahead of the responses, and their limit.
#![allow(clippy::unwrap_used)]

use super::ack_tracker::AckTracker;
use super::append_stream::{AppendStream, Peer};
use super::lazy_requests::paced;
use super::pacing::{Pacing, PeerTimes};
use crate::entry_codec::encode_message;
use crate::sender::{FrameHeader, FrameSink, FrameSource, PeerSender, SendError};
use crate::types::{
    AppendEntriesRequest, Command, Entry, EntryPayload, LeaderId, LogId, StreamAppendResult, Vote,
};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, stream};
use isotherm_types::{NodeId, RangeId, ReplicaId};
use openraft::network::RPCOption;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::mpsc;

/// A follower whose responses are sent by the test. The link accepts all requests at once.
struct Follower {
    requests: Arc<AtomicU64>,
    responses: Mutex<Option<mpsc::UnboundedReceiver<Bytes>>>,
}

impl PeerSender for Follower {
    fn call(
        &self,
        _: NodeId,
        _: FrameHeader,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        unreachable!("entries are sent on streams")
    }

    fn open_stream(
        &self,
        _: NodeId,
        _: FrameHeader,
    ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>> {
        let requests = self.requests.clone();
        let sink = futures::sink::unfold((), move |(), _: Bytes| {
            requests.fetch_add(1, Ordering::SeqCst);
            std::future::ready(Ok::<(), SendError>(()))
        });
        let responses = self.responses.lock().take().unwrap();
        let source = stream::unfold(responses, |mut responses| async {
            let response = responses.recv().await?;
            Some((Ok(response), responses))
        });
        Box::pin(async { Ok((Box::pin(sink) as FrameSink, source.boxed())) })
    }

    fn send_snapshot(
        &self,
        _: NodeId,
        _: FrameHeader,
        _: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        unreachable!("no snapshot is needed")
    }
}

fn id(index: u64) -> LogId {
    LogId::new(LeaderId { term: 1, node_id: 1 }, index)
}

/// A request with one entry of 512 KiB.
fn request(index: u64) -> AppendEntriesRequest {
    let payload = EntryPayload::Normal(Command::new(Bytes::from(vec![1; 512 << 10])));
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(id(index - 1)),
        entries: vec![Entry { log_id: id(index), payload }],
        leader_commit: None,
    }
}

/// A follower, the number of requests that it has got, and the way to respond.
fn follower() -> (Peer, Arc<AtomicU64>, mpsc::UnboundedSender<Bytes>) {
    let requests = Arc::<AtomicU64>::default();
    let (response, responses) = mpsc::unbounded_channel();
    let follower = Follower { requests: requests.clone(), responses: Mutex::new(Some(responses)) };
    let (range, from_replica, to_replica) = (RangeId(1), ReplicaId(1), ReplicaId(2));
    let peer = Peer {
        sender: Arc::new(follower),
        node: NodeId(2),
        header: FrameHeader { range, from_replica, to_replica, method: 2 },
        acks: Arc::new(AckTracker::new(Box::new(|_| {}))),
        is_urgent: |_| false,
        pacing: Pacing::new(Arc::new(PeerTimes::with_tick(Duration::from_secs(3600)))),
    };
    (peer, requests, response)
}

/// A follower that catches up needs many entries. Its leader sends only a limited number of bytes ahead.
#[tokio::test]
async fn leader_waits_for_the_responses_of_a_slow_follower() {
    let (peer, requests, response) = follower();
    let log = stream::iter((1..=64).map(request));
    let option = RPCOption::new(Duration::from_secs(1));
    let mut results = Box::pin(AppendStream::new(peer, log, &option).into_stream());
    assert!(results.next().now_or_never().is_none());
    let sent = requests.load(Ordering::SeqCst);
    assert!((4..=9).contains(&sent), "{sent} requests of 512 KiB were sent");
    for index in 1..=64 {
        let result: StreamAppendResult = Ok(Some(id(index)));
        response.send(encode_message(&result).into()).unwrap();
        let next = results.next().now_or_never().flatten().unwrap().unwrap();
        assert_eq!(next, result);
        assert!(results.next().now_or_never().is_none());
        let ahead = requests.load(Ordering::SeqCst) - index;
        assert!(ahead <= sent && (ahead >= sent - 1 || index > 55), "{ahead} after {index}");
    }
    assert_eq!(requests.load(Ordering::SeqCst), 64);
}

#[tokio::test]
async fn stream_with_several_unanswered_mib_waits_longer_than_three_seconds() {
    let (peer, _, _response) = follower();
    let log = stream::iter((1..=8).map(request));
    let option = RPCOption::new(Duration::from_millis(100));
    let mut results = Box::pin(AppendStream::new(peer, log, &option).into_stream());
    let ended = tokio::time::timeout(Duration::from_millis(3_300), results.next()).await;
    assert!(ended.is_err(), "the stream counted as stuck");
}

/// Number of requests that a silent follower gets for three entries, each followed by its commit.
fn requests_for_three_entries(is_urgent: fn(&Command) -> bool) -> u64 {
    let (peer, requests, _response) = follower();
    let entry =
        |index| AppendEntriesRequest { leader_commit: Some(id(index - 1)), ..request(index) };
    let commit = move |index| AppendEntriesRequest { entries: Vec::new(), ..entry(index + 1) };
    let log = stream::iter((1..=3).flat_map(move |index| [entry(index), commit(index)]));
    let option = RPCOption::new(Duration::from_secs(10));
    let stream =
        AppendStream::new(Peer { is_urgent, ..peer }, log.chain(stream::pending()), &option);
    assert!(Box::pin(stream.into_stream()).next().now_or_never().is_none());
    requests.load(Ordering::SeqCst)
}

#[tokio::test]
async fn only_the_commit_of_an_urgent_entry_costs_a_request() {
    assert_eq!(requests_for_three_entries(|_| false), 3);
    assert_eq!(requests_for_three_entries(|_| true), 6);
}

fn small_request(index: u64) -> AppendEntriesRequest {
    let mut request = request(index);
    request.entries[0].payload = EntryPayload::Normal(Command::new(Bytes::new()));
    request
}

/// Makes node 3 lazy. Returns the number of entries in its first message.
async fn first_lazy_message(pacing: Arc<Pacing>, requests: [AppendEntriesRequest; 2]) -> usize {
    for _ in 0..2 {
        pacing.choose(vec![(NodeId(2), 0), (NodeId(3), 0)], 0);
    }
    let first = paced(stream::iter(requests), pacing, NodeId(3), |_| false).next().await.unwrap();
    first.entries.len()
}

#[tokio::test]
async fn lazy_follower_gets_small_entries_together_and_large_ones_at_once() {
    let first = |requests| first_lazy_message(Pacing::new(Arc::default()), requests);
    assert_eq!(first([small_request(1), small_request(2)]).await, 2);
    assert_eq!(first([small_request(1), request(2)]).await, 1);
    assert_eq!(first([request(1), small_request(2)]).now_or_never(), Some(1));
}

#[tokio::test]
async fn lazy_follower_stands_in_for_one_that_is_silent_or_gone() {
    for is_silent in [true, false] {
        let (peer, _, responses) = follower();
        let _open = is_silent.then_some(responses);
        let mut lazy = first_lazy_message(peer.pacing.clone(), [1, 2].map(small_request)).boxed();
        assert_eq!((&mut lazy).now_or_never(), None);
        let log = stream::iter([small_request(1)]).chain(stream::pending());
        let eager = AppendStream::new(peer, log, &RPCOption::new(Duration::from_secs(3600)));
        isotherm_task::spawn(eager.into_stream().count());
        assert_eq!(tokio::time::timeout(Duration::from_secs(20), lazy).await, Ok(2));
    }
}
