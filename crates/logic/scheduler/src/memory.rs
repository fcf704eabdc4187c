//! Memory between two views: since when ranges are hot or cold, their expected load, and the actions whose
//! effect no view shows yet.

use crate::column_use::ColumnUse;
use crate::format::Seconds;
use crate::gathering::Gathering;
pub(crate) use crate::history::{RangeHistory, threshold};
use crate::trials::Trials;
use crate::{Action, ClusterView, PendingMove, RangeView, Rule, Settings};
use isotherm_types::{Key, NodeId, RangeId};
use std::collections::{BTreeMap, HashMap};

/// An action without an effect after this time has failed.
const ORDER_MS: u64 = 10_000;
/// The time limit of a merge, which waits for all replicas of two ranges.
const MERGE_MS: u64 = 60_000;

/// A piece of an ordered split.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Piece {
    pub start: Key,
    /// Expected share of the load, from the sample.
    pub share: f64,
    /// Whether it is the growing end, split off so that the rest is relieved of the load that moves.
    pub is_growing: bool,
}

/// An ordered action whose effect no view shows yet.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Order {
    pub action: Action,
    pub rule: Rule,
    pub at_ms: u64,
    /// Version of the range's descriptor when it was ordered.
    pub version: u64,
    /// Leader of the range when it was ordered.
    pub from: Option<NodeId>,
    /// The pieces of a split; otherwise empty.
    pub pieces: Vec<Piece>,
    /// Whether the moved replica is to become the leader: its load counts on the target already.
    pub leads: bool,
    /// Whether it only balances load, and nothing is measured by it.
    pub can_wait: bool,
}

/// All state between two views. Losing it costs only time: cold ranges start their merge delay again, and
/// failed actions are retried at once. The pieces of a running trial are left to the rules for merges.
#[derive(Debug, Clone, Default)]
pub(crate) struct Memory {
    ranges: HashMap<RangeId, RangeHistory>,
    orders: BTreeMap<RangeId, Order>,
    last_ms: Option<u64>,
    first_view_ms: Option<u64>,
    aligning: HashMap<RangeId, u64>,
    overloaded_since: HashMap<NodeId, u64>,
    /// Until when each node gives up no further leader with cached columns.
    pub paused_until: HashMap<NodeId, u64>,
    /// Index of the range at which the next search for badly placed replicas starts.
    pub cursor: usize,
    pub trials: Trials,
    pub gathering: Gathering,
    /// Since when the bottleneck of each hot range is saturated.
    pub saturated_since: HashMap<RangeId, u64>,
    /// Since when a gain is predicted for the merge of two warm ranges, each with its version.
    pub thin_since: HashMap<[(RangeId, u64); 2], u64>,
}

impl Memory {
    /// History of `range`. [`Self::observe`] creates it for each range of the view.
    pub fn history(&self, range: RangeId) -> Option<&RangeHistory> {
        self.ranges.get(&range)
    }

    /// The pending order of `range`. Both ranges of a merge have it.
    pub fn order(&self, range: RangeId) -> Option<&Order> {
        self.orders.get(&range)
    }

    /// Milliseconds left of the warm-up after the first view. During the warm-up some nodes may not have
    /// reported yet, so loads of nodes cannot be compared.
    pub fn warm_up_left_ms(&self, now_ms: u64, settings: &Settings) -> u64 {
        self.first_view_ms.map_or(0, |first_view| {
            first_view.saturating_add(settings.cooldown_ms).saturating_sub(now_ms)
        })
    }

    /// Milliseconds since the first view.
    pub fn age_ms(&self, now_ms: u64) -> u64 {
        self.first_view_ms.map_or(0, |first_view| now_ms.saturating_sub(first_view))
    }

    /// Skips the warm-up.
    #[cfg(test)]
    pub fn without_warm_up(mut self) -> Self {
        self.first_view_ms = Some(0);
        self
    }

    /// Records whether `node` is overloaded and returns for how many milliseconds it has been.
    pub fn overloaded_ms(&mut self, node: NodeId, is_over: bool, now_ms: u64) -> u64 {
        if is_over {
            now_ms.saturating_sub(*self.overloaded_since.entry(node).or_insert(now_ms))
        } else {
            self.overloaded_since.remove(&node);
            0
        }
    }

    /// Keeps other rules from moving replicas of `range` while they move to the nodes of its neighbour.
    pub fn align(&mut self, range: RangeId, now_ms: u64) {
        self.aligning.insert(range, now_ms.saturating_add(MERGE_MS));
    }

