//! Bad blocks on up to two nodes, beside other faults. Every range keeps all its logs and one good copy of its rows, so it
//! must serve again without an operator. It must also be repaired on the nodes that there are (ADR 0068).

use super::WRITE_PAUSE;
use super::cluster::Cluster;
use super::ledger::Ledger;
use crate::disk::Crash;
use crate::event_limit::EventLimit;
use crate::faults::Faults;
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::operator::wait_for;
use crate::world::{Event, FLUSH_INTERVAL};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_client::Write;
use isotherm_jepsen::counters::sum;
use isotherm_telemetry::MetricsHandle;
use isotherm_types::KeyRange;
use std::time::Duration;
use tokio::time::sleep;

/// The prefix of the rows that fill the blocks which are damaged.
const FILLER: &str = "filler/";
const FILLER_ROWS: usize = 64;
const FILLER_BYTES: usize = 600;
/// An offset in the first block of a file, which has rows of several ranges.
const SHARED_BLOCK: u64 = 1_000;
/// An offset in a block that has only filler rows.
const FILLER_BLOCK: u64 = 20_000;
/// Time in which a leader hears of damage, and would begin a removal.
const REPORTED_AFTER: Duration = Duration::from_secs(4);

/// Returns the number of acknowledged writes.
pub async fn run(cluster: &mut Cluster, rng: &mut Rng) -> anyhow::Result<usize> {
    let (ledger, writer, keys) = (Ledger::default(), cluster.new_client()?, rng.fork());
    let steps = async {
        fill(cluster, rng).await?;
        sleep(FLUSH_INTERVAL * 2).await;
        let (situation, block) =
            (rng.u8(..4), if rng.bool() { SHARED_BLOCK } else { FILLER_BLOCK });
        match situation {
            0 => beside_failed_node(cluster, rng).await.context("beside a failed node")?,
            1 => {
                intact_replica_behind(cluster, block, rng).await.context("with a replica behind")?
            }
            _ => beside_random_faults(cluster, block, rng).await.context("beside random faults")?,
        }
        sleep(REPORTED_AFTER).await;
        write_to_all_ranges(cluster).await.context("during the repairs")?;
        wait_until_repaired(cluster).await
    };
    tokio::select! {
        biased;
        ended = steps.boxed_local() => ended?,
        ended = ledger.keep_writing(&writer, WRITE_PAUSE, keys) => ended?,
    }
    ledger.payments.check(&cluster.operator.client).await?;
    ledger.check(&cluster.operator.client).await.context("at the end")
}

/// A block is found to be bad just after another node has failed. The ranges must serve before that node returns.
async fn beside_failed_node(cluster: &Cluster, rng: &mut Rng) -> anyhow::Result<()> {
    let [_, damaged, failed] = filler_hosts(cluster, rng).await?;
    cluster.fail(&[failed], rng.bool());
    pause(1_000, rng).await;
    restart_with_damage(cluster, &[damaged], SHARED_BLOCK);
    // To apply these writes, a replica reads the old rows.
    fill(cluster, rng).await?;
    sleep(REPORTED_AFTER).await;
    write_to_all_ranges(cluster).await?;
    cluster.revive(&[failed]);
    check_damage_was_found()
}

/// The only replica that stays intact misses the last writes before the other two are damaged.
async fn intact_replica_behind(cluster: &Cluster, block: u64, rng: &mut Rng) -> anyhow::Result<()> {
    let mut hosts = filler_hosts(cluster, rng).await?;
    rng.shuffle(&mut hosts);
    let [intact, damaged @ ..] = hosts;
    cluster.fail(&[intact], rng.bool());
    write_to_all_ranges(cluster).await?;
    restart_with_damage(cluster, &damaged, block);
    pause(3_000, rng).await;
    cluster.revive(&[intact]);
    write_to_all_ranges(cluster).await?;
    check_damage_was_found()
}

