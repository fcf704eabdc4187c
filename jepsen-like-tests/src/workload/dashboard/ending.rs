//! The end of a run, without faults and writers. Chance decides which totals are kept under faults, so the minimum is
//! demanded here: an undo, a restore and a change of the declaration are each followed by kept answers that are compared.

use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use isotherm_client::Client;
use tokio::time::sleep;

use super::operator::{Step, operate};
use super::panels::{DECLARED, GROUPED, WARNED, compare, compare_kept};
use super::table::{CUSTOMERS, ROWS, event, fill, key};
use crate::target::Target;
use crate::workload::client::WorkloadClient;

/// Short, because a leader whose builds were in vain waits for up to 254 scans before the next one.
const PAUSE: Duration = Duration::from_millis(20);

pub(in crate::workload) async fn finish<T: Target>(
    client: &mut WorkloadClient<T>,
    deadline: Instant,
) -> anyhow::Result<()> {
    let cluster = client.target.native().cloned().context("the workload needs a cluster")?;
    repeat(deadline, async || anyhow::Ok(fill(&cluster).await?)).await.context("the last rows")?;
    compare_totals(client, &cluster, deadline).await.context("after the faults")?;
    for step in [Step::Undo, Step::Restore, Step::Alter] {
        let done =
            repeat(deadline, async || change_and_operate(client, &cluster, step).await).await;
        done.with_context(|| format!("the last {}", step.name()))?;
        let compared = compare_totals(client, &cluster, deadline).await;
        compared.with_context(|| format!("after the last {}", step.name()))?;
    }
    Ok(())
}

/// Gives a total a new group, which an undo or a restore takes away again.
async fn change_and_operate<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    step: Step,
) -> anyhow::Result<()> {
    let before = cluster.timestamp().await?;
    for customer in CUSTOMERS {
        let row = event(step.name(), &mut client.rng).to_string();
        cluster.put(key(customer, ROWS / 2 + 1), row).await?;
    }
    compare(client, cluster, GROUPED).await;
    operate(client, cluster, step, before).await
}

/// The other statements have conditions, and can skip too many rows to get a total.
async fn compare_totals<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    deadline: Instant,
) -> anyhow::Result<()> {
    for text in [GROUPED, DECLARED, WARNED] {
        let kept = repeat(deadline, async || compare_total(client, cluster, text).await).await;
        kept.with_context(|| format!("no kept answer to `{text}` was compared"))?;
    }
    Ok(())
}

async fn compare_total<T: Target>(
    client: &mut WorkloadClient<T>,
    cluster: &Client,
    text: &str,
) -> anyhow::Result<()> {
    let Some(is_kept) = compare_kept(client, cluster, text).await else {
        // A write whose outcome was unknown may have brought a row that does not fit.
        fill(cluster).await?;
        bail!("it fails, and the history says why");
    };
    ensure!(is_kept, "no range keeps its total");
    Ok(())
}

async fn repeat(
    deadline: Instant,
    mut attempt: impl AsyncFnMut() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    loop {
        let ended = Box::pin(attempt()).await;
        if ended.is_ok() || Instant::now() >= deadline {
            return ended;
        }
        sleep(PAUSE).await;
    }
}
