//! A node with a full disk gets its space back without another disk, and keeps running meanwhile.

use crate::common::operated::{Operated, with_redis};
use crate::common::{client, eventually, metric};
use isotherm_client::{ErrorKind, Write};
use isotherm_testkit::{Ballast, ClusterOptions, DiskError, Member, PowerLossDisk, skip};
use std::collections::BTreeMap;
use std::time::Duration;

const NODE: Member = Member::Node(0);
const MIB: u64 = 1 << 20;
const RESERVE: u64 = 16 * MIB;
const VALUE_BYTES: usize = 256 << 10;
/// 24 MiB.
const ROWS: usize = 96;
/// A new meta leader raises the safe point only after a minute.
const UNTIL_COLLECTED: Duration = Duration::from_secs(180);

/// A single node on a small disk. The fields are dropped in this order.
struct SmallNode {
    operator: Operated,
    disk: PowerLossDisk,
}

impl SmallNode {
    /// `None` if this machine cannot mount a disk.
    async fn start(name: &str) -> Option<Self> {
        let disk = match PowerLossDisk::create(name, 400) {
            Err(DiskError::Unsupported { reason }) => {
                skip(&reason);
                return None;
            }
            disk => disk.unwrap(),
        };
        let args = format!("--disk-reserve-bytes {RESERVE} --flush-interval 500ms");
        let options = ClusterOptions {
            data_parents: BTreeMap::from([(NODE, disk.path().to_owned())]),
            member_args: BTreeMap::from([(NODE, args.split(' ').map(Into::into).collect())]),
            ..with_redis(1)
        };
        Some(Self { operator: Operated::start_empty(options).await, disk })
    }

    async fn put_rows(&self, prefix: &str) {
        let client = client(&self.operator.cluster);
        for n in 0..ROWS {
            client.put(format!("{prefix}{n:03}"), noise()).await.unwrap();
        }
    }

    /// Fills the disk except for `left` bytes. Stopping the node flushes its rows before.
    async fn restart_with_free(&mut self, left: u64) -> Ballast {
        self.operator.stop(NODE).await;
        self.operator.launch(&[NODE]);
        self.operator.eventually_ok("put probe 1");
        self.fill(left).await
    }

    async fn fill(&self, left: u64) -> Ballast {
        let ballast = Ballast::fill(self.disk.path(), left).unwrap();
        // The node uses a measurement for 100 ms.
        tokio::time::sleep(Duration::from_millis(200)).await;
        ballast
    }

    async fn wait_until_collected(&mut self) {
        self.operator.ok("config set history.retention 1s");
        let dir = self.operator.data_dir(NODE).join("data");
        let http = self.operator.cluster.process(NODE).http();
        eventually(UNTIL_COLLECTED, async || {
            // Panics if the node has ended.
            let free = metric(http, "isotherm_disk_free_bytes").await;
            let files = std::fs::read_dir(&dir).unwrap().flatten();
            let tables = files.filter(|file| file.path().extension().is_some_and(|e| e == "sst"));
            let bytes: u64 = tables.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
            if bytes < 8 * MIB { Ok(()) } else { Err(format!("{bytes} in tables, {free} free")) }
        })
        .await;
        self.assert_never_ran_out();
    }

    fn assert_never_ran_out(&mut self) {
        let log = self.operator.log(NODE);
        assert_eq!(self.operator.cluster.ended().unwrap(), [], "{log}");
        assert!(!log.contains("No space left"), "{log}");
    }
}

fn noise() -> Vec<u8> {
    let mut value = vec![0; VALUE_BYTES];
    fastrand::fill(&mut value);
    value
}

#[tokio::test(flavor = "multi_thread")]
async fn deletes_and_overwrites_of_more_than_the_free_space_do_not_fill_the_disk() {
    let Some(mut node) = SmallNode::start("all").await else { return };
    // A batch is refused as a whole only within one range.
    node.operator.ok("config set scheduler.enabled false");
    node.put_rows("a/").await;
    node.put_rows("b/").await;
    let mut redis = node.operator.cluster.redis(NODE).await;
    for n in 0..ROWS {
        let set = [b"SET".to_vec(), format!("{n:03}").into_bytes(), noise()];
        assert_eq!(redis.call(&set).await.unwrap().text(), "OK");
    }
    let ballast = node.restart_with_free(RESERVE + 4 * MIB).await;
    let client = client(&node.operator.cluster);
    let overwrites = (0..ROWS).map(|n| Write::put(format!("a/{n:03}"), "small")).collect();
    let refused = client.batch(overwrites).await.map(drop).map_err(|error| error.kind);
    assert_eq!(refused, Err(ErrorKind::DiskFull));
    drop(ballast);

    let _ballast = node.fill(RESERVE - MIB).await;
    let mut redis = node.operator.cluster.redis(NODE).await;
    let flushed = redis.run("FLUSHDB").await.text();
    // It stops when no collection fits, or when one outlasts its time limit.
    let has_stopped = flushed.contains("after history.retention") || flushed.contains("overloaded");
    assert!(flushed == "OK" || has_stopped, "{flushed}");
    node.assert_never_ran_out();
    let left = redis.run("DBSIZE").await.text();
    assert!(left.parse().is_ok_and(|left: usize| left < ROWS), "{left} after {flushed}");

    // Its concurrent batches scatter the tombstones, so their compaction may fit only after the history has gone.
    let deleted = node.operator.run("delete --all --yes --timeout 60s");
    assert!(deleted.code == 0 || deleted.err.contains("after history.retention"), "{deleted:?}");
    let scanned = node.operator.run("scan --keys-only");
    assert_eq!(scanned.code, 0, "{scanned:?}");
    assert!(deleted.code != 0 || !scanned.out.contains("b/0"), "{scanned:?}");
    // Only RocksDB reports a compaction that it has started by itself.
    let log = std::fs::read_to_string(node.operator.data_dir(NODE).join("data/LOG")).unwrap();
    assert_eq!(log.lines().find(|line| line.contains("No space left")), None);
    node.assert_never_ran_out();
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_of_more_than_the_free_space_gives_the_space_back() {
    let Some(mut node) = SmallNode::start("expiry").await else { return };
    let client = client(&node.operator.cluster);
    for n in 0..2 * ROWS {
        client.put_with_ttl(format!("{n:03}"), noise(), Duration::from_secs(40)).await.unwrap();
    }
    // The log shrinks meanwhile.
    let _ballast = node.restart_with_free(RESERVE / 2).await;
    node.wait_until_collected().await;
    node.operator.eventually_ok("put probe 2");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_starts_on_a_disk_without_a_free_byte_and_collects_its_garbage() {
    let Some(mut node) = SmallNode::start("garbage").await else { return };
    node.put_rows("a/").await;
    node.operator.ok("delete --all --yes");
    node.operator.ok("put kept 1");
    node.operator.kill(&[NODE]);
    let _ballast = Ballast::fill(node.disk.path(), 0).unwrap();
    node.operator.launch(&[NODE]);
    node.operator.cluster.wait_ready(UNTIL_COLLECTED).await.unwrap();
    node.wait_until_collected().await;
    node.operator.eventually_ok("get kept");
    node.operator.eventually_ok("delete kept");
}
