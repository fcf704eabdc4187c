//! Divides threads and memory, so that one user or key cannot take all.

use crate::data::Database;
use isotherm_memory::{ByteBudget, BytesHeld};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The name of a client. `None`: the cluster has no certificates, and all clients are one user.
pub(super) type User = Option<Arc<str>>;

pub(super) fn user_of(database: &Database) -> User {
    database.sender.peer().map(|peer| peer.name.clone())
}

/// The same limit for each of many owners.
pub(super) struct Quotas<K> {
    each: usize,
    owners: Mutex<HashMap<K, Arc<Semaphore>>>,
}

impl<K: Clone + Eq + Hash> Quotas<K> {
    pub(super) fn new(each: usize) -> Self {
        Self { each, owners: Mutex::default() }
    }

    fn of(&self, owner: &K) -> Arc<Semaphore> {
        let mut owners = self.owners.lock();
        // Owners that hold nothing are forgotten before the map would grow.
        if owners.len() == owners.capacity() {
            owners.retain(|_, quota| Arc::strong_count(quota) > 1);
            let kept = owners.len();
            owners.reserve(kept);
        }
        owners.entry(owner.clone()).or_insert_with(|| Arc::new(Semaphore::new(self.each))).clone()
    }

    /// An `amount` above the limit takes all of it, or a small node would refuse a large script for ever.
    pub(super) fn try_take(&self, owner: &K, amount: usize) -> Option<OwnedSemaphorePermit> {
        self.of(owner).try_acquire_many_owned(amount.min(self.each).try_into().ok()?).ok()
    }
}

/// Permits or bytes, of which each user gets at most three quarters.
pub(super) struct Pool {
    total: ByteBudget,
    /// What one permit takes of `total`.
    unit: usize,
    users: Quotas<Arc<str>>,
    /// Has another reference for each caller that waits.
    waiters: Arc<()>,
}

/// A part of a pool, which returns when it is dropped.
pub(super) struct Share {
    _of_user: Option<OwnedSemaphorePermit>,
    _of_total: BytesHeld,
}

impl Pool {
    pub(super) fn new(permits: usize) -> Self {
        Self::of(ByteBudget::new(permits), 1)
    }

    /// As many permits of `unit` bytes as fit into `total`.
    pub(super) fn of(total: ByteBudget, unit: usize) -> Self {
        let users = Quotas::new((total.bytes_max() / unit * 3 / 4).max(1));
        Self { total, unit, users, waiters: Arc::default() }
    }

    pub(super) fn try_take(&self, user: &User, amount: usize) -> Option<Share> {
        let _of_user = match user {
            Some(name) => Some(self.users.try_take(name, amount)?),
            None => None,
        };
        let _of_total = self.total.try_take(amount * self.unit)?;
        Some(Share { _of_user, _of_total })
    }

    /// Waits for one unit. The backlog of a user waits at its quota, and so is not ahead of other users.
    pub(super) async fn take_one(&self, user: &User) -> Share {
        let _waiter = self.waiters.clone();
        let _of_user = match user {
            Some(name) => Some(acquire(self.users.of(name)).await),
            None => None,
        };
        Share { _of_user, _of_total: self.total.acquire(self.unit).await }
    }

    /// Whether the quota of `user` has anything left.
    pub(super) fn has_quota(&self, user: &User) -> bool {
        user.as_ref().is_none_or(|name| self.users.of(name).available_permits() > 0)
    }

    pub(super) fn has_waiters(&self) -> bool {
        Arc::strong_count(&self.waiters) > 1
    }
}

async fn acquire(semaphore: Arc<Semaphore>) -> OwnedSemaphorePermit {
    semaphore.acquire_owned().await.expect("it is never closed")
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn the_backlog_of_one_user_leaves_room_for_another() {
        let (pool, greedy, other) = (Pool::new(8), Some("a".into()), Some("b".into()));
        let held = pool.try_take(&greedy, 6);
        assert!(held.is_some() && pool.try_take(&greedy, 1).is_none());
        let mut backlog = Box::pin(pool.take_one(&greedy));
        assert!(backlog.as_mut().now_or_never().is_none() && pool.has_waiters());
        assert!(pool.take_one(&other).now_or_never().is_some());
        assert!(pool.try_take(&other, 3).is_none());
        drop((backlog, held));
        assert!(!pool.has_waiters() && pool.try_take(&None, 8).is_some());
    }

    #[test]
    fn only_owners_that_hold_nothing_are_forgotten() {
        let quotas = Quotas::new(1);
        let _held = quotas.try_take(&0, 1);
        assert!((1..1000).all(|owner| quotas.try_take(&owner, 1).is_some()));
        assert!(quotas.try_take(&0, 1).is_none() && quotas.owners.lock().len() < 10);
    }
}
