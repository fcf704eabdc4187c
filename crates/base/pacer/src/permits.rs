//! Bounds the jobs that compete for slots, each of which can have a thread. Further ones wait in the order of their arrival.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

const JOBS_MAX: usize = 384;
/// One user cannot keep the others from beginning.
const USER_JOBS_MAX: usize = 256;

/// The permits of one class.
pub struct JobPermits {
    all: Arc<Semaphore>,
    users: Mutex<BTreeMap<Arc<str>, Weak<Semaphore>>>,
}

impl JobPermits {
    pub fn new() -> Self {
        Self { all: Arc::new(Semaphore::new(JOBS_MAX)), users: Mutex::default() }
    }

    pub async fn take(&self, user: &Arc<str>) -> [OwnedSemaphorePermit; 2] {
        let own = self.of(user).acquire_owned().await;
        let shared = self.all.clone().acquire_owned().await;
        [own, shared].map(|permit| permit.expect("the semaphores are never closed"))
    }

    fn of(&self, user: &Arc<str>) -> Arc<Semaphore> {
        let mut users = self.users.lock();
        if let Some(known) = users.get(user).and_then(Weak::upgrade) {
            return known;
        }
        users.retain(|_, permits| permits.strong_count() > 0);
        let permits = Arc::new(Semaphore::new(USER_JOBS_MAX));
        users.insert(user.clone(), Arc::downgrade(&permits));
        permits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn one_user_leaves_permits_to_others() {
        let permits = JobPermits::new();
        let take_all = |user: &str| {
            Vec::from_iter(std::iter::from_fn(|| permits.take(&user.into()).now_or_never()))
        };
        let taken = ["ada", "bob"].map(take_all);
        assert_eq!(taken.map(|own| own.len()), [USER_JOBS_MAX, JOBS_MAX - USER_JOBS_MAX]);
    }
}
