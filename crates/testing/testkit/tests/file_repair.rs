//! Damaged files that several ranges share: the nodes repair them without an operator, unless a range depends on them.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::{client, eventually, ranges, replicas_are_equal};
use isotherm_client::{Client, Write};
use isotherm_testkit::{ClusterOptions, Member};
use isotherm_types::{NodeId, ReplicaId};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

/// The first letters of the keys of each range.
const TABLES: [&str; 3] = ["a", "g", "m"];
const ROWS: usize = 400;

fn key(table: &str, n: usize) -> String {
    format!("{table}/{n:03}")
}

/// The compression of a flush leaves it as it is.
fn value(table: &str, n: usize) -> String {
    let mut random = fastrand::Rng::with_seed(n as u64 * 256 + u64::from(table.as_bytes()[0]));
    std::iter::repeat_with(|| random.alphanumeric()).take(400).collect()
}

struct Fixture {
    operator: Operated,
    client: Client,
}

impl Fixture {
    /// Three nodes with three ranges, whose rows no node has flushed yet.
    async fn start() -> Self {
        let env = [("ISOTHERM_FLUSH_INTERVAL".to_owned(), "1h".to_owned())].into();
        let options = ClusterOptions { ranges: 1, env, ..ClusterOptions::default() };
        let operator = Operated::start_empty(options).await;
        let client = client(&operator.cluster);
        client.admin().split_at(vec!["g".into(), "m".into()]).await.unwrap();
        for table in TABLES {
            let rows = (0..ROWS).map(|n| Write::put(key(table, n), value(table, n)));
            client.write_all(rows.collect()).await.unwrap();
        }
        let has_all =
            async || (ranges(&client).await.len() == 3).then_some(()).ok_or_else(String::new);
        eventually(PATIENCE, has_all).await;
        // So every replica has applied all rows.
        replicas_are_equal(&client).await;
        Self { operator, client }
    }

    /// The files of rows that contain `part`, with its place.
    fn search(&self, node: Member, part: &[u8]) -> Vec<(PathBuf, usize)> {
        let files = fs::read_dir(self.operator.data_dir(node).join("data")).unwrap();
        let tables = files.map(|file| file.unwrap().path());
        let place = |path: PathBuf| {
            let at = fs::read(&path).ok()?.windows(part.len()).position(|bytes| bytes == part)?;
            Some((path, at))
        };
        tables.filter(|path| path.extension() == Some("sst".as_ref())).filter_map(place).collect()
    }

    /// The same, where there must be one.
    fn find(&self, node: Member, part: &[u8]) -> Vec<(PathBuf, usize)> {
        let found = self.search(node, part);
        assert!(!found.is_empty(), "no file has {}", part.escape_ascii());
        found
    }

    /// Flips a bit in the middle of each table on its node, whose stop has written all ranges into one file. The nodes then
    /// flush so often that they soon compact it.
    async fn damage(&mut self, places: &[(Member, &str)]) {
        for (node, table) in places {
            self.operator.stop(*node).await;
            for (path, at) in self.find(*node, &value(table, ROWS / 2).as_bytes()[100..130]) {
                flip(&path, at);
            }
            let env = &mut self.operator.cluster.process_mut(*node).spec_mut().env;
            env.insert("ISOTHERM_FLUSH_INTERVAL".to_owned(), "200ms".to_owned());
        }
        self.operator.cluster.start_all().unwrap();
    }

    /// The replica of each range on `node`.
    async fn replicas_on(&self, node: Member) -> Vec<Option<ReplicaId>> {
        let id = NodeId(self.operator.id(node));
        let all = ranges(&self.client).await;
        all.iter().map(|range| range.descriptor.replica_on(id).map(|own| own.id)).collect()
    }

