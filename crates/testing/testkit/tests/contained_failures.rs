//! Transactions that meet a failed or full range leave the other ranges alone.

use crate::common::operated::{Operated, PATIENCE, with_members, with_redis};
use crate::common::{client, eventually, metric, ranges};
use futures::future::join_all;
use isotherm_client::{Action, Client, ClientOptions, ErrorKind, RequestId, TransactOptions};
use isotherm_testkit::redis::Reply;
use isotherm_testkit::{ClusterOptions, Member, faults_binary};
use isotherm_types::Fault;
use std::collections::BTreeMap;
use std::time::Duration;

/// In the first of two ranges.
const PRIMARY: &str = "0home";
/// In the second one.
const OTHER: &str = "~other";

/// The nodes with a replica of each range, the leader first.
async fn placement(operator: &Operated) -> [Vec<Member>; 2] {
    operator.ok("config set scheduler.enabled false");
    for key in [PRIMARY, OTHER] {
        operator.eventually_ok(&format!("put {key} 0"));
    }
    operator
        .until("range list", |output| output.code == 0 && !output.out.contains("\"leader\":null"));
    let ranges = ranges(&client(&operator.cluster)).await;
    [&ranges[0], &ranges[1]].map(|range| {
        let mut nodes = operator.cluster.nodes();
        nodes.retain(|node| range.descriptor.voters().any(|r| r.node.get() == operator.id(*node)));
        nodes.sort_by_key(|node| range.leader.map(|id| id.get()) != Some(operator.id(*node)));
        nodes
    })
}

/// Takes the quorum of the first range, but not its leader, and then tries a transfer with that primary range.
async fn transfer_without_quorum(options: ClusterOptions) -> Operated {
    let mut operator = Operated::start_empty(ClusterOptions { nodes: 4, ..options }).await;
    let [mut primary, other] = placement(&operator).await;
    // The second range loses only one of the two nodes that it shares with the first.
    primary.sort_by_key(|node| !other.contains(node));
    assert!(!other.contains(&primary[2]), "{primary:?}, {other:?}");
    let (id, leader) = (operator.ok("range list").json()[0]["id"].clone(), operator.id(primary[0]));
    operator.eventually_ok(&format!("range transfer-leader {id} --to {leader}"));
    operator.until("range list", |output| output.code == 0 && output.json()[0]["leader"] == leader);
    operator.kill(&primary[1..]);
    operator.status_when(|status| {
        status["problems"].to_string().contains("1 of 2 ranges are unavailable")
    });
    operator.eventually_ok(&format!("put {OTHER} 0"));

    let (meta, timeout) = (operator.cluster.meta_addresses(), Duration::from_secs(3));
    let client =
        Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() }).unwrap();
    client.transact(vec![Action::add(PRIMARY, -1), Action::add(OTHER, 1)]).await.unwrap_err();
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_without_a_quorum_blocks_no_key_of_a_healthy_range() {
    let operator = transfer_without_quorum(with_members(1)).await;
    assert_eq!(operator.ok(&format!("get {OTHER} -o json")).json()["value"], "0");
    assert_eq!(operator.ok("aggregate --prefix ~ --fn sum").json()["sum"], 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn total_and_status_say_why_a_key_is_blocked_whose_primary_has_no_quorum() {
    let env = BTreeMap::from([(Fault::IntentsNeedPrimary.variable().to_owned(), "1".to_owned())]);
    let binary = Some(faults_binary().unwrap());
    let operator = transfer_without_quorum(ClusterOptions { env, binary, ..with_members(1) }).await;
    let total = operator.run("aggregate --prefix ~ --fn sum --timeout 5s").err;
    let status =
        operator.status_when(|status| status["problems"].to_string().contains("blocked key"));
    let problems = status["problems"].to_string();
    let are_right = [
        total.contains("held by an unfinished transaction"),
        problems.contains("which has no quorum; start its nodes"),
    ];
    assert_eq!(are_right, [true; 2], "{total}, {problems}");
}

#[tokio::test(flavor = "multi_thread")]
async fn payment_that_is_retried_after_the_recovery_of_its_primary_is_not_made_again() {
    let options = ClusterOptions { nodes: 2, replicas: 1, ..with_members(1) };
    let mut operator = Operated::start_empty(options).await;
    let [primary, other] = placement(&operator).await;
    assert_ne!(primary, other);
    let client = client(&operator.cluster);
    let request = RequestId { id: [7; 16], since: Some(client.timestamp().await.unwrap()) };
    let payment = || vec![Action::add(PRIMARY, -100), Action::add(OTHER, 100)];
    let pay = || client.transact_with(payment(), TransactOptions::default().with_request(request));
    pay().await.unwrap();

    operator.kill(&primary);
    for verb in ["plan", "apply --yes --allow-empty"] {
        operator
            .ok(&format!("recover {verb} {} --timeout 30s", operator.path("plan.json").display()));
    }
    // A new write of a client that was connected before is not taken for a retry.
    client.put(PRIMARY, "0").await.unwrap();
    assert_eq!(pay().await.unwrap_err().kind, ErrorKind::Expired);
    assert_eq!(operator.ok(&format!("get {OTHER} -o json")).json()["value"], "100");
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelines_without_shared_keys_do_not_wait_for_each_others_room() {
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("config set scheduler.enabled false");
    for key in ["b", "c", "d"] {
        operator.eventually_ok(&format!("range split redis/0/{key}"));
    }
    let (cluster, node) = (&operator.cluster, Member::Node(0));
    eventually(PATIENCE, || async move {
        let reply = cluster.redis(node).await.run("MSET a 1 b 1 c 1 d 1").await;
        if reply == Reply::ok() { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    let pipelines = (0..12).map(|client| async move {
        let mut redis = cluster.redis(node).await;
        let line = |n: usize| {
            format!("APPEND {}:{client}:{n} x\n", ["a", "b", "c", "d"][(client + n) % 4])
        };
        for length in 1..=3 {
            redis.write((0..400).map(line).collect::<String>().as_bytes()).await.unwrap();
            for _ in 0..400 {
                assert_eq!(redis.read().await.unwrap(), Reply::Integer(length));
            }
        }
    });
    join_all(pipelines).await;
    let refused =
        metric(cluster.process(node).http(), "isotherm_transaction_waits_failed_total").await;
    assert_eq!(refused, 0.0);
}