    /// Whether the replicas of `range` are moving to the nodes of a neighbour.
    pub fn is_aligning(&self, range: RangeId, now_ms: u64) -> bool {
        self.aligning.get(&range).is_some_and(|&until| now_ms < until)
    }

    /// Number of ranges that are being aligned with a neighbour.
    pub fn aligning(&self) -> usize {
        self.aligning.len()
    }

    /// All pending orders, by range.
    pub fn orders(&self) -> impl Iterator<Item = (RangeId, &Order)> {
        self.orders.iter().map(|(&range, order)| (range, order))
    }

    /// Adds an order, which stays until a view shows its effect.
    pub fn add_order(&mut self, order: Order) {
        if let Action::Merge { right, .. } = order.action {
            self.orders.insert(right, order.clone());
        }
        self.orders.insert(order.action.range(), order);
    }

    /// Removes the order of a failed action and records the failure.
    pub fn fail_order(&mut self, action: &Action, now_ms: u64, why: &str) {
        let mut ranges = vec![action.range()];
        if let Action::Merge { right, .. } = action {
            ranges.push(*right);
        }
        for range in ranges {
            // The order may be gone already: cancelled for another action, or timed out.
            if self.orders.get(&range).is_none_or(|order| order.action != *action) {
                continue;
            }
            self.orders.remove(&range);
            if let Some(history) = self.ranges.get_mut(&range) {
                let times = history.failed.as_ref().map_or(0, |&(_, _, times)| times);
                history.failed = Some((now_ms, why.to_owned(), times.saturating_add(1)));
            }
        }
    }

    /// Removes the order of a transfer whose target was not ready. Only the rules that balance avoid that node for a while, as if the
    /// range had just left it. A failure would also hold up repairs, drains and splits.
    pub fn postpone_order(&mut self, action: &Action, now_ms: u64) {
        let Action::Transfer { range, to } = *action else { return };
        if self.orders.get(&range).is_some_and(|order| order.action == *action) {
            self.orders.remove(&range);
            self.ranges.entry(range).and_modify(|history| history.note_left(to, now_ms));
        }
    }

    /// Updates the memory from `view`: closes orders whose effect it shows, and updates the load of ranges.
    pub fn observe(&mut self, view: &ClusterView, settings: &Settings) {
        let now = view.now_ms;
        let moves: HashMap<_, _> = view.moves.iter().map(|m| (m.range, m)).collect();
        let pieces = self.expected_pieces();
        let merged = self.expected_merges();
        let first_view = *self.first_view_ms.get_or_insert(now);
        let is_warming_up = now < first_view.saturating_add(settings.cooldown_ms);
        let elapsed = self.last_ms.map(|last| now.saturating_sub(last));
        self.paused_until.retain(|_, until| now < *until);
        let mut ordered = HashMap::new();
        let mut columns_to_the_left = None;
        for range in &view.ranges {
            let id = range.descriptor.id;
            if self.orders.contains_key(&id) {
                ordered.insert(id, range);
            }
            let start = range.descriptor.span.start();
            let (is_new, history) = match self.ranges.entry(id) {
                std::collections::hash_map::Entry::Occupied(known) => (false, known.into_mut()),
                std::collections::hash_map::Entry::Vacant(entry) => {
                    (true, entry.insert(RangeHistory::default()))
                }
            };
            let version = range.descriptor.epoch.version;
            if is_new || is_warming_up {
                history.cores = (range.load.fast.cores + range.load.slow.cores) / 2.0;
                history.leader = history.leader.or(range.leader);
            }
            // The very first view shows the initial state, not changes.
            if elapsed.is_some() && (is_new || history.version != version) {
                history.cooldown_until_ms = now.saturating_add(settings.cooldown_ms);
                history.cold_since_ms = None;
                history.hot_since_ms = None;
                if let Some((piece, cores)) = pieces.get(start) {
                    history.cores = cores * piece.share;
                    history.is_growing = piece.is_growing;
                    history.split_ms = Some(now);
                } else if let Some((cores, cold_since)) = merged.get(&id) {
                    history.cores = *cores;
                    history.cold_since_ms = *cold_since;
                } else if is_new {
                    history.split_ms = Some(now);
                }
            }
            let has_other_leader = range.leader.is_some() && history.leader != range.leader;
            let is_changed = has_other_leader || history.version != version;
            if is_new && elapsed.is_some() {
                // The first piece of a split keeps the id, and with it the history.
                history.columns = columns_to_the_left.and_then(ColumnUse::of_piece);
            }
            history.columns = ColumnUse::next(history.columns, range, is_changed, now);
            columns_to_the_left = history.columns;
            history.update_storing(range, now);
            if has_other_leader {
                if history.leader.is_some() {
                    history.cooldown_until_ms = now.saturating_add(settings.cooldown_ms);
                    history.leader_since_ms = Some(now);
                }
                history.leader = range.leader;
            }
            history.version = version;
            history.seen_ms = now;
            history.update_load(range, view, settings, elapsed);
        }
        if self.ranges.len() > view.ranges.len() {
            self.ranges.retain(|_, history| history.seen_ms == now);
        }
        self.close_orders(now, &ordered, &moves);
        self.aligning.retain(|range, until| now < *until && self.ranges.contains_key(range));
        self.last_ms = Some(now);
    }

