//! The processes that belong to the cluster, and the steps that add or lose some.

use super::kind::Loss;
use crate::disk::Crash;
use crate::leaders::Leaders;
use crate::network::{HostId, address};
use crate::operator::{Operator, wait_for};
use crate::world::{Control, Event, FIRST_NODE, PORT, addresses};
use anyhow::{Context, ensure};
use isotherm_client::Client;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_types::{KeyRange, NodeId};
use std::time::Duration;

/// A host for a member that no node and no client was told about.
pub const SPARE: HostId = 4;

/// A cluster whose processes change.
pub struct Cluster {
    pub loss: Loss,
    /// Its members are those that are not lost.
    pub operator: Operator,
    /// Hosts of the nodes that are not lost.
    pub nodes: Vec<HostId>,
    /// Addresses of the first members. Clients are given no others.
    pub founders: Vec<String>,
    next_member: HostId,
    next_node: HostId,
}

impl Cluster {
    /// The cluster at the start of a life.
    pub fn new(loss: Loss, control: Control, founders: Vec<String>) -> anyhow::Result<Self> {
        let (metas, nodes) = loss.processes();
        let known = addresses((1..=metas).chain([SPARE]));
        let client = ClusterTarget::connect(&known, Timeouts::Final)?.client().clone();
        let operator = Operator { client, control, members: (1..=metas).collect() };
        let next_node = FIRST_NODE + nodes;
        let nodes = (FIRST_NODE..next_node).collect();
        Ok(Self { loss, operator, nodes, founders, next_member: SPARE + 1, next_node })
    }

    /// Another client, with short timeouts.
    pub fn new_client(&self) -> anyhow::Result<Client> {
        Ok(ClusterTarget::connect(&self.founders, Timeouts::Short)?.client().clone())
    }

    /// Makes `event` happen before the next turn.
    pub fn send(&self, event: Event) {
        self.operator.control.send(event);
    }

    /// Lets the power of `hosts` fail. `pauses`: they hang instead, and keep their memory.
    pub fn fail(&self, hosts: &[HostId], pauses: bool) {
        for &host in hosts {
            self.send(if pauses {
                Event::Pause(host)
            } else {
                Event::KillInPlace(host, Crash::Power)
            });
        }
    }

    /// Undoes [`Self::fail`].
    pub fn revive(&self, hosts: &[HostId]) {
        for &host in hosts {
            self.send(Event::Resume(host));
            self.send(Event::Start(host));
        }
    }

    /// Gives `hosts` up. From now on their processes may end.
    pub fn forget(&mut self, hosts: &[HostId]) {
        self.nodes.retain(|host| !hosts.contains(host));
        self.operator.members.retain(|host| !hosts.contains(host));
        for &host in hosts {
            self.send(Event::AllowEnd(host));
        }
    }

    /// The id of the node on `host`.
    pub async fn node_on(&self, host: HostId) -> anyhow::Result<NodeId> {
        let leaders = Leaders::new(self.operator.client.clone());
        wait_for("a registration", async || {
            let found = leaders.hosts().await?.into_iter().find(|(_, at)| *at == host);
            found.map(|(id, _)| id).with_context(|| format!("no node is on host {host}"))
        })
        .await
    }

    /// Starts nodes on new hosts until there are `count`.
    pub async fn add_nodes(&mut self, count: usize) -> anyhow::Result<()> {
        while self.nodes.len() < count {
            let host = self.next_node;
            self.send(Event::AddHost(host, self.operator.members.clone()));
            self.send(Event::Start(host));
            let (id, earlier) = (self.node_on(host).await?, host - FIRST_NODE);
            ensure!(id.get() > u64::from(earlier), "a node got the id {id} after {earlier} others");
            self.nodes.push(host);
            self.next_node += 1;
        }
        Ok(())
    }

    /// Adds members on new hosts until there are three.
    pub async fn add_members(&mut self) -> anyhow::Result<()> {
        while self.operator.members.len() < 3 {
            let host = self.next_member;
            self.next_member += 1;
            self.operator.members.push(host);
            self.send(Event::AddHost(host, self.operator.members.clone()));
            self.send(Event::Start(host));
            let (admin, at) = (self.operator.client.admin(), address(host, PORT).to_string());
            let id = NodeId(u64::from(host));
            wait_for("`meta add`", async || anyhow::Ok(admin.add_meta_member(id, &at).await?))
                .await?;
            self.wait_for_members().await?;
        }
        Ok(())
    }

    /// Removes a member, which may be lost.
    pub async fn remove_member(&mut self, host: HostId) -> anyhow::Result<()> {
        self.forget(&[host]);
        let (admin, id) = (self.operator.client.admin(), NodeId(u64::from(host)));
        wait_for("`meta remove`", async || anyhow::Ok(admin.remove_meta_member(id).await?)).await?;
        self.wait_for_members().await
    }

    async fn wait_for_members(&self) -> anyhow::Result<()> {
        wait_for("a change of the members", async || {
            let members =
                self.operator.client.admin().wait_for_meta_members(Duration::ZERO).await?;
            ensure!(members.len() == self.operator.members.len(), "they are {members:?}");
            anyhow::Ok(())
        })
        .await
    }

    /// Changes a setting.
    pub async fn set(&self, name: &str, value: &str) -> anyhow::Result<()> {
        let admin = self.operator.client.admin();
        wait_for(name, async || anyhow::Ok(admin.set_setting(name, value).await?)).await
    }

    /// Changes the number of replicas, and waits for its effect.
    pub async fn set_replicas(&self, count: usize) -> anyhow::Result<()> {
        self.set("replica.count", &count.to_string()).await?;
        self.wait_for_replicas(count).await
    }

    /// Waits until every range has `count` voters, and the cluster is healthy.
    pub async fn wait_for_replicas(&self, count: usize) -> anyhow::Result<()> {
        wait_for(&format!("{count} replicas"), async || {
            let ranges = self.operator.client.admin().ranges(&KeyRange::all()).await?;
            for range in ranges.iter().map(|range| &range.descriptor) {
                ensure!(range.is_stable() && range.voters().count() == count, "there is {range:?}");
            }
            anyhow::Ok(())
        })
        .await?;
        self.operator.wait_until_healthy().await
    }
}
