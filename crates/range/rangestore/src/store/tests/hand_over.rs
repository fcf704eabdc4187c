//! Tests of leadership transfers: aborted ones, and late messages, which must not break a lease.

use crate::context::{RangeError, StoreMethod, StoreTuning};
use crate::testing::{Cluster, put};
use bytes::Bytes;
use isotherm_raft::entry_codec::{decode_message, encode_message};
use isotherm_raft::messages::VoteRequest;
use isotherm_raft::network::{CampaignOrder, Method};
use isotherm_raft::types::{LogId, Vote, VoteResponse};
use isotherm_raft::{FrameHeader, FrameReceiver};
use isotherm_types::{NodeId, RaftTiming, RangeId, ReplicaId};
use std::time::Duration;

const R: RangeId = RangeId(1);
const CAMPAIGN: u32 = StoreMethod::Campaign as u32;

async fn call(
    cluster: &Cluster,
    node: u64,
    from: ReplicaId,
    method: u32,
    payload: Bytes,
) -> Result<Bytes, String> {
    let store = cluster.store(node).clone();
    let to_replica = store.replica(R).unwrap().id;
    let header = FrameHeader { range: R, from_replica: from, to_replica, method };
    store.call(NodeId(1), header, payload).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_serves_again_after_failed_transfer() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let leader = cluster.leader(R).await;
    let target = (1..=3).find(|node| *node != leader).unwrap();
    cluster.net.cut_streams(NodeId(target), true);
    cluster.write(vec![put("k", "2")]).await;
    let (store, replica) = (cluster.store(leader), cluster.store(leader).replica(R).unwrap());
    // The target is behind: the leader waits for it, but the caller times out.
    let transfer = store.admin().transfer_leader(R, NodeId(target));
    assert!(tokio::time::timeout(Duration::from_millis(100), transfer).await.is_err());
    assert!(replica.is_transferring());
    cluster.wait_for("the transfer has ended", || !replica.is_transferring()).await;
    assert!(replica.status().is_leader, "the leader was replaced");
    cluster.write(vec![put("k", "3")]).await;
    assert_eq!(cluster.get("k").await.as_deref(), Some("3"));
    cluster.net.cut_streams(NodeId(target), false);
    drop(replica);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_transfer_ends_with_its_leadership() {
    // A transfer waits for the longest election timeout, which must outlast a change of the leader.
    let timing = RaftTiming { election_max_ms: 4000, ..RaftTiming::FAST };
    let cluster = Cluster::with_timing(3, StoreTuning::default(), timing).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    let all_vote = || cluster.stores().all(|(_, store)| store.replica(R).unwrap().may_lead_now());
    cluster.wait_for("all replicas vote", all_vote).await;
    cluster.net.cut_streams(NodeId(2), true);
    cluster.write(vec![put("k", "1")]).await;
    let replica = cluster.store(1).replica(R).unwrap();
    let depose = async {
        cluster.wait_for("the transfer waits", || replica.is_transferring()).await;
        assert!(replica.instance().unwrap().transfer_leader(ReplicaId(3)).await);
    };
    let (ended, ()) = tokio::join!(cluster.store(1).admin().transfer_leader(R, NodeId(2)), depose);
    assert!(matches!(ended, Err(RangeError::NotLeader { .. })), "{ended:?}");
    assert!(!replica.is_transferring());
    cluster.net.cut_streams(NodeId(2), false);
    drop(replica);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_of_an_earlier_term_leaves_a_regained_leadership_alone() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.lead(R, 1).await;
    let replica = cluster.store(1).replica(R).unwrap();
    let earlier = replica.status().term;
    cluster.lead(R, 2).await;
    cluster.lead(R, 1).await;
    assert!(!replica.hand_over(&replica.instance().unwrap(), earlier, ReplicaId(3)).await);
    assert!(!replica.has_handed_over(replica.status().term));
    cluster.write(vec![put("k", "1")]).await;
    assert_eq!(cluster.leader(R).await, 1);
    drop(replica);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_keeps_the_range_if_the_target_does_not_respond() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let leader = cluster.leader(R).await;
    let replica = cluster.store(leader).replica(R).unwrap();
    // The last one: it is tried first if all of them have the same entries.
    let isolated = (1..=3).rfind(|node| *node != leader).unwrap();
    let follows = || replica.instance().unwrap().is_caught_up(ReplicaId(isolated));
    cluster.wait_for("the target has all entries", follows).await;
    cluster.net.isolate(NodeId(isolated), true);
    // The leader would wait for it, and serve nothing until the next election.
    let transfer = cluster.store(leader).admin().transfer_leader(R, NodeId(isolated));
    let refused = transfer.await.expect_err("the target does not respond");
    assert!(refused.to_string().contains("cannot lead now"), "{refused}");
    assert!(replica.status().is_leader);
    // When the node stops, the other follower takes over.
    assert_eq!(cluster.store(leader).admin().transfer_all_away(Duration::from_secs(5)).await, 0);
    cluster.write(vec![put("k", "2")]).await;
    cluster.net.isolate(NodeId(isolated), false);
    drop(replica);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_keeps_the_range_while_the_target_does_not_vote_yet() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let leader = cluster.leader(R).await;
    let started = (1..=3).find(|node| *node != leader).unwrap();
    cluster.stop_node(started).await;
    cluster.start_node(started).await;
    let replica = cluster.store(started).replica(R).unwrap();
    let withholds = || replica.instance().is_none_or(|instance| instance.withholds_votes());
    assert!(withholds(), "the test needs a target that has just started");
    let transfer = cluster.store(leader).admin().transfer_leader(R, NodeId(started));
    let refused = transfer.await.expect_err("the target cannot lead now");
    assert!(withholds() && refused.to_string().contains("cannot lead now"), "{refused}");
    assert!(!cluster.store(leader).replica(R).unwrap().is_transferring());
    cluster.wait_for("the target votes", || !withholds()).await;
    cluster.lead(R, started).await;
    drop(replica);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_campaign_order_does_not_break_a_lease() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let old = cluster.leader(R).await;
    let old_status = cluster.store(old).replica(R).unwrap().status();
    let new = (1..=3).find(|node| *node != old).unwrap();
    cluster.store(old).admin().transfer_leader(R, NodeId(new)).await.unwrap();
    let leads = || cluster.store(new).replica(R).unwrap().status().is_leader;
    cluster.wait_for("the new leader leads", leads).await;
    cluster.write(vec![put("k", "2")]).await;
    let status = cluster.store(new).replica(R).unwrap().status();
    let follower = (1..=3).find(|node| ![old, new].contains(node)).unwrap();
    let follows = || {
        cluster.store(follower).replica(R).unwrap().status().leader_replica == Some(status.replica)
    };
    cluster.wait_for("the third replica follows the new leader", follows).await;
    // Three orders to campaign: a late one of the former leader; one without a term, as an older version
    // sends it; and one of the current leader, whose lease is valid.
    let order = |term| CampaignOrder { term }.encode();
    let late = call(&cluster, follower, old_status.replica, CAMPAIGN, order(old_status.term)).await;
    assert!(late.unwrap_err().contains("this member follows"));
    let _ = call(&cluster, follower, old_status.replica, CAMPAIGN, Bytes::new()).await;
    let _ = call(&cluster, follower, status.replica, CAMPAIGN, order(status.term)).await;
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(10)).await;
        let now = cluster.store(follower).replica(R).unwrap().status();
        assert_eq!((now.term, now.leader_replica), (status.term, Some(status.replica)));
    }
    assert!(leads());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_gets_the_vote_of_a_node_that_stops_after_its_transfers() {
    let cluster = Cluster::start(2, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let old = cluster.leader(R).await;
    // The vote travels this long after the leader has stepped down, and the isolation would drop it.
    *cluster.net.round_trip.lock() = Duration::from_millis(100);
    assert_eq!(cluster.store(old).admin().transfer_all_away(Duration::from_secs(10)).await, 0);
    cluster.net.isolate(NodeId(old), true);
    assert_ne!(cluster.leader(R).await, old);
    cluster.stop().await;
}

/// All followers have all entries, and the one that was chosen otherwise is lossy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_leaves_the_node_for_an_intact_voter() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    cluster.lead(R, 1).await;
    let replica = cluster.store(1).replica(R).unwrap();
    let others = [ReplicaId(2), ReplicaId(3)];
    let has_all = |id| replica.instance().unwrap().is_caught_up(id);
    cluster.wait_for("both followers have all entries", || others.into_iter().all(has_all)).await;
    replica.count_as_lossy(ReplicaId(3));
    assert_eq!(cluster.store(1).admin().transfer_all_away(Duration::from_secs(10)).await, 0);
    assert_eq!(cluster.leader(R).await, 2);
    drop(replica);
    cluster.stop().await;
}

