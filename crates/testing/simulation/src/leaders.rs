//! Finds the processes that lead: most rules of the protocol are about them, so most faults hit them.

use crate::network::{HostId, host_of};
use anyhow::Context;
use fastrand::Rng;
use isotherm_client::{Client, RangeLocation};
use isotherm_types::{KeyRange, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// Longest time to look for a leader before a fault. During other faults the meta service may not respond.
const SEARCH_MAX: Duration = Duration::from_millis(500);

/// A range and the hosts of its replicas.
#[derive(Debug, Clone)]
pub struct LedRange {
    pub location: RangeLocation,
    pub leader: HostId,
    pub followers: Vec<HostId>,
}

/// Asks the cluster who leads.
#[derive(Clone)]
pub struct Leaders(Client);

impl Leaders {
    /// Asks as `client`.
    pub fn new(client: Client) -> Self {
        Self(client)
    }

    /// The leader of the meta service, if a member names one in time.
    pub async fn of_meta(&self) -> Option<HostId> {
        let status = timeout(SEARCH_MAX, self.0.admin().status()).await.ok()?.ok()?;
        let leader = status.meta_members.iter().find(|member| member.id == status.meta_leader)?;
        leader.address.parse().ok().map(host_of)
    }

    /// A random range with a leader.
    pub async fn of_any_range(&self, rng: &mut Rng) -> Option<LedRange> {
        let ranges = timeout(SEARCH_MAX, self.ranges()).await.ok()?.ok()?;
        rng.choice(ranges)
    }

    /// The range of `key`.
    pub async fn of_key(&self, key: &str) -> anyhow::Result<LedRange> {
        let mut ranges = self.ranges().await?.into_iter();
        let range = ranges.find(|r| r.location.descriptor.span.contains(key.as_bytes()));
        range.context("no range with a leader has the key")
    }

    /// All ranges that have a leader.
    async fn ranges(&self) -> anyhow::Result<Vec<LedRange>> {
        let ranges = self.0.admin().ranges(&KeyRange::all()).await?;
        let hosts = self.hosts().await?;
        let led = |location: RangeLocation| {
            let replicas = location.descriptor.replicas.iter();
            let followers = replicas.filter(|replica| Some(replica.node) != location.leader);
            let followers = followers.filter_map(|replica| hosts.get(&replica.node).copied());
            let (followers, leader) = (followers.collect(), *hosts.get(&location.leader?)?);
            Some(LedRange { location, leader, followers })
        };
        Ok(ranges.into_iter().filter_map(led).collect())
    }

    /// The host of each node.
    pub async fn hosts(&self) -> anyhow::Result<BTreeMap<NodeId, HostId>> {
        let nodes = self.0.admin().nodes().await?;
        nodes.iter().map(|node| Ok((node.id, host_of(node.address.parse()?)))).collect()
    }
}
