//! The steps that mistakes, their corrections and recoveries consist of.

use crate::disk::Crash;
use crate::leaders::{Leaders, LedRange};
use crate::network::HostId;
use crate::world::{Control, Event, addresses};
use anyhow::{Context, anyhow, ensure};
use fastrand::Rng;
use isotherm_client::{Client, ClientOptions, NodeIntent};
use isotherm_jepsen::nemesis::changes::move_one;
pub use isotherm_jepsen::patience::{RECOVERY_MAX, wait_for};
use isotherm_types::{NodeId, Timestamp};
use std::time::Duration;
use tokio::time::sleep;

/// Starts and stops processes, and gives commands.
pub struct Operator {
    pub client: Client,
    pub control: Control,
    /// Hosts of the meta service. The id of a member is the number of its host.
    pub members: Vec<HostId>,
}

impl Operator {
    /// Another client, whose requests end after `timeout`.
    pub fn new_client(&self, timeout: Duration) -> anyhow::Result<Client> {
        let meta = addresses(self.members.iter().copied());
        Ok(Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() })?)
    }

    /// Kills the processes of `hosts` at once, and lets a moment pass.
    pub async fn stop(&self, hosts: &[HostId], rng: &mut Rng) {
        for host in hosts {
            self.control.send(Event::Kill(*host, Crash::Process));
        }
        sleep(Duration::from_millis(rng.u64(50..=2_000))).await;
    }

    /// Starts processes that must keep running.
    pub fn start(&self, hosts: &[HostId]) {
        for host in hosts {
            self.control.send(Event::Start(*host));
        }
    }

    /// Starts a process that must end with an error, and waits for that.
    pub async fn start_refused(&self, host: HostId) -> anyhow::Result<()> {
        self.control.send(Event::StartWrongly(host));
        wait_for("the end of a process that was started wrongly", async || {
            ensure!(self.control.has_ended(host), "host {host} still runs");
            anyhow::Ok(())
        })
        .await
    }

    /// A random range with a leader.
    pub async fn any_range(&self, rng: &mut Rng) -> anyhow::Result<LedRange> {
        let leaders = Leaders::new(self.client.clone());
        wait_for("a leader", async || {
            leaders.of_any_range(&mut *rng).await.ok_or_else(|| anyhow!("no range has one"))
        })
        .await
    }

    /// Waits until a write is acknowledged, which needs a leader of the meta service. Returns its timestamp.
    pub async fn write(&self) -> anyhow::Result<Timestamp> {
        wait_for("a write", async || anyhow::Ok(self.client.put("operator", "1").await?)).await
    }

    /// Lets a range begin at each of `keys`, and waits until these serve.
    pub async fn split_at(&self, keys: &[&'static str]) -> anyhow::Result<()> {
        let admin = self.client.admin();
        for &key in keys {
            wait_for("a split", async || {
                if admin.range_of_key(key.as_bytes()).await?.descriptor.span.start() != key {
                    admin.split(key).await?;
                }
                anyhow::Ok(self.client.get(key).await?)
            })
            .await?;
        }
        self.wait_until_healthy().await
    }

    /// Splits some ranges and moves a replica, which uses up ids of both.
    pub async fn change_ranges(&self, rng: &mut Rng) -> anyhow::Result<()> {
        for _ in 0..rng.usize(2..=3) {
            wait_for("a split", async || {
                let key: String = (0..3).map(|_| char::from(rng.u8(b'!'..=b'~'))).collect();
                self.client.admin().split(key).await?;
                anyhow::Ok(())
            })
            .await?;
        }
        wait_for("a move", async || move_one(&self.client, &mut *rng).await).await?;
        self.wait_until_healthy().await
    }

    /// Decommissions a node, and waits until that is complete.
    pub async fn decommission(&self, id: NodeId) -> anyhow::Result<()> {
        let admin = self.client.admin();
        wait_for("a decommission", async || {
            let nodes = admin.nodes().await?;
            let node = nodes.iter().find(|node| node.id == id).context("the node is not listed")?;
            if node.intent == NodeIntent::Active {
                admin.set_intent(id, NodeIntent::Decommissioning).await?;
            }
            ensure!(node.intent == NodeIntent::Decommissioned, "{id} is {}", node.intent);
            anyhow::Ok(())
        })
        .await
    }

    /// Waits until `status` says healthy, and no operation runs.
    pub async fn wait_until_healthy(&self) -> anyhow::Result<()> {
        wait_for("a healthy cluster", async || {
            let status = self.client.admin().status().await?;
            ensure!(status.is_healthy(), "its problems are {:?}", status.problems);
            let mut running = self.client.admin().operations().await?;
            running.retain(|operation| !operation.state.has_ended());
            ensure!(running.is_empty(), "operations have not ended: {running:?}");
            anyhow::Ok(())
        })
        .await
    }
}
