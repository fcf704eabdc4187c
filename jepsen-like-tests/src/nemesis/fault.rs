//! The kinds of faults, and the record of an injected fault.

use isotherm_testkit::ActiveDiskFault;
use isotherm_types::Fault as Switch;
use serde::Serialize;

use crate::probes::Probe;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// SIGKILL to one process, a node or a member of the meta service, which is started again.
    Kill,
    /// SIGKILL to all processes at once, including the meta service.
    KillAll,
    /// SIGSTOP to one process, a node or a member of the meta service, for longer than its lease.
    Pause,
    /// SIGKILL to one member of the meta service.
    MetaKill,
    /// Power loss of one, some or all processes: they are killed, and their disks lose unsynced data.
    PowerLoss,
    /// Power loss of all processes at once.
    PowerLossAll,
    /// A range is split at a random key.
    Split,
    /// A range is merged with its right neighbour; some merges are cancelled at once.
    Merge,
    /// The leadership of a range is transferred to another replica.
    Transfer,
    /// A replica of a range is moved to a node without one; half of the time it is the leader.
    Move,
    /// A node is drained for a while, or its decommission is started and cancelled.
    Drain,
    /// During the whole run, some coordinators of transactions stop between two steps, and some steps are delayed or
    /// duplicated. The nodes run the program `isotherm-faults`.
    Coordinator,
    /// A file of a killed node is damaged or cut short before the node starts again.
    Flip,
    /// One write or sync of a node fails with EIO, and its disk loses what was not synced.
    DiskError,
    /// The disk of a node has little or no free space for a while.
    DiskFull,
    /// Every sync of a node takes half a second longer for a while.
    SlowDisk,
    /// All disks acknowledge syncs that they do not execute, until all processes lose power. No run with
    /// this fault can be valid: it shows that lost writes are found.
    DiskLies,
    /// One node is cut off from all other processes, but not from the clients.
    CutOne,
    /// The processes are cut into a majority and a minority; clients reach both.
    CutMajority,
    /// Each node reaches only its two neighbours in a ring of four nodes.
    CutRing,
    /// One node cannot send to the other processes, or cannot hear them.
    CutOneWay,
    /// The leader of the meta service is cut off from everything.
    CutMeta,
    /// One node is cut off from the clients alone.
    CutClient,
    /// Packets between one node and some other processes are delayed in both directions.
    SlowLink,
    /// Some of the packets between one node and some other processes are lost.
    LossyLink,
    /// One node accepts connections and requests, but no response leaves it.
    BlackHole,
    /// All nodes get the requests of clients, but the clients get no responses.
    DropResponses,
    /// The wall clock of one process jumps by two hours, several times, forward and back.
    ClockJump,
    /// One process with slow clocks is cut off from the others, whose clocks are fast.
    ClockRate,
    /// SIGSTOP to the leader of the meta service for longer than its lease.
    MetaPause,
    /// Other clients offer several times the top rate, and then half of it, at which the cluster must recover.
    Overload,
    /// Two nodes, or two members of the meta service, return at each other's addresses, and their names follow late.
    Swap,
    /// A bit flips in a table file of a running node, which has to repair it without an operator.
    Rot,
}

