//! Nodes and meta members whose disk is full or hangs.

use crate::common::sql_answer::answer;
use crate::common::{client, eventually, replicas_are_equal};
use isotherm_client::{Client, ErrorKind};
use isotherm_testkit::{Ballast, ClusterOptions, DiskError, Member, ProcessCluster, skip, tail};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const NODE: Member = Member::Node(0);

/// Starts a cluster whose members have their own disks. `None` if this machine cannot mount them; the
/// test is then reported as skipped.
async fn started_on_disks(options: &ClusterOptions) -> Option<(ProcessCluster, Client)> {
    match ProcessCluster::start(options) {
        Ok(mut cluster) => {
            cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
            let client = client(&cluster);
            Some((cluster, client))
        }
        Err(error) => match error.downcast_ref::<DiskError>() {
            Some(DiskError::Unsupported { reason }) => {
                skip(reason);
                None
            }
            _ => panic!("{error:?}"),
        },
    }
}

fn single_node() -> ClusterOptions {
    ClusterOptions { nodes: 1, replicas: 1, ranges: 2, ..ClusterOptions::default() }
}

/// Fills the disk with the data directory `data_dir`, except for `left` bytes.
fn fill(data_dir: &Path, left: u64) -> Ballast {
    Ballast::fill(data_dir.parent().unwrap(), left).unwrap()
}

/// Blocks all writes to the disk with the data directory `data_dir` until it is dropped.
struct FrozenDisk(std::path::PathBuf);

impl FrozenDisk {
    fn new(data_dir: &Path) -> Self {
        let disk = data_dir.parent().unwrap().to_owned();
        let frozen = Command::new("fsfreeze").arg("-f").arg(&disk).status().unwrap();
        assert!(frozen.success(), "{}", disk.display());
        Self(disk)
    }
}

impl Drop for FrozenDisk {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("-u").arg(&self.0).status();
    }
}

/// Time until a put succeeds, including its repetitions.
async fn time_of_a_put(client: &Client, key: &str) -> Duration {
    let started_at = Instant::now();
    eventually(Duration::from_secs(20), async || {
        client.put(key.to_owned(), "v").await.map(|_| ()).map_err(|e| e.to_string())
    })
    .await;
    started_at.elapsed()
}

