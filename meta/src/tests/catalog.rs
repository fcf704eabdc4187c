//! Users in the catalog.
#![allow(clippy::unwrap_used)]

use super::fixtures::{beat, member};
use super::test_member::TestMember;
use bytes::Bytes;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::ClusterVersion;

async fn set(member: &TestMember, name: &str, value: &str) -> Result<(), WireError> {
    let request = pb::SetSettingRequest { name: name.into(), value: value.into(), expected: None };
    member.service.set_setting(request).await.map(drop)
}

async fn create_user(member: &TestMember, n: usize) -> Result<(), WireError> {
    set(member, &format!("user.{n}"), &format!("isotherm:limited/{n}?")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rights_change_only_from_the_expected_ones_and_outlast_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let first = member(dir.path()).await;
    create_user(&first, 0).await.unwrap();
    set(&first, "certificate.revoked", &"x".repeat(257)).await.unwrap();
    let change = pb::SetSettingRequest {
        name: "user.0".into(),
        value: "isotherm:admin/0".into(),
        expected: Some("isotherm:limited/0?".into()),
    };
    first.service.set_setting(change.clone()).await.unwrap();
    assert!(first.service.set_setting(change).await.is_err());
    let all = |of: &TestMember| of.service.get_settings(Default::default()).unwrap().settings;
    let after = all(&first);
    first.close().await;
    let second = member(dir.path()).await;
    assert_eq!(all(&second), after);
    second.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_gets_only_the_users_that_have_changed() {
    let dir = tempfile::tempdir().unwrap();
    let member = member(dir.path()).await;
    create_user(&member, 1).await.unwrap();
    create_user(&member, 2).await.unwrap();
    let supports_version = ClusterVersion::newest().to_wire();
    let request = pb::RegisterNodeRequest {
        address: "node:1".into(),
        supports_version,
        ..Default::default()
    };
    let node = member.service.register_node(request).await.unwrap();
    let update = |known: &Bytes| {
        let request =
            pb::HeartbeatRequest { catalog_digest: known.clone(), supports_version, ..beat(&node) };
        let response = member.service.heartbeat(request).unwrap();
        assert!(!response.settings.contains_key("user.1"));
        response.catalog
    };
    let whole = update(&Bytes::new()).unwrap();
    assert!(whole.is_whole && whole.entries.len() == 2);
    set(&member, "read.confirm", "quorum").await.unwrap();
    assert_eq!(update(&whole.digest), None);
    set(&member, "user.2", "").await.unwrap();
    let change = update(&whole.digest).unwrap();
    assert!(!change.is_whole && change.entries.len() == 1 && change.entries["user.2"].is_empty());
    assert_eq!(update(&change.digest), None);
    assert!(update(&Bytes::from_static(&[7; 16])).unwrap().is_whole);
    member.close().await;
}
