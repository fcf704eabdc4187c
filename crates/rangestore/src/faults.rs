//! Fault switches for tests: each one disables a rule, delays a step or aborts the process at a step. A test
//! uses them to show that it fails without the rule, or that a crash at the step is survived.
//!
//! This crate's own tests set them per store. Processes with fault switches ([`isotherm_types::fault_switch`]) read
//! them from the environment at start. In all other processes, and so in every release, each switch stays 0.

use isotherm_types::fault_switch;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

macro_rules! switches {
    ($($(#[$doc:meta])* $name:ident = $variable:literal;)*) => {
        /// The fault switches of one store; 0 is off.
        #[derive(Debug)]
        pub struct Faults {
            $(pub $name: AtomicU64,)*
        }

        impl Default for Faults {
            fn default() -> Self {
                Self { $($name: fault_switch($variable).into(),)* }
            }
        }

        impl Faults {
            $(
                $(#[$doc])*
                pub fn $name(&self) -> u64 {
                    self.$name.load(Ordering::Relaxed)
                }
            )*
        }
    };
}

switches! {
    /// 1: reads are served without ensuring leadership.
    skip_read_confirmation = "ISOTHERM_FAULT_SKIP_READ_CONFIRMATION";
    /// 1: a sleeping leader serves the read that wakes it as if its lease were still valid.
    lease_while_asleep = "ISOTHERM_FAULT_LEASE_WHILE_ASLEEP";
    /// 1: a request to a sleeping follower wakes the follower, instead of its leader first.
    wake_followers_first = "ISOTHERM_FAULT_WAKE_FOLLOWERS_FIRST";
    /// 1: groups that sleep under a leader on a silent node start no election.
    no_failover = "ISOTHERM_FAULT_NO_FAILOVER";
    /// 1: retries are evaluated again.
    no_dedup = "ISOTHERM_FAULT_NO_DEDUP";
    /// 1: writes issued before the oldest remembered result are evaluated.
    no_session_floor = "ISOTHERM_FAULT_NO_SESSION_FLOOR";
    /// Milliseconds for which results of writes are remembered, instead of those of the tuning.
    session_retention_ms = "ISOTHERM_FAULT_SESSION_RETENTION_MS";
    /// 1: writes outside of the range's span are applied.
    no_span_check = "ISOTHERM_FAULT_NO_SPAN_CHECK";
    /// 1: the size of what a write request returns is not limited.
    no_result_bound = "ISOTHERM_FAULT_NO_RESULT_BOUND";
    /// 1: an entry is proposed under the current leadership, not under the one that its timestamp was
    /// requested in.
    any_leadership = "ISOTHERM_FAULT_ANY_LEADERSHIP";
    /// 1: an entry is proposed for the range's current version, not for the one that its writes were checked
    /// against.
    any_version = "ISOTHERM_FAULT_ANY_VERSION";
    /// Milliseconds that the proposer waits between getting a timestamp and proposing under it.
    hold_ts_ms = "ISOTHERM_FAULT_HOLD_TS_MS";
    /// Milliseconds that applying a split takes before its flush, as on a slow disk.
    stall_split_ms = "ISOTHERM_FAULT_STALL_SPLIT_MS";
    /// 1: the leader serves reads of a span that it has proposed to split off.
    no_split_gate = "ISOTHERM_FAULT_NO_SPLIT_GATE";
    /// 1: a frozen range serves reads.
    read_while_frozen = "ISOTHERM_FAULT_READ_WHILE_FROZEN";
    /// 1: waiting until a replica is frozen returns at once.
    no_freeze_wait = "ISOTHERM_FAULT_NO_FREEZE_WAIT";
    /// 1: a fence does not end the epoch.
    no_fence = "ISOTHERM_FAULT_NO_FENCE";
    /// Aborts at this step of absorbing a range.
    kill_at_absorb_step = "ISOTHERM_FAULT_KILL_AT_ABSORB_STEP";
    /// 1: votes are granted at once after a restart.
    no_vote_withholding = "ISOTHERM_FAULT_NO_VOTE_WITHHOLDING";
    /// 1: a replica is destroyed on account of any map that lacks it, even an old one.
    trust_any_map = "ISOTHERM_FAULT_TRUST_ANY_MAP";
    /// 1: a frozen replica is destroyed if the range that absorbs it does not exist on its node yet.
    forget_pending_splits = "ISOTHERM_FAULT_FORGET_PENDING_SPLITS";
    /// Milliseconds that a change of members waits in the joint configuration.
    stall_joint_ms = "ISOTHERM_FAULT_STALL_JOINT_MS";
    /// Generation of the consensus instance whose worker waits before it applies entries.
    stall_apply_of = "ISOTHERM_FAULT_STALL_APPLY_OF";
    /// 1: the work of a replaced consensus instance is accepted.
    no_generations = "ISOTHERM_FAULT_NO_GENERATIONS";
    /// 1: a snapshot whose span is already taken is acknowledged as if it were installed.
    ack_rejected_snapshots = "ISOTHERM_FAULT_ACK_REJECTED_SNAPSHOTS";
    /// Aborts at this step of installing a snapshot.
    kill_at_install_step = "ISOTHERM_FAULT_KILL_AT_INSTALL_STEP";
    /// Aborts at this step of destroying a replica.
    kill_at_destroy_step = "ISOTHERM_FAULT_KILL_AT_DESTROY_STEP";
    /// Aborts at this step of applying a split.
    kill_at_split_step = "ISOTHERM_FAULT_KILL_AT_SPLIT_STEP";
    /// 1: openraft's storage suite runs over these stores. It applies entries that were never appended and
    /// that are not consecutive, and expects snapshots at the applied id.
    suite = "ISOTHERM_FAULT_NEVER_SET_SUITE";
}

impl Faults {
    /// Waits for [`Faults::hold_ts_ms`].
    pub async fn after_timestamp(&self) {
        wait_for_ms(|| self.hold_ts_ms()).await;
    }

    /// Waits for [`Faults::stall_joint_ms`].
    pub async fn joint_entered(&self) {
        wait_for_ms(|| self.stall_joint_ms()).await;
    }

    /// Waits while [`Faults::stall_apply_of`] is `generation`.
    pub async fn before_apply(&self, generation: u64) {
        while self.stall_apply_of() != 0 && self.stall_apply_of() == generation {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for [`Faults::stall_split_ms`]. Blocking.
    pub fn before_split_flush(&self) {
        let started = Instant::now();
        while started.elapsed() < Duration::from_millis(self.stall_split_ms()) {
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Called before each step of installing a snapshot.
    pub fn install_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.kill_at_install_step(), step)
    }

    /// Called after each step of destroying a replica.
    pub fn destroy_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.kill_at_destroy_step(), step)
    }

    /// Called after each step of absorbing a range.
    pub fn absorb_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.kill_at_absorb_step(), step)
    }

    /// Called before each step of applying a split.
    pub fn split_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.kill_at_split_step(), step)
    }
}

async fn wait_for_ms(ms: impl Fn() -> u64) {
    let started = Instant::now();
    while started.elapsed() < Duration::from_millis(ms()) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Aborts the process. In tests it returns an error instead, and the caller must stop there.
fn abort_at(wanted: u64, step: u64) -> io::Result<()> {
    if wanted == 0 || wanted != step {
        return Ok(());
    }
    if cfg!(test) {
        return Err(io::Error::other("stopped by a test"));
    }
    std::process::abort()
}
