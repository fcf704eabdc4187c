//! A write or sync that fails ends the process. It is no damage: the process starts again with all its data.

use crate::common::client;
use isotherm_testkit::{
    ActiveDiskFault, ClusterOptions, DiskFault, Member, ProcessCluster, skip, tail,
};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

const NODE: Member = Member::Node(0);
const META: Member = Member::Meta(0);
const WITHIN: Duration = Duration::from_secs(30);
/// Not the first sync: the first `fsync` would fail as well, and keep the process from recording damage.
const SYNC_FAILS: DiskFault = DiskFault::LogSyncFails { nth: 2 };

/// One node with the only copy of a row.
async fn single_node(flush_interval: &str) -> ProcessCluster {
    let env = BTreeMap::from([("ISOTHERM_FLUSH_INTERVAL".to_owned(), flush_interval.to_owned())]);
    let options =
        ClusterOptions { nodes: 1, replicas: 1, ranges: 1, env, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WITHIN).await.unwrap();
    client(&cluster).put("kept", "1").await.unwrap();
    cluster
}

async fn restart_and_read(cluster: &mut ProcessCluster) {
    cluster.start_all().unwrap();
    cluster.wait_ready(WITHIN).await.unwrap();
    assert_eq!(client(cluster).get("kept").await.unwrap().unwrap().value, "1");
}

/// The files of both databases that are appended to: write-ahead files and manifests.
fn appended_files(dir: &Path) -> Vec<PathBuf> {
    let entries = ["raft", "data"].into_iter().flat_map(|db| fs::read_dir(dir.join(db)).unwrap());
    let appended = entries.map(Result::unwrap).filter(|entry| {
        let name = entry.file_name().into_string().unwrap();
        name.ends_with(".log") || name.starts_with("MANIFEST")
    });
    appended.map(|entry| entry.path()).collect()
}

async fn survives(member: Member, fault: DiskFault, flush_interval: &str) {
    if let Some(why) = ActiveDiskFault::unsupported() {
        skip(&why);
        return;
    }
    let mut cluster = single_node(flush_interval).await;
    let active = cluster.disturb_disk(member, fault).unwrap();
    let writer = client(&cluster);
    // Writes for the node and for the meta service. Their outcomes are unknown.
    let writes = tokio::spawn(async move {
        for value in ["10m", "11m", "12m"].into_iter().cycle() {
            let _ = writer.put("other", value).await;
            let _ = writer.admin().set_setting("replica.dead_after", value).await;
        }
    });
    cluster.process_mut(member).wait_ended(WITHIN).await.unwrap();
    writes.abort();
    drop(active);
    let log = tail(cluster.process(member).log(), 15);
    assert!(log.contains("Input/output error"), "{log}");
    let suspect = appended_files(&cluster.process(member).spec().data_dir);
    assert!(!suspect.is_empty());
    restart_and_read(&mut cluster).await;
    // Parts of these files may exist only in the page cache, so nothing may depend on them after a start.
    cluster.kill(&[member]).unwrap();
    for file in suspect.iter().filter(|file| file.exists()) {
        fs::write(file, b"").unwrap();
    }
    restart_and_read(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_copy_survives_a_failed_sync_of_the_log() {
    survives(NODE, SYNC_FAILS, "1h").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_copy_survives_a_failed_write_of_the_log() {
    survives(NODE, DiskFault::LogWriteFails { nth: 1 }, "1h").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_copy_survives_a_failed_sync_of_a_table() {
    survives(NODE, DiskFault::TableSyncFails, "300ms").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_meta_member_survives_a_failed_sync() {
    survives(META, SYNC_FAILS, "1h").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_sync_that_an_earlier_version_recorded_as_damage_does_not_prevent_a_start() {
    let mut cluster = single_node("1h").await;
    cluster.kill(&[META, NODE]).unwrap();
    let what = "IO error: While fdatasync: raft/000012.log: Input/output error";
    let mark = serde_json::json!({ "format": 1, "what": what, "noticed_ms": 1 });
    let files = [META, NODE].map(|member| cluster.process(member).spec().data_dir.join("DAMAGE"));
    for file in &files {
        fs::write(file, mark.to_string()).unwrap();
    }
    restart_and_read(&mut cluster).await;
    assert!(files.iter().all(|file| !file.exists()));
}
