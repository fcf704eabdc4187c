//! Hibernation: the Raft clock of a replica is stopped while its group is idle.
//!
//! An idle group costs nothing: its leader asks the followers to stop their clocks and stops its own
//! (`store/hibernation`). A sleeping replica still responds to all requests. Only what depends on ticks is
//! off: elections and heartbeats. Whether the leader of a sleeping group is alive is derived from the
//! liveness of its node (`context/liveness.rs`).
//!
//! ```text
//!            idle, replication is done             every follower sleeps
//!   Awake ───────────────────────────► Drowsy ───────────────────────────► Leading
//!     ▲ ▲                                │ a follower refused                 │
//!     │ └────────────────────────────────┘                                    │
//!     ├───────────── a request, a pre-vote, a node that returned ─────────────┘
//!     └── an append, a vote, silence of the leader's node ── Following ◄── its leader asks
//! ```
//!
//! To ensure correctness:
//! * a lease expires by the clock, not by ticks, also while the leader sleeps. The next read then needs a
//!   quorum first. Nothing here extends a lease;
//! * a request first records the use and then reads the phase, and the path to sleep first changes the phase
//!   and then checks for uses. So at least one of them sees the other;
//! * a leader that has handed over does not sleep, and tells followers that ask it to wake that it does not lead. Its
//!   node still sends pings, so nothing else would start an election if the target fails;
//! * a replica starts awake, and so does each new consensus instance of it. (When very many start at once,
//!   they start as sleeping followers without a known leader and wake in turn: `store/hibernation/liveness_watch.rs`.)

mod sleep;
mod wake;

use super::Replica;
use isotherm_types::{NodeId, ReplicaId};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};

/// Phase of a replica's hibernation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Phase {
    /// The clock ticks.
    #[default]
    Awake,
    /// The replica leads, its clock is stopped, and the followers are being asked to sleep.
    Drowsy,
    /// The replica leads and sleeps.
    Leading,
    /// The replica follows and sleeps.
    Following {
        /// Replica id of its leader.
        leader: ReplicaId,
        /// Node of the leader.
        node: NodeId,
    },
}

/// Zero, so that the default number is that of the default phase.
const AWAKE: u8 = 0;
const DROWSY: u8 = 1;
const LEADING: u8 = 2;
const FOLLOWING: u8 = 3;

impl Phase {
    /// A sleeping follower whose leader is not known yet.
    pub const UNLED: Phase = Phase::Following { leader: ReplicaId(0), node: NodeId(0) };

    const fn number(self) -> u8 {
        match self {
            Self::Awake => AWAKE,
            Self::Drowsy => DROWSY,
            Self::Leading => LEADING,
            Self::Following { .. } => FOLLOWING,
        }
    }
}

/// Why a replica woke up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WakeReason {
    /// A request arrived at the leader.
    Request,
    /// The leader sent entries or a heartbeat.
    Append,
    /// Another replica campaigns.
    Vote,
    /// Another replica, or an operator, requested it.
    Asked,
    /// The leader's node is silent.
    Silence,
    /// The presumed leader does not lead, or does not respond.
    Leaderless,
    /// A node with a replica of the group is reachable again.
    Returned,
    /// A follower was not ready to sleep.
    Refused,
    /// Hibernation was disabled.
    Disabled,
}

impl WakeReason {
    /// Value of the label `reason` in metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Request => "request",
            Self::Append => "append",
            Self::Vote => "vote",
            Self::Asked => "asked",
            Self::Silence => "silence",
            Self::Leaderless => "leaderless",
            Self::Returned => "returned",
            Self::Refused => "refused",
            Self::Disabled => "disabled",
        }
    }
}

/// Hibernation state of one replica.
#[derive(Debug, Default)]
pub struct Hibernation {
    /// Locked while the phase and the clock change together.
    phase: Mutex<Phase>,
    /// Number of `phase`, to be read without the lock.
    number: AtomicU8,
    /// Last use of the replica, in milliseconds of the store's clock.
    used_ms: AtomicU64,
    /// The replica does not try to sleep before this time.
    not_before_ms: AtomicU64,
    /// Time of the last wake-up.
    woke_ms: AtomicU64,
    /// Set from the moment that a leader's clock stops until a quorum has confirmed the leader again.
    lapsed: AtomicBool,
    /// Last time that this follower asked its leader to wake.
    wake_requested_ms: AtomicU64,
    /// Number of phase changes.
    changes: AtomicU64,
}

impl Replica {
    /// Changes the locked phase.
    fn set_phase(&self, phase: &mut Phase, to: Phase) {
        if *phase == Phase::Leading {
            // Before a write can see the new phase.
            self.ctx.wakes.note(self.range);
        }
        *phase = to;
        self.hibernation.number.store(to.number(), Ordering::SeqCst);
        self.hibernation.changes.fetch_add(1, Ordering::Relaxed);
    }
}

impl Hibernation {
    fn number(&self) -> u8 {
        self.number.load(Ordering::SeqCst)
    }

    /// Whether the clock ticks.
    pub fn is_awake(&self) -> bool {
        self.number() == AWAKE
    }

    /// Whether the replica sleeps, as a leader or as a follower.
    pub fn is_asleep(&self) -> bool {
        self.number() >= LEADING
    }

    /// Whether the replica is a leader whose followers are being asked to sleep.
    fn is_drowsy(&self) -> bool {
        self.number() == DROWSY
    }

    /// Whether the replica is a leader whose clock is stopped.
    pub(super) fn is_stopped_leader(&self) -> bool {
        matches!(self.number(), DROWSY | LEADING)
    }

    /// Whether the replica sleeps as a leader.
    pub fn is_leading(&self) -> bool {
        self.number() == LEADING
    }

    /// Whether the replica sleeps as a follower.
    pub fn is_following(&self) -> bool {
        self.number() == FOLLOWING
    }

    /// The phase.
    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Whether the leader's clock was stopped and no quorum has confirmed the leader since.
    pub fn has_lapsed(&self) -> bool {
        self.lapsed.load(Ordering::Acquire)
    }

    /// Called after a quorum has confirmed the leader.
    pub(super) fn clear_lapsed(&self) {
        if self.has_lapsed() && self.is_awake() {
            self.lapsed.store(false, Ordering::Release);
        }
    }

    /// Number of phase changes. If it is unchanged, the replica slept (or was awake) all the time.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }
}
