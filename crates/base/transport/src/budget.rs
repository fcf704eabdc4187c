//! Limits memory that is in use at a time.

use metrics::Gauge;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};

/// A number of bytes that can be in use at a time. Cheap to clone; all clones share one budget.
///
/// To ensure correctness:
/// * while nothing else is in use, any number of bytes is granted: otherwise a single large request would
///   always be refused;
/// * a share ([`ByteBudget::share`]) takes bytes from its own limit and from the whole budget, so that its
///   users leave bytes for the others;
/// * once the budget is full, all waiters are woken together when half of it is free, and new waiters wait
///   until then as well.
#[derive(Clone)]
pub struct ByteBudget(Arc<Inner>);

struct Inner {
    bytes_max: usize,
    whole: Option<ByteBudget>,
    gauge: Option<Gauge>,
    state: Mutex<State>,
    waiters: AtomicU64,
}

#[derive(Default)]
struct State {
    used: usize,
    is_full: bool,
    waiting: HashMap<u64, Waker>,
}

impl fmt::Debug for ByteBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ByteBudget({} of {} bytes)", self.used(), self.0.bytes_max)
    }
}

impl ByteBudget {
    /// A budget of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self::with(bytes_max, None, None)
    }

    /// A budget whose bytes in use are shown by `gauge`.
    pub fn with_gauge(bytes_max: usize, gauge: Gauge) -> Self {
        Self::with(bytes_max, None, Some(gauge))
    }

    fn with(bytes_max: usize, whole: Option<ByteBudget>, gauge: Option<Gauge>) -> Self {
        let (state, waiters) = (Mutex::default(), AtomicU64::new(0));
        Self(Arc::new(Inner { bytes_max, whole, gauge, state, waiters }))
    }

    /// A share of this budget: at most `bytes_max` bytes, which are taken from this budget as well.
    pub fn share(&self, bytes_max: usize) -> Self {
        Self::with(bytes_max, Some(self.clone()), None)
    }

    /// Maximum number of bytes in use.
    pub fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    /// Number of bytes in use.
    pub fn used(&self) -> usize {
        self.0.state.lock().used
    }

    /// Takes `bytes` if they fit now.
    pub fn try_take(&self, bytes: usize) -> Option<BytesHeld> {
        let taken = self.reserve(bytes, 0, false);
        taken.then(|| BytesHeld { budget: self.clone(), bytes })
    }

    /// Takes `bytes` even if they do not fit, for data that can no longer be refused. Later requests are
    /// refused instead.
    pub fn take(&self, bytes: usize) -> BytesHeld {
        self.reserve(bytes, 0, true);
        BytesHeld { budget: self.clone(), bytes }
    }

    /// Adds `bytes` for a user that already has `own` bytes. Returns whether they were added. With `anyway`
    /// they always are.
    fn reserve(&self, bytes: usize, own: usize, anyway: bool) -> bool {
        {
            let mut state = self.0.state.lock();
            let is_alone = state.used == own;
            let fits = state.used.saturating_add(bytes) <= self.0.bytes_max;
            if !(is_alone || fits || anyway) {
                return false;
            }
            state.used += bytes;
        }
        let whole = self.0.whole.as_ref();
        if whole.is_some_and(|whole| !whole.reserve(bytes, own, anyway)) {
            self.release_own(bytes);
            return false;
        }
        if let Some(gauge) = &self.0.gauge {
            gauge.increment(bytes as f64);
        }
        true
    }

    fn release(&self, bytes: usize) {
        self.release_own(bytes);
        if let Some(whole) = &self.0.whole {
            whole.release(bytes);
        }
        if let Some(gauge) = &self.0.gauge {
            gauge.decrement(bytes as f64);
        }
    }

    /// Releases `bytes` of this budget, but not of the one that it is a share of.
    fn release_own(&self, bytes: usize) {
        let waiting = {
            let mut state = self.0.state.lock();
            state.used -= bytes;
            if !state.is_full || state.used > self.0.bytes_max / 2 {
                return;
            }
            state.is_full = false;
            std::mem::take(&mut state.waiting)
        };
        waiting.into_values().for_each(Waker::wake);
    }

    /// A handle that waits for free bytes.
    pub fn waiter(&self) -> Waiter {
        let id = self.0.waiters.fetch_add(1, Ordering::Relaxed);
        Waiter { budget: self.clone(), id }
    }
}

/// Bytes that are taken from a budget. Dropping it releases them.
#[derive(Debug)]
pub struct BytesHeld {
    budget: ByteBudget,
    bytes: usize,
}

