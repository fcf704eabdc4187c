//! Which other nodes are short of disk space, as they have announced (`store/admin/shortage.rs`).

use super::FreeSpace;
use isotherm_types::{NodeId, RangeDescriptor};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// An announcement that is not repeated ends after this time.
const LIFETIME: Duration = Duration::from_secs(5);

/// The other nodes that are short of disk space.
#[derive(Debug, Default)]
pub struct PeerFreeSpace(RwLock<BTreeMap<NodeId, (FreeSpace, Instant)>>);

impl PeerFreeSpace {
    /// Records an announcement of `node`.
    pub fn note(&self, node: NodeId, free_space: FreeSpace) {
        let mut short = self.0.write();
        short.insert(node, (free_space, Instant::now()));
        short.retain(|_, (free_space, at)| {
            *free_space != FreeSpace::Enough && at.elapsed() < LIFETIME
        });
    }

    /// The free space of another node.
    pub fn of(&self, node: NodeId) -> FreeSpace {
        free_space_of(&self.0.read(), node)
    }

    /// The free space of the best quorum of `range`. This node counts as having enough.
    pub fn of_quorum(&self, range: &RangeDescriptor) -> FreeSpace {
        let short = self.0.read();
        if short.is_empty() {
            return FreeSpace::Enough;
        }
        let mut levels: Vec<FreeSpace> =
            range.voters().map(|voter| free_space_of(&short, voter.node)).collect();
        levels.sort_unstable();
        levels.get(levels.len() / 2).copied().unwrap_or_default()
    }
}

fn free_space_of(short: &BTreeMap<NodeId, (FreeSpace, Instant)>, node: NodeId) -> FreeSpace {
    match short.get(&node) {
        Some((free_space, at)) if at.elapsed() < LIFETIME => *free_space,
        _ => FreeSpace::Enough,
    }
}