    /// The pieces of all pending splits by first key, with the load of the whole range.
    fn expected_pieces(&self) -> HashMap<Key, (Piece, f64)> {
        let mut pieces = HashMap::new();
        for (range, order) in &self.orders {
            let cores = self.ranges.get(range).map_or(0.0, |history| history.cores);
            for piece in &order.pieces {
                pieces.insert(piece.start.clone(), (piece.clone(), cores));
            }
        }
        pieces
    }

    /// For ranges that absorb a neighbour: expected load, and since when both ranges are cold.
    fn expected_merges(&self) -> HashMap<RangeId, (f64, Option<u64>)> {
        let both = |(&range, order): (&RangeId, &Order)| match order.action {
            Action::Merge { left, right } if left == range => {
                let (left, right) = (self.ranges.get(&left)?, self.ranges.get(&right)?);
                let cold = left.cold_since_ms.zip(right.cold_since_ms).map(|(a, b)| a.max(b));
                Some((range, (left.cores + right.cores, cold)))
            }
            _ => None,
        };
        self.orders.iter().filter_map(both).collect()
    }

    fn close_orders(
        &mut self,
        now: u64,
        ordered: &HashMap<RangeId, &RangeView>,
        moves: &HashMap<RangeId, &PendingMove>,
    ) {
        let mut lost = Vec::new();
        let ranges = &mut self.ranges;
        self.orders.retain(|id, order| {
            let Some(range) = ordered.get(id) else { return false };
            let mut done = |left: Option<NodeId>| {
                if let Some(history) = ranges.get_mut(id) {
                    history.failed = None;
                    if let Some(node) = left {
                        history.note_left(node, now);
                    }
                }
                false
            };
            let age = now.saturating_sub(order.at_ms);
            let descriptor = &range.descriptor;
            let has = |node| descriptor.replica_on(node).is_some();
            let is_pending = moves.contains_key(id);
            match order.action {
                Action::Split { .. } | Action::Merge { .. } => {
                    // The absorbed range of a merge vanishes from the view, and its order with it.
                    let is_merge = matches!(order.action, Action::Merge { .. });
                    let stays = order.action.range() == *id;
                    if stays && descriptor.epoch.version != order.version {
                        return done(None);
                    }
                    if age < if is_merge { MERGE_MS } else { ORDER_MS } {
                        return true;
                    }
                }
                Action::Transfer { to, .. } => {
                    if range.leader == Some(to) {
                        return done(order.from.filter(|_| order.rule.is_balancing()));
                    }
                    if age < ORDER_MS {
                        return true;
                    }
                }
                Action::Move { from, to, .. } => {
                    if has(to) && !has(from) && !is_pending {
                        return done(order.rule.is_balancing().then_some(from));
                    }
                    if is_pending || age < ORDER_MS {
                        return true;
                    }
                }
                Action::Add { to, .. } => {
                    if has(to) && !is_pending {
                        return done(None);
                    }
                    if is_pending || age < ORDER_MS {
                        return true;
                    }
                }
                Action::Remove { from, .. } => {
                    if !has(from) {
                        return done(None);
                    }
                    if age < ORDER_MS {
                        return true;
                    }
                }
                Action::CancelMove { .. } => return is_pending && age < ORDER_MS,
            }
            lost.push((order.action.clone(), age));
            true
        });
        for (action, age) in lost {
            self.fail_order(&action, now, &format!("no effect within {}", Seconds(age)));
        }
    }
}
