//! A failure, an election or an operation.

use super::history::Event;
use isotherm_codec::{sized_bytes, uint_bytes};
use isotherm_types::NodeId;
use isotherm_types::limits::{SHOWN_TEXT_BYTES_MAX, cut_to};
use serde::{Deserialize, Serialize};

/// What kind of thing has happened. It is stored, so new kinds go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum EventKind {
    #[default]
    Failure,
    /// The end of a failure.
    Recovery,
    Election,
    /// What an operator has done.
    Operation,
}

impl EventKind {
    pub const ALL: [Self; 4] = [Self::Failure, Self::Recovery, Self::Election, Self::Operation];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failure => "failure",
            Self::Recovery => "recovery",
            Self::Election => "election",
            Self::Operation => "operation",
        }
    }
}

/// Something that has happened to the cluster, and that the scheduler has not ordered.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct ClusterEvent {
    /// When it was noticed, in milliseconds since 1970.
    pub at_ms: u64,
    pub kind: EventKind,
    /// The node that it concerns, if that is a single one.
    pub node: Option<NodeId>,
    pub text: String,
}

impl ClusterEvent {
    /// An event whose text is cut to what is shown.
    pub fn new(at_ms: u64, kind: EventKind, node: Option<NodeId>, mut text: String) -> Self {
        cut_to(&mut text, SHOWN_TEXT_BYTES_MAX);
        Self { at_ms, kind, node, text }
    }
}

impl Event for ClusterEvent {
    const BYTES_MAX: usize = 2 * uint_bytes(u64::MAX) + 2 + sized_bytes(SHOWN_TEXT_BYTES_MAX);

    fn at_ms(&self) -> u64 {
        self.at_ms
    }
}
