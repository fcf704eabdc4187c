//! Which other nodes are short of disk space, as they have announced (`store/admin/shortage.rs`).

use super::DiskRoom;
use isotherm_types::{NodeId, RangeDescriptor};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// An announcement that is not repeated ends after this time.
const LIFETIME: Duration = Duration::from_secs(5);

/// The other nodes that are short of disk space.
#[derive(Debug, Default)]
pub struct PeerRooms(RwLock<BTreeMap<NodeId, (DiskRoom, Instant)>>);

impl PeerRooms {
    /// Records an announcement of `node`.
    pub fn note(&self, node: NodeId, room: DiskRoom) {
        let mut short = self.0.write();
        short.insert(node, (room, Instant::now()));
        short.retain(|_, (room, at)| *room != DiskRoom::Enough && at.elapsed() < LIFETIME);
    }

    /// The room of another node.
    pub fn of(&self, node: NodeId) -> DiskRoom {
        room_of(&self.0.read(), node)
    }

    /// The room of the best quorum of `range`. This node counts as having enough.
    pub fn of_quorum(&self, range: &RangeDescriptor) -> DiskRoom {
        let short = self.0.read();
        if short.is_empty() {
            return DiskRoom::Enough;
        }
        let mut rooms: Vec<DiskRoom> =
            range.voters().map(|voter| room_of(&short, voter.node)).collect();
        rooms.sort_unstable();
        rooms.get(rooms.len() / 2).copied().unwrap_or_default()
    }
}

fn room_of(short: &BTreeMap<NodeId, (DiskRoom, Instant)>, node: NodeId) -> DiskRoom {
    match short.get(&node) {
        Some((room, at)) if at.elapsed() < LIFETIME => *room,
        _ => DiskRoom::Enough,
    }
}
