//! Settings, and the history that they keep.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, member, protection, register};
use super::test_member::eventually;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_types::Timestamp;
use std::time::Duration;

fn protect(id: u64, at: u64) -> pb::HoldSnapshotRequest {
    pb::HoldSnapshotRequest { id, at }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_change_and_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    let set = |value: &str| pb::SetSettingRequest {
        name: "read.confirm".into(),
        value: value.into(),
        ..Default::default()
    };
    first.service.set_setting(set("lease")).await.unwrap();
    assert_eq!(first.service.set_setting(set("no")).await.unwrap_err().code(), Code::Invalid);
    let registered = register(&first, 0, "node:1").await;
    first.close().await;
    let second = member(dir.path()).await;
    let settings = second.service.get_settings(Default::default()).unwrap().settings;
    assert!(settings.iter().any(|s| s.name == "read.confirm" && s.value == "lease"));
    let again = register(&second, registered.node_id, "node:1").await;
    assert_eq!(again.cluster_id, registered.cluster_id);
    assert!(again.incarnation > registered.incarnation && again.ts > registered.ts);
    second.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn safe_point_follows_time_but_not_above_a_protected_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    let set = pb::SetSettingRequest {
        name: "history.retention".into(),
        value: "1s".into(),
        ..Default::default()
    };
    first.service.set_setting(set).await.unwrap();
    let node = register(&first, 0, "node:1").await;
    let safe_point = || first.service.heartbeat(beat(&node)).unwrap().safe_point;
    let read_at = first.parts.oracle.timestamps(1).await.unwrap().get();
    // A new leader does not know all readers yet.
    tokio::time::sleep(Duration::from_millis(1500)).await;
    assert_eq!(safe_point(), 0);
    let lifetime = Duration::from_millis(1500);
    first.parts.safe_point.set_lifetime(lifetime);
    let registered = first.service.hold_snapshot(protect(0, read_at)).await.unwrap();
    assert_eq!(registered.lifetime_ms, 1500);
    eventually("the safe point is raised to the read", || safe_point() == read_at).await;
    for _ in 0..4 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        first.service.hold_snapshot(protect(registered.id, read_at)).await.unwrap();
        assert_eq!(safe_point(), read_at, "the registration was renewed");
    }
    eventually("the registration expires", || safe_point() > read_at).await;
    let refused = first.service.hold_snapshot(protect(registered.id, read_at)).await.unwrap_err();
    assert_eq!(refused.code(), Code::SnapshotTooOld);
    assert!(refused.0.safe_point > read_at);
    let now = first.parts.oracle.timestamps(1).await.unwrap();
    assert!(safe_point() <= now.minus_ms(1000).get(), "the retention is kept");
    let before = first.state().safe_point();
    first.close().await;
    let second = member(dir.path()).await;
    assert!(second.state().safe_point() >= before, "the safe point never falls");
    let refused = second.service.hold_snapshot(protect(registered.id, read_at)).await.unwrap_err();
    assert_eq!(refused.code(), Code::SnapshotTooOld);
    second.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn safe_point_does_not_pass_a_timestamp_of_a_setting_until_that_expires() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    let set = pb::SetSettingRequest {
        name: "history.retention".into(),
        value: "1s".into(),
        ..Default::default()
    };
    first.service.set_setting(set).await.unwrap();
    let at = first.parts.oracle.timestamps(1).await.unwrap();
    let request = || protection(at, Timestamp::MAX);
    // A registration protects the timestamp only while the setting is proposed.
    let lifetime = Duration::from_millis(500);
    first.parts.safe_point.set_lifetime(lifetime);
    first.service.set_setting(request()).await.unwrap();
    eventually("the safe point is raised to the timestamp", || first.state().safe_point() == at)
        .await;
    tokio::time::sleep(4 * lifetime).await;
    assert_eq!(first.state().safe_point(), at);
    first.close().await;

    let second = member(dir.path()).await;
    second.parts.safe_point.set_lifetime(lifetime);
    tokio::time::sleep(4 * lifetime).await;
    assert_eq!(second.state().safe_point(), at, "another leader observes it, too");
    second.service.set_setting(protection(at, at)).await.unwrap();
    eventually("the protection expires", || second.state().safe_point() > at).await;
    assert!(!second.state().protections().contains_key("protected.backup-1"));
    let refused = second.service.set_setting(request()).await.unwrap_err();
    assert_eq!(refused.code(), Code::SnapshotTooOld);
    second.close().await;
}
