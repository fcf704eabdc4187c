//! How far the wall clocks of the members were ahead of the timestamps.

use isotherm_types::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The lead of each member's wall clock in seconds; 0 for a clock that is right or behind.
///
/// After all members were down, only the difference beyond this lead is time that has passed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ClockLeads(pub BTreeMap<NodeId, u64>);

impl ClockLeads {
    /// The lead of `member`. One that was never measured, as after a recovery, gets the largest: that expires the fewest rows.
    pub fn of(&self, member: NodeId) -> Duration {
        let secs = self.0.get(&member).or_else(|| self.0.values().max());
        Duration::from_secs(secs.copied().unwrap_or(0))
    }
}
