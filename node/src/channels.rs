//! The channels on which a front end calls those of other nodes.

use isotherm_transport::{Channel, channel};
use isotherm_types::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// Open channels by address.
#[derive(Default)]
pub struct Channels(Mutex<BTreeMap<String, Channel>>);

impl Channels {
    /// The channel to `address`. Closes those to addresses that are not `known` any more.
    pub fn at(&self, address: &str, known: &[(NodeId, String)]) -> Result<Channel, String> {
        let mut channels = self.0.lock();
        if let Some(open) = channels.get(address) {
            return Ok(open.clone());
        }
        channels.retain(|used, _| known.iter().any(|(_, current)| current == used));
        let opened = channel(address).map_err(|e| e.to_string())?;
        channels.insert(address.to_owned(), opened.clone());
        Ok(opened)
    }
}
