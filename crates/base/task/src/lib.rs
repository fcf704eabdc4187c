//! Critical tasks: if one of them fails, the process aborts.
//!
//! The runtime catches the panic of a task, and the process continues without the work of the task: it still
//! responds, so it is not restarted. Therefore every long-lived task runs inside one of these functions:
//!
//! | function | the process aborts when the task |
//! |---|---|
//! | [`until`] | panics, or returns before its stop token is cancelled |
//! | [`guarded`] | panics; it may return at any time |
//! | [`guarded_thread`] | the same for the body of a thread |
//!
//! The process ends with `abort`, as after a failed write of the log: no destructor runs, and data that was
//! not synced can be lost as after a power failure. Before that, it logs an ERROR with the name of the task.
//!
//! Tasks begin with [`spawn()`]. Work that blocks runs in [`blocking()`], which a simulation can replace.

mod blocking;
mod pause;
mod pause_gate;
mod spawn;
mod wakes;

pub use blocking::{
    Blocking, blocking, is_simulated, may_block, pause_thread, simulate, simulate_sync_delay,
    simulated_sync_delay,
};
pub use pause::pause;
pub use pause_gate::PauseGate;
pub use spawn::{AbortOnDropHandle, JoinHandle, TaskTracker, spawn};
pub use wakes::{wake_on, wake_together};

use futures::FutureExt;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use tokio_util::sync::CancellationToken;

/// Runs `task`, which lasts until `stop` is cancelled. If it panics or returns earlier, the process aborts.
/// It does not abort if this future is dropped.
pub async fn until<T>(name: &'static str, stop: CancellationToken, task: impl Future<Output = T>) {
    guarded(name, task).await;
    if !stop.is_cancelled() {
        abort_process(name, "it returned before it was stopped");
    }
}

/// Runs `task`, which may return at any time. If it panics, the process aborts.
pub async fn guarded<T>(name: &'static str, task: impl Future<Output = T>) -> T {
    match AssertUnwindSafe(task).catch_unwind().await {
        Ok(done) => done,
        Err(panic) => abort_process(name, &message(&*panic)),
    }
}

/// Runs the body of a thread. If it panics, the process aborts.
pub fn guarded_thread<T>(name: &'static str, body: impl FnOnce() -> T) -> T {
    match catch_unwind(AssertUnwindSafe(body)) {
        Ok(done) => done,
        Err(panic) => abort_process(name, &message(&*panic)),
    }
}

/// The message of a panic.
fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("it panicked: {}", text.as_deref().unwrap_or("no message"))
}

fn abort_process(task: &'static str, why: &str) -> ! {
    tracing::error!(task, why, "critical task ended, aborting the process");
    std::process::abort();
}

#[cfg(test)]
mod tests;
