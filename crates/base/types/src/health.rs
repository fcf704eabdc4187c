//! What a process has measured about its links and its disk, and the verdicts that follow from it (ADR 0051).

use crate::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// Most links in the report of one process.
pub const LINKS_MAX: usize = 64;

/// The last seconds of one process. Nodes measure their links to nodes, and members those to members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthReport {
    /// The usual round trip to each peer; `None`: it does not answer.
    pub links: BTreeMap<NodeId, Option<Duration>>,
    /// The peers that answer too late so often that this process would not follow their leaders.
    pub suspects: BTreeSet<NodeId>,
    /// The usual time of a sync of the log.
    pub sync: Duration,
    /// The part of a round trip that this process may cause itself, because its tasks wait for a processor.
    pub lag: Duration,
}

/// Why a process should lead nothing while a better one can.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Impairment {
    /// It was impaired a moment ago, and may be so again.
    Recovering,
    /// Its syncs take this long, and those of most others much less.
    SlowDisk(Duration),
    /// Most of its round trips take this long, and those between others much less.
    SlowLinks(Duration),
    /// It has lost its link to this peer, whose clients could not use it.
    BrokenLink(NodeId),
    /// It runs, but most others get no answer from it.
    Unreachable,
}

impl Impairment {
    /// Leaders move only to a process with a lower severity. A healthy process has severity 0.
    pub fn severity(of: Option<Self>) -> u8 {
        match of {
            None => 0,
            Some(Self::Recovering) => 1,
            Some(Self::SlowDisk(_) | Self::SlowLinks(_)) => 2,
            Some(Self::BrokenLink(_)) => 3,
            Some(Self::Unreachable) => 4,
        }
    }

    /// One word for tables and JSON.
    pub fn word(self) -> &'static str {
        match self {
            Self::Recovering => "recovering",
            Self::SlowDisk(_) => "slow-disk",
            Self::SlowLinks(_) => "slow-links",
            Self::BrokenLink(_) => "broken-link",
            Self::Unreachable => "unreachable",
        }
    }
}

/// The rest of a sentence that begins with the name of the process.
impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Recovering => f.write_str("was slow or cut off a moment ago"),
            Self::SlowDisk(sync) => {
                write!(f, "has a slow disk: a sync takes {} ms", sync.as_millis())
            }
            Self::SlowLinks(trip) => {
                write!(f, "has slow or lossy links: a round trip takes {} ms", trip.as_millis())
            }
            Self::BrokenLink(_) => f.write_str("has a broken link"),
            Self::Unreachable => f.write_str("runs, but most others get no answer from it in time"),
        }
    }
}