impl Fault {
    /// The fault switches with which the nodes must start, and their values.
    pub fn switches(self) -> &'static [(Switch, u64)] {
        match self {
            // Each hit can stall all clients for over a second, so more of them would leave few transactions.
            Fault::Coordinator => &[(Switch::CoordinatorStops, 40), (Switch::SlowSteps, 150)],
            _ => &[],
        }
    }

    /// Whether the fault needs disks with simulated power loss.
    pub fn needs_disks(self) -> bool {
        use Fault::{DiskError, DiskFull, DiskLies, PowerLoss, PowerLossAll};
        matches!(self, PowerLoss | PowerLossAll | DiskError | DiskFull | DiskLies)
    }

    /// Why this machine cannot inject the fault; `None` if it can. The disks have a check of their own.
    pub fn unsupported(self) -> Option<String> {
        match self {
            Fault::DiskError | Fault::SlowDisk | Fault::DiskLies => ActiveDiskFault::unsupported(),
            _ => None,
        }
    }

    /// Whether the fault needs processes with clocks that the test controls.
    pub fn needs_clocks(self) -> bool {
        matches!(self, Fault::ClockJump | Fault::ClockRate)
    }

    /// Whether the fault needs several members of the meta service, so that another one can take over.
    pub fn needs_meta_followers(self) -> bool {
        self.needs_network() || self.needs_clocks() || self == Fault::MetaPause
    }

    /// Whether the fault needs a network in which links can be cut.
    pub fn needs_network(self) -> bool {
        matches!(
            self,
            Fault::CutOne
                | Fault::CutMajority
                | Fault::CutRing
                | Fault::CutOneWay
                | Fault::CutMeta
                | Fault::CutClient
                | Fault::SlowLink
                | Fault::LossyLink
                | Fault::BlackHole
                | Fault::DropResponses
                | Fault::ClockRate
                | Fault::Swap
        )
    }

    /// Whether the fault sometimes stays on one process, zone or link until every range must serve under it.
    pub fn can_last(self) -> bool {
        use Fault::{CutOne, CutOneWay, CutRing, LossyLink, SlowDisk, SlowLink};
        matches!(self, CutOne | CutOneWay | CutRing | LossyLink | SlowDisk | SlowLink)
    }

    /// Whether the fault needs a node without a replica of some range.
    pub fn needs_spare_node(self) -> bool {
        matches!(self, Fault::Move | Fault::CutRing)
    }

    /// Whether the fault stops processes or cuts them off, so that the nemesis waits until they are ready again.
    pub fn stops_processes(self) -> bool {
        !matches!(self, Fault::Split | Fault::Merge | Fault::Transfer | Fault::Move | Fault::Drain)
            && !matches!(self, Fault::Coordinator | Fault::Overload)
    }

    /// Name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::KillAll => "kill-all",
            Fault::Pause => "pause",
            Fault::MetaKill => "meta-kill",
            Fault::PowerLoss => "power-loss",
            Fault::PowerLossAll => "power-loss-all",
            Fault::Split => "split",
            Fault::Merge => "merge",
            Fault::Transfer => "transfer",
            Fault::Move => "move",
            Fault::Drain => "drain",
            Fault::Coordinator => "coordinator",
            Fault::Flip => "flip",
            Fault::DiskError => "disk-error",
            Fault::DiskFull => "disk-full",
            Fault::SlowDisk => "slow-disk",
            Fault::DiskLies => "disk-lies",
            Fault::CutOne => "cut-one",
            Fault::CutMajority => "cut-majority",
            Fault::CutRing => "cut-ring",
            Fault::CutOneWay => "cut-one-way",
            Fault::CutMeta => "cut-meta",
            Fault::CutClient => "cut-client",
            Fault::SlowLink => "slow-link",
            Fault::LossyLink => "lossy-link",
            Fault::BlackHole => "black-hole",
            Fault::DropResponses => "drop-responses",
            Fault::ClockJump => "clock-jump",
            Fault::ClockRate => "clock-rate",
            Fault::MetaPause => "meta-pause",
            Fault::Overload => "overload",
            Fault::Swap => "swap",
            Fault::Rot => "rot",
        }
    }
}

/// Names of `faults`, as on the command line.
pub(crate) fn names(faults: &[Fault]) -> String {
    faults.iter().map(|fault| fault.name()).collect::<Vec<_>>().join(",")
}

/// Outcome of an attempt to inject a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FaultOutcome {
    /// The fault was injected.
    Installed,
    /// The fault was not injected, with the reason.
    Skipped(String),
    /// Unknown, with the error.
    Indeterminate(String),
}

/// An attempt to inject a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FaultRecord {
    /// Time in milliseconds since the start of the run.
    pub at_ms: u64,
    /// Time at which the fault was undone or, for a change of the ranges, ordered.
    pub until_ms: u64,
    /// Kind of the fault.
    pub fault: Fault,
    /// Processes, range or node that the fault was for, with details.
    pub target: String,
    /// Whether the fault was injected.
    pub outcome: FaultOutcome,
    /// How the ranges served, if the fault was a lasting one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probed: Option<Probed>,
}

/// How the ranges served under a lasting fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Probed {
    /// Time from its start until all ranges served without an interruption.
    pub served_after_ms: u64,
    /// The probes that took too long.
    pub late: Vec<Probe>,
}
