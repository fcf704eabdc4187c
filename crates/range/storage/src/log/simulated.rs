//! The writer of the log in a simulation, which has no threads.

use super::writer::Writer;
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::Notify;

/// Longest simulated duration of a write and its sync, in microseconds: one of these for each time that the log
/// is opened.
const SYNC_MAX_US: [u64; 4] = [200, 2_000, 10_000, 50_000];
/// After this idle time the writer announces the last synced group, as the thread does.
const IDLE: Duration = Duration::from_millis(100);

/// The writer, and the task that runs it. What was submitted but not written yet is lost in a simulated
/// crash.
pub(super) struct SimulatedWriter {
    writer: Mutex<Writer>,
    submitted: Arc<Notify>,
}

impl SimulatedWriter {
    /// Starts the task, which ends after the returned value was dropped.
    pub fn start(writer: Writer) -> Arc<Self> {
        let submitted = Arc::new(Notify::new());
        let this = Arc::new(Self { writer: Mutex::new(writer), submitted: submitted.clone() });
        let task = write_all(Arc::downgrade(&this), submitted);
        isotherm_task::spawn(isotherm_task::guarded("log writer", task));
        this
    }

    /// Notes that an operation was submitted.
    pub fn wake(&self) {
        self.submitted.notify_one();
    }

    /// Writes everything that was submitted, at once.
    pub fn write_now(&self) {
        self.writer.lock().drain();
    }
}

impl Drop for SimulatedWriter {
    fn drop(&mut self) {
        self.submitted.notify_one();
    }
}

async fn write_all(writer: Weak<SimulatedWriter>, submitted: Arc<Notify>) {
    let sync_max_us = SYNC_MAX_US[fastrand::usize(..SYNC_MAX_US.len())];
    loop {
        let is_idle = tokio::time::timeout(IDLE, submitted.notified()).await.is_err();
        if !is_idle {
            let sync = Duration::from_micros(fastrand::u64(50..sync_max_us));
            tokio::time::sleep(sync + isotherm_task::simulated_sync_delay()).await;
        }
        let Some(writer) = writer.upgrade() else { return };
        let mut writer = writer.writer.lock();
        if is_idle && writer.must_announce() {
            writer.announce();
        }
        if writer.drain() {
            return;
        }
    }
}
