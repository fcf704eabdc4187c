//! Where scripts run: never on the threads that serve requests.

use crate::data::{Database, TIMEOUT};
use crate::resp::Reply;
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{timeout, timeout_at};

/// Scripts that run at once. This also bounds the memory of all interpreters.
const THREADS_MAX: usize = 8;

/// A share of the runtime's blocking threads, which start on demand and end when they are idle.
#[derive(Clone)]
pub(super) struct Threads(Arc<Semaphore>);

impl Threads {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(THREADS_MAX)))
    }

    /// Waits for a free thread.
    pub(super) async fn reserve(&self) -> Result<Thread, Reply> {
        if isotherm_task::is_simulated() {
            return Err(not_applied("a simulation has no threads for it"));
        }
        match timeout(TIMEOUT, self.0.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(Thread(permit)),
            _ => Err(busy()),
        }
    }
}

/// The right to use one thread.
pub(super) struct Thread(OwnedSemaphorePermit);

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

/// Waits for the first row of a script before it takes a thread. Otherwise the scripts of one unavailable range would
/// hold all threads.
pub(super) async fn wait_for_row(
    database: &Database,
    row: Key,
    at: Option<Timestamp>,
    deadline: Instant,
) -> Result<(), Reply> {
    match timeout_at(deadline.into(), database.probe(row, at)).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(not_applied(&format!("its first key could not be read: {error}"))),
        Err(_) => Err(not_applied("its first key could not be read in time; send it again later")),
    }
}

/// The error for a script that is safe to send again.
pub(super) fn not_applied(reason: &str) -> Reply {
    Reply::NotApplied(format!("ERR the script was not applied: {reason}").into())
}

pub(super) fn busy() -> Reply {
    not_applied("the node has too many scripts to run; send it again later")
}
