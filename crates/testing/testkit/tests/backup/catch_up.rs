//! What a follower has to read after it was stopped, after a split, and at a new leader.

use super::follow::PATIENCE;
use crate::common::operated::Operated;
use crate::common::{client, eventually, ranges};
use isotherm_backup::Place;
use isotherm_testkit::{ClusterOptions, http};
use std::process::Stdio;
use std::time::Duration;

/// The pages of changes that all nodes have found by scans.
async fn scanned_pages(operator: &Operated) -> u64 {
    let mut pages = 0;
    for node in operator.cluster.nodes() {
        let address = operator.cluster.process(node).http();
        let (_, all) = http::get(address, "/metrics", PATIENCE).await.unwrap();
        let own =
            all.lines().find(|line| line.starts_with("isotherm_watch_reads_total{source=\"scan\""));
        pages += own.map_or(0, |line| line.rsplit(' ').next().unwrap().parse().unwrap());
    }
    pages
}

/// Stops a follower for `pause`, during which the range is split, and its parts get other leaders.
async fn assert_catches_up_without_a_scan(pause: Duration) {
    let operator = Operated::start(ClusterOptions { ranges: 1, ..ClusterOptions::default() }).await;
    let (client, place) = (client(&operator.cluster), operator.path("b").display().to_string());
    operator.ok("config set scheduler.enabled false");
    let follow = operator.script.command(&["backup", "follow", &place, "--interval", "200ms"]);
    let mut follower = tokio::process::Command::from(follow)
        .stdout(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    for _ in 0..3 {
        let written = client.put("a", "1").await.unwrap();
        eventually(PATIENCE, async || {
            let newest = Place::parse(&place).unwrap().segments().and_then(|all| all.newest());
            let end = newest.map_err(|e| e.to_string())?.map_or(0, |segment| segment.until);
            (end >= written.get()).then_some(()).ok_or_else(|| format!("at {end}"))
        })
        .await;
    }
    follower.kill().await.unwrap();
    let before = scanned_pages(&operator).await;

    client.put("z", "before the split").await.unwrap();
    tokio::time::sleep(pause).await;
    client.put("b", "after the pause").await.unwrap();
    client.admin().split("m").await.unwrap();
    eventually(PATIENCE, async || {
        let all = ranges(&client).await;
        for range in &all {
            let mut voters = range.descriptor.voters().map(|voter| voter.node);
            let other = voters.find(|node| Some(*node) != range.leader).unwrap();
            client
                .admin()
                .transfer_leader(range.descriptor.id, other)
                .await
                .map_err(|e| e.to_string())?;
        }
        (all.len() == 2).then_some(()).ok_or_else(String::new)
    })
    .await;
    client.put("y", "at the new leader").await.unwrap();
    operator.ok(&format!("backup follow {place} --once"));
    assert_eq!(scanned_pages(&operator).await, before);

    let digest = super::digest(&operator.script, None).1;
    let restored = operator.ok(&format!("restore {place} --latest --into copy/")).json();
    assert_eq!(super::text(&restored["digest"]), digest);
}

#[tokio::test(flavor = "multi_thread")]
async fn split_and_new_leaders_cost_a_follower_no_scan() {
    assert_catches_up_without_a_scan(Duration::ZERO).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_of_over_half_a_minute_costs_a_follower_no_scan() {
    assert_catches_up_without_a_scan(Duration::from_secs(35)).await;
}
