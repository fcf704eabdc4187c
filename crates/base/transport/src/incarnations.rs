//! The newest known incarnation of each process. An incarnation is the number of a start.
//!
//! A process is superseded if its directory was started again elsewhere, or if it is an old copy of a host
//! that is resumed. It must be refused once its successor runs: otherwise both could vote as one member.
//! Every link carries the incarnation of the sender. An incarnation is refused in both directions as soon as
//! a later one is known.
//!
//! A node that a recovery has excluded is refused in the same way, whatever its incarnation is.

use isotherm_types::{Incarnation, NodeId, fault};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio_util::sync::CancellationToken;

/// Why an excluded node is refused. That node recognizes the text, so it must not change.
pub fn exclusion_of(node: NodeId) -> String {
    format!(
        "node {node} was excluded by a recovery: start it with an empty data directory to make a new node of it"
    )
}

/// The incarnations of this process and of the others. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Incarnations(Arc<Known>);

#[derive(Debug, Default)]
struct Known {
    own: AtomicU64,
    newest: Mutex<HashMap<NodeId, Arc<AtomicU64>>>,
    excluded: Mutex<BTreeMap<NodeId, Arc<AtomicBool>>>,
    /// Cancelled when a peer has refused this process as an excluded one.
    own_exclusion: CancellationToken,
}

impl Incarnations {
    /// For a process with the incarnation `own`. 0: its starts are not numbered.
    pub fn new(own: Incarnation) -> Self {
        let known = Self::default();
        known.set_own(own);
        known
    }

    /// The incarnation of this process.
    pub fn own(&self) -> Incarnation {
        Incarnation(self.0.own.load(Ordering::Acquire))
    }

    /// Changes the incarnation of this process.
    pub fn set_own(&self, own: Incarnation) {
        self.0.own.store(own.get(), Ordering::Release);
    }

    /// Records that `node` was started as `incarnation`. 0 is ignored.
    pub fn learn(&self, node: NodeId, incarnation: Incarnation) {
        if incarnation.get() != 0 {
            self.newest_of(node).fetch_max(incarnation.get(), Ordering::AcqRel);
        }
    }

    /// The newest known incarnation of `node`. 0: none.
    pub fn newest(&self, node: NodeId) -> Incarnation {
        let newest = self.0.newest.lock();
        Incarnation(newest.get(&node).map_or(0, |newest| newest.load(Ordering::Acquire)))
    }

    /// Refuses `node` from now on, also on open links.
    pub fn exclude(&self, node: NodeId) {
        self.exclusion_flag(node).store(true, Ordering::Release);
    }

    /// The excluded nodes, ascending.
    pub fn excluded(&self) -> Vec<NodeId> {
        let flags = self.0.excluded.lock();
        flags
            .iter()
            .filter(|(_, flag)| flag.load(Ordering::Acquire))
            .map(|(node, _)| *node)
            .collect()
    }

    /// Returns when a peer has refused this process as an excluded one.
    pub async fn own_exclusion(&self) {
        self.0.own_exclusion.cancelled().await;
    }

    pub(crate) fn is_own_excluded(&self) -> bool {
        self.0.own_exclusion.is_cancelled()
    }

    /// Notes why a peer has refused this process, which is node `me`.
    pub(crate) fn note_refusal(&self, me: NodeId, why: &str) {
        if why == exclusion_of(me) {
            self.0.own_exclusion.cancel();
        }
    }

    fn exclusion_flag(&self, node: NodeId) -> Arc<AtomicBool> {
        self.0.excluded.lock().entry(node).or_default().clone()
    }

    fn newest_of(&self, node: NodeId) -> Arc<AtomicU64> {
        self.0.newest.lock().entry(node).or_default().clone()
    }

    /// Admits a peer that is `incarnation` of `node`. An error if a later one is known.
    pub(crate) fn admit(&self, node: NodeId, incarnation: u64) -> Result<AcceptedPeer, String> {
        let newest = match incarnation {
            // The peer has an older version, which does not send its incarnation: it is always admitted.
            0 => None,
            _ => Some(self.newest_of(node)),
        };
        if let Some(newest) = &newest {
            newest.fetch_max(incarnation, Ordering::AcqRel);
        }
        let admitted =
            AcceptedPeer { node, incarnation, newest, is_excluded: self.exclusion_flag(node) };
        admitted.check()?;
        Ok(admitted)
    }
}

/// A peer that was admitted with its incarnation.
#[derive(Debug)]
pub(crate) struct AcceptedPeer {
    node: NodeId,
    incarnation: u64,
    newest: Option<Arc<AtomicU64>>,
    is_excluded: Arc<AtomicBool>,
}

impl AcceptedPeer {
    /// An error if the node is excluded, or a later incarnation is known.
    pub fn check(&self) -> Result<(), String> {
        if self.is_excluded.load(Ordering::Acquire) && !fault!(AdmitExcluded) {
            return Err(exclusion_of(self.node));
        }
        let newest = self.newest.as_ref().map_or(0, |newest| newest.load(Ordering::Acquire));
        if newest <= self.incarnation || fault!(AdmitSuperseded) {
            return Ok(());
        }
        let (node, own) = (self.node, Incarnation(self.incarnation));
        Err(format!(
            "{own} of {node} was superseded: {node} was started again as {}",
            Incarnation(newest)
        ))
    }

    /// Takes over the incarnation in a frame: the peer may have got a new one since the link was opened. Then
    /// checks it.
    pub fn update(&mut self, incarnation: u64) -> Result<(), String> {
        if incarnation > self.incarnation
            && let Some(newest) = &self.newest
        {
            self.incarnation = incarnation;
            newest.fetch_max(incarnation, Ordering::AcqRel);
        }
        self.check()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const N: NodeId = NodeId(3);

    #[test]
    fn excluded_node_is_refused_on_open_and_new_links() {
        let known = Incarnations::default();
        let open = known.admit(NodeId(2), 5).unwrap();
        known.exclude(NodeId(2));
        assert_eq!(open.check(), Err(exclusion_of(NodeId(2))));
        assert!(known.admit(NodeId(2), 6).is_err());
        assert!(known.admit(NodeId(3), 7).is_ok());
        assert_eq!(known.excluded(), [NodeId(2)]);
    }

    #[test]
    fn earlier_incarnation_is_refused_once_a_later_one_is_known() {
        let known = Incarnations::default();
        let mut first = known.admit(N, 5).unwrap();
        assert!(first.check().is_ok() && first.update(5).is_ok());
        assert!(known.admit(N, 7).is_ok());
        assert!(first.check().unwrap_err().contains("i7"));
        assert!(known.admit(N, 5).is_err() && known.admit(NodeId(4), 5).is_ok());
        assert!(first.update(9).is_ok(), "the process got a new number");
        known.learn(N, Incarnation(8));
        assert_eq!(known.newest(N), Incarnation(9), "the newest incarnation never decreases");
    }

    #[test]
    fn peer_without_incarnation_is_admitted() {
        let known = Incarnations::default();
        known.learn(N, Incarnation(7));
        known.learn(N, Incarnation(0));
        assert!(known.admit(N, 0).unwrap().check().is_ok());
    }
}
