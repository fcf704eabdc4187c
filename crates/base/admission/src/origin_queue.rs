//! The order of waiting requests: users get equal shares of the cost, and so do the connections of each user.

use isotherm_flow::FairQueue;
use isotherm_types::Origin;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A new user or connection first waits for the cost of its request. Otherwise one that sends a request at a time would always be
/// next. That cost is capped, or a large request would be refused in every attempt.
const ENTRY_COST_MAX: u32 = 4;

type Connections<T> = FairQueue<u64, BTreeSet<T>>;

/// The items of one connection leave in ascending order.
pub(crate) struct OriginQueue<T>(FairQueue<Option<Arc<str>>, Connections<T>>);

impl<T: Ord> OriginQueue<T> {
    pub fn new() -> Self {
        Self(FairQueue::default())
    }

    /// The connection of an item that `has_waited` in an earlier attempt does not wait for its cost again.
    pub fn push(&mut self, origin: &Origin, item: T, cost: u32, has_waited: bool) {
        let cost = u64::from(cost.min(ENTRY_COST_MAX));
        self.0.join(&origin.user, cost);
        let connections = self.0.update(&origin.user, 0, 1);
        connections.join(&origin.connection, if has_waited { 0 } else { cost });
        connections.update(&origin.connection, 0, 1).insert(item);
    }

    pub fn is_empty(&self) -> bool {
        self.0.waiting().next().is_none()
    }

    pub fn first(&self) -> Option<&T> {
        self.0.first()?.first()?.first()
    }

    /// `served` is the cost of `item` if it is admitted as the [first](Self::first), and otherwise 0.
    pub fn remove(&mut self, origin: &Origin, item: &T, served: u32) {
        let is_popped =
            served > 0 && self.0.pop(|_| true).and_then(|user| user.pop(|_| true)).is_some();
        let waiting = if is_popped { 0 } else { -1 };
        let connections = self.0.update(&origin.user, served.into(), waiting);
        connections.update(&origin.connection, served.into(), waiting).remove(item);
        connections.forget_if_idle(&origin.connection);
        self.0.forget_if_idle(&origin.user);
    }
}