/// Two leaders of the same term are distinguished by their ids: a candidate with a higher id could win during
/// the lease of the current leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_transfer_candidate_gets_no_vote_during_lease() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "1")]).await;
    let leader = cluster.leader(R).await;
    let status = cluster.store(leader).replica(R).unwrap().status();
    let follower = (1..=3).find(|node| *node != leader).unwrap();
    let applied = || cluster.store(follower).replica(R).unwrap().applied_index();
    cluster.wait_for("the follower has all entries", || applied() == status.applied_index).await;
    let instance = cluster.store(follower).replica(R).unwrap().instance().unwrap();
    let campaign = async |term| {
        let last = LogId::new(Vote::new(status.term, status.replica.get()).leader_id, 1 << 40);
        let request = VoteRequest {
            vote: Vote::new(term, 99),
            last_log_id: Some(last),
            leadership_transfer: true,
        };
        let payload = encode_message(&request).into();
        let vote = call(&cluster, follower, ReplicaId(99), Method::Vote.number(), payload).await;
        decode_message::<VoteResponse>(&vote.unwrap()).unwrap().vote_granted
    };
    assert!(!campaign(status.term).await, "a vote was granted during the lease");
    // With a higher term, as in a transfer that the current leader began, the vote is granted.
    assert!(campaign(status.term + 1).await);
    drop(instance);
    cluster.stop().await;
}
