//! Admission control: how many queries are read at the same time, and how many wait.

use crate::limits::{ACTIVE_MAX, WAITING_MAX};
use crate::metrics as names;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The queue of all queries.
pub struct Admission {
    active: Semaphore,
    waiting: Semaphore,
}

impl Admission {
    /// An empty queue.
    pub fn new() -> Self {
        Self { active: Semaphore::new(ACTIVE_MAX), waiting: Semaphore::new(WAITING_MAX) }
    }

    /// Takes a place in the queue; `None` if it is full.
    pub fn queue(&self) -> Option<Queued<'_>> {
        Some(Queued { _place: self.waiting.try_acquire().ok()?, active: &self.active })
    }
}

/// A place in the queue, which is free again when this is dropped.
pub struct Queued<'a> {
    _place: SemaphorePermit<'a>,
    active: &'a Semaphore,
}

impl<'a> Queued<'a> {
    /// Waits until the query may be read.
    pub async fn admitted(self) -> Admitted<'a> {
        let permit = self.active.acquire().await.expect("the semaphore is never closed");
        metrics::counter!(names::AGGREGATES).increment(1);
        metrics::gauge!(names::AGGREGATES_ACTIVE).increment(1.0);
        Admitted { _permit: permit }
    }
}

/// The right to be read, until this is dropped.
pub struct Admitted<'a> {
    _permit: SemaphorePermit<'a>,
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        metrics::gauge!(names::AGGREGATES_ACTIVE).decrement(1.0);
    }
}
