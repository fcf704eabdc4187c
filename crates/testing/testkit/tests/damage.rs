//! Bit flips on the disks of real processes: clients never read a wrong value, and the range gets three good
//! replicas again, or the status says what the operator must do.

use crate::common::{client, eventually, ranges, replicas_are_equal};
use isotherm_client::{Client, RangeLocation};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, tail};
use isotherm_types::{KeyRange, NodeId, RangeId};
use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const ROWS: usize = 200;

fn key(n: usize) -> String {
    format!("k{n:03}")
}

/// Random bytes, which can be found in the files. Zstandard would pack letters into fewer bits once a compaction rewrites them.
fn value(n: usize) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(n as u64);
    std::iter::repeat_with(|| random.u8(..)).take(410).collect()
}

struct Damaged {
    cluster: ProcessCluster,
    client: Client,
}

impl Damaged {
    /// Starts `nodes` nodes with one range of three replicas, and writes the rows. Tables are flushed
    /// after 300 ms unless `env` says otherwise.
    async fn start(nodes: usize, env: &[(&str, &str)]) -> Self {
        let mut all = BTreeMap::from([
            ("ISOTHERM_FLUSH_INTERVAL".to_owned(), "300ms".to_owned()),
            ("ISOTHERM_BLOCK_CACHE_BYTES".to_owned(), "4096".to_owned()),
        ]);
        all.extend(env.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        let options = ClusterOptions { nodes, ranges: 1, env: all, ..ClusterOptions::default() };
        let mut cluster = ProcessCluster::start(&options).unwrap();
        cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
        let client = client(&cluster);
        client.admin().set_setting("replica.dead_after", "3s").await.unwrap();
        for n in 0..ROWS {
            client.put(key(n), value(n)).await.unwrap();
        }
        Self { cluster, client }
    }

    async fn member(&self, id: NodeId) -> Member {
        let nodes = self.client.admin().nodes().await.unwrap();
        let address = &nodes.iter().find(|node| node.id == id).unwrap().address;
        let is_member = |m: &Member| self.cluster.process(*m).spec().listen.to_string() == *address;
        self.cluster.nodes().into_iter().find(is_member).unwrap()
    }

    fn dir(&self, member: Member, part: &str) -> PathBuf {
        self.cluster.process(member).spec().data_dir.join(part)
    }

    async fn leader(&self) -> NodeId {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            if let Some(leader) = ranges(&self.client).await[0].leader {
                return leader;
            }
            assert!(Instant::now() < deadline, "the range has no leader");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Reads every row, with retries, and asserts that it has the right value.
    async fn read_all(&self) {
        for n in 0..ROWS {
            let started = Instant::now();
            let row = loop {
                match self.client.get(key(n)).await {
                    Ok(row) => break row,
                    Err(error) => assert!(started.elapsed() < Duration::from_secs(20), "{error}"),
                }
            };
            assert_eq!(row.unwrap().value, value(n), "{}", key(n));
        }
    }

    /// Waits until the range has three live replicas other than `lost`, then checks its rows.
    async fn wait_until_repaired(&self, lost: (RangeId, NodeId, isotherm_types::ReplicaId)) {
        let started = Instant::now();
        eventually(Duration::from_secs(90), async || {
            let ranges = ranges(&self.client).await;
            let range = ranges.iter().find(|r| r.descriptor.id == lost.0).unwrap();
            let d = &range.descriptor;
            let is_gone = d.replica(lost.2).is_none();
            if is_gone && d.is_stable() && d.replicas.len() == 3 && range.live_replicas.len() == 3 {
                return Ok(());
            }
            let problems = self.client.admin().status().await.map(|status| status.problems);
            Err(format!("{range:?} {problems:?}"))
        })
        .await;
        eprintln!("three good replicas after {:?}", started.elapsed());
        self.read_all().await;
        replicas_are_equal(&self.client).await;
        // The status reports damage that the node could not repair by itself.
        for member in self.cluster.nodes() {
            let damage = self.dir(member, "DAMAGE");
            if damage.exists() {
                self.status_reports_damage(lost.1).await;
            }
        }
    }

    /// Waits until the status reports the damage of `node` and what to do.
    async fn status_reports_damage(&self, node: NodeId) {
        let begins = format!("node {node} (");
        eventually(Duration::from_secs(30), async || {
            let problems = self.client.admin().status().await.map_err(|e| e.to_string())?.problems;
            let problem = problems.iter().find(|p| p.starts_with(&begins));
            let is_clear = problem.is_some_and(|problem| {
                problem.contains("damaged") && problem.contains("empty data directory")
            });
            if !is_clear {
                return Err(format!("{problems:?}"));
            }
            eprintln!("{}", problem.unwrap());
            Ok(())
        })
        .await;
    }
}

/// Flips one bit at each occurrence of `text` in the files below `dir` with the extension `kind`, while
/// processes may use them. Returns the number of occurrences.
fn flip(dir: &Path, kind: &str, text: &[u8]) -> usize {
    let mut flipped = 0;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    for path in entries.flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            flipped += flip(&path, kind, text);
            continue;
        }
        if path.extension().is_none_or(|e| e != kind) {
            continue;
        }
        // A running node may delete the file at any moment.
        let Ok(mut file) = std::fs::File::options().read(true).write(true).open(&path) else {
            continue;
        };
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut file, &mut bytes).unwrap();
        let places = bytes.windows(text.len()).enumerate();
        for (at, _) in places.filter(|(_, window)| *window == text) {
            file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
            flipped += 1;
        }
    }
    flipped
}

