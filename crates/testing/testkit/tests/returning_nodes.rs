//! Nodes that start again without a part of their data, or long after the others went on.

use crate::common::load::{Load, counted};
use crate::common::{client, eventually, metric, ranges, replicas_are_equal};
use isotherm_client::{Client, NodeState, RangeLocation};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, tail};
use isotherm_types::{KeyRange, NodeId};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

async fn started(options: &ClusterOptions) -> (ProcessCluster, Client) {
    let mut cluster = ProcessCluster::start(options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    (cluster, client)
}

/// Clients that put values of `size` bytes until they are stopped.
struct Writers {
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    tasks: Vec<tokio::task::JoinHandle<u64>>,
}

impl Writers {
    fn start(client: &Client, clients: u64, size: usize) -> Self {
        let (stop, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let value = "v".repeat(size);
        let task = |n: u64| {
            let (client, stop, done) = (client.clone(), stop.clone(), done.clone());
            let value = value.clone();
            tokio::spawn(async move {
                let mut count = 0;
                while !stop.load(Ordering::SeqCst) {
                    client.put(format!("k/{n}/{count}"), value.clone()).await.unwrap();
                    count += 1;
                    done.fetch_add(1, Ordering::SeqCst);
                }
                count
            })
        };
        let tasks = (0..clients).map(task).collect();
        Self { stop, done, tasks }
    }

    /// Waits until `more` further puts are acknowledged.
    async fn wait_for(&self, more: u64) {
        let until = self.done.load(Ordering::SeqCst) + more;
        eventually(Duration::from_secs(60), async || match self.done.load(Ordering::SeqCst) {
            done if done >= until => Ok(()),
            done => Err(format!("{done} of {until} puts")),
        })
        .await;
    }

    async fn finish(self) -> u64 {
        self.stop.store(true, Ordering::SeqCst);
        let mut sum = 0;
        for task in self.tasks {
            sum += task.await.unwrap();
        }
        sum
    }
}

/// A replica restarts after the log entries that it lacks were purged: it gets a snapshot while clients
/// write, and its memory stays bounded.
#[tokio::test(flavor = "multi_thread")]
async fn replica_behind_the_retained_log_gets_a_snapshot_during_writes() {
    let env = [("ISOTHERM_LOG_RETAIN_BYTES", "65536"), ("ISOTHERM_FLUSH_INTERVAL", "200ms")];
    let env = BTreeMap::from(env.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let options = ClusterOptions { ranges: 2, env, ..ClusterOptions::default() };
    let (mut cluster, client) = started(&options).await;
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    let member = Member::Node(2);
    let writers = Writers::start(&client, 8, 8_000);
    writers.wait_for(500).await;
    cluster.kill(&[member]).unwrap();
    writers.wait_for(4_000).await;
    cluster.start_member(member).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let address = cluster.process(member).http();
    eventually(Duration::from_secs(60), async || {
        match metric(address, "isotherm_snapshots_installed_total").await {
            installed if installed >= 1.0 => Ok(()),
            installed => Err(format!("{installed} snapshots")),
        }
    })
    .await;
    writers.wait_for(200).await;
    let written = writers.finish().await;
    assert!(written >= 4_700, "{written}");
    replicas_are_equal(&client).await;
    let memory = metric(address, "process_resident_memory_bytes").await;
    assert!(memory > 0.0 && memory < 500e6, "{memory} bytes");
}

/// A node whose data directory was emptied joins under a new id. Its ranges lack a replica until the
/// scheduler creates one.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_an_emptied_directory_joins_as_a_new_node() {
    let options = ClusterOptions { ranges: 4, ..ClusterOptions::default() };
    let (mut cluster, client) = started(&options).await;
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    for n in 0..100 {
        client.put(format!("{n}"), "v").await.unwrap();
    }
    let member = Member::Node(1);
    let address = cluster.process(member).spec().listen.to_string();
    let nodes = client.admin().nodes().await.unwrap();
    let old = nodes.iter().find(|n| n.address == address).unwrap().id;
    cluster.kill(&[member]).unwrap();
    std::fs::remove_dir_all(&cluster.process(member).spec().data_dir).unwrap();
    cluster.start_member(member).unwrap();
    eventually(Duration::from_secs(30), async || {
        let status = client.admin().status().await.map_err(|e| e.to_string())?;
        let state = |id| status.nodes.iter().find(|n| n.id == id).map(|n| n.state.clone());
        let seen = (state(old), state(NodeId(4)), status.ranges_under_replicated);
        match &seen {
            (Some(NodeState::Down), Some(NodeState::Up), 4) => Ok(()),
            _ => Err(format!("{seen:?}")),
        }
    })
    .await;
    client.admin().set_setting("replica.dead_after", "1s").await.unwrap();
    client.admin().set_setting("scheduler.enabled", "true").await.unwrap();
    eventually(Duration::from_secs(60), async || {
        let ranges = client.admin().ranges(&KeyRange::all()).await.map_err(|e| e.to_string())?;
        let incomplete = ranges
            .iter()
            .filter(|r| r.descriptor.replica_on(old).is_some() || r.live_replicas.len() != 3);
        match incomplete.count() {
            0 => Ok(()),
            incomplete => Err(format!("{incomplete} ranges")),
        }
    })
    .await;
    replicas_are_equal(&client).await;
    for n in 0..100 {
        assert!(client.get(format!("{n}")).await.unwrap().is_some(), "{n}");
    }
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// A node restarts with an older copy of its data directory, without the entries that it acknowledged since,
/// and without a replica that a split created since. It refuses to start and says what to do. With an empty
/// directory it joins as a new node and gets replicas. No acknowledged write is lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_restored_from_an_older_copy_is_refused() {
    let options = ClusterOptions { ranges: 6, ..ClusterOptions::default() };
    let (mut cluster, client) = started(&options).await;
    let member = Member::Node(2);
    let data = cluster.process(member).spec().data_dir.clone();
    let backup = data.with_extension("backup");
    cluster.kill(&[member]).unwrap();
    copy_dir(&data, &backup);
    cluster.start_member(member).unwrap();
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    let load = Load::increments(&client, 8, 50);
    eventually(Duration::from_secs(30), async || match load.done() {
        done if done >= 2_000 => Ok(()),
        done => Err(format!("{done} increments")),
    })
    .await;
    client.admin().split("~made-since").await.unwrap();
    cluster.kill(&[member]).unwrap();
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&backup, &data).unwrap();
    cluster.start_member(member).unwrap();
    let process = cluster.process_mut(member);
    let ended = process.wait_ended(Duration::from_secs(30)).await.unwrap();
    let log = tail(process.log(), 5);
    assert_eq!(ended.and_then(|status| status.code()), Some(8), "{log}");
    assert!(log.contains("older copy") && log.contains("empty data directory"), "{log}");

    std::fs::remove_dir_all(&data).unwrap();
    client.admin().set_setting("replica.dead_after", "2s").await.unwrap();
    cluster.start_member(member).unwrap();
    eventually(Duration::from_secs(90), async || {
        let ranges = ranges(&client).await;
        let is_whole = |r: &RangeLocation| {
            r.live_replicas.len() == 3
                && r.descriptor.replicas.len() == 3
                && r.descriptor.is_stable()
        };
        let incomplete = ranges.iter().filter(|range| !is_whole(range)).count();
        if incomplete == 0 {
            Ok(())
        } else {
            Err(format!("{incomplete} of {} ranges", ranges.len()))
        }
    })
    .await;
    let acknowledged = load.finish().await;
    assert_eq!(counted(&client).await, acknowledged, "increments were lost or applied twice");
    replicas_are_equal(&client).await;
}
