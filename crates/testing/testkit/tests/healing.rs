//! What the scheduler does by itself: splits hot ranges, replaces lost replicas, empties nodes.

use crate::common::load::{Load, counted};
use crate::common::{client, eventually, ranges, replicas_are_equal};
use isotherm_client::{
    Client, NodeIntent, NodeState, NodeStatus, OperationKind, OperationState, RangeLocation, Rule,
};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use isotherm_types::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// Limit on one move of a replica.
const MOVE_MAX: Duration = Duration::from_secs(30);

fn find(nodes: &[NodeStatus], id: NodeId) -> &NodeStatus {
    nodes.iter().find(|n| n.id == id).unwrap()
}

/// One node is decommissioned and another is killed while clients write: no write fails, and every range gets
/// three live replicas again.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_decommissioned_and_killed_nodes_are_replaced() {
    let options = ClusterOptions { nodes: 5, ranges: 6, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    let load = Load::increments(&client, 8, 50);
    // The address tells which process has a node id.
    let nodes = client.admin().nodes().await.unwrap();
    let member_of = |id: NodeId| {
        let address = &find(&nodes, id).address;
        let is_there = |m: &isotherm_testkit::Member| {
            cluster.process(*m).spec().listen.to_string() == *address
        };
        cluster.nodes().into_iter().find(is_there).unwrap()
    };
    let all: Vec<NodeId> = nodes.iter().map(|n| n.id).collect();
    let (leaving, dying) = (all[0], all[1]);
    let (leaving_member, dying_member) = (member_of(leaving), member_of(dying));

    client.admin().set_intent(leaving, NodeIntent::Draining).await.unwrap();
    eventually(Duration::from_secs(20), async || {
        let led = ranges(&client).await.iter().filter(|r| r.leader == Some(leaving)).count();
        if led == 0 { Ok(()) } else { Err(format!("{led} ranges are led by {leaving}")) }
    })
    .await;
    client.admin().set_intent(leaving, NodeIntent::Decommissioning).await.unwrap();
    eventually(Duration::from_secs(60), async || {
        let nodes = client.admin().nodes().await.unwrap();
        let state = find(&nodes, leaving).state.clone();
        if state == NodeState::Decommissioned { Ok(()) } else { Err(state.to_string()) }
    })
    .await;
    assert!(ranges(&client).await.iter().all(|r| r.descriptor.replica_on(leaving).is_none()));
    let error = client.admin().set_intent(leaving, NodeIntent::Active).await.unwrap_err();
    assert!(error.message.contains("for good"), "{error}");
    let repeated = client.admin().set_intent(leaving, NodeIntent::Decommissioning).await;
    assert!(repeated.is_ok(), "an order that was carried out is refused: {repeated:?}");

    // Its data directory is refused at every later start.
    cluster.kill(&[leaving_member]).unwrap();
    cluster.start_member(leaving_member).unwrap();
    let process = cluster.process_mut(leaving_member);
    let ended = process.wait_ended(Duration::from_secs(20)).await.unwrap();
    assert_eq!(ended.and_then(|status| status.code()), Some(8));
    let log = isotherm_testkit::tail(process.log(), 5);
    assert!(log.contains("decommissioned"), "{log}");

    // One of the remaining four nodes is killed and not restarted.
    client.admin().set_setting("replica.dead_after", "2s").await.unwrap();
    cluster.kill(&[dying_member]).unwrap();
    eventually(Duration::from_secs(90), async || {
        let ranges = ranges(&client).await;
        let incomplete = ranges.iter().filter(|r| {
            let on_dead = r.descriptor.replica_on(dying).is_some();
            on_dead || r.live_replicas.len() != 3 || r.descriptor.replicas.len() != 3
        });
        let incomplete: Vec<_> = incomplete.map(|r| r.descriptor.id.to_string()).collect();
        if incomplete.is_empty() {
            Ok(())
        } else {
            Err(format!("incomplete: {}", incomplete.join(", ")))
        }
    })
    .await;
    let acknowledged = load.finish().await;
    assert!(acknowledged > 500, "{acknowledged}");
    assert_eq!(counted(&client).await, acknowledged, "increments were lost or applied twice");
    replicas_are_equal(&client).await;
}

