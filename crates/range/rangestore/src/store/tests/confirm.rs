//! By default a quorum confirms each read by its votes.

use crate::PointRead;
use crate::context::{RangeError, StoreMethod, StoreTuning, decode_message};
use crate::replica::Replica;
use crate::testing::{Cluster, put};
use futures::FutureExt;
use futures::future::join_all;
use isotherm_proto::internal as pb;
use isotherm_types::{Key, NodeId, RaftTiming, RangeId, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);
/// With this timing the lease outlasts each test, and a busy machine causes no election.
const TIMING: RaftTiming =
    RaftTiming { heartbeat_ms: 500, election_min_ms: 1000, election_max_ms: 7000 };

/// Three ranges that node 1 leads and has read.
async fn start() -> (Cluster, Vec<Arc<Replica>>) {
    let tuning = StoreTuning { hibernate_after: Duration::ZERO, ..StoreTuning::default() };
    let cluster = Cluster::with_timing(3, tuning, TIMING).await;
    let ranges = cluster.seed(&[("", "b"), ("b", "c"), ("c", "")]).await;
    let mut leaders = Vec::new();
    for (range, key) in ranges.iter().zip(["a", "b", "c"]) {
        cluster.lead(range.id, 1).await;
        cluster.write(vec![put(key, "1")]).await;
        assert_eq!(cluster.get(key).await.as_deref(), Some("1"));
        leaders.push(cluster.store(1).replica(range.id).unwrap());
    }
    (cluster, leaders)
}

/// The number of checks in each request for votes from now on.
fn observe_checks(cluster: &Cluster) -> Arc<Mutex<Vec<usize>>> {
    let requests = Arc::new(Mutex::new(Vec::new()));
    let observed = requests.clone();
    cluster.net.observe_calls(move |header, payload| {
        if header.method == StoreMethod::CheckVotes as u32 {
            observed.lock().push(decode_message::<pb::VoteChecks>(payload).unwrap().checks.len());
        }
    });
    requests
}

async fn read(cluster: &Cluster, at: Option<Timestamp>) -> Result<(), RangeError> {
    let read = PointRead { key: Key::from_static(b"a"), at };
    cluster.store(1).read(R, 1, read, Duration::from_millis(500)).await.map(drop)
}

#[tokio::test]
async fn cut_off_leader_serves_no_read_although_its_lease_lasts() {
    let (cluster, _) = start().await;
    cluster.net.isolate(NodeId(1), true);
    assert!(read(&cluster, None).await.is_err());
    cluster.stop().await;
}

#[tokio::test]
async fn ranges_of_a_node_share_one_request_to_one_peer() {
    let (cluster, leaders) = start().await;
    let requests = observe_checks(&cluster);
    // Polled only once, so that no late answer makes them ask the other peer.
    let mut confirming = Box::pin(join_all(leaders.iter().map(|leader| leader.vote_quorum())));
    assert!(confirming.as_mut().now_or_never().is_none());
    cluster.wait_for("a request is sent", || !requests.lock().is_empty()).await;
    assert_eq!(*requests.lock(), [3]);
    drop(confirming);
    drop(leaders);
    cluster.stop().await;
}

#[tokio::test]
async fn either_follower_confirms_while_the_other_is_cut_off() {
    let (cluster, leaders) = start().await;
    for follower in [2, 3] {
        cluster.net.isolate(NodeId(follower), true);
        assert!(leaders[0].vote_quorum().await.is_some(), "without node {follower}");
        cluster.net.isolate(NodeId(follower), false);
    }
    drop(leaders);
    cluster.stop().await;
}

#[tokio::test]
async fn confirmation_serves_only_timestamps_that_were_issued_before_it() {
    let (cluster, _) = start().await;
    let oracle = &cluster.store(1).ctx.oracle;
    let (before, requests) = (oracle.timestamp().await.unwrap(), observe_checks(&cluster));
    let deadline = Instant::now() + Duration::from_secs(30);
    // The first read that a quorum confirms by its votes spares all further ones the question.
    while read(&cluster, Some(before)).await.is_err() || !requests.lock().is_empty() {
        assert!(Instant::now() < deadline, "every read at one timestamp asks again");
        requests.lock().clear();
    }
    cluster.net.isolate(NodeId(1), true);
    let after = oracle.timestamp().await.unwrap();
    assert!(read(&cluster, Some(after)).await.is_err());
    cluster.stop().await;
}
