//! Lets the work that a process has begun go before a flood of new calls (ADR 0056).
//!
//! Each call becomes a task before admission sees it, and tokio has no priorities, so thousands of them would delay every message of
//! Raft. A connection that has brought many calls therefore reads again only when it has got a slot, and the other tasks have run.

use futures::FutureExt;
use isotherm_net::Inflow;
use isotherm_task::AbortOnDropHandle;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

/// The calls within a period after which a connection needs a slot.
const CALLS_MAX: u64 = 32;
const PERIOD: Duration = Duration::from_millis(100);
/// A task that yields goes on when its thread is idle, or has run 61 others. Five yields empty a thread's queue of 256.
const YIELDS: u32 = 5;
/// Longest time for which the holder of a slot lets others go first.
const YIELD_TIME_MAX: Duration = Duration::from_millis(250);

/// The slots of a server: one for each thread.
pub(crate) fn slots() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(Handle::current().metrics().num_workers()))
}

/// Decides when one connection may read.
pub(crate) struct YieldingReads {
    inflow: Arc<Inflow>,
    slots: Arc<Semaphore>,
    /// The start of the period, or of the wait.
    since: Instant,
    /// In a task, because a connection is polled for other reasons too, and each poll would end a yield.
    waiting: Option<AbortOnDropHandle<()>>,
    /// Whether the last read since the last slot has found nothing.
    was_empty: bool,
}

impl YieldingReads {
    pub fn new(inflow: Arc<Inflow>, slots: Arc<Semaphore>) -> Self {
        Self { inflow, slots, since: Instant::now(), waiting: None, was_empty: true }
    }

    /// Ready if the connection may read now.
    pub fn poll_slot(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.waiting.is_none() && self.inflow.calls() >= CALLS_MAX {
            let slot = isotherm_task::spawn(wait_for_slot(self.slots.clone()));
            (self.since, self.waiting) = (Instant::now(), Some(AbortOnDropHandle::new(slot)));
        }
        if let Some(slot) = &mut self.waiting {
            let _ = ready!(slot.poll_unpin(cx));
            self.inflow.restart(self.since.elapsed());
            (self.since, self.waiting, self.was_empty) = (Instant::now(), None, false);
        }
        Poll::Ready(())
    }

    /// Notes whether a read has found nothing. Only input that follows such a read has not waited for a slot.
    pub fn note_read(&mut self, is_empty: bool) {
        let is_fresh = std::mem::replace(&mut self.was_empty, is_empty) && !is_empty;
        if is_fresh && self.since.elapsed() > PERIOD {
            self.inflow.restart(Duration::ZERO);
            self.since = Instant::now();
        }
    }
}

async fn wait_for_slot(slots: Arc<Semaphore>) {
    // The semaphore is never closed.
    let _slot = slots.acquire().await;
    let (runtime, began, mut yields) = (Handle::current().metrics(), Instant::now(), 0);
    while yields < YIELDS && began.elapsed() < YIELD_TIME_MAX {
        tokio::task::yield_now().await;
        yields += u32::from(runtime.global_queue_depth() == 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    #[tokio::test]
    async fn only_a_connection_with_many_calls_waits_and_its_calls_learn_how_long() {
        let (inflow, slots) = (Arc::<Inflow>::default(), Arc::new(Semaphore::new(0)));
        let mut reads = YieldingReads::new(inflow.clone(), slots.clone());
        for _ in 0..CALLS_MAX {
            assert!(poll_fn(|cx| reads.poll_slot(cx)).now_or_never().is_some());
            assert_eq!(inflow.note_call(), Duration::ZERO);
        }
        assert!(poll_fn(|cx| reads.poll_slot(cx)).now_or_never().is_none());
        tokio::time::sleep(PERIOD).await;
        slots.add_permits(1);
        poll_fn(|cx| reads.poll_slot(cx)).await;
        assert!(inflow.note_call() >= PERIOD);
        tokio::time::sleep(PERIOD * 2).await;
        reads.note_read(true);
        reads.note_read(false);
        assert_eq!(inflow.note_call(), Duration::ZERO);
    }
}
