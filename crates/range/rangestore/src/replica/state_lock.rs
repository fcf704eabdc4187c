//! The lock of the applied state of a replica.
//!
//! It is held during write stalls, flushes and installs of snapshots, which can take any time. A node has one async thread per
//! core, so a few tasks that blocked on it would stop the whole node. Tasks therefore await it, and only blocking work blocks.
//!
//! Tokio's mutex would not do: it passes the lock to a task that is not running, for which blocking work would wait for ever on
//! the single thread of a simulation.

use parking_lot::{Mutex, MutexGuard};
use std::ops::{Deref, DerefMut};
use std::time::Duration;
use tokio::sync::Notify;

/// A mutex for both tasks and blocking work.
pub struct StateLock<T> {
    state: Mutex<T>,
    released: Notify,
}

/// The locked state. It is not `Send`, so no task can hold it across an await.
pub struct StateGuard<'a, T> {
    state: MutexGuard<'a, T>,
    /// Dropped after `state`, so that the tasks find the lock free.
    _wake: WakeOnDrop<'a>,
}

struct WakeOnDrop<'a>(&'a Notify);

impl<T> StateLock<T> {
    pub fn new(state: T) -> Self {
        Self { state: Mutex::new(state), released: Notify::new() }
    }

    /// Waits for the lock without occupying a thread. It does not yield if the lock is free.
    pub async fn lock(&self) -> StateGuard<'_, T> {
        loop {
            // Created first, so that it notices a release right after the attempt.
            let released = self.released.notified();
            if let Some(state) = self.try_lock() {
                return state;
            }
            released.await;
        }
    }

    /// Takes the lock if it is free.
    pub fn try_lock(&self) -> Option<StateGuard<'_, T>> {
        self.state.try_lock().map(|state| self.guard(state))
    }

    /// Blocks until it has the lock. With debug assertions it panics in a task, even if the lock is free.
    #[track_caller]
    pub fn blocking_lock(&self) -> StateGuard<'_, T> {
        assert_may_block();
        self.guard(self.state.lock())
    }

    /// As [`Self::blocking_lock`], but gives up after `timeout`.
    #[track_caller]
    pub fn blocking_lock_for(&self, timeout: Duration) -> Option<StateGuard<'_, T>> {
        assert_may_block();
        self.state.try_lock_for(timeout).map(|state| self.guard(state))
    }

    pub fn is_locked(&self) -> bool {
        self.state.is_locked()
    }

    fn guard<'a>(&'a self, state: MutexGuard<'a, T>) -> StateGuard<'a, T> {
        StateGuard { state, _wake: WakeOnDrop(&self.released) }
    }
}

#[track_caller]
fn assert_may_block() {
    debug_assert!(
        isotherm_task::may_block(),
        "a task blocks on the state of a replica: await the lock, or use `isotherm_task::blocking`"
    );
}

impl<T> Deref for StateGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.state
    }
}

impl<T> DerefMut for StateGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.state
    }
}

impl Drop for WakeOnDrop<'_> {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

#[cfg(test)]
impl<T> StateGuard<'_, T> {
    /// Passes the lock to the thread that has waited longest.
    pub fn unlock_fair(self) {
        MutexGuard::unlock_fair(self.state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_blocking_work_may_block_on_the_lock() {
        let block = || *StateLock::new(7).blocking_lock();
        assert_eq!(isotherm_task::blocking(block).await.ok(), Some(7));
        assert_eq!(
            isotherm_task::spawn(async move { block() }).await.is_err(),
            cfg!(debug_assertions)
        );
    }
}
