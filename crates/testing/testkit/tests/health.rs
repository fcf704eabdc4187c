//! What `status`, the metrics and `can-stop` say about a cluster that is not whole.

use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::script::CommandOutput;
use crate::common::{channel, client, eventually, metric};
use isotherm_proto::v1::GetRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::Member::{self, Meta, Node};
use isotherm_types::NodeId;
use std::time::Duration;

async fn assert_gauge(operator: &Operated, name: &str, expected: f64) {
    eventually(PATIENCE, async || {
        let value = metric(operator.cluster.process(Meta(0)).http(), name).await;
        if value == expected { Ok(()) } else { Err(format!("{name} is {value}")) }
    })
    .await;
}

fn ask_process(operator: &Operated, member: Member, flags: &str) -> CommandOutput {
    let address = operator.cluster.process(member).http();
    operator.run(format!("healthcheck {address} --can-stop {flags}").trim())
}

#[track_caller]
fn assert_must_not_stop(operator: &Operated, node: Member, why: &str) {
    let by_command = operator.run(&format!("node can-stop {}", operator.id(node)));
    assert_eq!(by_command.json()["can_stop"], false);
    for answer in [by_command, ask_process(operator, node, "")] {
        assert!(answer.code == 6 && answer.err.contains(why), "{answer:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ranges_whose_leader_has_no_quorum_are_unavailable() {
    let mut operator = Operated::start(with_members(1)).await;
    // Both hand their leaderships to the last node.
    operator.stop(Node(0)).await;
    operator.stop(Node(1)).await;
    let is_down = |node: &&serde_json::Value| node["state"] == "down";
    let status = operator
        .status_when(|s| s["nodes"].as_array().unwrap().iter().filter(is_down).count() == 2);
    assert_eq!(status["ranges"]["unavailable"], 2, "{status}");
    assert_gauge(&operator, "isotherm_meta_unavailable_ranges", 2.0).await;

    // The node answers before the deadline, which would cancel the call without details.
    let address = operator.cluster.process(Node(2)).spec().listen;
    let mut request = tonic::Request::new(GetRequest { key: "k".into(), ..Default::default() });
    request.set_timeout(Duration::from_secs(4));
    let refusal = KvClient::new(channel(address).await.unwrap()).get(request).await.unwrap_err();
    assert!(!refusal.details().is_empty(), "{refusal:?}");
    assert_eq!(refusal.code(), tonic::Code::DeadlineExceeded, "{refusal:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_may_stop_while_a_replica_needs_a_snapshot() {
    let mut options = with_members(1);
    let flags =
        "--log-retain-bytes 100000 --snapshot-bytes-per-second 100000 --flush-interval 200ms";
    options.member_args =
        (0..3).map(|n| (Node(n), flags.split(' ').map(Into::into).collect())).collect();
    let mut operator = Operated::start(options).await;
    operator.ok("config set scheduler.enabled false");
    operator.stop(Node(2)).await;
    let (client, mut random) = (client(&operator.cluster), fastrand::Rng::with_seed(1));
    for n in 0..40 {
        let value: Vec<u8> = std::iter::repeat_with(|| random.u8(..)).take(50_000).collect();
        client.put(format!("~{n}"), value).await.unwrap();
        // Spread over many flushes, each of which purges the log.
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    operator.launch(&[Node(2)]);
    let status = operator.status_when(|status| status["ranges"]["under_replicated"] == 0);
    assert_eq!(status["healthy"], false, "{status}");
    assert_eq!(status["tolerated_failures"]["nodes"], 0, "{status}");
    assert_gauge(&operator, "isotherm_meta_catching_up_replicas", 1.0).await;
    assert_must_not_stop(&operator, Node(1), "is catching up");
    operator.ok(&format!("node can-stop {} --no-reserve", operator.id(Node(2))));

    operator.ok(&format!("node can-stop {} --wait --timeout 90s", operator.id(Node(1))));
    operator.status_when(|s| s["healthy"] == true && s["tolerated_failures"]["nodes"] == 1);
    operator.stop(Node(1)).await;
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_may_stop_right_after_another_one_was_emptied() {
    let mut operator = Operated::start(with_members(1)).await;
    assert_eq!(ask_process(&operator, Node(1), "--wait --timeout 30s").code, 0);
    assert_eq!(operator.run("node can-stop 99").code, 4);
    let wrong_port = operator.run(&format!("healthcheck {} --can-stop", operator.script.meta));
    assert_eq!(wrong_port.code, 3, "{wrong_port:?}");
    operator.lose_disks(&[Node(0)]);
    operator.launch(&[Node(0)]);
    let status = operator.status_when(|status| status["nodes"][3].is_object());
    assert_eq!(status["healthy"], false, "{status}");
    assert_must_not_stop(&operator, Node(1), "is down");
    assert_eq!(ask_process(&operator, Node(1), "--wait --timeout 4s").code, 6);
}

/// Asks all `processes` at once, and returns the only one that may stop.
fn only_one_may_stop(operator: &Operated, processes: [Member; 3]) -> Member {
    let script = &operator.script;
    let answers = std::thread::scope(|scope| {
        let asking = processes.map(|process| {
            let address = operator.cluster.process(process).http();
            let command = format!("healthcheck {address} --can-stop --wait --timeout 4s");
            scope.spawn(move || script.run(&command.split(' ').collect::<Vec<_>>()))
        });
        asking.map(|thread| thread.join().unwrap())
    });
    assert_eq!(answers.iter().filter(|answer| answer.code == 0).count(), 1, "{answers:?}");
    processes[answers.iter().position(|answer| answer.code == 0).unwrap()]
}

#[tokio::test(flavor = "multi_thread")]
async fn of_processes_that_ask_at_once_only_a_minority_may_stop() {
    let mut operator = Operated::start(with_members(3)).await;
    operator.eventually_ok("status");
    // A mere question reserves nothing, but respects the reservations of others.
    let asking = client(&operator.cluster);
    let obstacle = |id: u64| {
        let asking = asking.clone();
        async move { asking.admin().stop_obstacle(NodeId(id)).await.unwrap() }
    };
    for id in [1, 2] {
        let why = obstacle(id).await.unwrap_or_default();
        assert!(!why.contains("was told"), "{why}");
    }
    only_one_may_stop(&operator, [0, 1, 2].map(Meta));
    let node = only_one_may_stop(&operator, [0, 1, 2].map(Node));
    let leader = operator.ok("status").json()["meta"]["leader"].as_u64().unwrap();
    // The node may ask again, and the next leader knows of that yes.
    operator.eventually_ok(&format!("node can-stop {}", operator.id(node)));
    let other = operator.id(if node == Node(0) { Node(1) } else { Node(0) });
    assert!(obstacle(other).await.is_some());
    operator.stop(Meta(leader as usize - 1)).await;
    operator.until(&format!("node can-stop {other}"), |answer| {
        answer.err.contains("was told that it may stop")
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_responds_without_voting_is_a_problem() {
    let mut operator = Operated::start(with_members(3)).await;
    // With a wrong address for another member it waits for its readmission for ever.
    operator.lose_disks(&[Meta(2)]);
    let (join, addresses) =
        (operator.set_flag(Meta(2), "--join", None).unwrap(), operator.cluster.meta_addresses());
    operator.set_flag(Meta(2), "--join", Some(&join.replace(&addresses[1], &addresses[0])));
    operator.launch(&[Meta(2)]);
    let status =
        operator.status_when(|status| status["problems"].to_string().contains("do not vote: 3"));
    assert_eq!(status["meta"]["members"][2]["votes"], false);
    assert_eq!(status["tolerated_failures"]["meta_members"], 0);
    let answer = ask_process(&operator, Meta(0), "");
    assert!(answer.code == 6 && answer.err.contains("member 3 is down"), "{answer:?}");

    operator.kill(&[Meta(2)]);
    operator.set_flag(Meta(2), "--join", Some(&join));
    operator.launch(&[Meta(2)]);
    assert_eq!(ask_process(&operator, Meta(0), "--wait --timeout 30s").code, 0);
    operator.stop(Meta(0)).await;
    operator.assert_serves();
}
