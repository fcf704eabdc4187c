//! Limits memory that is in use at a time.

use metrics::Gauge;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// A number of bytes that can be in use at a time. Cheap to clone; all clones share one budget.
///
/// To ensure correctness:
/// * while nothing else is in use, any number of bytes is granted: otherwise a single large request would
///   always be refused;
/// * a share ([`ByteBudget::share`]) takes bytes from its own limit and from the whole budget, so that its
///   users leave bytes for the others;
/// * once the budget is full, all waiters are woken together when half of it is free, and new waiters wait
///   until then as well;
/// * while callers of [`ByteBudget::acquire`] are queued, no other caller is granted bytes, so that a large one gets its turn.
#[derive(Clone)]
pub struct ByteBudget(Arc<Inner>);

struct Inner {
    bytes_max: usize,
    whole: Option<ByteBudget>,
    gauges: Vec<Gauge>,
    state: Mutex<State>,
    waiters: AtomicU64,
    /// Held by the first of the queued callers, who waits for `released`.
    front: tokio::sync::Mutex<()>,
    released: Notify,
    wanted: Notify,
}

/// When a request for bytes is granted.
#[derive(Clone, Copy, PartialEq)]
enum Condition {
    IfNoneIsQueued,
    IfItFits,
    Always,
}

/// A place in the queue of a budget, and when it was taken.
struct Queued<'a>(&'a Inner, Instant);

impl<'a> Queued<'a> {
    fn new(budget: &'a Inner) -> Self {
        budget.state.lock().queued += 1;
        budget.wanted.notify_waiters();
        Self(budget, Instant::now())
    }
}

impl Drop for Queued<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.queued -= 1;
        state.front_since.take_if(|since| *since == self.1);
    }
}