    /// Writes to the first and the last range, so that every flush overlaps all rows.
    async fn write(&self) -> Result<(), String> {
        for key in ["a", "z"] {
            self.client.put(key, "v").await.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Writes until the replicas on `node` that are `rebuilt` differ from `before`, and asserts that the others do not.
    async fn wait_until_rebuilt(
        &self,
        node: Member,
        before: &[Option<ReplicaId>],
        rebuilt: [bool; 3],
    ) {
        eventually(PATIENCE, async || {
            self.write().await?;
            let now = self.replicas_on(node).await;
            let is_new = [0, 1, 2].map(|n| now[n] > before[n]);
            assert!((0..3).all(|n| rebuilt[n] || now[n] == before[n]), "{before:?} {now:?}");
            (is_new == rebuilt).then_some(()).ok_or_else(|| format!("{node} has {now:?}"))
        })
        .await;
    }

    async fn assert_whole(&mut self) {
        self.operator.eventually_ok("status");
        replicas_are_equal(&self.client).await;
        let rows = self.operator.ok("scan --from a/ --to n").out;
        assert_eq!(rows.lines().count(), 3 * ROWS);
        assert!(TABLES.iter().all(|table| rows.contains(&value(table, ROWS / 2))));
        assert_eq!(self.operator.cluster.ended().unwrap(), []);
    }
}

fn flip(path: &PathBuf, at: usize) {
    let byte = fs::read(path).unwrap()[at];
    fs::File::options()
        .write(true)
        .open(path)
        .unwrap()
        .write_all_at(&[byte ^ 1], at as u64)
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_blocks_in_different_ranges_of_two_nodes_cost_one_replica_each() {
    let mut m = Fixture::start().await;
    let (one, other) = (Member::Node(1), Member::Node(2));
    let before = [m.replicas_on(one).await, m.replicas_on(other).await];
    m.damage(&[(one, "a"), (other, "g")]).await;
    m.wait_until_rebuilt(one, &before[0], [true, false, false]).await;
    m.wait_until_rebuilt(other, &before[1], [false, true, false]).await;
    let damaged = m.operator.log(one).matches("a file is damaged").count();
    // Several more flushes and compactions.
    for _ in 0..15 {
        m.write().await.unwrap();
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    m.assert_whole().await;
    assert_eq!(m.operator.log(one).matches("a file is damaged").count(), damaged);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_damaged_replicas_of_a_range_are_rebuilt_in_turn() {
    let mut m = Fixture::start().await;
    let (one, other) = (Member::Node(1), Member::Node(2));
    let before = [m.replicas_on(one).await, m.replicas_on(other).await];
    m.damage(&[(one, "g"), (other, "g")]).await;
    // Neither can apply this.
    let write = async || m.client.put(key("g", ROWS / 2), value("g", ROWS / 2)).await;
    eventually(PATIENCE, async || write().await.map(drop).map_err(|e| e.to_string())).await;
    m.wait_until_rebuilt(one, &before[0], [false, true, false]).await;
    m.wait_until_rebuilt(other, &before[1], [false, true, false]).await;
    m.assert_whole().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn range_without_an_intact_replica_keeps_all_and_the_others_serve() {
    let mut m = Fixture::start().await;
    let nodes = m.operator.cluster.nodes();
    let before = ranges(&m.client).await.remove(1).descriptor;
    m.damage(&nodes.iter().map(|node| (*node, "g")).collect::<Vec<_>>()).await;
    eventually(PATIENCE, async || {
        m.write().await?;
        let problems = m.client.admin().status().await.map_err(|e| e.to_string())?.problems;
        let count = |text: &str| problems.iter().filter(|problem| problem.contains(text)).count();
        let is_named = count(&format!("of {} are damaged: if that lasts, run", before.id)) == 1;
        (is_named && count("cannot repair") == 3).then_some(()).ok_or(format!("{problems:?}"))
    })
    .await;
    m.write().await.unwrap();
    assert_eq!(ranges(&m.client).await[1].descriptor.replicas, before.replicas);
    assert_eq!(m.operator.cluster.ended().unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_nodes_that_cannot_read_their_descriptors_keep_their_rows_until_and_after_a_recovery() {
    let (mut m, nodes) = (Fixture::start().await, [Member::Node(1), Member::Node(2)]);
    for node in nodes {
        m.operator.stop(node).await;
        m.find(node, b"local").iter().for_each(|(path, _)| flip(path, 5));
    }
    m.operator.launch(&nodes);
    m.operator.status_when(|status| {
        let problems = status["problems"].to_string();
        problems.contains("`isotherm recover plan`")
            && problems.matches("rebuilds them by itself").count() == 2
    });
    let plan = m.operator.path("plan.json").display().to_string();
    m.operator.eventually_ok(&format!("recover plan {plan}"));
    m.operator.ok(&format!("recover apply {plan} --yes --timeout 60s"));
    assert_eq!(m.operator.ok("scan --timeout 30s").out.lines().count(), 3 * ROWS);
    for node in nodes {
        assert_eq!(m.operator.exit_code(node).await, Some(1));
        m.find(node, &value("g", 0).as_bytes()[100..130]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_cannot_read_its_descriptors_rebuilds_all_replicas() {
    let (mut m, node) = (Fixture::start().await, Member::Node(1));
    let before = m.replicas_on(node).await;
    m.operator.stop(node).await;
    // The properties of a file name its column family.
    m.find(node, b"local").iter().for_each(|(path, _)| flip(path, 5));
    m.operator.launch(&[node]);
    m.wait_until_rebuilt(node, &before, [true; 3]).await;
    m.assert_whole().await;
    assert!(!m.operator.data_dir(node).join("DAMAGE").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn running_node_that_loses_a_file_of_level_0_waits_for_the_others_and_rebuilds_all_replicas()
{
    let (mut m, node) = (Fixture::start().await, Member::Node(1));
    let before = m.replicas_on(node).await;
    m.operator.stop(node).await;
    let env = &mut m.operator.cluster.process_mut(node).spec_mut().env;
    env.insert("ISOTHERM_FLUSH_INTERVAL".to_owned(), "1s".to_owned());
    env.insert("ISOTHERM_BLOCK_CACHE_BYTES".to_owned(), "4096".to_owned());
    m.operator.launch(&[node]);
    m.operator.cluster.wait_ready(PATIENCE).await.unwrap();
    // RocksDB soon rewrites its only file of rows, in the same level and with Zstandard, which leaves no value readable.
    eventually(PATIENCE, async || {
        let plain = m.search(node, &value("m", 0).as_bytes()[100..130]);
        plain.is_empty().then_some(()).ok_or(format!("{plain:?}"))
    })
    .await;
    m.operator.kill(&[Member::Node(2)]);
    for (path, _) in m.find(node, b"live") {
        let file = fs::File::options().write(true).open(path).unwrap();
        file.set_len(file.metadata().unwrap().len() / 2).unwrap();
    }
    eventually(PATIENCE, async || {
        let _ = m.client.put("a", "v").await;
        let _ = tokio::time::timeout(Duration::from_secs(1), m.client.put("z", "v")).await;
        let problems = m.client.admin().status().await.map_err(|e| e.to_string())?.problems;
        let waits =
            problems.iter().any(|problem| problem.contains("cannot repair a damaged file yet"));
        waits.then_some(()).ok_or(format!("{problems:?}"))
    })
    .await;
    m.client.put("a", "needs this node").await.unwrap();
    // Every write to a connection that its peer has closed raises this signal, also while the node replaces its process.
    let pid = m.operator.cluster.process(node).pid().unwrap();
    let process = pidfd_open(Pid::from_raw(pid.cast_signed()).unwrap(), PidfdFlags::empty());
    let process = process.unwrap();
    std::thread::spawn(move || {
        while pidfd_send_signal(&process, Signal::PIPE).is_ok() {
            std::thread::sleep(Duration::from_micros(200));
        }
    });
    m.operator.launch(&[Member::Node(2)]);
    m.wait_until_rebuilt(node, &before, [true; 3]).await;
    m.assert_whole().await;
}
