//! Ranges lose their quorum: `recover plan`, `apply` and `acknowledge`.

use super::cluster::Cluster;
use super::kind::Loss;
use super::ledger::Ledger;
use super::returning::StaleClient;
use super::{churn, interruptions, members};
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::operator::{RECOVERY_MAX, wait_for};
use crate::world::{Event, FIRST_NODE};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_recovery::ranges::{Plan, RangeRecovery, RecoveryError};
use std::collections::BTreeSet;

/// Payments that commit without a survivor that is cut off. The payments of the churn mostly time out in the election.
const MISSED_PAYMENTS: usize = 6;
/// Inserts into the spans that restores are compared by, which commit without that survivor.
const MISSED_SPANS: usize = 4;

/// What has happened to the cluster.
struct Failure {
    hosts: Vec<HostId>,
    /// Their processes hang, and keep their memory.
    pauses: bool,
    /// The number of the first write that could not be acknowledged without a survivor.
    logged_from: u64,
    /// Whether a survivor was cut off before.
    has_lag: bool,
}

/// Loses the majority of a range's nodes, recovers, and lets them return.
pub async fn run(cluster: &mut Cluster, ledger: &Ledger, rng: &mut Rng) -> anyhow::Result<()> {
    let (loss, count) = (cluster.loss, cluster.nodes.len());
    if loss == Loss::ThreeOfFive {
        cluster.set_replicas(loss.replicas()).await?;
    }
    if loss == Loss::TwoMachines {
        members::check_refusal(cluster).await?;
    }
    let planned = command(cluster).plan().await;
    let is_refused = matches!(planned, Err(RecoveryError::Healthy));
    ensure!(is_refused, "`recover plan` on a healthy cluster ends with {planned:?}");
    let hosts = Leaders::new(cluster.operator.client.clone()).hosts().await?;
    let stale = StaleClient::new(cluster).await?;

    let (failure, plan) = lose_quorum(cluster, ledger, rng).boxed_local().await?;
    tracing::info!(?plan, "plan");
    let lost = hosts.iter().filter(|(_, host)| failure.hosts.contains(*host)).map(|(id, _)| id);
    ensure!(
        lost.eq(&plan.lost),
        "the hosts {:?} are lost, but the plan is {plan:?}",
        failure.hosts
    );
    // A survivor that got a snapshot instead of a split may not have the rows of the child yet.
    ensure!(failure.has_lag || plan.emptied() == 0, "spans have no copy: {plan:?}");
    ledger.allow_loss(&plan, failure.logged_from, &hosts);
    let client = &cluster.operator.client;
    let now = wait_for("a timestamp", async || anyhow::Ok(client.timestamp().await?)).await?;
    ledger.timeline.allow_loss(now, &plan);
    apply(cluster, &plan, rng).boxed_local().await?;
    ledger.check(&cluster.operator.client).await.with_context(|| format!("after {plan:?}"))?;
    ledger.payments.repeat_all(&cluster.operator.client).await.context("after the recovery")?;

    if rng.bool() {
        cluster.add_nodes(count).await?;
    }
    // Then only the survivor can refuse them.
    let misses_meta = loss == Loss::TwoOfThree && !failure.pauses && rng.bool();
    if misses_meta {
        let ways = failure.hosts.iter().flat_map(|&host| (1..=3).map(move |member| (host, member)));
        cluster.send(Event::Cut(ways.collect()));
    }
    stale.meet(cluster, &failure.hosts, ledger, rng.fork()).await?;
    cluster.add_nodes(count).await?;
    cluster.add_members().await?;
    acknowledge(cluster).await
}

/// Knows nothing of earlier ones, as a new process.
fn command(cluster: &Cluster) -> RangeRecovery {
    RangeRecovery::new(cluster.founders.clone(), RECOVERY_MAX)
}