/// The part of a value to search for in the files.
fn needle(n: usize) -> Vec<u8> {
    value(n)[20..60].to_owned()
}

/// Flips a bit in the value of row `n` in the log below `dir`. RocksDB puts a header into its log every 32 KiB,
/// which can interrupt one part of a value, but not two.
fn flip_in_log(dir: &Path, n: usize) {
    let parts = [needle(n), value(n)[100..140].to_owned()];
    assert!(parts.iter().any(|part| flip(dir, "log", part) > 0), "row {n} is not in the log");
}

/// Flips a bit in a table of the leader or of a follower while it runs, and checks the repair.
async fn bit_flip_in_a_table(of_leader: bool) {
    let d = Damaged::start(4, &[]).await;
    let leader = d.leader().await;
    let range = ranges(&d.client).await[0].descriptor.clone();
    let of = match of_leader {
        true => range.replica_on(leader).unwrap(),
        false => range.replicas.iter().find(|r| r.node != leader).unwrap(),
    };
    let lost = (range.id, of.node, of.id);
    let tables = d.dir(d.member(of.node).await, "data");
    eventually(Duration::from_secs(20), async || match flip(&tables, "sst", &needle(7)) {
        0 => Err("no table contains the value yet".to_owned()),
        _ => Ok(()),
    })
    .await;
    d.read_all().await;
    if !of_leader {
        // The follower reads the damaged row when it applies this write.
        d.client.put(key(7), value(7)).await.unwrap();
    }
    d.wait_until_repaired(lost).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bit_flip_in_a_table_of_the_leader_is_never_read_and_repaired() {
    bit_flip_in_a_table(true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bit_flip_in_a_table_of_a_follower_is_repaired() {
    bit_flip_in_a_table(false).await;
}

/// The node does not start again, and its replicas are rebuilt on another node.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_of_a_node_with_a_damaged_log_are_rebuilt_elsewhere() {
    let mut d = Damaged::start(4, &[("ISOTHERM_FLUSH_INTERVAL", "1h")]).await;
    let leader = d.leader().await;
    let range = ranges(&d.client).await[0].descriptor.clone();
    let of = range.replica_on(leader).unwrap();
    let member = d.member(leader).await;
    d.cluster.kill(&[member]).unwrap();
    flip_in_log(&d.dir(member, "raft"), 100);
    d.cluster.start_member(member).unwrap();
    let process = d.cluster.process_mut(member);
    let ended = process.wait_ended(Duration::from_secs(20)).await.unwrap();
    assert!(ended.is_some_and(|status| !status.success()));
    d.wait_until_repaired((range.id, leader, of.id)).await;
    assert!(d.dir(member, "DAMAGE").exists());
}

/// A node with a damaged log does not start, and its error names `--clear-damage`. Started with that, it
/// treats all its replicas as lost, and they are rebuilt.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_damaged_log_starts_only_after_damage_is_cleared() {
    let options = ClusterOptions { ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    for n in 0..50 {
        client.put(format!("k{n}"), format!("value-{n:03}-of-the-log")).await.unwrap();
    }
    let member = Member::Node(1);
    cluster.kill(&[member]).unwrap();
    let log = cluster.process(member).spec().data_dir.join("raft");
    assert!(flip(&log, "log", b"value-020-of-the-log") > 0);
    for _ in 0..2 {
        cluster.start_member(member).unwrap();
        let process = cluster.process_mut(member);
        let ended = process.wait_ended(Duration::from_secs(20)).await.unwrap();
        let log = tail(process.log(), 8);
        assert!(ended.is_some_and(|status| !status.success()), "{log}");
        assert!(log.contains("--clear-damage") && log.contains("stays out"), "{log}");
    }
    client.put("meanwhile", "v").await.unwrap();
    let env = &mut cluster.process_mut(member).spec_mut().env;
    env.insert("ISOTHERM_CLEAR_DAMAGE".to_owned(), "1".to_owned());
    cluster.start_member(member).unwrap();
    let lost: Vec<_> = ranges(&client).await.into_iter().map(|r| r.descriptor).collect();
    eventually(Duration::from_secs(90), async || {
        let ranges = client.admin().ranges(&KeyRange::all()).await.map_err(|e| e.to_string())?;
        let is_new = |range: &RangeLocation| {
            let before = lost.iter().find(|d| d.id == range.descriptor.id);
            before.is_some_and(|before| range.descriptor.epoch.conf_ver > before.epoch.conf_ver)
        };
        let incomplete = ranges.iter().filter(|r| !is_new(r) || r.live_replicas.len() != 3).count();
        if incomplete == 0 { Ok(()) } else { Err(format!("{incomplete} ranges: {ranges:?}")) }
    })
    .await;
    replicas_are_equal(&client).await;
    for n in 0..50 {
        let row = client.get(format!("k{n}")).await.unwrap().unwrap();
        assert_eq!(row.value, format!("value-{n:03}-of-the-log"));
    }
}

/// With three nodes no other node can take over the replicas, so the operator must act.
#[tokio::test(flavor = "multi_thread")]
async fn without_a_spare_node_the_status_says_what_to_do() {
    let mut d = Damaged::start(3, &[("ISOTHERM_FLUSH_INTERVAL", "1h")]).await;
    let node = d.leader().await;
    let member = d.member(node).await;
    d.cluster.kill(&[member]).unwrap();
    flip_in_log(&d.dir(member, "raft"), 100);
    d.cluster.start_member(member).unwrap();
    d.status_reports_damage(node).await;
    d.read_all().await;
}

/// A file of a snapshot is damaged on the disk of the receiver before the snapshot is installed.
#[tokio::test(flavor = "multi_thread")]
async fn bit_flip_in_a_snapshot_file_is_repaired() {
    let slow = ("ISOTHERM_SNAPSHOT_BYTES_PER_SECOND", "50000");
    let d = Damaged::start(4, &[slow]).await;
    let leader = d.leader().await;
    let range = ranges(&d.client).await[0].descriptor.clone();
    let from = range.replicas.iter().find(|r| r.node != leader).unwrap();
    let nodes = d.client.admin().nodes().await.unwrap();
    let to = nodes.iter().find(|node| range.replica_on(node.id).is_none()).unwrap().id;
    let staged = d.dir(d.member(to).await, "snapshots");
    d.client.admin().move_range(range.id, from.node, to, Duration::from_secs(100)).await.unwrap();
    let mut flipped = 0;
    let deadline = Instant::now() + Duration::from_secs(60);
    while flipped == 0 {
        flipped = flip(&staged, "sst", &needle(3));
        assert!(Instant::now() < deadline, "no file of a snapshot contains the value");
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    eprintln!("{flipped} places in files of a snapshot");
    // A checksum reads all rows of its replica.
    let started = Instant::now();
    eventually(Duration::from_secs(120), async || {
        d.read_all().await;
        let found = ranges(&d.client).await;
        let d2 = &found[0].descriptor;
        let sums = d.client.admin().checksum(range.id).await.map_err(|e| e.to_string())?;
        let sums: Vec<_> = sums.into_iter().map(|sum| sum.checksum).collect();
        let first = sums[0].clone();
        let is_whole = d2.is_stable()
            && d2.replicas.len() == 3
            && found[0].live_replicas.len() == 3
            && sums.len() == 3
            && first.is_ok()
            && sums.iter().all(|sum| *sum == first);
        if is_whole { Ok(()) } else { Err(format!("{d2:?} {sums:?}")) }
    })
    .await;
    eprintln!("three good replicas after {:?}", started.elapsed());
}
