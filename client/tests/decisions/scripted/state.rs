//! What the scripted servers share with each other and with the test.

use super::reply::{AggregateScript, Received, Script};
use isotherm_proto::internal as pb;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tonic::Status;

/// What the test scripts, and what the servers have received.
pub struct State {
    /// Reactions to aggregate requests.
    pub aggregate_script: Mutex<Option<AggregateScript>>,
    pub(super) aggregates: Mutex<Vec<(u64, pb::AggregateRequest)>>,
    /// Keep the streams of aggregates open after their messages.
    pub keep_aggregates_open: AtomicBool,
    pub(super) script: Mutex<Script>,
    pub(super) received: Mutex<Vec<Received>>,
    pub(super) ranges: Mutex<Vec<pb::RangeLocation>>,
    pub(super) addresses: Mutex<Vec<String>>,
    pub(super) meta_address: Mutex<String>,
    /// Responses to the next split requests; then `failures`.
    pub splits: Mutex<VecDeque<Result<pb::SplitRangeResponse, Status>>>,
    /// How the next splits, transfers and changes of settings fail; then `unimplemented`.
    pub failures: Mutex<VecDeque<Status>>,
    /// Number of merge requests, which get no response.
    pub merges: AtomicU64,
    pub lookups: AtomicU64,
    pub is_meta_silent: AtomicBool,
    /// The node that answers no request for a timestamp (0: none), and how many it has got.
    pub node_without_timestamps: AtomicU64,
    /// Whether the quorum confirms early timestamps; `None`: the nodes are too old to send any.
    pub confirms_early_timestamps: Mutex<Option<bool>>,
    /// The last one that was sent.
    pub early_timestamp: AtomicU64,
    pub unanswered_timestamps: AtomicU64,
    /// The cluster ids of the meta service and of each node.
    pub meta_cluster: AtomicU64,
    pub node_clusters: [AtomicU64; 2],
    /// The routes that each node returns.
    pub routes: Mutex<[Vec<pb::RangeLocation>; 2]>,
    /// Nodes refuse every stream, as during their start.
    pub is_starting: AtomicBool,
    /// Registrations and renewals of protected timestamps.
    pub holds: Mutex<Vec<pb::HoldSnapshotRequest>>,
    pub released: Mutex<Vec<u64>>,
    /// Registrations at lower timestamps are refused.
    pub safe_point: AtomicU64,
    pub hold_lifetime_ms: AtomicU64,
    ts: AtomicU64,
}

fn located(descriptor: pb::Descriptor) -> pb::RangeLocation {
    pb::RangeLocation {
        descriptor: Some(descriptor),
        leader_node: 1,
        ..pb::RangeLocation::default()
    }
}

impl State {
    /// The state of a cluster with `ranges`; in the map of the meta service node 1 leads all of them.
    pub(super) fn new(ranges: Vec<pb::Descriptor>, script: Script) -> Self {
        Self {
            aggregate_script: Mutex::default(),
            aggregates: Mutex::default(),
            keep_aggregates_open: AtomicBool::new(false),
            script: Mutex::new(script),
            received: Mutex::default(),
            ranges: Mutex::new(ranges.into_iter().map(located).collect()),
            addresses: Mutex::default(),
            meta_address: Mutex::default(),
            splits: Mutex::default(),
            failures: Mutex::default(),
            merges: AtomicU64::new(0),
            lookups: AtomicU64::new(0),
            is_meta_silent: AtomicBool::new(false),
            node_without_timestamps: AtomicU64::new(0),
            confirms_early_timestamps: Mutex::default(),
            early_timestamp: AtomicU64::new(0),
            unanswered_timestamps: AtomicU64::new(0),
            meta_cluster: AtomicU64::new(1),
            node_clusters: [AtomicU64::new(1), AtomicU64::new(1)],
            routes: Mutex::default(),
            is_starting: AtomicBool::new(false),
            holds: Mutex::default(),
            released: Mutex::default(),
            safe_point: AtomicU64::new(0),
            hold_lifetime_ms: AtomicU64::new(60_000),
            ts: AtomicU64::new(1000),
        }
    }

    pub(super) fn next_failure(&self) -> Status {
        let next = self.failures.lock().unwrap().pop_front();
        next.unwrap_or_else(|| Status::unimplemented("not scripted"))
    }

    /// A new timestamp.
    pub fn tick(&self) -> u64 {
        self.ts.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// All requests that the nodes received on their streams.
    pub fn received(&self) -> Vec<Received> {
        self.received.lock().unwrap().clone()
    }

    /// All aggregate requests, with the id of the node that received them.
    pub fn aggregates(&self) -> Vec<(u64, pb::AggregateRequest)> {
        self.aggregates.lock().unwrap().clone()
    }

    /// Replaces the map of the meta service.
    pub fn set_ranges(&self, ranges: Vec<pb::Descriptor>) {
        *self.ranges.lock().unwrap() = ranges.into_iter().map(located).collect();
    }

    /// Removes the last node from the list of the meta service.
    pub fn remove_last_node(&self) {
        self.addresses.lock().unwrap().pop();
    }

    /// Changes the address of a node in the list of the meta service; returns the old one.
    pub fn swap_address(&self, node: u64, address: &str) -> String {
        let addresses = &mut *self.addresses.lock().unwrap();
        std::mem::replace(&mut addresses[node as usize - 1], address.to_owned())
    }
}