/// While the disk of a process hangs, other processes take over its leaderships, so writes continue. The
/// process survives.
#[tokio::test(flavor = "multi_thread")]
async fn process_with_a_hanging_disk_loses_its_leaderships() {
    let options = ClusterOptions {
        meta_nodes: 3,
        ranges: 4,
        disk_mib: Some(600),
        ..ClusterOptions::default()
    };
    let Some((mut cluster, client)) = started_on_disks(&options).await else { return };
    client.put("k", "v").await.unwrap();
    let leader = client.admin().status().await.unwrap().meta_leader;
    let meta = Member::Meta(usize::try_from(leader.get()).unwrap() - 1);
    let led_by_others = async || {
        let status = client.admin().status().await.map_err(|e| e.to_string())?;
        if status.meta_leader == leader {
            Err("the old leader still leads".to_owned())
        } else {
            Ok(())
        }
    };
    {
        let _frozen = FrozenDisk::new(&cluster.process(meta).spec().data_dir);
        // The leader serves timestamps without its disk until their reserved window is used up.
        let (started_at, mut led_after, mut worst) = (Instant::now(), None, Duration::ZERO);
        while led_after.is_none() || started_at.elapsed() < Duration::from_secs(10) {
            worst = worst.max(time_of_a_put(&client, "k").await);
            if led_after.is_none() && led_by_others().await.is_ok() {
                led_after = Some(started_at.elapsed());
            }
            assert!(started_at.elapsed() < Duration::from_secs(30), "the old leader still leads");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        eprintln!(
            "meta leader's disk hangs: another leads after {led_after:?}, the slowest put took {worst:?}"
        );
        assert!(worst < Duration::from_secs(5), "{worst:?}");
    }
    let node = Member::Node(0);
    {
        let _frozen = FrozenDisk::new(&cluster.process(node).spec().data_dir);
        let keys = ["a", "h", "p", "z", "\u{7f}"];
        let started_at = Instant::now();
        futures::future::join_all(keys.map(|key| time_of_a_put(&client, key))).await;
        let took = started_at.elapsed();
        eprintln!("a node's disk hangs: puts on all ranges took {took:?}");
        assert!(took < Duration::from_secs(8), "{took:?}");
        assert_eq!(cluster.ended().unwrap(), []);
    }
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    assert_eq!(cluster.ended().unwrap(), []);
    replicas_are_equal(&client).await;
}

/// A node whose free disk space is below the reserve refuses puts and reports why; it still serves reads
/// and deletes. With enough space it accepts puts again.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_nearly_full_disk_refuses_puts_and_serves_reads() {
    let options = ClusterOptions { disk_mib: Some(600), ..single_node() };
    let Some((cluster, client)) = started_on_disks(&options).await else { return };
    client.put("k", "before").await.unwrap();
    // Less than the reserve of 30 MiB, but more than a quarter of it, below which deletes fail too.
    let ballast = fill(&cluster.process(NODE).spec().data_dir, 16 << 20);
    eventually(Duration::from_secs(20), async || match client.put("k", "during").await {
        Err(e) if e.kind == ErrorKind::DiskFull => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    client.put("gone", "x").await.unwrap_err();
    client.delete("gone").await.unwrap();
    let value = client.get("k").await.unwrap().unwrap().value;
    assert!(value == "before" || value == "during", "a put that was not acknowledged: {value:?}");
    assert_eq!(value, answer(&client, r#"SELECT _value FROM "" ORDER BY 1"#).await);
    eventually(Duration::from_secs(10), async || {
        let status = client.admin().status().await.unwrap();
        let is_reported = status.problems.iter().any(|p| p.contains("disk is nearly full"));
        if is_reported { Ok(()) } else { Err(format!("{:?}", status.problems)) }
    })
    .await;
    drop(ballast);
    eventually(Duration::from_secs(20), async || {
        client.put("k", "after").await.map(|_| ()).map_err(|e| e.to_string())
    })
    .await;
    assert_eq!(client.get("k").await.unwrap().unwrap().value, "after");
}

/// Without a reserve the disk fills up completely: the node waits, and goes on after space was freed. All
/// acknowledged writes are there, also after a power loss.
#[tokio::test(flavor = "multi_thread")]
async fn node_waits_on_a_completely_full_disk_and_loses_nothing() {
    let env = [("ISOTHERM_DISK_RESERVE_BYTES", "0"), ("ISOTHERM_FLUSH_BYTES", "1048576")];
    let env = BTreeMap::from(env.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let options = ClusterOptions { disk_mib: Some(600), env, ..single_node() };
    let Some((mut cluster, client)) = started_on_disks(&options).await else { return };
    let ballast = fill(&cluster.process(NODE).spec().data_dir, 6 << 20);
    let value = "v".repeat(60_000);
    let mut acknowledged = 0;
    let deadline = Instant::now() + Duration::from_secs(90);
    // A put without a response is repeated with the same key until a write of the node has failed.
    while !tail(cluster.process(NODE).log(), 1000).contains("No space left") {
        assert!(Instant::now() < deadline, "the disk did not fill up");
        let put = client.put(format!("k{acknowledged}"), value.clone());
        if let Ok(Ok(_)) = tokio::time::timeout(Duration::from_secs(3), put).await {
            acknowledged += 1;
        }
    }
    assert!(acknowledged > 0, "no put was acknowledged");
    drop(ballast);
    eventually(Duration::from_secs(60), async || {
        let put = client.put(format!("k{acknowledged}"), value.clone());
        put.await.map(drop).map_err(|e| e.to_string())
    })
    .await;
    cluster.power_loss(&[NODE]).unwrap();
    cluster.start_member(NODE).unwrap();
    cluster.wait_ready(Duration::from_secs(30)).await.unwrap();
    for n in 0..=acknowledged {
        let row = client.get(format!("k{n}")).await.unwrap();
        assert!(row.is_some_and(|row| row.value == value), "k{n} of {acknowledged} is lost");
    }
}
