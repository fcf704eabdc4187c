//! Events that a store reports.

use isotherm_types::{RangeDescriptor, RangeId};
use std::sync::Arc;
use tokio::sync::broadcast;

/// Events that a subscriber may be behind before it misses some.
const BACKLOG_MAX: usize = 4096;

/// An event that subscribers such as the node's heartbeat report at once.
#[derive(Debug, Clone)]
pub enum StoreEvent {
    /// The descriptor of a replica on this node changed.
    DescriptorChanged {
        /// The new descriptor.
        descriptor: Arc<RangeDescriptor>,
        /// Descriptors of the children if the change was a split.
        split_children: Vec<RangeDescriptor>,
    },
    /// A replica on this node was destroyed after its removal from the range, or retired after a merge.
    ReplicaRemoved {
        /// Range that the replica belonged to.
        range: RangeId,
    },
    /// This node became leader of a range, or lost the leadership.
    LeaderChanged {
        /// Range whose leader changed.
        range: RangeId,
    },
}

/// Publishes the events of one store.
#[derive(Debug)]
pub struct Events(broadcast::Sender<StoreEvent>);

impl Default for Events {
    fn default() -> Self {
        Self(broadcast::Sender::new(BACKLOG_MAX))
    }
}

impl Events {
    /// Subscribes to all events from now on.
    pub fn subscribe(&self) -> broadcast::Receiver<StoreEvent> {
        self.0.subscribe()
    }

    /// Publishes an event.
    pub fn publish(&self, event: StoreEvent) {
        // Fails without subscribers: in tests and while the node stops.
        let _ = self.0.send(event);
    }

    /// Publishes a change of a descriptor that is not a split.
    pub fn descriptor_changed(&self, descriptor: Arc<RangeDescriptor>) {
        let split_children = Vec::new();
        self.publish(StoreEvent::DescriptorChanged { descriptor, split_children });
    }
}
