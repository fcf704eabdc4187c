//! What an instance relies on in openraft: a real leader, whose only follower is played by the test.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::condition::Condition;
use crate::entry_codec::{StreamFrame, decode_frame, decode_message, encode_message};
use crate::log_store::{LogStore, READ_BYTES_MAX};
use crate::messages::VoteRequest;
use crate::network::{Factory, Method, SnapshotSender, VoteGate};
use crate::sender::{FrameHeader, FrameSink, FrameSource, PeerSender, SendError};
use crate::types::{
    AppendEntriesRequest, Command, Entry, EntryPayload, Host, IoFlushed, LeaderId, LogId, Reply,
    Snapshot, SnapshotMeta, StoredMembership, StreamAppendResult, Vote, VoteResponse,
};
use bytes::Bytes;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt, stream};
use isotherm_storage::{LogEngine, LogOp, LogOptions, ReplicaKey, RocksLog, StateKind};
use isotherm_types::{NodeId, RaftTiming, RangeId, ReplicaId};
use openraft::storage::{RaftLogReader, RaftLogStorage};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const KEY: ReplicaKey = ReplicaKey { range: RangeId(1), replica: ReplicaId(1) };
const TIMEOUT: Duration = Duration::from_secs(20);

/// Replies with the command, and has no snapshots.
struct Echo;

impl ReplicaStateMachine for Echo {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        Default::default()
    }

    async fn apply(
        &mut self,
        mut entries: impl Stream<Item = io::Result<CommittedEntry>> + Unpin + Send,
    ) -> io::Result<()> {
        while let Some(item) = entries.next().await {
            if let (Entry { payload: EntryPayload::Normal(command), .. }, Some(responder)) = item? {
                responder.send(Reply::new(command));
            }
        }
        Ok(())
    }

    fn snapshot_builder(&self) -> Self {
        Self
    }

    async fn install_snapshot(&mut self, _: &SnapshotMeta, (): ()) -> io::Result<()> {
        unreachable!("nothing is purged")
    }

    async fn current_snapshot(&self) -> io::Result<Option<Snapshot<()>>> {
        Ok(None)
    }
}

impl SnapshotBuilder for Echo {
    type SnapshotData = ();

    async fn build(&mut self) -> io::Result<Snapshot<()>> {
        unreachable!("nothing is purged")
    }
}

impl SnapshotSender for Echo {
    type SnapshotData = ();
    type SnapshotSlot = ();

    fn admit(&self, _: NodeId, _: FrameHeader) -> BoxFuture<'static, Result<(), SendError>> {
        unreachable!("nothing is purged")
    }

    fn chunks(
        &self,
        (): (),
        _: Vote,
        _: SnapshotMeta,
        (): (),
    ) -> io::Result<BoxStream<'static, Bytes>> {
        unreachable!("nothing is purged")
    }
}

/// A request that the follower has got.
struct Received {
    claims: Vec<Bytes>,
    request: AppendEntriesRequest,
    responses: UnboundedSender<Bytes>,
}

impl Received {
    fn acknowledge(self) {
        let result: StreamAppendResult = Ok(self.request.last_log_id());
        self.responses.unbounded_send(encode_message(&result).into()).unwrap();
    }
}

/// Grants its vote, and passes the requests of all streams to the test.
struct Follower(UnboundedSender<Received>);

impl PeerSender for Follower {
    fn call(
        &self,
        _: NodeId,
        header: FrameHeader,
        payload: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        Box::pin(async move {
            if header.method != Method::Vote.number() {
                return Err(SendError::TimedOut);
            }
            let request: VoteRequest = decode_message(&payload).unwrap();
            Ok(encode_message(&VoteResponse::new(request.vote, None, true)).into())
        })
    }

