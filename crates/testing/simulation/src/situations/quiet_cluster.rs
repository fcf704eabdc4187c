//! A cluster without faults and without other clients.

use super::node::Node;
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::world::{Control, Event};
use isotherm_client::Client;
use isotherm_types::settings::RANGE_HIBERNATE_AFTER;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// Time in which all nodes receive a setting.
const SETTING_AFTER: Duration = Duration::from_millis(600);

/// The processes of a cluster, and how to disturb them.
pub struct QuietCluster<'a> {
    pub client: Client,
    pub control: &'a Control,
    /// Members of the meta service.
    pub metas: &'a [HostId],
    pub nodes: Vec<Node>,
    /// Whether logs keep flushed entries for followers that are behind.
    pub keeps_log: bool,
}

impl<'a> QuietCluster<'a> {
    /// The cluster of `client`, with the hosts of the meta service and of the nodes. From now on nothing waits for a
    /// disk, which could change the order of the events. `hibernates`: ranges fall asleep soon, which is switched off.
    pub async fn new(
        client: Client,
        control: &'a Control,
        [metas, nodes]: &'a [Vec<HostId>; 2],
        hibernates: bool,
        keeps_log: bool,
    ) -> anyhow::Result<Self> {
        for host in nodes {
            control.send(Event::Disk(*host, Duration::ZERO));
        }
        if hibernates {
            client.admin().set_setting(RANGE_HIBERNATE_AFTER.name, "off").await?;
            sleep(SETTING_AFTER).await;
        }
        let hosts = Leaders::new(client.clone()).hosts().await?.into_iter();
        let nodes = hosts.map(|(id, host)| Node::new(id, host)).collect::<anyhow::Result<_>>()?;
        Ok(Self { client, control, metas, nodes, keeps_log })
    }

    /// The node on `host`.
    pub fn node(&self, host: HostId) -> Option<&Node> {
        self.nodes.iter().find(|node| node.host == host)
    }

    /// Cuts `node` from the nodes in `others`. Clients and the meta service still reach it.
    pub fn isolate(&self, node: &Node, others: &[&Node]) {
        let others = others.iter().map(|other| other.host);
        self.control.send(Event::isolate(node.host, others));
    }

    /// Repairs all ways between hosts.
    pub fn repair(&self) {
        self.control.send(Event::Cut(BTreeSet::new()));
    }
}
