//! Timestamps that a near node sends ahead of their quorum round, for a client outside of the nodes (ADR 0073).
//!
//! The time of that response includes the way from the client to the node, and from there to the meta leader. A statement or a
//! total waits for both, so the client prefers the nodes for which it is short.

use super::Connection;
use super::any_node::NEXT_AFTER;
use crate::if_dropped::IfDropped;
use crate::local_node::EarlyTimestamp;
use isotherm_proto::internal::RangeTimestampRequest;
use isotherm_types::{NodeId, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tonic::{Code, Status};

/// Nodes that are at most this much slower than the fastest one share the requests.
const NEAR: Duration = Duration::from_millis(5);
/// A far node is tried again after this time, because the meta leader can move.
const MEASURED_FOR: Duration = Duration::from_secs(60);
/// A node ends its own wait for the quorum round in less time.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Distances {
    /// For each node, when its measurement began, and its fastest response since.
    known: Mutex<BTreeMap<NodeId, (Instant, Duration)>>,
    /// When a node has last refused the method.
    refused: Mutex<Option<Instant>>,
}

impl Distances {
    /// The first of `nodes` that is not known to be far.
    fn first_near(&self, nodes: &[NodeId], now: Instant) -> Option<NodeId> {
        if self.was_refused(now) {
            return None;
        }
        let mut known = self.known.lock();
        known.retain(|node, (at, _)| now < *at + MEASURED_FOR && nodes.contains(node));
        let best = known.values().map(|(_, took)| *took).min().unwrap_or_default();
        let is_near = |node: &NodeId| known.get(node).is_none_or(|(_, took)| *took <= best + NEAR);
        nodes.iter().copied().find(is_near)
    }

    fn note(&self, node: NodeId, now: Instant, took: Duration) {
        let mut known = self.known.lock();
        let (_, fastest) = known.entry(node).or_insert((now, took));
        *fastest = took.min(*fastest);
    }

    /// During an upgrade an older node refuses the method, and writes each refusal to its audit log.
    fn note_failure(&self, status: &Status, now: Instant) {
        if matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) {
            *self.refused.lock() = Some(now);
        }
    }

    fn was_refused(&self, now: Instant) -> bool {
        self.refused.lock().is_some_and(|at| now < at + MEASURED_FOR)
    }
}

impl Connection {
    /// A near node and its early timestamp. `None` if no node is known yet, or if the chosen one fails, is slow or is too old.
    pub async fn near_early_timestamp(&self) -> Option<(NodeId, EarlyTimestamp)> {
        let (mut nodes, began) = (self.shuffle(self.router.nodes()), Instant::now());
        nodes.retain(|node| !self.silent.lock().contains_key(node));
        let node = self.distances.first_near(&nodes, began)?;
        // A failure says nothing about the distance, because an election of the meta service causes one too.
        let waiting = IfDropped::new(|| self.note_silence(node, true));
        let early = timeout(NEXT_AFTER, self.early_timestamp_of(node)).await.ok()?;
        if early.is_some() || self.distances.was_refused(began) {
            waiting.disarm();
        }
        let early = early?;
        self.distances.note(node, began, began.elapsed());
        self.note_trouble(node, None);
        self.observe_ts(early.at);
        Some((node, early))
    }

    async fn early_timestamp_of(&self, node: NodeId) -> Option<EarlyTimestamp> {
        let request = RangeTimestampRequest { cluster_id: self.router.cluster() };
        let mut rpc = self.rpc(node).await.ok()?;
        let note_failure = |status: &Status| self.distances.note_failure(status, Instant::now());
        let responses = rpc.early_timestamp(request).await.inspect_err(note_failure);
        let mut responses = responses.ok()?.into_inner();
        let ts = responses.message().await.ok()??.ts;
        // A task reads the stream to its end. A dropped stream is reset, and servers limit how often that may happen.
        let confirmed = isotherm_task::spawn(timeout(CONFIRMATION_TIMEOUT, async move {
            let second = responses.message().await.ok().flatten();
            let _ = responses.message().await;
            second.is_some_and(|second| second.ts == ts)
        }));
        let is_confirmed = Box::pin(async move { matches!(confirmed.await, Ok(Ok(true))) });
        Some(EarlyTimestamp { at: Timestamp(ts), is_confirmed })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_node_is_asked_for_a_while_after_a_refusal() {
        let (distances, now, nodes) = (Distances::default(), Instant::now(), [NodeId(1)]);
        distances.note_failure(&Status::unavailable("an election"), now);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(1)));
        distances.note_failure(&Status::permission_denied("an unknown method"), now);
        assert_eq!(distances.first_near(&nodes, now), None);
        assert_eq!(distances.first_near(&nodes, now + MEASURED_FOR), Some(NodeId(1)));
    }

    #[test]
    fn far_node_is_skipped_until_its_measurement_is_old() {
        let (distances, now) = (Distances::default(), Instant::now());
        let nodes = [1, 2, 3].map(NodeId);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(1)));
        distances.note(NodeId(1), now, NEAR * 8);
        distances.note(NodeId(3), now, NEAR);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(2)), "it was never asked");
        distances.note(NodeId(2), now, NEAR * 2);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(2)), "it is nearly as fast");
        distances.note(NodeId(2), now, NEAR * 9);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(2)), "it was slow only once");
        distances.note(NodeId(3), now, Duration::ZERO);
        assert_eq!(distances.first_near(&nodes, now), Some(NodeId(3)));
        assert_eq!(distances.first_near(&nodes, now + MEASURED_FOR), Some(NodeId(1)));
    }
}
