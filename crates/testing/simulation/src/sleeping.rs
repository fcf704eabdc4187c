//! Checks of ranges that sleep when their leader fails.

use crate::disk::Crash;
use crate::leaders::{Leaders, LedRange};
use crate::network::HostId;
use crate::world::{Control, Event};
use anyhow::{Context, ensure};
use fastrand::Rng;
use isotherm_client::Client;
use isotherm_types::KeyRange;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Time in which all ranges fall asleep.
const ASLEEP_AFTER: Duration = Duration::from_secs(2);
/// Longest time until all ranges have another leader.
const FAILOVER_MAX: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(200);
const VALUE: &str = "written while the old leader slept";

/// Two clients, the second of which has used all ranges before, and how to disturb the cluster.
pub struct Sleeping<'a> {
    pub clients: [Client; 2],
    pub control: &'a Control,
    pub nodes: &'a [HostId],
}

impl Sleeping<'_> {
    /// Kills a node that leads ranges, or cuts it from the others. Although no client uses the ranges, they must get another
    /// leader. The old one must not respond to a read as if it still led.
    pub async fn check(&self, rng: &mut Rng) -> anyhow::Result<()> {
        let [client, reader] = &self.clients;
        let range = Leaders::new(client.clone())
            .of_any_range(rng)
            .await
            .context("no range has a leader")?;
        let key = range.location.descriptor.span.start().clone();
        let key = if key.is_empty() { "a".into() } else { key };
        reader.get(key.clone()).await?;
        sleep(ASLEEP_AFTER).await;
        if rng.bool() {
            self.control.send(Event::Kill(range.leader, Crash::Process));
            return self.wait_for_leaders(&range).await;
        }
        self.control.send(Event::isolate(range.leader, self.nodes.iter().copied()));
        self.wait_for_leaders(&range).await?;
        client.put(key.clone(), VALUE).await?;
        let read = reader.get(key.clone()).await?;
        let is_new = read.as_ref().is_some_and(|row| row.value == VALUE);
        ensure!(is_new, "a read of {key:?} after a write responds {read:?}");
        Ok(())
    }

    /// Waits until all ranges have a leader on another node than that of `failed`.
    async fn wait_for_leaders(&self, failed: &LedRange) -> anyhow::Result<()> {
        let deadline = Instant::now() + FAILOVER_MAX;
        loop {
            let ranges = self.clients[0].admin().ranges(&KeyRange::all()).await?;
            let has_failed = |leader| leader == failed.location.leader;
            let Some(left) = ranges.iter().find(|r| r.leader.is_none() || has_failed(r.leader))
            else {
                return Ok(());
            };
            ensure!(
                Instant::now() < deadline,
                "{} sleeps without a leader {FAILOVER_MAX:?} after the failure of its node",
                left.descriptor.id
            );
            sleep(PAUSE).await;
        }
    }
}
