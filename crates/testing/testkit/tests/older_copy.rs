//! The meta service starts from an older copy of its directories.

use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::{channel, client, eventually, ranges};
use isotherm_proto::internal::merge_service_client::MergeServiceClient;
use isotherm_proto::internal::replica_service_client::ReplicaServiceClient;
use isotherm_proto::internal::{AddLearnerRequest, FreezeRequest};
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::{Meta, Node};
use isotherm_types::NodeId;

const FOUND: &str = "started from an older copy";

fn range_ids(operator: &Operated) -> Vec<u64> {
    let ranges = operator.ok("range list").json();
    ranges.as_array().unwrap().iter().map(|range| range["id"].as_u64().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn range_ids_are_not_issued_again_by_an_older_copy() {
    let mut operator = Operated::start(with_members(3)).await;
    operator.copy_meta();
    for key in ["x", "v", "t"] {
        operator.ok(&format!("range split {key}"));
    }
    operator.status_when(|status| status["ranges"]["total"] == 5);
    let used = range_ids(&operator);
    let is_found = |operator: &Operated| (0..3).any(|n| operator.log(Meta(n)).contains(FOUND));
    assert!(!is_found(&operator), "a restart is no older copy");
    operator.start_meta_from_copy();
    for key in ["p", "k", "f", "c"] {
        operator.ok(&format!("range split {key} --timeout 20s"));
    }
    operator.status_when(|status| status["ranges"]["total"] == used.len() + 4);
    let mut new = range_ids(&operator);
    new.retain(|id| !used.contains(id));
    assert!(new.len() == 4 && new.iter().min() > used.iter().max(), "{new:?} after {used:?}");
    let nodes = operator.cluster.nodes();
    operator.kill(&nodes);
    operator.launch(&nodes);
    operator.assert_serves();
    assert!(is_found(&operator));
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_an_older_copy_lacks_are_adopted_and_keep_their_ids() {
    let options = ClusterOptions { nodes: 5, ranges: 1, ..ClusterOptions::default() };
    let mut operator = Operated::start(options).await;
    operator.ok("config set scheduler.enabled false");
    let range = ranges(&client(&operator.cluster)).await.remove(0).descriptor;
    let has_replica = |node: &_| range.replica_on(NodeId(operator.id(*node))).is_some();
    let (hosts, spare): (Vec<_>, Vec<_>) =
        operator.cluster.nodes().into_iter().partition(has_replica);
    operator.copy_meta();
    // Two nodes join, one gets a replica, and one of the first nodes restarts.
    operator.lose_disks(&spare);
    operator.kill(&hosts[..1]);
    operator.cluster.start_all().unwrap();
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    let joined = [operator.id(spare[0]), operator.id(spare[1])];
    operator.ok(&format!(
        "range move {} --from {} --to {} --wait",
        range.id,
        operator.id(hosts[1]),
        joined[0]
    ));

    operator.lose_disks(&hosts[1..2]);
    operator.kill(&spare[1..]);
    operator.start_meta_from_copy();
    operator.cluster.start_all().unwrap();
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    assert!(joined.iter().all(|id| *id < operator.id(hosts[1])));
    for id in joined {
        operator.until(&format!("node show {id}"), |node| {
            node.code == 0 && node.json()["state"] == "up"
        });
    }
    operator.assert_serves();
    assert_eq!(operator.cluster.ended().unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_are_not_issued_again_by_an_older_copy_with_an_older_clock() {
    let options = ClusterOptions { nodes: 1, fake_clocks: true, ..with_members(1) };
    let mut operator = Operated::start(options).await;
    operator.copy_meta();
    // An hour passes.
    operator.kill(&[Meta(0)]);
    operator.cluster.clock_mut(Meta(0)).jump(3600).unwrap();
    operator.launch(&[Meta(0)]);
    operator.eventually_ok("status");
    operator.ok("put A later");
    let issued = client(&operator.cluster).timestamp().await.unwrap();
    // Takes a heartbeat, so that the node has the marks of that hour.
    operator.run(&format!("node can-stop {}", operator.id(Node(0))));
    operator.stop(Node(0)).await;

    operator.kill(&[Meta(0)]);
    operator.cluster.clock_mut(Meta(0)).heal().unwrap();
    operator.start_meta_from_copy();
    operator.launch(&[Node(0)]);
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    assert!(client(&operator.cluster).timestamp().await.unwrap() > issued);
    assert!(operator.ok("scan --prefix A").out.contains("later"));
    operator.assert_serves();
}

/// The test takes the part of the lost leader, and so needs the rights of a process.
#[tokio::test(flavor = "multi_thread")]
async fn merge_and_move_that_the_state_lacks_are_undone() {
    let options = ClusterOptions { nodes: 4, ranges: 1, certs: None, ..ClusterOptions::default() };
    let operator = Operated::start(options).await;
    for line in ["config set scheduler.enabled false", "range split h", "range split p"] {
        operator.ok(line);
    }
    operator.status_when(|status| status["ranges"]["total"] == 3 && status["healthy"] == true);
    operator.assert_serves();
    let client = client(&operator.cluster);
    let [left, right, other] =
        <[_; 3]>::try_from(ranges(&client).await).unwrap().map(|r| r.descriptor);
    let freeze = FreezeRequest {
        range_id: right.id.get(),
        epoch: Some(right.epoch.into()),
        into: left.id.get(),
        into_epoch: Some(left.epoch.into()),
    };
    let learner = AddLearnerRequest {
        range_id: other.id.get(),
        epoch: Some(other.epoch.into()),
        node: (1..=4).find(|id| other.replica_on(NodeId(*id)).is_none()).unwrap(),
        replica_id: other.next_replica_id.get(),
    };
    let (mut is_frozen, mut is_added) = (false, false);
    for node in operator.cluster.nodes() {
        let channel = channel(operator.cluster.process(node).spec().listen).await.unwrap();
        is_frozen |= MergeServiceClient::new(channel.clone())
            .freeze(freeze)
            .await
            .unwrap()
            .into_inner()
            .error
            .is_none();
        is_added |= ReplicaServiceClient::new(channel)
            .add_learner(learner)
            .await
            .unwrap()
            .into_inner()
            .error
            .is_none();
    }
    assert!(is_frozen && is_added);
    operator.assert_serves();
    eventually(PATIENCE, async || {
        let now = client.admin().range(other.id).await.unwrap().descriptor;
        if now.epoch != other.epoch && now.is_stable() { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
}
