//! Rows expire or are deleted, and the disks have no room for a second copy of them. The space must return by itself.

use super::kind::Shortage;
use crate::columns;
use crate::disk::Crash;
use crate::network::HostId;
use crate::operator::{Operator, wait_for};
use crate::timely_reads;
use crate::world::{DISK_RESERVE_BYTES, Event, FLUSH_INTERVAL};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::future::try_join_all;
use isotherm_client::{Action, Client, ScanOptions, Write};
use isotherm_types::{KeyRange, Timestamp};
use std::time::Duration;
use tokio::time::sleep;

/// Each begins a range.
const PREFIXES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
/// Size of all rows that go.
const ROWS_BYTES: u64 = DISK_RESERVE_BYTES / 2 * 3;
/// With enough space, a node leaves the garbage of single ranges, because it is less than 4 MiB.
const LEFT_BYTES_MAX: u64 = ROWS_BYTES / 2;
const VALUE_BYTES: usize = 32 << 10;
/// Number of rows that are written or deleted at once.
const BATCH: usize = 32;
/// Time for which all hosts are suspended. Meanwhile the rows expire, and the time ends in which a new leader of the meta
/// service keeps all history.
const SUSPENSION: Duration = Duration::from_secs(60);

/// Returns the number of rows.
pub async fn run(
    shortage: Shortage,
    operator: &Operator,
    reader: &Client,
    hosts: &[HostId],
    rng: &mut Rng,
) -> anyhow::Result<usize> {
    let client = &operator.client;
    let lasting = PREFIXES.map(lasting_key);
    let keys = fill(operator, shortage == Shortage::DiskExpiry, rng).await?;
    if shortage == Shortage::DiskGarbage {
        delete(client, &keys).await?;
    }
    // Its stored chunk has to give way.
    columns::compare(client, KeyRange::prefix(lasting[0].as_bytes())).await?;
    // What the nodes have accepted must be on their disks before these shrink.
    sleep(FLUSH_INTERVAL + Duration::from_secs(1)).await;
    for &host in hosts {
        // Above the reserve, within it, and within its last quarter.
        let percent = match shortage {
            Shortage::DiskExpiry => rng.u64(105..=140),
            Shortage::DiskDeletes => rng.u64(60..=95),
            _ => rng.u64(15..=24),
        };
        operator.control.send(Event::LimitDisk(host, DISK_RESERVE_BYTES * percent / 100));
    }
    // The nodes measure their disks, and report that.
    sleep(Duration::from_secs(2)).await;
    operator.control.send(Event::Suspend(SUSPENSION));
    sleep(SUSPENSION + Duration::from_millis(rng.u64(..5_000))).await;
    let admin = client.admin();
    let shorten = async || anyhow::Ok(admin.set_setting("history.retention", "1s").await?);
    wait_for("a shorter retention", shorten).await?;
    let relief = async {
        if shortage == Shortage::DiskDeletes {
            delete(client, &keys).await?;
        }
        wait_for_space(client).await
    };
    if rng.u8(..3) == 0 {
        tokio::join!(relief, restart_one(operator, hosts, rng)).0?;
    } else {
        timely_reads::during(reader, &lasting, relief).await?;
    }
    operator.wait_until_healthy().await?;
    let options = ScanOptions { keys_only: true, ..ScanOptions::default() };
    // An election after the restart can outlast the retention of a second, and the scan is then rightly refused.
    let scan = async || anyhow::Ok(client.scan(options.clone()).collect().await?);
    let left: Vec<_> = wait_for("a scan", scan).await?.into_iter().map(|row| row.0).collect();
    ensure!(left == lasting, "the rows that are left are {left:?}");
    Ok(keys.len())
}

/// Writes all rows. Returns the keys of those that go.
async fn fill(operator: &Operator, expires: bool, rng: &mut Rng) -> anyhow::Result<Vec<String>> {
    let client = &operator.client;
    let now_ms = client.timestamp().await?.physical_ms();
    let deadline = Timestamp::from_physical_ms(now_ms + SUSPENSION.as_millis() as u64);
    // A value is larger than a block, so it cannot be compressed although all rows have the same.
    let mut value = vec![0; VALUE_BYTES];
    rng.fill(&mut value);
    let mut all: Vec<String> = Vec::new();
    for prefix in PREFIXES {
        // A split flushes, so each range gets a table of its own. On a real disk of this size, RocksDB's threads would
        // keep the tables smaller than the reserve.
        operator.split_at(&[prefix]).await?;
        client.put(lasting_key(prefix), "stays").await?;
        let numbers = 0..ROWS_BYTES as usize / VALUE_BYTES / PREFIXES.len();
        let keys: Vec<String> = numbers.map(|number| format!("{prefix}/{number:03}")).collect();
        for batch in keys.chunks(BATCH) {
            let puts = batch.iter().map(|key| Action::put(key.clone(), value.clone()));
            let puts = puts.map(|put| if expires { put.expires_at(deadline) } else { put });
            try_join_all(puts.map(|put| client.execute(put, None))).await.context("a put")?;
        }
        all.extend(keys);
    }
    Ok(all)
}

fn lasting_key(prefix: &str) -> String {
    format!("{prefix}/lasting")
}

/// Deletes `keys` as fast as the cluster accepts that.
async fn delete(client: &Client, keys: &[String]) -> anyhow::Result<()> {
    for batch in keys.chunks(BATCH) {
        let deletes: Vec<_> =
            batch.iter().map(|key| Write::Delete { key: key.clone().into() }).collect();
        wait_for("deletes", async || anyhow::Ok(client.write_all(deletes.clone()).await?)).await?;
    }
    Ok(())
}

/// Waits until all nodes have collected their garbage.
async fn wait_for_space(client: &Client) -> anyhow::Result<()> {
    wait_for("the space of the rows", async || {
        for node in client.admin().nodes().await? {
            let used = node.disk_total_bytes - node.disk_free_bytes;
            ensure!(used <= LEFT_BYTES_MAX, "{} still uses {used} bytes", node.id);
        }
        anyhow::Ok(())
    })
    .await
}

/// The node has to replay its log on a full disk.
async fn restart_one(operator: &Operator, hosts: &[HostId], rng: &mut Rng) {
    sleep(Duration::from_millis(rng.u64(..6_000))).await;
    let host = hosts[rng.usize(..hosts.len())];
    operator.control.send(Event::Kill(host, Crash::Power));
    operator.start(&[host]);
}
