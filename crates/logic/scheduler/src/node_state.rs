//! State of one node, with all ordered actions counted as done.

use crate::{DesiredState, Liveness, NodeView, Settings};
use isotherm_types::NodeId;
use isotherm_types::labels::zone_of;

/// One node in one scheduling round.
#[derive(Debug)]
pub(crate) struct NodeState<'a> {
    pub view: &'a NodeView,
    /// Whether it is up and active, and takes writes.
    pub serves: bool,
    /// Whether it may become the leader of ranges. An impaired node does so only if there is no better one.
    pub may_lead: bool,
    /// Whether it may receive replicas, apart from its free disk space.
    pub may_receive: bool,
    /// Load of the ranges that it leads, in cores.
    pub cores: f64,
    /// Number of ranges that it leads.
    pub leaders: usize,
    /// Number of replicas, incoming ones included.
    pub replicas: usize,
    /// Number of replicas that are being moved to it.
    pub incoming: usize,
    /// Number of replicas that it sends: the leader of a range sends the data of a new replica.
    pub outgoing: usize,
    /// Number of leadership transfers away from it.
    pub transfers: usize,
    /// Bytes used on its disk.
    pub used_bytes: u64,
    /// Its value of each label as a number, the most significant label first.
    pub labels: Vec<u32>,
}

impl<'a> NodeState<'a> {
    /// A node without any ranges.
    pub fn new(view: &'a NodeView) -> Self {
        let is_up = view.liveness == Liveness::Up;
        let serves = is_up && view.intent == DesiredState::Active && !view.is_read_only;
        Self {
            view,
            serves,
            may_lead: serves && view.impairment.is_none(),
            may_receive: serves && view.is_reached,
            cores: 0.0,
            leaders: 0,
            replicas: 0,
            incoming: 0,
            outgoing: 0,
            transfers: 0,
            used_bytes: view.disk_total_bytes.saturating_sub(view.disk_free_bytes),
            labels: Vec::new(),
        }
    }

    pub fn id(&self) -> NodeId {
        self.view.id
    }

    pub fn zone(&self) -> Option<&'a str> {
        zone_of(&self.view.labels)
    }

    /// Whether both nodes are known to have the same address.
    pub fn has_address_of(&self, other: &Self) -> bool {
        self.view.address.is_some() && self.view.address == other.view.address
    }

    /// CPU capacity in cores; never zero.
    pub fn capacity(&self) -> f64 {
        self.view.capacity_cores.max(0.01)
    }

    /// Load of the ranges that it leads, as a share of its capacity.
    pub fn load(&self) -> f64 {
        self.cores / self.capacity()
    }

    /// The share of its disk that is used.
    pub fn disk(&self) -> f64 {
        self.used_bytes as f64 / self.view.disk_total_bytes.max(1) as f64
    }

    /// Whether `bytes` more would fill its disk above the limit.
    pub fn is_full_for(&self, bytes: u64, settings: &Settings) -> bool {
        let then =
            self.used_bytes.saturating_add(bytes) as f64 / self.view.disk_total_bytes.max(1) as f64;
        then > settings.disk_full
    }

    /// Whether it has been down for `dead_after_ms` or longer.
    pub fn is_dead(&self, now_ms: u64, settings: &Settings) -> bool {
        self.silent_ms(now_ms).is_some_and(|silent| silent >= settings.dead_after_ms)
    }

    /// For how long it has been down; `None` unless it is down.
    pub fn silent_ms(&self, now_ms: u64) -> Option<u64> {
        match self.view.liveness {
            Liveness::Down { since_ms } => Some(now_ms.saturating_sub(since_ms)),
            Liveness::Up | Liveness::Unknown => None,
        }
    }
}
