//! Leaves sleeping ranges out of the rounds of a watch.
//!
//! A sleeping leader promises that its keys stay unchanged until one of some nodes lists a wake of its range. The promise counts
//! from the positions that these nodes have returned *before* the read. They are asked again *after* the timestamp of a round was
//! issued, so they list every range that has a write up to it.

use crate::connection::Connection;
use crate::if_dropped::IfDropped;
use futures::future::join_all;
use isotherm_proto::internal::{ListWakes, WakeList, WakePosition, range_request, range_response};
use isotherm_types::{Key, KeyRange, NodeId, RangeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A node that takes longer counts as if all its ranges had woken.
const LIST_TIMEOUT: Duration = Duration::from_millis(500);
/// It is then not asked for this time, because it would delay every round.
const SILENT_PAUSE: Duration = Duration::from_secs(10);

/// `span` has no change below `deadline`, unless one of `nodes` lists `range`.
pub(super) struct Promise {
    pub range: RangeId,
    pub span: KeyRange,
    pub nodes: Vec<NodeId>,
    pub deadline: Timestamp,
}

/// The quiet ranges of a watch.
#[derive(Default)]
pub(super) struct Quiet {
    /// By their first keys.
    promises: BTreeMap<Key, Promise>,
    /// The nodes to ask, and what they have returned last.
    nodes: BTreeMap<NodeId, Option<WakePosition>>,
    /// The nodes that have not responded, and when.
    silent: BTreeMap<NodeId, Instant>,
    /// How long the checks since the last complete one have waited before they were dropped. They share one time limit.
    waited: Duration,
}

impl Quiet {
    /// The number of ranges that a round leaves out.
    pub fn count(&self) -> usize {
        self.promises.len()
    }

    /// Forgets the ranges that may have changed up to `until`, which must have been issued. Returns them.
    pub async fn check(
        &mut self,
        connection: &Connection,
        span: &KeyRange,
        until: Timestamp,
    ) -> Vec<RangeId> {
        let (began, limit) = (Instant::now(), LIST_TIMEOUT.saturating_sub(self.waited));
        let ask = |(node, after): (&NodeId, &Option<WakePosition>)| {
            let list = ListWakes { span: Some(span.into()), after: *after, issued: until.get() };
            connection.call(*node, limit, range_request::Body::ListWakes(list))
        };
        let waiting = IfDropped::new(|| self.waited += began.elapsed());
        let responses = join_all(self.nodes.iter().map(ask)).await;
        waiting.disarm();
        self.waited = Duration::ZERO;
        let (mut woken, mut unsure) = (BTreeSet::new(), BTreeSet::new());
        for ((node, position), response) in self.nodes.iter_mut().zip(responses) {
            let list = match response {
                Ok(range_response::Body::Wakes(list)) => list,
                _ => {
                    self.silent.insert(*node, Instant::now());
                    WakeList::default()
                }
            };
            *position = list.end;
            woken.extend(list.range_ids.into_iter().map(RangeId));
            if !list.is_complete {
                unsure.insert(*node);
            }
        }
        let has_lapsed = |_: &Key, promise: &mut Promise| {
            until >= promise.deadline
                || woken.contains(&promise.range)
                || promise.nodes.iter().any(|node| unsure.contains(node))
        };
        self.promises.extract_if(.., has_lapsed).map(|(_, promise)| promise.range).collect()
    }

    /// The nodes that lead quiet ranges, among others.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    /// The parts of `span` that are not quiet.
    pub fn unread(&self, span: &KeyRange) -> Vec<KeyRange> {
        let (mut parts, mut start) = (Vec::new(), span.start());
        for Promise { span: quiet, .. } in self.promises.values() {
            if start < quiet.start() {
                parts.extend(KeyRange::new(start.clone(), quiet.start().clone()));
            }
            if quiet.end() == span.end() {
                return parts;
            }
            start = quiet.end();
        }
        parts.extend(KeyRange::new(start.clone(), span.end().clone()));
        parts
    }

    /// Takes the promises of the reads since the last check. One that names a new node only has that node asked from now on.
    pub fn add(&mut self, promises: Vec<Promise>) {
        let mut wanted = BTreeSet::new();
        for promise in promises {
            wanted.extend(promise.nodes.iter().copied());
            if promise.nodes.iter().all(|node| self.nodes.get(node).is_some_and(Option::is_some)) {
                self.promises.insert(promise.span.start().clone(), promise);
            }
        }
        let is_named = |node: &NodeId| self.promises.values().any(|kept| kept.nodes.contains(node));
        self.nodes.retain(|node, _| wanted.contains(node) || is_named(node));
        self.silent.retain(|_, since| since.elapsed() < SILENT_PAUSE);
        self.nodes.retain(|node, _| !self.silent.contains_key(node));
        for node in wanted.into_iter().filter(|node| !self.silent.contains_key(node)) {
            self.nodes.entry(node).or_default();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn span(start: &'static str, end: &'static str) -> KeyRange {
        KeyRange::new(start, end).unwrap()
    }

    fn promise(span: KeyRange, node: u64) -> Promise {
        Promise { range: RangeId(1), span, nodes: vec![NodeId(node)], deadline: Timestamp::MAX }
    }

    #[test]
    fn round_reads_all_keys_without_a_promise_of_known_nodes() {
        let mut quiet = Quiet::default();
        quiet.nodes.insert(NodeId(1), Some(WakePosition::default()));
        quiet.add(vec![
            promise(span("", "b"), 1),
            promise(span("b", "c"), 2),
            promise(span("d", "e"), 1),
            promise(span("e", ""), 1),
        ]);
        assert_eq!(quiet.nodes.get(&NodeId(2)), Some(&None));
        assert_eq!(quiet.unread(&KeyRange::all()), [span("b", "d")]);
        quiet.promises.pop_last();
        assert_eq!(quiet.unread(&KeyRange::all()), [span("b", "d"), span("e", "")]);
        quiet.promises.clear();
        assert_eq!(quiet.unread(&KeyRange::all()), [KeyRange::all()]);
        quiet.add(Vec::new());
        assert!(quiet.nodes.is_empty());
    }
}