/// A hot range is split until all nodes lead parts of it, and `explain` gives the reason. When the load ends,
/// the parts are merged.
#[tokio::test(flavor = "multi_thread")]
async fn hot_range_is_split_over_all_nodes_and_merged_when_cold() {
    let options = ClusterOptions { ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    // Low enough to be reached on a machine that is busy with other tests.
    client.admin().set_setting("split.hot_cores", "0.02").await.unwrap();
    let first = ranges(&client).await[0].descriptor.id;
    let load = Load::increments(&client, 64, 50);
    eventually(Duration::from_secs(60), async || {
        let ranges = ranges(&client).await;
        let leaders: BTreeSet<_> = ranges.iter().filter_map(|r| r.leader).collect();
        if ranges.len() >= 3 && leaders.len() == 3 {
            return Ok(());
        }
        Err(format!("{} ranges, led by {leaders:?}", ranges.len()))
    })
    .await;
    let explained = client.admin().explain(first).await.unwrap();
    let cut =
        explained.decisions.iter().find(|d| d.rule == Some(Rule::Split) && d.action.is_some());
    assert!(cut.is_some_and(|d| d.reason.contains("hot")), "{explained:?}");
    let hot = client.admin().hot(0).await.unwrap();
    assert!(!hot.is_empty() && hot.iter().any(|r| !r.load.keys.is_empty()), "{hot:?}");
    let reached = load.done();
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(load.done() > reached, "no increments during the last 500 ms");
    let acknowledged = load.finish().await;
    assert_eq!(counted(&client).await, acknowledged, "increments were lost or applied twice");

    client.admin().set_setting("merge.after", "3s").await.unwrap();
    eventually(Duration::from_secs(60), async || match ranges(&client).await.len() {
        1 => Ok(()),
        pieces => Err(format!("{pieces} ranges")),
    })
    .await;
    assert_eq!(counted(&client).await, acknowledged, "the merges changed the counters");
    let operations = client.admin().operations().await.unwrap();
    let merges: Vec<_> = operations.iter().filter(|o| o.kind == OperationKind::Merge).collect();
    assert!(
        merges.len() >= 2 && merges.iter().any(|o| o.state == OperationState::Done),
        "{merges:?}"
    );
    client.incr("z/after", 1).await.unwrap();
    replicas_are_equal(&client).await;
}

fn zone(nodes: &[NodeStatus], id: NodeId) -> &str {
    &find(nodes, id).labels["zone"]
}

/// Fails while a range has two replicas in the same zone.
async fn replicas_are_in_three_zones(client: &Client) -> Result<(), String> {
    let nodes = client.admin().nodes().await.unwrap();
    let ranges = ranges(client).await;
    let zones = |r: &RangeLocation| {
        let mut zones: Vec<_> =
            r.descriptor.replicas.iter().map(|on| zone(&nodes, on.node)).collect();
        zones.sort_unstable();
        zones
    };
    let incomplete: Vec<_> = ranges.iter().map(zones).filter(|z| *z != ["a", "b", "c"]).collect();
    if incomplete.is_empty() { Ok(()) } else { Err(format!("{incomplete:?}")) }
}

/// Moves a replica of the first range from zone `b` to the second node of zone `c`.
async fn put_two_replicas_into_one_zone(client: &Client) {
    let nodes = client.admin().nodes().await.unwrap();
    let range = ranges(client).await.swap_remove(0).descriptor;
    let mut replicas = range.replicas.iter().map(|replica| replica.node);
    let from = replicas.find(|&id| zone(&nodes, id) == "b").unwrap();
    let free = nodes.iter().find(|n| range.replica_on(n.id).is_none()).unwrap().id;
    let moved = client.admin().move_range(range.id, from, free, MOVE_MAX).await.unwrap();
    let moved = client.admin().wait_for_operation(moved.id).await.unwrap();
    assert_eq!(moved.state, OperationState::Done, "{moved:?}");
}

/// Moves all but two replicas of one node of zone `c` to the other one.
async fn put_most_replicas_of_a_zone_on_one_node(client: &Client) {
    let nodes = client.admin().nodes().await.unwrap();
    let zone_c: Vec<_> = nodes.iter().filter(|n| zone(&nodes, n.id) == "c").map(|n| n.id).collect();
    let ranges = ranges(client).await.into_iter().map(|r| r.descriptor);
    let on_first = ranges.filter(|r| r.replica_on(zone_c[0]).is_some());
    for range in on_first.skip(2) {
        // Fails if the scheduler has just moved the same range.
        let moved = client.admin().move_range(range.id, zone_c[0], zone_c[1], MOVE_MAX).await;
        if let Ok(moved) = moved {
            client.admin().wait_for_operation(moved.id).await.unwrap();
        }
    }
}

/// Fails until `explain` gives the reasons for the placement.
async fn placement_is_explained(client: &Client) -> Result<(), String> {
    let mut reasons = Vec::new();
    for range in ranges(client).await {
        let explained = client.admin().explain(range.descriptor.id).await.unwrap();
        reasons.extend(explained.decisions.into_iter().map(|d| d.reason));
    }
    let has = |what: &str| reasons.iter().any(|reason| reason.contains(what));
    let is_explained = has("zone a+b+c then") && has("ruled out by labels");
    if is_explained { Ok(()) } else { Err(format!("{reasons:#?}")) }
}

/// The scheduler spreads replicas over zones, does not undo that to even out replica counts, and `explain`
/// gives the reason.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_stay_spread_over_zones_despite_uneven_counts() {
    let mut options = ClusterOptions { nodes: 4, ranges: 8, ..ClusterOptions::default() };
    for (n, zone) in ["a", "b", "c", "c"].into_iter().enumerate() {
        let label = ["--label".into(), format!("zone={zone}").into()];
        options.member_args.insert(isotherm_testkit::Member::Node(n), label.into());
    }
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    // Without splits by load, only moves change the ranges.
    client.admin().set_setting("split.hot_cores", "64").await.unwrap();
    let load = Load::increments(&client, 4, 50);
    // The replicas are spread from the start, and again after a move by hand undid it.
    replicas_are_in_three_zones(&client).await.unwrap();
    put_two_replicas_into_one_zone(&client).await;
    eventually(Duration::from_secs(60), async || replicas_are_in_three_zones(&client).await).await;
    // The nodes of zones a and b have eight replicas each, the two of c about four each. Moves by hand put
    // most of the latter on one node, and the scheduler evens them out.
    put_most_replicas_of_a_zone_on_one_node(&client).await;
    eventually(Duration::from_secs(30), async || {
        let nodes = client.admin().nodes().await.unwrap();
        let mut counts: Vec<_> = nodes.iter().map(|n| n.replicas).collect();
        counts.sort_unstable();
        if counts[0] >= 3 && counts[2..] == [8, 8] { Ok(()) } else { Err(format!("{counts:?}")) }
    })
    .await;
    eventually(Duration::from_secs(20), async || placement_is_explained(&client).await).await;
    // A range that is being moved has a fourth replica for a while.
    eventually(Duration::from_secs(20), async || replicas_are_in_three_zones(&client).await).await;
    let acknowledged = load.finish().await;
    assert_eq!(counted(&client).await, acknowledged, "increments were lost or applied twice");
}
