//! Prepares a new cluster for a workload.

use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use isotherm_client::{Client, ErrorKind};
use tokio::time::sleep;

use crate::workload::{Workload, create_dashboard_table, declare_quotas};

/// Longest wait until old versions are removed: a new leader of the meta service begins after a minute, when all
/// reads that earlier leaders knew have ended.
const REMOVAL_MAX: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(200);

/// Sets what `workload` needs and, with `idle_periods`, lets idle ranges hibernate soon. Every third `seed` relies on leases.
pub(crate) async fn prepare(
    client: &Client,
    workload: Workload,
    idle_periods: bool,
    seed: u64,
) -> anyhow::Result<()> {
    let idle_periods = idle_periods.then_some(&("range.hibernate_after", "50ms"));
    let leases = seed.is_multiple_of(3).then_some(&("read.confirm", "lease"));
    for (name, value) in workload.settings().iter().chain(idle_periods).chain(leases) {
        client.admin().set_setting(name, value).await.with_context(|| format!("set {name}"))?;
    }
    if workload == Workload::Dashboard {
        Box::pin(create_dashboard_table(client)).await?;
    }
    if workload == Workload::Quotas {
        declare_quotas(client).await.context("declare the tables")?;
    }
    if workload == Workload::Reinsert {
        wait_for_removal(client).await.context("old versions are not removed")?;
    }
    Ok(())
}

/// Waits until the cluster refuses to read at a present timestamp, because the versions of that time may be
/// removed.
async fn wait_for_removal(client: &Client) -> anyhow::Result<()> {
    let (at, deadline) = (client.timestamp().await?, Instant::now() + REMOVAL_MAX);
    loop {
        match client.get_at("any", at).await {
            Err(error) if error.kind == ErrorKind::SnapshotTooOld => return Ok(()),
            _ if Instant::now() >= deadline => bail!("{at} can be read after {REMOVAL_MAX:?}"),
            _ => sleep(PAUSE).await,
        }
    }
}
