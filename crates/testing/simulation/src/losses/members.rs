//! The meta service loses its quorum: `recover meta`.

use super::cluster::{Cluster, SPARE};
use super::kind::Loss;
use super::ledger::Ledger;
use super::returning::StaleClient;
use super::{churn, interruptions};
use crate::disk::Crash;
use crate::invariants::highest_range;
use crate::network::HostId;
use crate::operator::wait_for;
use crate::world::Event;
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_meta::recovery::MetaRecoveryError;
use std::time::Duration;
use tokio::time::sleep;

/// Time without a meta service that the command demands of the nodes. An earlier interruption tests little.
const SILENCE: Duration = Duration::from_secs(4);
/// How far the clock of the new machine is behind in some lives, in milliseconds.
const CLOCK_BEHIND_MS: i64 = 3_600_000;

/// Loses all members or two, recovers, and lets them return.
pub async fn run(cluster: &mut Cluster, ledger: &Ledger, rng: &mut Rng) -> anyhow::Result<()> {
    check_refusal(cluster).await?;
    let stale = StaleClient::new(cluster).await?;
    churn::for_a_while(&cluster.new_client()?, ledger, rng).await?;
    let loses_all = cluster.loss == Loss::AllMembers;
    let host = if loses_all && rng.bool() { SPARE } else { rng.u8(1..=3) };
    let lost: Vec<HostId> = (1..=3).filter(|other| *other != host).collect();
    cluster.fail(&lost, rng.u8(..4) == 0);
    cluster.forget(&lost);
    recover(cluster, host, ledger, rng).boxed_local().await?;
    ledger.check(&cluster.operator.client).await.context("after the recovery")?;
    ledger.payments.repeat_all(&cluster.operator.client).await.context("after the recovery")?;
    if rng.bool() {
        cluster.add_members().await?;
    }
    stale.meet(cluster, &lost, ledger, rng.fork()).await?;
    check_range_id(cluster, rng).await?;
    cluster.add_nodes(5).await?;
    cluster.add_members().await
}

/// Checks that the command is refused on the healthy cluster. Had a node taken part, the members would end.
pub async fn check_refusal(cluster: &Cluster) -> anyhow::Result<()> {
    cluster.send(Event::AddHost(SPARE, vec![SPARE]));
    let ended = command(cluster, SPARE, &cluster.nodes).await;
    let is_refused =
        matches!(&ended, Err(MetaRecoveryError::Refused(why)) if why.contains("needs no recovery"));
    ensure!(is_refused, "`recover meta` on a healthy cluster ends with {ended:?}");
    cluster.operator.write().await?;
    cluster.operator.wait_until_healthy().await.context("after a refused recovery")
}

/// Makes `host` the only member. The others are lost.
pub async fn recover(
    cluster: &mut Cluster,
    host: HostId,
    ledger: &Ledger,
    rng: &mut Rng,
) -> anyhow::Result<()> {
    cluster.operator.members = vec![host];
    let cluster = &*cluster;
    cluster.send(Event::Kill(host, Crash::Process));
    let mut named = vec![cluster.nodes[rng.usize(..cluster.nodes.len())]];
    if cluster.loss == Loss::AllMembers {
        cluster.send(Event::EmptyDirectory(host));
    } else if rng.bool() {
        named.clear();
    }
    // With a right clock, timestamps would rise even if the reports of nodes were ignored.
    if rng.u8(..3) == 0 {
        cluster.send(Event::Wall(host, -CLOCK_BEHIND_MS));
    }
    sleep(SILENCE).await;
    let (named, written) = (named.as_slice(), ledger.highest());
    let attempt =
        move || async move { anyhow::Ok(command(cluster, host, named).await?) }.boxed_local();
    interruptions::complete(cluster, &cluster.nodes, rng, attempt)
        .await
        .context("`recover meta`")?;
    cluster.send(Event::Start(host));
    let client = &cluster.operator.client;
    let issued = wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?;
    ensure!(issued > written, "{issued} was issued after a write at {written} had ended");
    cluster.send(Event::Wall(host, 0));
    Ok(())
}

/// Checks that a split takes an id above all that are in use.
async fn check_range_id(cluster: &Cluster, rng: &mut Rng) -> anyhow::Result<()> {
    let (admin, used) = (cluster.operator.client.admin(), highest_range());
    let split = async || anyhow::Ok(admin.split(churn::any_key(&mut *rng)).await?);
    let ranges = wait_for("a split", split).await?;
    ensure!(ranges.iter().any(|range| range.id > used), "after {used} a split gives {ranges:?}");
    Ok(())
}

/// Lets the power of a host fail when it is dropped.
struct PowerCut<'a>(&'a Cluster, HostId);

impl Drop for PowerCut<'_> {
    fn drop(&mut self) {
        self.0.fail(&[self.1], false);
    }
}

/// Runs `recover meta` on `host`. Only what it has synced remains, also when it succeeds.
async fn command(
    cluster: &Cluster,
    host: HostId,
    nodes: &[HostId],
) -> Result<(), MetaRecoveryError> {
    let _cut = PowerCut(cluster, host);
    cluster.send(Event::RecoverMeta(host, nodes.to_vec()));
    loop {
        sleep(Duration::from_millis(5)).await;
        if let Some(ended) = cluster.operator.control.take_recovered() {
            return ended;
        }
    }
}
