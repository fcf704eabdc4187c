//! Problems of nodes.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, bootstrapped, member, protection};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::Timestamp;
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_damaged_data_is_down_and_the_status_says_what_to_do() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let (damaged, cluster_id) = (&nodes[1], nodes[1].cluster_id);
    let damage = |node_id| pb::ReportDamageRequest { cluster_id, node_id, what: "x".repeat(9999) };
    assert_eq!(member.service.report_damage(damage(99)).unwrap_err().code(), Code::NotFound);
    let prefix = format!("node n{} (", damaged.node_id);
    let deadline = Instant::now() + Duration::from_secs(10);
    let problem = loop {
        // Repeated, as by a node that is restarted repeatedly.
        member.service.report_damage(damage(damaged.node_id)).unwrap();
        for node in nodes.iter().filter(|node| node.node_id != damaged.node_id) {
            let damaged_ranges = vec![3; 1000];
            member
                .service
                .heartbeat(pb::HeartbeatRequest { seeded: 1, damaged_ranges, ..beat(node) })
                .unwrap();
        }
        let problems = member.service.status().await.unwrap().problems;
        if let Some(problem) = problems.iter().find(|p| p.starts_with(&prefix)) {
            assert!(problems.iter().any(|p| p.contains("cannot read its replicas of ranges r3")));
            break problem.clone();
        }
        assert!(Instant::now() < deadline, "the node counts as alive");
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    assert!(problem.contains("empty data directory") && problem.len() < 800, "{problem}");
    for node in &nodes {
        member.service.heartbeat(pb::HeartbeatRequest { seeded: 1, ..beat(node) }).unwrap();
    }
    let problems = member.service.status().await.unwrap().problems;
    assert!(
        !problems.iter().any(|p| p.contains("damage") || p.contains("cannot read")),
        "{problems:?}"
    );
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_heartbeats_is_down_and_its_ranges_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    for _ in 0..8 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        for node in &nodes[..2] {
            member.service.heartbeat(pb::HeartbeatRequest { seeded: 1, ..beat(node) }).unwrap();
        }
    }
    let status = member.service.status().await.unwrap();
    assert_eq!((status.ranges_unavailable, status.ranges_under_replicated), (0, 6));
    assert!(status.problems[0].contains("is down"), "{:?}", status.problems);
    assert!(status.problems[1].contains("6 of 6 ranges are under-replicated"));
    assert!(status.problems[0].contains("`isotherm node decommission n3`"));
    assert!(status.problems[1].contains("`isotherm range explain r1`"));
    assert_eq!(member.service.list_nodes().unwrap().nodes[2].state, "down");
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_gets_no_replicas_because_its_disk_is_full_is_a_problem() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    for (node, disk_free_bytes) in nodes.iter().zip([40, 60, 1000]) {
        let request = pb::HeartbeatRequest { seeded: 1, ..beat(node) };
        let disk = pb::HeartbeatRequest { disk_total_bytes: 1000, disk_free_bytes, ..request };
        member.service.heartbeat(disk).unwrap();
    }
    let problems = member.service.status().await.unwrap().problems;
    let full: Vec<_> = problems.iter().filter(|p| p.contains("no more replicas")).collect();
    let begins = "node n1 gets no more replicas: 96 % of its disk are used; free space";
    assert!(full.len() == 1 && full[0].starts_with(begins), "{full:?}");
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protected_timestamp_is_a_problem_after_a_day() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let now = member.parts.oracle.timestamps(1).await.unwrap();
    for (hours, is_problem) in [(23, false), (26, true)] {
        let at = now.minus_ms(hours * 60 * 60 * 1000);
        member.service.set_setting(protection(at, Timestamp::MAX)).await.unwrap();
        let problems = member.service.status().await.unwrap().problems;
        let found = problems.iter().find(|problem| problem.contains("the backup /b"));
        assert_eq!(found.is_some(), is_problem, "{problems:?}");
        let what_to_do = "`isotherm config set protected.backup-1 \"\"`";
        assert!(found.is_none_or(|problem| problem.contains(what_to_do)), "{found:?}");
    }
    member.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stuck_job_is_a_warning_and_a_problem_once_it_blocks_all_others() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let nodes = bootstrapped(&member).await;
    let named = format!(
        r#"class queries for "ada" has held a thread of node n{} for 12 s"#,
        nodes[0].node_id
    );
    for (blocks_all, expected) in
        [(Some(false), [true, false]), (Some(true), [false, true]), (None, [false, false])]
    {
        let stuck_job = blocks_all.map(|blocks_all| pb::StuckJob {
            class: "queries".to_owned(),
            user: "ada".to_owned(),
            seconds: 12,
            blocks_all,
        });
        let request = pb::HeartbeatRequest { seeded: 1, stuck_job, ..beat(&nodes[0]) };
        member.service.heartbeat(request).unwrap();
        let status = member.service.status().await.unwrap();
        let lists = [&status.warnings, &status.problems];
        let found = lists.map(|all| all.iter().any(|line| line.contains(&named)));
        assert_eq!(found, expected, "{lists:?}");
    }
    member.close().await;
}
