//! Data directories of earlier releases open, serve their data and can be upgraded.
//!
//! `golden/cluster-version-5.tar.gz` holds the directories of one meta member and one node, written by the last
//! software before cluster version 6: 40 imported rows, an overwritten and a deleted key, a counter, a
//! split, a changed setting, and a write that was not flushed before the processes were stopped.

mod release;

use crate::common::{client, eventually, ranges, replicas_are_equal};
use isotherm_client::{Client, ScanOptions};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use isotherm_types::{ClusterVersion, KeyRange};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// Unpacks `names`, or everything, from the archive of a cluster `version`.
pub(crate) fn unpack(version: u16, names: &[&str]) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let package = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let archive = format!("{package}/tests/golden/cluster-version-{version}.tar.gz");
    let unpacked =
        Command::new("tar").arg("-xzf").arg(archive).args(names).current_dir(&dir).status();
    assert!(unpacked.unwrap().success());
    dir
}

pub(crate) async fn assert_data_is_there(client: &Client) {
    let span = KeyRange::prefix(b"golden/");
    let mut scan = client.scan(ScanOptions { span, ..Default::default() });
    let mut rows = BTreeMap::new();
    while let Some(page) = scan.next_page().await.unwrap() {
        rows.extend(page.rows.into_iter().map(|(key, row)| (key, row.value)));
    }
    let expected = (1..=40).map(|n| (format!("golden/{n:03}").into(), format!("value {n}").into()));
    assert_eq!(rows, expected.collect());
    let expected = [
        ("overwritten", Some("new")),
        ("deleted", None),
        ("counter", Some("42")),
        ("after-split", Some("yes")),
        ("unflushed", Some("yes")),
    ];
    for (key, value) in expected {
        let row = client.get(key).await.unwrap();
        assert_eq!(row.map(|row| row.value), value.map(Into::into), "{key}");
    }
    let settings = client.admin().settings().await.unwrap();
    let retention = settings.iter().find(|setting| setting.name == "history.retention");
    assert_eq!(retention.unwrap().value, "20m");
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_of_an_earlier_release_are_served_and_upgraded() {
    let parent = unpack(5, &[]);
    let parents = [Member::Meta(0), Member::Node(0)].map(|m| (m, parent.path().to_owned()));
    let options = ClusterOptions {
        nodes: 1,
        replicas: 1,
        ranges: 3,
        data_parents: BTreeMap::from(parents),
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    assert_data_is_there(&client).await;
    assert_eq!(ranges(&client).await.len(), 4, "three ranges, of which one was split");

    client.put("written-before", "finalize").await.unwrap();
    let status = client.admin().upgrade_status().await.unwrap();
    assert_eq!(status.cluster_version, ClusterVersion::OLDEST, "the cluster raises itself");
    eventually(Duration::from_secs(30), async || {
        client.admin().finalize_upgrade().await.map(drop).map_err(|e| e.to_string())
    })
    .await;
    client.put("written-after", "the upgrade").await.unwrap();
    cluster.kill(&[Member::Meta(0), Member::Node(0)]).unwrap();
    cluster.start_all().unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    assert_data_is_there(&client).await;
    assert_eq!(client.get("written-after").await.unwrap().unwrap().value, "the upgrade");
    let status = client.admin().upgrade_status().await.unwrap();
    assert_eq!(status.cluster_version, ClusterVersion::CURRENT);
    // Every row is read and summed up.
    replicas_are_equal(&client).await;
}
