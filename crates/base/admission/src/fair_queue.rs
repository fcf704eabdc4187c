//! Fair queuing on two levels: users get equal shares of the cost, and so do the connections of each user.

use isotherm_types::Origin;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most that a new member waits for. A large request would be refused before its turn, in every attempt.
const ENTRY_COST_MAX: u32 = 4;

/// A virtual time, and a number by which equal times leave in the order of their arrival.
type Due = (u64, u64);

/// The members that have something waiting, in the order of a virtual time which advances by the cost that each was served.
#[derive(Default)]
struct Turns<K, V> {
    members: BTreeMap<K, (Due, V)>,
    order: BTreeSet<(Due, K)>,
    clock: u64,
    joined: u64,
}

impl<K: Ord + Clone, V: Default> Turns<K, V> {
    /// A new member first waits for its `cost`. Otherwise one that sends a request at a time would always be next.
    fn join(&mut self, key: K, cost: u32) -> &mut V {
        let (_, member) = self.members.entry(key).or_insert_with_key(|key| {
            self.joined += 1;
            let due = (self.clock + u64::from(cost.min(ENTRY_COST_MAX)), self.joined);
            self.order.insert((due, key.clone()));
            (due, V::default())
        });
        member
    }

    fn first(&self) -> Option<&V> {
        self.members.get(&self.order.first()?.1).map(|(_, member)| member)
    }

    /// Charges a member with the cost that it was `served`, and removes it unless `change` returns that it still waits.
    fn update(&mut self, key: &K, served: u32, change: impl FnOnce(&mut V) -> bool) {
        let Some((due, member)) = self.members.get_mut(key) else { return };
        self.order.remove(&(*due, key.clone()));
        if served > 0 {
            self.clock = due.0;
            due.0 += u64::from(served);
        }
        if change(member) {
            self.order.insert((*due, key.clone()));
        } else {
            self.members.remove(key);
        }
    }
}

type Connections<T> = Turns<u64, BTreeSet<T>>;

/// The items of one connection leave in ascending order.
pub(crate) struct FairQueue<T>(Turns<Option<Arc<str>>, Connections<T>>);

impl<T: Ord> FairQueue<T> {
    pub fn new() -> Self {
        Self(Turns::default())
    }

    /// The connection of an item that `has_waited` in an earlier attempt does not wait for its cost again.
    pub fn push(&mut self, origin: &Origin, item: T, cost: u32, has_waited: bool) {
        let connections = self.0.join(origin.user.clone(), cost);
        connections.join(origin.connection, if has_waited { 0 } else { cost }).insert(item);
    }

    pub fn is_empty(&self) -> bool {
        self.0.members.is_empty()
    }

    /// The item whose turn it is.
    pub fn first(&self) -> Option<&T> {
        self.0.first()?.first()?.first()
    }

    /// `served` is the cost of `item` if it has had its turn, and otherwise 0.
    pub fn remove(&mut self, origin: &Origin, item: &T, served: u32) {
        self.0.update(&origin.user, served, |connections| {
            connections.update(&origin.connection, served, |items| {
                items.remove(item);
                !items.is_empty()
            });
            !connections.members.is_empty()
        });
    }
}