    fn open_stream(
        &self,
        _: NodeId,
        _: FrameHeader,
    ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>> {
        let (test, (responses, source)) = (self.0.clone(), unbounded());
        let sink = futures::sink::unfold((), move |(), frame: Bytes| {
            let StreamFrame::Request(claims, request) = decode_frame(&frame).unwrap() else {
                return std::future::ready(Ok(()));
            };
            let responses = responses.clone();
            let sent = test.unbounded_send(Received { claims, request, responses });
            std::future::ready(sent.map_err(|_| SendError::TimedOut))
        });
        let halves: (FrameSink, FrameSource) = (Box::pin(sink), source.map(Ok).boxed());
        Box::pin(std::future::ready(Ok(halves)))
    }

    fn send_snapshot(
        &self,
        _: NodeId,
        _: FrameHeader,
        _: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, SendError>> {
        unreachable!("nothing is purged")
    }
}

/// The next request that ends with the entry `index`. Acknowledges those before it.
async fn request_up_to(requests: &mut UnboundedReceiver<Received>, index: u64) -> Received {
    loop {
        let received = tokio::time::timeout(TIMEOUT, requests.next()).await.unwrap().unwrap();
        if received.request.last_log_id().is_some_and(|id| id.index == index) {
            return received;
        }
        received.acknowledge();
    }
}

async fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {TIMEOUT:?}: {what}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

fn open_log(dir: &Path) -> (Arc<RocksLog>, LogStore) {
    let engine = Arc::new(RocksLog::open(dir, LogOptions::default()).unwrap());
    let shared: Arc<dyn LogEngine> = engine.clone();
    (engine, LogStore::open(shared, KEY, Arc::default(), 0, None).unwrap())
}

/// A leader whose log ends with the entry 1, and its further requests.
async fn start_leader(log: LogStore) -> (Instance, UnboundedReceiver<Received>) {
    let (follower, mut requests) = unbounded();
    let timing = RaftTiming { election_max_ms: 60_000, ..RaftTiming::FAST };
    let mut config =
        InstanceConfig::new("test", timing, SnapshotPolicy::OnRequest, TIMEOUT).unwrap();
    config.set_clock(false);
    let follower = Arc::new(Follower(follower));
    let network = Factory::new(follower, KEY.range, KEY.replica, Echo, Box::new(|_| {}));
    let leader = Instance::start(KEY.replica, 0, config, network, log, Echo).await.unwrap();
    leader.initialize([(1, Host(1)), (2, Host(2))].into()).await.unwrap();
    request_up_to(&mut requests, 1).await.acknowledge();
    eventually("it leads", || leader.status().last_applied_index() == Some(1)).await;
    (leader, requests)
}

#[tokio::test]
async fn clock_learns_of_a_candidate_that_lacks_entries_of_this_term() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, log) = open_log(dir.path());
    let (voter, _requests) = start_leader(log).await;
    let own = voter.term();
    for (term, index, is_outranked) in [(own, 0, true), (own, 1, false), (own + 1, 0, false)] {
        let last = LogId::new(LeaderId { term, node_id: 1 }, index);
        let request = encode_message(&VoteRequest::new(Vote::new(term + 1, 2), Some(last)));
        let (notified, gate) = (voter.outranks.notified(), VoteGate::default());
        let _ = voter.serve_call(Method::PreVote, request.into(), gate, &|_: &[Entry]| true).await;
        assert_eq!(notified.now_or_never().is_some(), is_outranked, "{last:?}");
    }
    voter.end().await;
    engine.close();
}

/// A request that only reports a commit ends with the same entry as the one before it. If the response to the older one
/// counted for both, a leader that was replaced could take a late response for a new lease.
#[tokio::test]
async fn request_ahead_of_a_response_counts_from_the_time_of_the_oldest_one() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, log) = open_log(dir.path());
    let (leader, mut requests) = start_leader(log).await;

    let command = || Command::new(Bytes::from_static(b"a command"));
    let _first = leader.propose(command(), None, false).await.unwrap();
    let first_request = request_up_to(&mut requests, 2).await;
    let second = leader.propose(command(), None, false).await.unwrap();
    let second_request = request_up_to(&mut requests, 3).await;
    let sent = Instant::now();
    tokio::time::sleep(Duration::from_millis(50)).await;
    first_request.acknowledge();
    let commit = request_up_to(&mut requests, 3).await;
    assert!(commit.request.entries.is_empty());
    second_request.acknowledge();
    eventually("all is applied", || leader.status().last_applied_index() == Some(3)).await;
    let age = sent.elapsed();
    assert!(leader.status().quorum_silence().unwrap() >= age, "the lease began too late");
    assert_eq!(second.applied().await.unwrap().1.into::<Command>(), Some(command()));

    leader.end().await;
    eventually("the stream ends without its last response", || commit.responses.is_closed()).await;
    engine.close();
}