/// Two nodes are damaged at random times during the usual faults, running or not. One more node is behind for a while.
async fn beside_random_faults(
    cluster: &mut Cluster,
    block: u64,
    rng: &mut Rng,
) -> anyhow::Result<()> {
    cluster.add_nodes(rng.usize(3..=4)).await?;
    let [first, second, third] = {
        let mut hosts = filler_hosts(cluster, rng).await?;
        rng.shuffle(&mut hosts);
        hosts
    };
    let faults = Faults {
        hosts: [cluster.operator.members.clone(), cluster.nodes.clone()],
        leaders: Leaders::new(cluster.operator.client.clone()),
        control: cluster.operator.control.clone(),
        rng: rng.fork(),
        limit: EventLimit::new(None),
        stops_clocks: false,
    };
    let count = rng.usize(2..=5);
    let damage = async {
        let behind = if rng.bool() { third } else { second };
        cluster.fail(&[behind], rng.bool());
        for host in [first, second] {
            pause(2_000, rng).await;
            if rng.u8(..3) == 0 {
                cluster.send(Event::DamageRows(host, block));
            } else {
                restart_with_damage(cluster, &[host], block);
            }
        }
        pause(2_000, rng).await;
        cluster.revive(&[behind]);
    };
    tokio::join!(faults.run_some(count), damage);
    write_to_all_ranges(cluster).await
}

async fn pause(max_ms: u64, rng: &mut Rng) {
    sleep(Duration::from_millis(rng.u64(..=max_ms))).await;
}

fn restart_with_damage(cluster: &Cluster, hosts: &[HostId], offset: u64) {
    for &host in hosts {
        cluster.send(Event::KillInPlace(host, Crash::Process));
        cluster.send(Event::DamageRows(host, offset));
        cluster.send(Event::Start(host));
    }
}

/// Writes rows that compression cannot shrink much.
async fn fill(cluster: &Cluster, rng: &mut Rng) -> anyhow::Result<()> {
    let row = |number| {
        let value: String = (0..FILLER_BYTES).map(|_| rng.alphabetic()).collect();
        Write::put(format!("{FILLER}{number:02}"), value)
    };
    let writes: Vec<Write> = (0..FILLER_ROWS).map(row).collect();
    let client = &cluster.operator.client;
    wait_for("the filler rows", async || {
        client.batch(writes.clone()).await?;
        anyhow::Ok(())
    })
    .await
}

/// The leader of the filler rows, and its followers in random order.
async fn filler_hosts(cluster: &Cluster, rng: &mut Rng) -> anyhow::Result<[HostId; 3]> {
    let leaders = Leaders::new(cluster.operator.client.clone());
    wait_for("three replicas of the filler rows", async || {
        let mut range = leaders.of_key(FILLER).await?;
        rng.shuffle(&mut range.followers);
        let [one, other] = range.followers[..] else { anyhow::bail!("there is {range:?}") };
        Ok([range.leader, one, other])
    })
    .await
}

async fn write_to_all_ranges(cluster: &Cluster) -> anyhow::Result<()> {
    let client = &cluster.operator.client;
    wait_for("a write to every range", async || {
        for range in client.admin().ranges(&KeyRange::all()).await? {
            let key = [&range.descriptor.span.start()[..], &[0]].concat();
            let written = client.put(key, "served").await;
            written.with_context(|| format!("there is {:?}", range.descriptor))?;
        }
        anyhow::Ok(())
    })
    .await
}

/// Waits until every range has three replicas that can read all their rows. The checksums find damage that nothing has met yet.
async fn wait_until_repaired(cluster: &Cluster) -> anyhow::Result<()> {
    let admin = cluster.operator.client.admin();
    wait_for("three readable replicas", async || {
        for range in admin.ranges(&KeyRange::all()).await? {
            let sums = admin.checksum(range.descriptor.id).await?;
            let readable = sums.iter().filter(|sum| sum.checksum.is_ok()).count();
            ensure!(readable == 3, "{} has {sums:?}", range.descriptor.id);
        }
        anyhow::Ok(())
    })
    .await?;
    wait_for("a healthy cluster", async || {
        let mut problems = admin.status().await?.problems;
        // The faults leave clocks wrong.
        problems.retain(|problem| !problem.contains("a clock jumped"));
        ensure!(problems.is_empty(), "its problems are {problems:?}");
        anyhow::Ok(())
    })
    .await
}

/// Not for random faults, after which a bad block can stay in the cache of its node, or its replica can have moved.
fn check_damage_was_found() -> anyhow::Result<()> {
    let found = sum(&MetricsHandle::install().render(), "isotherm_replicas_damaged_total");
    ensure!(found > 0, "no replica was damaged, so this life shows nothing");
    Ok(())
}
