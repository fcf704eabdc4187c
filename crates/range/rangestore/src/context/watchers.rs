//! The requests that wait for a change on this node.
//!
//! What they learn is only a hint about when to read. No guarantee of a watch depends on it.

use isotherm_types::{KeyRange, Timestamp};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::oneshot;

/// Most waiting requests. Each apply looks at all of them.
const WAITERS_MAX: usize = 4096;

struct Waiter {
    span: KeyRange,
    after: Timestamp,
    changed: oneshot::Sender<Timestamp>,
}

/// The watchers of a node.
#[derive(Default)]
pub struct Watchers {
    waiters: Mutex<Vec<Waiter>>,
    /// Their number, so that an apply without any takes no lock.
    count: AtomicUsize,
}

impl Watchers {
    /// Waits for a change of `span` above `after`. `None`: too many wait already.
    pub fn register(
        &self,
        span: KeyRange,
        after: Timestamp,
    ) -> Option<oneshot::Receiver<Timestamp>> {
        let mut waiters = self.waiters.lock();
        if waiters.len() >= WAITERS_MAX {
            waiters.retain(|waiter| !waiter.changed.is_closed());
        }
        if waiters.len() >= WAITERS_MAX {
            return None;
        }
        let (changed, receiver) = oneshot::channel();
        waiters.push(Waiter { span, after, changed });
        self.count.store(waiters.len(), Ordering::SeqCst);
        Some(receiver)
    }

    /// Reports changes up to `ts` to those whose span they may `concern`.
    pub fn notify(&self, ts: Timestamp, concern: impl Fn(&KeyRange) -> bool) {
        if self.count.load(Ordering::SeqCst) == 0 {
            return;
        }
        let mut waiters = self.waiters.lock();
        let is_over = |waiter: &mut Waiter| {
            waiter.changed.is_closed() || (waiter.after < ts && concern(&waiter.span))
        };
        for waiter in waiters.extract_if(.., is_over) {
            let _ = waiter.changed.send(ts);
        }
        self.count.store(waiters.len(), Ordering::SeqCst);
    }
}