#[derive(Default)]
struct State {
    used: usize,
    queued: usize,
    /// When the first of the queued callers began to wait.
    front_since: Option<Instant>,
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
        Self::with(bytes_max, None, Vec::new())
    }

    /// A budget whose bytes in use are added to each of `gauges`.
    pub fn with_gauges(bytes_max: usize, gauges: impl Into<Vec<Gauge>>) -> Self {
        Self::with(bytes_max, None, gauges.into())
    }

    fn with(bytes_max: usize, whole: Option<ByteBudget>, gauges: Vec<Gauge>) -> Self {
        let (state, waiters, front, released, wanted) = Default::default();
        Self(Arc::new(Inner { bytes_max, whole, gauges, state, waiters, front, released, wanted }))
    }

    /// A share of this budget: at most `bytes_max` bytes, which are taken from this budget as well.
    pub fn share(&self, bytes_max: usize) -> Self {
        Self::with(bytes_max, Some(self.clone()), Vec::new())
    }

    /// An overdraft for this budget (ADR 0069). It has no bytes of its own, so it grants any number to one holder at a time. That
    /// lets a large request run which might never fit beside small ones. Its bytes count in the same gauges.
    pub fn overdraft(&self) -> Self {
        Self::with(0, None, self.0.gauges.clone())
    }

    /// Maximum number of bytes in use.
    pub fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    /// Number of bytes in use.
    pub fn used(&self) -> usize {
        self.0.state.lock().used
    }

    /// The bytes that are left of the first half. What only saves time should take no others.
    pub fn spare(&self) -> usize {
        (self.0.bytes_max / 2).saturating_sub(self.used())
    }

    /// No bytes yet.
    pub fn none(&self) -> BytesHeld {
        BytesHeld { budget: self.clone(), bytes: 0 }
    }

    /// Waits for `bytes`. See [`BytesHeld::acquire`].
    pub async fn acquire(&self, bytes: usize) -> BytesHeld {
        let mut held = self.none();
        held.acquire(bytes).await;
        held
    }

    /// Waits until a caller of [`Self::acquire`] lacks bytes.
    pub async fn wanted(&self) {
        loop {
            let queued = self.0.wanted.notified();
            if self.0.state.lock().queued > 0 {
                return;
            }
            queued.await;
        }
    }

    /// Waits until one such caller has lacked bytes for this `time`. A queue that moves does not count.
    pub async fn wanted_for(&self, time: Duration) {
        loop {
            self.wanted().await;
            let waited =
                self.0.state.lock().front_since.map_or(Duration::ZERO, |since| since.elapsed());
            if waited >= time {
                return;
            }
            // A caller further back may have waited nearly as long.
            sleep((time - waited).min(time / 8)).await;
        }
    }

    /// Takes `bytes` if they fit now.
    pub fn try_take(&self, bytes: usize) -> Option<BytesHeld> {
        let taken = self.reserve(bytes, 0, Condition::IfNoneIsQueued);
        taken.then(|| BytesHeld { budget: self.clone(), bytes })
    }

    /// Takes `bytes` even if they do not fit, for data that can no longer be refused. Later requests are
    /// refused instead.
    pub fn take(&self, bytes: usize) -> BytesHeld {
        self.reserve(bytes, 0, Condition::Always);
        BytesHeld { budget: self.clone(), bytes }
    }

    /// Adds `bytes` for a user that already has `own` bytes. Returns whether they were added.
    fn reserve(&self, bytes: usize, own: usize, condition: Condition) -> bool {
        {
            let mut state = self.0.state.lock();
            let is_alone = state.used == own;
            let fits = state.used.saturating_add(bytes) <= self.0.bytes_max;
            let is_next = state.queued == 0 || condition == Condition::IfItFits;
            if !((is_alone || fits) && is_next || condition == Condition::Always) {
                return false;
            }
            state.used += bytes;
        }
        let whole = self.0.whole.as_ref();
        if whole.is_some_and(|whole| !whole.reserve(bytes, own, condition)) {
            self.release_own(bytes);
            return false;
        }
        for gauge in &self.0.gauges {
            gauge.increment(bytes as f64);
        }
        true
    }

    fn release(&self, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.release_own(bytes);
        if let Some(whole) = &self.0.whole {
            whole.release(bytes);
        }
        for gauge in &self.0.gauges {
            gauge.decrement(bytes as f64);
        }
    }

    /// Releases `bytes` of this budget, but not of the one that it is a share of.
    fn release_own(&self, bytes: usize) {
        let waiting = {
            let mut state = self.0.state.lock();
            state.used -= bytes;
            if state.queued > 0 {
                self.0.released.notify_one();
            }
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
        let grown = self.budget.reserve(more, self.bytes, Condition::IfNoneIsQueued);
        self.bytes += if grown { more } else { 0 };
        grown
    }

    /// Takes `more` bytes even if they do not fit.
    pub fn grow(&mut self, more: usize) {
        self.budget.reserve(more, self.bytes, Condition::Always);
        self.bytes += more;
    }

    /// Waits for `more` bytes, in the order of the calls. Callers that hold bytes can wait for each other, so they need a time limit.
    /// The budget must not be a share.
    pub async fn acquire(&mut self, more: usize) {
        debug_assert!(self.budget.0.whole.is_none(), "the whole does not wake those of a share");
        if self.try_grow(more) {
            return;
        }
        let queued = Queued::new(&self.budget.0);
        let _front = self.budget.0.front.lock().await;
        self.budget.0.state.lock().front_since = Some(queued.1);
        while !self.budget.reserve(more, self.bytes, Condition::IfItFits) {
            self.budget.0.released.notified().await;
        }
        self.bytes += more;
    }

    /// Holds exactly `bytes`, even if they do not fit.
    pub fn set(&mut self, bytes: usize) {
        if bytes > self.bytes { self.grow(bytes - self.bytes) } else { self.shrink_to(bytes) }
    }

    /// The budget that they were taken from.
    pub fn budget(&self) -> &ByteBudget {
        &self.budget
    }

    pub(crate) fn is_of(&self, budget: &ByteBudget) -> bool {
        Arc::ptr_eq(&self.budget.0, &budget.0)
    }

    /// Takes over the bytes of `other`, which must belong to the same budget.
    pub fn absorb(&mut self, mut other: BytesHeld) {
        assert!(self.is_of(&other.budget), "both belong to the same budget");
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
    fn queued_callers_are_served_in_order_and_can_leave() {
        let budget = ByteBudget::new(100);
        let (mut held, mut wanted) = (budget.take(90), Box::pin(budget.wanted()));
        assert!(wanted.as_mut().now_or_never().is_none());
        let [mut first, mut second, mut third] =
            [80, 50, 1].map(|bytes| Box::pin(budget.acquire(bytes)));
        assert!(
            [&mut first, &mut second, &mut third]
                .into_iter()
                .all(|one| one.now_or_never().is_none())
        );
        assert!(wanted.now_or_never().is_some() && budget.try_take(1).is_none());
        held.set(40);
        assert!(second.as_mut().now_or_never().is_none(), "the first one still waits");
        drop(first);
        let granted = [second, third].map(|one| one.now_or_never().unwrap());
        assert!(budget.used() == 91 && budget.wanted().now_or_never().is_none());
        drop(granted);
        assert!(budget.try_take(60).is_some());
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
