//! Tests of hibernation: when idle groups sleep and wake, and who leads them then.

use crate::context::{RangeError, StoreTuning};
use crate::replica::{PointRead, Replica};
use crate::store::Store;
use crate::testing::{Cluster, put};
use isotherm_raft::network::Method;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_rangestate::command::WriteRequest;
use isotherm_types::{Fault, Key, NodeId, RangeDescriptor, RangeId, ReplicaId};
use std::sync::Arc;
use std::time::{Duration, Instant};

const WAIT: Duration = Duration::from_secs(2);

fn fast_hibernation() -> StoreTuning {
    StoreTuning { hibernate_after: Duration::from_millis(200), ..StoreTuning::default() }
}

async fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(20);
    while !is_so() {
        assert!(Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn sleeps(store: &Store, range: RangeId) -> bool {
    store.replica(range).is_some_and(|r| r.hibernation().is_asleep())
}

/// Waits until every replica of `range` sleeps. Returns the node of the leader.
async fn wait_until_asleep(cluster: &Cluster, range: RangeId) -> u64 {
    let all = || cluster.stores().all(|(_, store)| sleeps(store, range));
    wait_until("the group does not go to sleep", all).await;
    cluster.leader(range).await
}

fn term(cluster: &Cluster, node: u64, range: RangeId) -> u64 {
    cluster.store(node).replica(range).unwrap().status().term
}

/// Leaves the leader as a transfer does whose target never campaigns.
async fn hand_over_to_nobody(cluster: &Cluster, leader: u64, range: RangeId) {
    let replica = cluster.store(leader).replica(range).unwrap();
    let instance = replica.instance().unwrap();
    let _guard = replica.begin_transfer().unwrap();
    replica.touch();
    assert!(replica.hand_over(&instance, instance.term(), ReplicaId(99)).await);
}

async fn get(store: &Arc<Store>, range: &RangeDescriptor, key: &str) -> Result<String, RangeError> {
    let read = PointRead { key: Key::from(key.to_owned()), at: None };
    let row = store.read(range.id, range.epoch.version, read, WAIT).await?;
    Ok(String::from_utf8(row.expect("the key exists").value.to_vec()).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_group_sleeps_and_wakes_for_reads_and_writes() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    let before = term(&cluster, leader, range.id);

    let sent = cluster.net.frames_of(range.id);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(cluster.net.frames_of(range.id), sent, "a sleeping group sent messages");
    assert!(cluster.stores().all(|(_, store)| sleeps(store, range.id)));
    let status = cluster.store(leader).replica(range.id).unwrap().status();
    assert_eq!(status.live_replicas.len(), 3, "followers on responsive nodes must count as live");

    let begun = Instant::now();
    assert_eq!(get(cluster.store(leader), &range, "k").await.unwrap(), "1");
    assert!(
        begun.elapsed() < Duration::from_millis(400),
        "the read took longer than one quorum round"
    );
    wait_until_asleep(&cluster, range.id).await;
    let begun = Instant::now();
    let (store, id) = (cluster.store(leader), cluster.write_id());
    let request = WriteRequest::new(id, vec![put("k", "2")]);
    store
        .write(range.id, range.epoch.version, request, WAIT)
        .await
        .expect("the first attempt succeeds");
    assert!(
        begun.elapsed() < Duration::from_millis(400),
        "the write took longer than one quorum round"
    );
    assert_eq!(cluster.get("k").await.unwrap(), "2");
    assert_eq!(wait_until_asleep(&cluster, range.id).await, leader);
    assert_eq!(term(&cluster, leader, range.id), before, "there was an election");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_stays_awake_for_an_election_if_nobody_takes_over() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    let before = term(&cluster, leader, range.id);
    get(cluster.store(leader), &range, "k").await.unwrap();
    hand_over_to_nobody(&cluster, leader, range.id).await;
    wait_until("there is no election", || term(&cluster, leader, range.id) > before).await;
    cluster.write(vec![put("k", "2")]).await;
    wait_until_asleep(&cluster, range.id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_that_slept_through_a_failed_transfer_elect_a_leader_for_a_read() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    // The messages are lost, but the node is back before its pings are missed.
    cluster.net.isolate(NodeId(leader), true);
    hand_over_to_nobody(&cluster, leader, range.id).await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    cluster.net.isolate(NodeId(leader), false);
    // A client tries the replicas in turn.
    let (deadline, mut node) = (Instant::now() + Duration::from_secs(20), leader);
    while let Err(error) = get(cluster.store(node), &range, "k").await {
        assert!(Instant::now() < deadline, "{error}");
        node = node % 3 + 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    cluster.stop().await;
}

async fn confirmed_by_votes(replica: &Arc<Replica>) -> Option<CommittedLeaderId> {
    replica.vote_quorum().await.map(|(ensured, _)| ensured.leadership)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sleeping_leader_is_confirmed_without_waking() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let ranges = cluster.seed(&[("", "b"), ("b", "c"), ("c", "")]).await;
    for key in ["a", "b", "c"] {
        cluster.write(vec![put(key, "1")]).await;
    }
    let mut leaders = Vec::new();
    for range in &ranges {
        let leader = wait_until_asleep(&cluster, range.id).await;
        leaders.push(cluster.store(leader).replica(range.id).unwrap());
    }
    let sent = |range: &RangeDescriptor| cluster.net.frames_of(range.id);
    let before: Vec<_> = ranges.iter().map(sent).collect();
    for _ in 0..50 {
        let confirmed = leaders.iter().map(confirmed_by_votes);
        let confirmed = futures::future::join_all(confirmed).await;
        let held: Vec<_> = leaders.iter().map(|leader| leader.leadership()).collect();
        assert!(confirmed == held && held.iter().all(Option::is_some), "{confirmed:?} {held:?}");
    }
    assert!(cluster.stores().all(|(_, store)| ranges.iter().all(|r| sleeps(store, r.id))));
    assert_eq!(ranges.iter().map(sent).collect::<Vec<_>>(), before, "a range sent messages");
    cluster.stop().await;
}

/// The former leader does not know that another one was elected, and its followers are within reach again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sleeping_leader_that_was_replaced_is_not_confirmed() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let former = wait_until_asleep(&cluster, range.id).await;
    let replica = cluster.store(former).replica(range.id).unwrap();
    let leadership = confirmed_by_votes(&replica).await.expect("a quorum confirms it");
    cluster.net.isolate(NodeId(former), true);
    assert_eq!(confirmed_by_votes(&replica).await, None, "no quorum responds");
    let others: Vec<_> = (1..=3).filter(|node| *node != former).collect();
    let is_led = |node: &u64| cluster.store(*node).replica(range.id).unwrap().status().is_leader;
    wait_until("another replica leads", || others.iter().any(is_led)).await;
    assert!(replica.hibernation().is_leading(), "the former leader sleeps on");
    for node in others {
        let follower = cluster.store(node).replica(range.id).unwrap();
        assert!(!follower.has_voted_for(leadership), "node {node} has voted for the new leader");
    }
    cluster.net.isolate(NodeId(former), false);
    // Until it hears of the new leader, and afterwards.
    for _ in 0..100 {
        assert_eq!(confirmed_by_votes(&replica).await, None);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_wakes_before_its_leader_takes_over() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    for (_, store) in cluster.stores() {
        store.ctx.faults.set(Fault::WakeFollowersFirst, 1);
    }
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    // A follower takes over only if it campaigns before the woken leader's heartbeat arrives. That needs
    // several rounds.
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut moved = false;
    while !moved {
        assert!(Instant::now() < deadline, "no follower took over");
        let leader = wait_until_asleep(&cluster, range.id).await;
        let before = term(&cluster, leader, range.id);
        // Waits until the lease that the followers granted has expired.
        tokio::time::sleep(Duration::from_secs(1)).await;
        for follower in (1..=3).filter(|node| *node != leader) {
            let _ = get(cluster.store(follower), &range, "k").await;
        }
        let round = Instant::now() + Duration::from_secs(3);
        while !moved && Instant::now() < round {
            moved = (1..=3).any(|node| term(&cluster, node, range.id) > before);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_failover_sleeping_group_gets_no_new_leader() {
    let mut cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let failed = wait_until_asleep(&cluster, range.id).await;
    for (_, store) in cluster.stores() {
        store.ctx.faults.set(Fault::NoFailover, 1);
    }
    cluster.crash_node(failed).await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(cluster.stores().all(|(_, store)| sleeps(store, range.id)), "a follower woke up");
    // A client request wakes the group in any case.
    let next = (1..=3).find(|node| *node != failed).unwrap();
    assert!(get(cluster.store(next), &range, "k").await.is_err());
    cluster.leader(range.id).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_to_sleeping_follower_keeps_the_leader() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    let before = term(&cluster, leader, range.id);
    for _ in 0..3 {
        for follower in (1..=3).filter(|node| *node != leader) {
            let refused = get(cluster.store(follower), &range, "k").await;
            let to = Some(NodeId(leader));
            assert!(
                matches!(&refused, Err(RangeError::NotLeader { leader }) if *leader == to),
                "{refused:?}"
            );
            let request = WriteRequest::new(cluster.write_id(), vec![put("k", "2")]);
            let write = cluster.store(follower).write(range.id, range.epoch.version, request, WAIT);
            assert!(matches!(write.await, Err(RangeError::NotLeader { .. })));
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(wait_until_asleep(&cluster, range.id).await, leader);
    assert_eq!(term(&cluster, leader, range.id), before);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pre_vote_wakes_the_sleeping_leader() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let leader = wait_until_asleep(&cluster, range.id).await;
    let before = term(&cluster, leader, range.id);
    // As after a late message: one follower is awake, and its lease has expired.
    let follower = (1..=3).find(|node| *node != leader).unwrap();
    tokio::time::sleep(Duration::from_secs(1)).await;
    let replica = cluster.store(follower).replica(range.id).unwrap();
    replica.wake(crate::replica::WakeReason::Asked);
    wait_until("the leader does not wake up", || !sleeps(cluster.store(leader), range.id)).await;
    assert_eq!(wait_until_asleep(&cluster, range.id).await, leader);
    assert_eq!(term(&cluster, leader, range.id), before);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_was_just_woken_refuses_a_pre_vote() {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let leader = wait_until_asleep(&cluster, range.id).await;
    let replica = cluster.store(leader).replica(range.id).unwrap();
    replica.wake_by_order().unwrap();
    assert!(replica.wake_for_request(NodeId(leader % 3 + 1), Method::PreVote).is_err());
    cluster.stop().await;
}

/// The node of the leader crashes. For its followers this is the same as a paused or isolated node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sleeping_groups_elect_new_leaders_after_node_failure() {
    let mut cluster = Cluster::start(3, fast_hibernation()).await;
    let spans = [("", "b"), ("b", "c"), ("c", "d"), ("d", "e"), ("e", "f"), ("f", "")];
    let ranges = cluster.seed(&spans).await;
    for key in ["a", "b", "c", "d", "e", "f"] {
        cluster.write(vec![put(key, "1")]).await;
    }
    let mut leaders = Vec::new();
    for range in &ranges {
        leaders.push(wait_until_asleep(&cluster, range.id).await);
    }
    let failed = leaders[0];
    cluster.crash_node(failed).await;
    let begun = Instant::now();
    let live: Vec<_> = (1..=3).filter(|node| *node != failed).collect();
    let is_led = |range: RangeId| {
        live.iter().any(|n| cluster.store(*n).replica(range).unwrap().status().is_leader)
    };
    let all_led = || ranges.iter().all(|range| is_led(range.id));
    wait_until("a group has no leader", all_led).await;
    assert!(begun.elapsed() < Duration::from_secs(3), "took {:?}", begun.elapsed());
    cluster.write(vec![put("a", "2")]).await;

    // The failed replica does not count as live, whether its leader sleeps or not.
    for range in &ranges {
        let live = || {
            let statuses =
                live.iter().map(|n| cluster.store(*n).replica(range.id).unwrap().status());
            statuses.filter(|s| s.is_leader).all(|s| s.live_replicas.len() == 2)
        };
        wait_until("the failed replica counts as live", live).await;
    }
    // The groups sleep without the failed replica …
    for range in &ranges {
        let all = || live.iter().all(|node| sleeps(cluster.store(*node), range.id));
        wait_until("a group with a failed replica does not go to sleep", all).await;
    }
    // … and wake when its node returns, so that it receives the missing entries.
    cluster.start_node(failed).await;
    for range in &ranges {
        wait_until_asleep(&cluster, range.id).await;
    }
    cluster.assert_replicas_agree("a").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_rejoins_sleeping_groups() {
    let mut cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "1")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    let before = term(&cluster, leader, range.id);
    let follower = (1..=3).find(|node| *node != leader).unwrap();
    cluster.crash_node(follower).await;
    cluster.start_node(follower).await;
    assert_eq!(wait_until_asleep(&cluster, range.id).await, leader);
    assert_eq!(term(&cluster, leader, range.id), before);
    // The leader's node restarts before the others notice the failure: the new `boot` id in its pings tells
    // them that it no longer leads.
    cluster.crash_node(leader).await;
    cluster.start_node(leader).await;
    wait_until_asleep(&cluster, range.id).await;
    assert_eq!(cluster.get("k").await.unwrap(), "1");
    cluster.stop().await;
}

/// The leader is isolated while its group sleeps. The others elect a new leader and write. Then a client
/// reads at the old leader, which does not know that it was deposed. Returns the result of this read.
async fn read_at_deposed_sleeping_leader(keep_lease: bool) -> Result<String, RangeError> {
    let cluster = Cluster::start(3, fast_hibernation()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write(vec![put("k", "old")]).await;
    let leader = wait_until_asleep(&cluster, range.id).await;
    let old = cluster.store(leader).clone();
    cluster.net.isolate(NodeId(leader), true);
    let others: Vec<_> = (1..=3).filter(|node| *node != leader).collect();
    let new_leader = || {
        let led = |n: &&u64| cluster.store(**n).replica(range.id).unwrap().status().is_leader;
        others.iter().find(led).copied()
    };
    wait_until("the others elect no leader", || new_leader().is_some()).await;
    let deadline = Instant::now() + Duration::from_secs(10);
    loop {
        let store = cluster.store(new_leader().unwrap_or(others[0]));
        let request = WriteRequest::new(cluster.write_id(), vec![put("k", "new")]);
        if store.write(range.id, range.epoch.version, request, WAIT).await.is_ok() {
            break;
        }
        assert!(Instant::now() < deadline);
    }
    assert!(
        old.replica(range.id).unwrap().status().is_leader,
        "the old leader already knows that it was deposed"
    );
    assert!(sleeps(&old, range.id), "the old leader woke up");
    old.ctx.faults.set(Fault::LeaseWhileAsleep, u64::from(keep_lease));
    let read = get(&old, &range, "k").await;
    cluster.net.isolate(NodeId(leader), false);
    wait_until("the old leader does not learn that it was deposed", || {
        !old.replica(range.id).unwrap().status().is_leader
    })
    .await;
    drop(old);
    // The old leader is a follower now and sleeps like the others.
    wait_until_asleep(&cluster, range.id).await;
    cluster.stop().await;
    read
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deposed_sleeping_leader_serves_no_stale_read() {
    let read = read_at_deposed_sleeping_leader(false).await;
    assert!(read.is_err(), "stale read: {read:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lease_kept_during_sleep_allows_stale_read() {
    let read = read_at_deposed_sleeping_leader(true).await;
    assert_eq!(read.unwrap(), "old");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_ranges_elect_leaders_and_sleep_after_restart() {
    let mut cluster = Cluster::start(3, fast_hibernation()).await;
    let keys: Vec<String> = (1..300).map(|i| format!("{i:03}")).collect();
    let mut bounds = vec![""];
    bounds.extend(keys.iter().map(String::as_str));
    bounds.push("");
    let spans: Vec<_> = bounds.windows(2).map(|w| (w[0], w[1])).collect();
    let ranges = cluster.seed(&spans).await;
    for range in &ranges {
        wait_until_asleep(&cluster, range.id).await;
    }
    for node in 1..=3 {
        cluster.crash_node(node).await;
    }
    for node in 1..=3 {
        cluster.start_node(node).await;
    }
    for range in &ranges {
        wait_until_asleep(&cluster, range.id).await;
    }
    cluster.stop().await;
}