async fn lose_quorum(
    cluster: &mut Cluster,
    ledger: &Ledger,
    rng: &mut Rng,
) -> anyhow::Result<(Failure, Plan)> {
    loop {
        let failure = fail(cluster, ledger, rng).await?;
        if cluster.loss == Loss::TwoMachines {
            cluster.forget(&failure.hosts);
            let survivor = cluster.operator.members[0];
            members::recover(cluster, survivor, ledger, rng).await?;
        }
        let planned = command(cluster).plan().await;
        if cluster.loss != Loss::TwoOfFive || !matches!(planned, Err(RecoveryError::Healthy)) {
            cluster.forget(&failure.hosts);
            let file = planned.context("`recover plan`")?.to_json();
            return Ok((failure, Plan::from_json(file.as_bytes())?));
        }
        // A move was faster than the loss. If that is not so, the ranges cannot be read.
        ledger.check(&cluster.operator.client).await.context("with nothing to recover")?;
        cluster.revive(&failure.hosts);
        cluster.operator.wait_until_healthy().await?;
    }
}

/// Lets the majority of a range's nodes fail: at once, after a survivor was cut off, or the last of them later.
async fn fail(cluster: &Cluster, ledger: &Ledger, rng: &mut Rng) -> anyhow::Result<Failure> {
    let client = cluster.new_client()?;
    churn::for_a_while(&client, ledger, rng).await?;
    let range = cluster.operator.any_range(rng).await?;
    let mut hosts = range.followers;
    hosts.push(range.leader);
    rng.shuffle(&mut hosts);
    let survivors = hosts.split_off(cluster.loss.replicas() / 2 + 1);
    let pauses = rng.u8(..4) == 0;
    let has_lag = rng.u8(..3) == 0;
    if has_lag {
        cluster.send(Event::isolate(survivors[0], cluster.nodes.iter().copied()));
        ledger.payments.pay(&cluster.operator.client, MISSED_PAYMENTS, rng).await?;
        ledger.timeline.insert(&cluster.operator.client, MISSED_SPANS, rng).await;
        churn::for_a_while(&client, ledger, rng).await?;
    }
    cluster.fail(&hosts[1..], pauses);
    cluster.send(Event::Cut(BTreeSet::new()));
    let logged_from = ledger.begun();
    if rng.bool() {
        churn::for_a_while(&client, ledger, rng).await?;
    }
    if cluster.loss == Loss::TwoMachines {
        let members: Vec<HostId> = hosts.iter().map(|node| node - FIRST_NODE + 1).collect();
        hosts.extend(members);
    }
    cluster.fail(&hosts, pauses);
    Ok(Failure { hosts, pauses, logged_from, has_lag })
}

async fn apply(cluster: &Cluster, plan: &Plan, rng: &mut Rng) -> anyhow::Result<()> {
    cluster
        .send(Event::ReplaceRanges(plan.pieces.iter().map(|piece| piece.span.clone()).collect()));
    let running = [cluster.nodes.as_slice(), cluster.operator.members.as_slice()].concat();
    let attempt = move || {
        let recovery = command(cluster);
        async move { anyhow::Ok(recovery.apply(plan, plan.emptied() > 0).await?) }.boxed_local()
    };
    interruptions::complete(cluster, &running, rng, attempt).await.context("`recover apply`")?;
    command(cluster).apply(plan, false).await.context("`recover apply` of a complete plan")
}

async fn acknowledge(cluster: &Cluster) -> anyhow::Result<()> {
    let admin = cluster.operator.client.admin();
    let problems =
        wait_for("`status`", async || anyhow::Ok(admin.status().await?.problems)).await?;
    let is_named = problems.iter().any(|problem| problem.contains("recover acknowledge"));
    ensure!(is_named, "status does not name the possible loss: {problems:?}");
    let had_loss = command(cluster).acknowledge().await?;
    ensure!(had_loss, "there is no loss to acknowledge");
    Ok(())
}
