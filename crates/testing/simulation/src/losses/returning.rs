//! Lost processes return after the recovery. They must end, serve nothing and harm nothing.

use super::cluster::Cluster;
use super::ledger::Ledger;
use crate::network::HostId;
use crate::operator::wait_for;
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_client::Client;
use std::time::Duration;
use tokio::time::sleep;

/// They are 0 before the loss, and 1 after the recovery.
const KEYS: [&str; 4] = ["0-marker", "H-marker", "a-marker", "x-marker"];
const PAUSE: Duration = Duration::from_millis(50);

/// Waits until the processes of `hosts` have ended by themselves.
pub async fn wait_for_end(cluster: &Cluster, hosts: &[HostId]) -> anyhow::Result<()> {
    wait_for("the end of former processes", async || {
        for host in hosts {
            ensure!(cluster.operator.control.has_ended(*host), "host {host} still runs");
        }
        anyhow::Ok(())
    })
    .await
}

async fn mark(client: &Client, value: &'static str) -> anyhow::Result<()> {
    for key in KEYS {
        wait_for("a write", async || anyhow::Ok(client.put(key, value).await?)).await?;
    }
    Ok(())
}

/// A client that is idle during the loss and the recovery, so that its routes lead to lost processes.
pub struct StaleClient(Client);

impl StaleClient {
    /// Learns the routes.
    pub async fn new(cluster: &Cluster) -> anyhow::Result<Self> {
        let client = cluster.new_client()?;
        mark(&client, "0").await?;
        Ok(Self(client))
    }

    /// Lets the processes of `lost` return, and uses the cluster until they have ended.
    pub async fn meet(
        &self,
        cluster: &Cluster,
        lost: &[HostId],
        ledger: &Ledger,
        rng: Rng,
    ) -> anyhow::Result<()> {
        mark(&cluster.operator.client, "1").await?;
        cluster.revive(lost);
        tokio::select! {
            biased;
            ended = wait_for_end(cluster, lost) => ended?,
            ended = ledger.keep_writing(&self.0, PAUSE, rng).boxed_local() => ended?,
            ended = self.keep_reading().boxed_local() => ended?,
        }
        for key in KEYS {
            let is_new = wait_for("a read by old routes", async || self.is_new(key).await).await?;
            ensure!(is_new, "{key} has lost its value with the return of {lost:?}");
        }
        ledger.check(&cluster.operator.client).await.map(drop).context("after the return")
    }

    async fn is_new(&self, key: &'static str) -> anyhow::Result<bool> {
        Ok(self.0.get(key).await?.is_some_and(|row| row.value == "1"))
    }

    async fn keep_reading(&self) -> anyhow::Result<()> {
        loop {
            for key in KEYS {
                let is_old = matches!(self.is_new(key).await, Ok(false));
                ensure!(!is_old, "a read of {key} responds a value from before the recovery");
                sleep(PAUSE).await;
            }
        }
    }
}
