//! The fault switches of a store, and the steps at which they delay or abort it.

use isotherm_types::{Fault, FaultSet};
use std::io;
use std::ops::Deref;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The fault switches of one store.
#[derive(Debug)]
pub struct Faults(FaultSet);

impl Default for Faults {
    fn default() -> Self {
        Self(FaultSet::from_env())
    }
}

impl Deref for Faults {
    type Target = FaultSet;

    fn deref(&self) -> &FaultSet {
        &self.0
    }
}

impl Faults {
    /// Waits for [`Fault::HoldTsMs`].
    pub async fn after_timestamp(&self) {
        wait_for_ms(|| self.get(Fault::HoldTsMs)).await;
    }

    /// Waits for [`Fault::StallJointMs`].
    pub async fn joint_entered(&self) {
        wait_for_ms(|| self.get(Fault::StallJointMs)).await;
    }

    /// Waits while [`Fault::StallApplyOf`] is `generation`.
    pub async fn before_apply(&self, generation: u64) {
        while self.get(Fault::StallApplyOf) != 0 && self.get(Fault::StallApplyOf) == generation {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for [`Fault::StallSplitMs`]. Blocking.
    pub fn before_split_flush(&self) {
        let started = Instant::now();
        while started.elapsed() < Duration::from_millis(self.get(Fault::StallSplitMs)) {
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Called before each step of installing a snapshot.
    pub fn install_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.get(Fault::KillAtInstallStep), step)
    }

    /// Called after each step of destroying a replica.
    pub fn destroy_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.get(Fault::KillAtDestroyStep), step)
    }

    /// Called after each step of replacing replicas in a recovery.
    pub fn force_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.get(Fault::KillAtForceStep), step)
    }

    /// Called after each step of absorbing a range.
    pub fn absorb_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.get(Fault::KillAtAbsorbStep), step)
    }

    /// Called before each step of applying a split.
    pub fn split_step(&self, step: u64) -> io::Result<()> {
        abort_at(self.get(Fault::KillAtSplitStep), step)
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
