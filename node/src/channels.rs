//! The channels on which a front end calls those of other nodes.

use isotherm_transport::{Channel, Recipient, channel};
use isotherm_types::{ClusterId, NodeId};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Open channels by address.
pub struct Channels {
    cluster: ClusterId,
    open: Mutex<BTreeMap<String, Channel>>,
}

impl Channels {
    /// No channels yet, for the nodes of `cluster`.
    pub fn new(cluster: ClusterId) -> Self {
        Self { cluster, open: Mutex::default() }
    }

    /// The channel to `node`. Closes those to addresses that are not `known` any more.
    pub fn to(&self, node: NodeId, known: &[(NodeId, String)]) -> Result<Channel, String> {
        let found = known.iter().find(|(id, _)| *id == node);
        let (_, address) = found.ok_or_else(|| format!("node {node} is unknown"))?;
        let recipient = Recipient::node(self.cluster.get(), node);
        let mut channels = self.open.lock();
        if let Some(open) = channels.get(address) {
            return Ok(open.clone().to(recipient));
        }
        channels.retain(|used, _| known.iter().any(|(_, current)| current == used));
        let opened = channel(address).map_err(|e| e.to_string())?;
        channels.insert(address.to_owned(), opened.clone());
        Ok(opened.to(recipient))
    }
}