impl BytesHeld {
    /// Number of bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes `more` bytes if they fit now. Returns whether they did.
    #[must_use]
    pub fn try_grow(&mut self, more: usize) -> bool {
        let grown = self.budget.reserve(more, self.bytes, false);
        self.bytes += if grown { more } else { 0 };
        grown
    }

    /// Takes `more` bytes even if they do not fit.
    pub fn grow(&mut self, more: usize) {
        self.budget.reserve(more, self.bytes, true);
        self.bytes += more;
    }

    /// Takes over the bytes of `other`, which must belong to the same budget.
    pub fn absorb(&mut self, mut other: BytesHeld) {
        assert!(Arc::ptr_eq(&self.budget.0, &other.budget.0), "both belong to the same budget");
        self.bytes += std::mem::take(&mut other.bytes);
    }

    /// Splits off `bytes`, which are then released separately.
    pub fn split(&mut self, bytes: usize) -> BytesHeld {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        BytesHeld { budget: self.budget.clone(), bytes }
    }

    /// Releases all but `bytes`.
    pub fn shrink_to(&mut self, bytes: usize) {
        let released = self.bytes.saturating_sub(bytes);
        self.bytes -= released;
        self.budget.release(released);
    }
}

impl Drop for BytesHeld {
    fn drop(&mut self) {
        self.budget.release(self.bytes);
    }
}

/// Waits for free bytes of a budget. Every waiting task needs its own.
#[derive(Debug)]
pub struct Waiter {
    budget: ByteBudget,
    id: u64,
}

impl Waiter {
    /// Ready while the budget is not full. Each user can then take one item, even if it is larger than the
    /// free bytes.
    pub fn poll_ready(&self, cx: &mut Context<'_>) -> Poll<()> {
        let bytes_max = self.budget.0.bytes_max;
        let mut state = self.budget.0.state.lock();
        state.is_full |= state.used >= bytes_max;
        if !state.is_full || state.used == 0 {
            return Poll::Ready(());
        }
        state.waiting.insert(self.id, cx.waker().clone());
        Poll::Pending
    }

    /// Waits until the budget is not full.
    pub async fn ready(&self) {
        poll_fn(|cx| self.poll_ready(cx)).await;
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.budget.0.state.lock().waiting.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::FutureExt;

    #[test]
    fn bytes_are_refused_if_they_do_not_fit_beside_others() {
        let budget = ByteBudget::new(100);
        let large = budget.try_take(1000).unwrap();
        assert!(budget.try_take(1).is_none());
        drop(large);
        let mut held = budget.try_take(60).unwrap();
        assert!(budget.try_take(41).is_none());
        assert!(held.try_grow(41), "nothing else is in use");
        assert_eq!(held.bytes(), 101);
        assert!(budget.try_take(1).is_none());
        held.shrink_to(10);
        let other = budget.try_take(90).unwrap();
        assert!(!held.try_grow(1));
        held.grow(5);
        assert_eq!(budget.used(), 105);
        drop((held, other));
        assert_eq!(budget.used(), 0);
    }

    #[test]
    fn share_leaves_bytes_for_other_users() {
        let whole = ByteBudget::new(100);
        let share = whole.share(50);
        let held = share.try_take(40).unwrap();
        assert!(share.try_take(20).is_none(), "the share is full");
        let other = whole.try_take(55).unwrap();
        assert!(share.try_take(10).is_none(), "the whole is full");
        assert_eq!((share.used(), whole.used()), (40, 95));
        drop(held);
        assert!(share.try_take(60).is_none(), "other bytes of the whole are in use");
        drop(other);
        assert!(share.try_take(60).is_some(), "nothing else is in use");
        assert_eq!((share.used(), whole.used()), (0, 0));
    }

    #[test]
    fn waiters_are_woken_together_when_half_is_free() {
        let budget = ByteBudget::new(100);
        let (waiter, late) = (budget.waiter(), budget.waiter());
        assert!(waiter.ready().now_or_never().is_some());
        let mut held = budget.take(120);
        let mut ready = Box::pin(waiter.ready());
        assert!(ready.as_mut().now_or_never().is_none());
        held.shrink_to(60);
        assert!(late.ready().now_or_never().is_none(), "less than half is free");
        held.shrink_to(50);
        assert!(ready.as_mut().now_or_never().is_some() && late.ready().now_or_never().is_some());
        drop(ready);
        drop((waiter, late));
        assert!(budget.0.state.lock().waiting.is_empty());
    }
}
