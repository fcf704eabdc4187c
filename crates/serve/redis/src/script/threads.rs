//! Where scripts run: never on the threads that serve requests.

use super::sandbox;
use super::shares::{Pool, Share, User};
use crate::data::TIMEOUT;
use crate::resp::Reply;
use isotherm_memory::Pool::Interpreters;
use std::sync::Arc;
use tokio::time::timeout;

const IDLE_BYTES_PER_THREAD: usize = 2 << 20;

/// A share of the runtime's blocking threads, which start on demand and end when they are idle.
#[derive(Clone)]
pub(super) struct Threads(Arc<Pool>);

impl Threads {
    /// As many as `bytes` allow. One instruction can fill an interpreter, so each counts with its largest size. Idle interpreters get
    /// the rest.
    pub(super) fn new(bytes: usize) -> Self {
        let each = sandbox::MEMORY_BYTES_MAX;
        let running = (bytes / (each + IDLE_BYTES_PER_THREAD)).max(1) * each;
        sandbox::limit_idle(bytes.saturating_sub(running));
        Self(Arc::new(Pool::of(Interpreters.budget(running), each)))
    }

    /// Waits for a free thread.
    pub(super) async fn reserve(&self, user: &User) -> Result<Thread, Reply> {
        if isotherm_task::is_simulated() {
            return Err(not_applied("a simulation has no threads for it"));
        }
        timeout(TIMEOUT, self.0.take_one(user)).await.map(Thread).map_err(|_| busy())
    }

    pub(super) fn has_quota(&self, user: &User) -> bool {
        self.0.has_quota(user)
    }

    /// Whether a script waits for a thread.
    pub(super) fn are_wanted(&self) -> bool {
        self.0.has_waiters()
    }
}

/// The right to use one thread.
pub(super) struct Thread(Share);

impl Thread {
    /// Runs `work`, which may wait for tasks, and must not commit anything. Fails if it panics.
    pub(super) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Reply> {
        let done = isotherm_task::blocking(move || {
            let _permit = self.0;
            work()
        });
        done.await.map_err(|error| not_applied(&error.to_string()))
    }
}

/// The error for a script that is safe to send again.
pub(super) fn not_applied(reason: &str) -> Reply {
    Reply::NotApplied(format!("ERR the script was not applied: {reason}").into())
}

pub(super) fn busy() -> Reply {
    not_applied("the node has too many scripts to run; send it again later")
}
