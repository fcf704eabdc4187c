//! Protected history on disks that fill up.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, leader_report, member};
use super::test_member::{TestMember, eventually};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::{ClusterVersion, HistoryProtection, Timestamp};
use std::time::Duration;

const MINUTE_MS: u64 = 60_000;

async fn set(member: &TestMember, name: &str, value: String) {
    let request = pb::SetSettingRequest { name: name.into(), value, ..Default::default() };
    member.service.set_setting(request).await.unwrap();
}

async fn assert_warns(member: &TestMember, text: &str, setting: &str) {
    let warnings = member.service.status().await.unwrap().warnings;
    let remedy = format!("`isotherm config set {setting} \"\"`");
    assert!(warnings.iter().any(|one| one.contains(text) && one.contains(&remedy)), "{warnings:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_and_then_all_old_protections_give_way_before_a_disk_is_full() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    let (supports_version, mut nodes) = (ClusterVersion::newest().to_wire(), Vec::new());
    for number in 1..=3 {
        let address = format!("node:{number}");
        let request = pb::RegisterNodeRequest { address, supports_version, ..Default::default() };
        nodes.push(member.service.register_node(request).await.unwrap());
    }
    let beat = |node| pb::HeartbeatRequest { supports_version, ..beat(node) };
    let seed_number = |node| member.service.heartbeat(beat(node)).unwrap().seed_number;
    eventually("the bootstrap", || nodes.iter().map(seed_number).min() == Some(1)).await;
    let now = member.parts.oracle.timestamps(1).await.unwrap();
    let [stopped, backup, read] = [30, 20, 10].map(|minutes| now.minus_ms(minutes * MINUTE_MS));
    let healthy = now.minus_ms(10_000);
    for (name, at, owner) in [
        ("protected.follow-1", stopped, "the follower of /stopped"),
        ("protected.backup-1", backup, "the backup /b"),
        ("protected.follow-2", healthy, "the follower of /healthy"),
    ] {
        let protection = HistoryProtection { at, until: Timestamp::MAX, owner: owner.into() };
        set(&member, name, protection.to_string()).await;
    }
    set(&member, "history.retention", "1s".into()).await;
    member.parts.safe_point.set_lifetime(Duration::from_secs(60));
    let hold = |id| member.service.hold_snapshot(pb::HoldSnapshotRequest { id, at: read.get() });
    let held = hold(0).await.unwrap();

    let range = member.state().ranges().iter().next().unwrap().clone();
    // Reports a disk of 100 MiB until the safe point is at `expected`, and for some more rounds of the leader.
    let settles_at = async |expected: Timestamp, free_mib: u64, history_mib: u64| {
        let report = || {
            let led =
                pb::RangeReport { history_bytes: history_mib << 20, ..leader_report(&range, 1) };
            let heartbeat = pb::HeartbeatRequest {
                seeded: 1,
                disk_total_bytes: 100 << 20,
                disk_free_bytes: free_mib << 20,
                reports: vec![led],
                ..beat(&nodes[0])
            };
            Timestamp(member.service.heartbeat(heartbeat).unwrap().safe_point)
        };
        eventually("the safe point rises", || report() >= expected).await;
        tokio::time::sleep(Duration::from_millis(700)).await;
        assert_eq!(report(), expected, "{free_mib} MiB free, {history_mib} MiB of history");
    };
    settles_at(stopped, 30, 60).await;
    settles_at(stopped, 20, 10).await;
    settles_at(stopped, 8, 0).await;
    assert_warns(&member, "/stopped is stopped or behind", "protected.follow-1").await;

    settles_at(backup, 20, 30).await;
    assert_warns(&member, "/stopped probably has a gap", "protected.follow-1").await;
    settles_at(backup, 8, 1).await;
    assert_warns(&member, "kept for the backup /b", "protected.backup-1").await;

    settles_at(healthy, 8, 30).await;
    assert_eq!(hold(held.id).await.unwrap_err().code(), Code::SnapshotTooOld);
    let is_given_up = || !member.state().protections().contains_key("protected.backup-1");
    eventually("the backup is given up", is_given_up).await;
    assert_eq!(member.service.status().await.unwrap().warnings.len(), 1);
    member.close().await;
}
