//! A result of the diagnosis, and the words for its figures.

use crate::problems::names;
use isotherm_types::{Key, NodeId, RangeId};

/// Most nodes that a sentence names.
const NAMED_MAX: usize = 5;

/// What takes the time. Scripts rely on these words.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    BlockedTransaction,
    Unavailable,
    FullDisk,
    CpuQuota,
    SlowDisk,
    Contention,
    Queries,
    HotKey,
    HotRange,
    BusyMachine,
    Overload,
    Timestamps,
    Replication,
    Queue,
    Reads,
    /// Nothing is slow.
    None,
    /// There is too little to go by.
    Unknown,
}

impl Cause {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::BlockedTransaction => "blocked_transaction",
            Self::Unavailable => "unavailable",
            Self::FullDisk => "full_disk",
            Self::CpuQuota => "cpu_quota",
            Self::SlowDisk => "slow_disk",
            Self::Contention => "contention",
            Self::Queries => "queries",
            Self::HotKey => "hot_key",
            Self::HotRange => "hot_range",
            Self::BusyMachine => "busy_machine",
            Self::Overload => "overload",
            Self::Timestamps => "timestamps",
            Self::Replication => "replication",
            Self::Queue => "queue",
            Self::Reads => "reads",
            Self::None => "none",
            Self::Unknown => "unknown",
        }
    }
}

/// Something that takes much of the time of requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub cause: Cause,
    pub what: String,
    /// What to do about it; empty: nothing.
    pub remedy: String,
    pub node: Option<NodeId>,
    pub range: Option<RangeId>,
    pub key: Option<Key>,
}

impl Finding {
    pub fn new(
        cause: Cause,
        node: Option<NodeId>,
        what: String,
        remedy: impl Into<String>,
    ) -> Self {
        Self { cause, what, remedy: remedy.into(), node, range: None, key: None }
    }
}

/// A time, with two or three digits.
pub(super) fn time(ms: f64) -> String {
    match ms {
        ..0.095 => format!("{:.0} µs", ms * 1000.0),
        ..0.95 => format!("{ms:.2} ms"),
        ..9.95 => format!("{ms:.1} ms"),
        ..999.5 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.0} %", share.min(1.0) * 100.0)
}

pub(super) fn node_names(nodes: impl IntoIterator<Item = NodeId>) -> String {
    let nodes = Vec::from_iter(nodes);
    names(&nodes[..nodes.len().min(NAMED_MAX)], nodes.len() as u64)
}

/// `clause` as a sentence.
pub(super) fn sentence(clause: &str) -> String {
    let mut characters = clause.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}
