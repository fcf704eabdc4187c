//! Start-time fair queuing. The virtual time of a flow advances by the cost that it is charged, and the earliest flow is next.

use std::collections::{BTreeMap, BTreeSet};

/// A virtual time, and the number of the flow's [`FairQueue::join`]. Flows that are equal in both leave in the order of their keys.
type Due = (u64, u64);

#[derive(Default)]
struct Flow<Q> {
    due: Due,
    waiting: usize,
    queue: Q,
}

/// Gives equal shares of the cost to flows with keys `K`. It only counts their items, which the caller keeps in a queue `Q` for each
/// flow. For several levels of fairness, `Q` is a further `FairQueue`.
pub struct FairQueue<K, Q> {
    flows: BTreeMap<K, Flow<Q>>,
    /// The flows that have waiting items.
    order: BTreeSet<(Due, K)>,
    /// The virtual time of the flow that was served last. No flow saves up time before it.
    clock: u64,
    joined: u64,
}

impl<K, Q> Default for FairQueue<K, Q> {
    fn default() -> Self {
        Self { flows: BTreeMap::new(), order: BTreeSet::new(), clock: 0, joined: 0 }
    }
}

impl<K: Ord + Clone, Q: Default> FairQueue<K, Q> {
    /// Charges a new flow with `cost` in advance, and puts it behind the others of its virtual time. Does nothing for a known flow.
    pub fn join(&mut self, key: &K, cost: u64) {
        if !self.flows.contains_key(key) {
            self.joined += 1;
            let due = (self.clock + cost, self.joined);
            self.flows.insert(key.clone(), Flow { due, waiting: 0, queue: Q::default() });
        }
    }

    /// Charges a flow with `cost`, adds `waiting` to the number of its items, and returns its queue.
    pub fn update(&mut self, key: &K, cost: u64, waiting: isize) -> &mut Q {
        let flow = self.flows.entry(key.clone()).or_default();
        let mut entry = (flow.due, key.clone());
        self.order.remove(&entry);
        flow.due.0 = flow.due.0.max(self.clock) + cost;
        flow.waiting = flow.waiting.saturating_add_signed(waiting);
        if flow.waiting > 0 {
            entry.0 = flow.due;
            self.order.insert(entry);
        }
        &mut flow.queue
    }

    /// The queue of the flow that is next.
    pub fn first(&self) -> Option<&Q> {
        self.flows.get(&self.order.first()?.1).map(|flow| &flow.queue)
    }

    /// Counts one item of the next flow that `may_run` as served, and returns the queue of that flow. A flow without items is
    /// remembered until the others have caught up with its virtual time.
    pub fn pop(&mut self, may_run: impl Fn(&K) -> bool) -> Option<&mut Q> {
        if self.flows.len() > self.order.len() {
            self.flows.retain(|_, flow| flow.waiting > 0 || flow.due.0 >= self.clock);
        }
        let next = self.order.iter().find(|(_, key)| may_run(key))?.clone();
        let flow = self.flows.get_mut(&next.1)?;
        self.clock = self.clock.max(flow.due.0);
        flow.waiting -= 1;
        if flow.waiting == 0 {
            self.order.remove(&next);
        }
        Some(&mut flow.queue)
    }

    /// Forgets a flow and its charges at once, unless it has items.
    pub fn forget_if_idle(&mut self, key: &K) {
        if self.flows.get(key).is_some_and(|flow| flow.waiting == 0) {
            self.flows.remove(key);
        }
    }

    /// The keys of the flows that have items.
    pub fn waiting(&self) -> impl Iterator<Item = &K> {
        self.order.iter().map(|(_, key)| key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives each of `flows` an item, and returns the order in which they are served.
    fn order(queue: &mut FairQueue<char, char>, flows: &str) -> String {
        for key in flows.chars() {
            *queue.update(&key, 0, 1) = key;
        }
        std::iter::from_fn(|| queue.pop(|_| true).copied()).collect()
    }

    #[test]
    fn equal_flows_leave_by_their_keys_unless_they_have_joined() {
        assert_eq!(order(&mut FairQueue::default(), "cab"), "abc");
        let mut queue = FairQueue::default();
        for (key, cost) in [('c', 1), ('a', 2), ('b', 1)] {
            queue.join(&key, cost);
        }
        assert_eq!(order(&mut queue, "abc"), "cba");
    }

    #[test]
    fn idle_flow_keeps_its_charge_until_it_is_forgotten() {
        let mut queue = FairQueue::default();
        queue.update(&'a', 5, 0);
        queue.update(&'b', 5, 0);
        assert_eq!(order(&mut queue, "c"), "c");
        queue.forget_if_idle(&'b');
        assert_eq!(order(&mut queue, "abc"), "bca");
    }
}
