//! Timestamps across changes of the leader.
#![allow(clippy::unwrap_used)]

use super::test_member::{TestMember, eventually};
use crate::oracle::OracleRefusal;
use crate::state::Founding;
use futures::FutureExt;
use isotherm_local_net::Net;
use isotherm_raft::{FrameHeader, FrameReceiver};
use isotherm_types::{Fault, RangeId, ReplicaId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const FOUNDING: Founding = Founding { nodes: 1, ranges: 1, replicas: 1 };

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

async fn three_members(net: &Arc<Net>, dir: &std::path::Path) -> Vec<TestMember> {
    let mut members = Vec::new();
    for me in 1..=3 {
        let dir = dir.join(me.to_string());
        members.push(TestMember::open(net, me, 3, &dir, FOUNDING).await);
    }
    members
}

/// Requests `count` timestamps from all members but `except` until one issues them. Returns its index and
/// the first timestamp.
async fn request_any(
    members: &[TestMember],
    except: Option<usize>,
    count: u32,
) -> (usize, Timestamp) {
    let deadline = Instant::now() + Duration::from_secs(20);
    loop {
        for (i, member) in members.iter().enumerate().filter(|(i, _)| Some(*i) != except) {
            if let Ok(ts) = member.parts.oracle.timestamps(count).await {
                return (i, ts);
            }
        }
        assert!(Instant::now() < deadline, "no member issues timestamps");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamps_increase_follow_the_clock_and_survive_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut last = Timestamp::ZERO;
    for _ in 0..3 {
        let net = Arc::new(Net::default());
        let member = TestMember::open(&net, 1, 1, dir.path(), FOUNDING).await;
        eventually("the member leads", || member.leads()).await;
        for _ in 0..200 {
            let first = member.parts.oracle.timestamps(10).await.unwrap();
            assert!(first > last, "{first} after {last}");
            last = Timestamp(first.get() + 9);
        }
        assert!(last.physical_ms().abs_diff(now_ms()) < 20_000);
        assert_eq!(member.parts.oracle.skew_secs(), None);
        member.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_requests_never_get_the_same_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let members = Arc::new(members);
    let tasks: Vec<_> = (0..16)
        .map(|_| {
            let members = members.clone();
            isotherm_task::spawn(async move {
                let mut received = Vec::new();
                for _ in 0..50 {
                    let (_, first) = request_any(&members, None, 3).await;
                    assert!(received.last().is_none_or(|last| *last < first));
                    received.extend((0..3).map(|i| Timestamp(first.get() + i)));
                }
                received
            })
        })
        .collect();
    let mut all = Vec::new();
    for task in tasks {
        all.extend(task.await.unwrap());
    }
    let issued = all.len();
    all.sort();
    all.dedup();
    assert_eq!((all.len(), issued), (2400, 2400));
    for member in Arc::into_inner(members).unwrap() {
        member.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn isolated_leader_issues_nothing_and_its_successor_issues_higher() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let mut last = Timestamp::ZERO;
    for _ in 0..3 {
        let (leader, first) = request_any(&members, None, 1).await;
        assert!(first > last);
        net.isolate(members[leader].id(), true);
        let (_, second) = request_any(&members, Some(leader), 1).await;
        assert!(second > first);
        let refused = members[leader].parts.oracle.timestamps(1).await.unwrap_err();
        assert!(matches!(refused, OracleRefusal::NotLeader(_) | OracleRefusal::Unavailable(_)));
        net.isolate(members[leader].id(), false);
        last = second;
    }
    for member in members {
        member.close().await;
    }
}

/// A leader pauses after its quorum round and is deposed meanwhile. Returns its response to the request
/// that the round covers, the first timestamp of its successor, and its response to a request that was
/// made after that.
async fn responses_of_a_paused_leader(
    without_rounds: bool,
) -> (Result<Timestamp, OracleRefusal>, Timestamp, Result<Timestamp, OracleRefusal>) {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let (leader, before) = request_any(&members, None, 1).await;
    let old = members[leader].parts.oracle.clone();
    let faults = old.faults();
    faults.set(Fault::TsoSkipConfirm, without_rounds.into());
    faults.set(Fault::TsoPauseAfterConfirmMs, 2_000);
    let asking = old.clone();
    let covered = isotherm_task::spawn(async move { asking.timestamps(1).await });
    // Its round is over by then, because no member was isolated.
    tokio::time::sleep(Duration::from_millis(500)).await;
    net.isolate(members[leader].id(), true);
    let (_, successor) = request_any(&members, Some(leader), 1).await;
    faults.set(Fault::TsoPauseAfterConfirmMs, 0);
    let late = old.timestamps(1).await;
    let covered = covered.await.unwrap();
    assert!(successor > before);
    drop(old);
    for member in members {
        member.close().await;
    }
    (covered, successor, late)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_leader_responds_only_to_requests_that_its_round_covers() {
    let (covered, successor, late) = responses_of_a_paused_leader(false).await;
    // The request was made before the successor responded: both orders are right, but not the same
    // timestamp.
    assert!(covered.is_ok_and(|ts| ts < successor), "the timestamp is from its own window");
    assert!(
        matches!(late, Err(OracleRefusal::NotLeader(_) | OracleRefusal::Unavailable(_))),
        "{late:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_round_a_deposed_leader_issues_old_timestamps() {
    let (_, successor, late) = responses_of_a_paused_leader(true).await;
    assert!(late.unwrap() < successor);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_150_ms_apart_issue_timestamps_and_replace_their_leader() {
    let (dir, net) = (tempfile::tempdir().unwrap(), Arc::new(Net::default()));
    *net.round_trip.lock() = Duration::from_millis(150);
    let members = three_members(&net, dir.path()).await;
    let (leader, first) = request_any(&members, None, 1).await;
    net.isolate(isotherm_types::NodeId(leader as u64 + 1), true);
    let (_, second) = request_any(&members, Some(leader), 1).await;
    assert!(second > first);
    for member in members {
        member.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_of_an_isolated_leader_ends_before_its_successor_issues() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let (old, _) = request_any(&members, None, 1).await;
    let oracle = &members[old].parts.oracle;
    eventually("the leader has a lease", || oracle.issue_by_lease(1).is_some()).await;
    assert_eq!(members[(old + 1) % 3].parts.oracle.issue_by_lease(1), None);
    net.isolate(members[old].parts.meta.me(), true);
    let (_, later) = request_any(&members, Some(old), 1).await;
    assert_eq!(oracle.issue_by_lease(1), None);
    oracle.faults().set(Fault::FrozenOracleClock, 1);
    assert!(oracle.issue_by_lease(1).unwrap() < later, "the control issues a stale timestamp");
    for member in members {
        member.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn early_timestamp_is_confirmed_only_while_its_issuer_leads() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let old = loop {
        let (leader, before) = request_any(&members, None, 1).await;
        let (early, confirmed) = members[leader].parts.oracle.request_early(1);
        // On a busy machine the lease or the leadership may have ended.
        if let (Some((_, early)), Ok(confirmed)) = (early, confirmed.await.unwrap()) {
            assert!(early > before);
            assert_eq!(confirmed, early);
            break leader;
        }
    };
    let oracle = &members[old].parts.oracle;
    oracle.faults().set(Fault::FrozenOracleClock, 1);
    net.isolate(members[old].id(), true);
    let (_, later) = request_any(&members, Some(old), 1).await;
    let (early, confirmed) = oracle.request_early(1);
    assert!(early.is_none_or(|(_, early)| early < later));
    assert!(confirmed.await.unwrap().is_err());
    for member in members {
        member.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_confirms_only_the_leader_of_its_newest_vote() {
    const CHECK_VOTE: u32 = 181;
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    let confirms = async |member: &TestMember, leader: &TestMember, term: u64| {
        let header = FrameHeader {
            range: RangeId::META,
            from_replica: ReplicaId(leader.id().get()),
            to_replica: ReplicaId(member.id().get()),
            method: CHECK_VOTE,
        };
        let payload = term.to_be_bytes().to_vec().into();
        FrameReceiver::call(member.group.clone(), leader.id(), header, payload).await.is_ok()
    };
    let (old, term) = loop {
        let (leader, _) = request_any(&members, None, 1).await;
        let term = members[leader].group.leadership().borrow().term;
        if confirms(&members[(leader + 1) % 3], &members[leader], term).await {
            break (leader, term);
        }
    };
    net.isolate(members[old].id(), true);
    request_any(&members, Some(old), 1).await;
    for other in [(old + 1) % 3, (old + 2) % 3] {
        assert!(!confirms(&members[other], &members[old], term).await);
    }
    for member in members {
        member.close().await;
    }
}

/// On one thread, consensus cannot act between the two requests: only the start of the transfer ends the lease.
#[tokio::test]
async fn lease_ends_as_soon_as_the_leader_begins_to_hand_over() {
    let dir = tempfile::tempdir().unwrap();
    let net = Arc::new(Net::default());
    let members = three_members(&net, dir.path()).await;
    request_any(&members, None, 1).await;
    let loses_lease = |member: &TestMember| {
        let has_lease = || member.parts.oracle.issue_by_lease(1).is_some();
        has_lease() && member.group.transfer_away().now_or_never().is_none() && !has_lease()
    };
    // A transfer begins only when a follower has the whole log.
    eventually("a transfer ends the lease", || members.iter().any(loses_lease)).await;
    for member in members {
        member.close().await;
    }
}