/// Index of the last entry on the disk, after all that was submitted.
async fn last_stored(engine: &RocksLog) -> u64 {
    let (sender, synced) = tokio::sync::oneshot::channel();
    engine.submit(LogOp::Barrier { done: Box::new(move |result| drop(sender.send(result))) });
    synced.await.unwrap().unwrap();
    engine.last(KEY).unwrap().unwrap().index
}

#[tokio::test]
async fn provisional_entry_is_sent_at_once_and_stored_only_when_it_is_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, log) = open_log(dir.path());
    let (leader, mut requests) = start_leader(log).await;
    let propose = async |condition: Option<&Condition>| {
        let command = Command::new("a command".into()).provided(condition.cloned());
        leader.propose(command, None, false).await.unwrap()
    };

    let acknowledged = Condition::new("first".into());
    let entry = propose(Some(&acknowledged)).await;
    let received = request_up_to(&mut requests, 2).await;
    assert_eq!(received.claims, ["first"]);
    assert_eq!(last_stored(&engine).await, 1);
    received.acknowledge();
    assert_eq!(entry.applied().await.unwrap().0, 2);
    assert_eq!(last_stored(&engine).await, 2);

    let withdrawn = Condition::new("second".into());
    let _entries = (propose(Some(&withdrawn)).await, propose(None).await);
    eventually("both are appended", || leader.log.last_index() == Some(4)).await;
    withdrawn.withdraw();
    tokio::time::timeout(TIMEOUT, leader.log.withdrawn().cancelled()).await.unwrap();
    leader.end().await;
    assert_eq!(last_stored(&engine).await, 2);
    engine.close();
}

#[tokio::test]
async fn neither_a_vote_nor_a_commit_reaches_the_disk_before_a_held_entry() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, mut log) = open_log(dir.path());
    let id = |index| LogId::new(LeaderId { term: 1, node_id: 1 }, index);
    let conditions = [(); 2].map(|()| Condition::new("a claim".into()));
    for (index, condition) in (0..).zip(&conditions) {
        let command = Command::new("a command".into()).provided(Some(condition.clone()));
        let entry = Entry { log_id: id(index), payload: EntryPayload::Normal(command) };
        log.append([entry], IoFlushed::noop()).await.unwrap();
    }
    log.save_committed(Some(id(1))).await.unwrap();
    let vote = Vote::new(2, 2);
    let mut voting = Box::pin(log.save_vote(&vote));
    assert!((&mut voting).now_or_never().is_none());
    conditions[0].confirm();
    eventually("the first is stored", || engine.last(KEY).unwrap().is_some()).await;
    conditions[1].withdraw();
    assert!(voting.await.is_err());
    assert_eq!(last_stored(&engine).await, 0);
    for kind in [StateKind::Vote, StateKind::Committed] {
        assert_eq!(engine.state(KEY, kind).unwrap(), None);
    }
    engine.close();
}

#[tokio::test]
async fn entries_that_wait_to_be_applied_hold_no_commands() {
    let dir = tempfile::tempdir().unwrap();
    let (engine, mut log) = open_log(dir.path());
    let entries = |bytes: usize| -> Vec<Entry> {
        let entry = |index: u8| {
            let command = Command::new(vec![index; bytes].into());
            let payload =
                if index % 4 == 1 { EntryPayload::Blank } else { EntryPayload::Normal(command) };
            Entry { log_id: LogId::new(LeaderId { term: 1, node_id: 1 }, index.into()), payload }
        };
        (0..9).map(entry).collect()
    };
    let whole = entries(READ_BYTES_MAX * 2 / 5);
    log.append(whole.clone(), IoFlushed::noop()).await.unwrap();
    let mut reader = log.reader();
    let waiting: Vec<Entry> = reader.entries_stream(0..9).await.try_collect().await.unwrap();
    assert_eq!(waiting, entries(0));

    let applied = || {
        let waiting = stream::iter(entries(0)).map(|entry| Ok((entry, ())));
        reader.with_commands(waiting).map_ok(|(entry, ())| entry).try_collect::<Vec<_>>()
    };
    assert_eq!(applied().await.unwrap(), whole);
    log.truncate_after(Some(whole[6].log_id)).await.unwrap();
    assert!(applied().await.unwrap_err().to_string().contains("has left the log"));
    engine.close();
}
