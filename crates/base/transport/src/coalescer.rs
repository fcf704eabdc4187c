//! Waits for the items of other tasks before a message is sent.

use std::future::poll_fn;
use std::mem;
use std::task::Poll;

/// Most pauses that are left out in a row.
const SKIPPED_MAX: u32 = 31;

/// Decides whether a task that sends the items of others waits for more of them.
///
/// tokio runs a task that was just woken before those that are ready already. So a task that is woken by the first
/// item of several would send each of them alone, and a message costs much more than an item in it. A pause lets all
/// ready tasks run first. It is wasted if no item comes meanwhile: then the next pauses are left out, so that the
/// messages of a single caller are not delayed.
#[derive(Debug, Default)]
pub struct Coalescer {
    /// Number of pauses to leave out after the last one.
    skipped: u32,
    /// Number of those that are still to be left out.
    left: u32,
}

impl Coalescer {
    /// Lets the tasks run that are ready. Returns `false` at once if this pause is left out. Otherwise call
    /// [`Self::note`] afterwards.
    pub async fn pause(&mut self) -> bool {
        if self.left > 0 {
            self.left -= 1;
            return false;
        }
        // Not `yield_now`: no other thread could continue this task while the current one is busy.
        let mut is_woken = false;
        poll_fn(|cx| {
            if mem::replace(&mut is_woken, true) {
                return Poll::Ready(());
            }
            cx.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
        true
    }

    /// Notes whether items came during the last pause.
    pub fn note(&mut self, was_useful: bool) {
        self.skipped = if was_useful { 0 } else { (self.skipped * 2 + 1).min(SKIPPED_MAX) };
        self.left = self.skipped;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pauses_are_left_out_after_they_were_useless() {
        let mut coalescer = Coalescer::default();
        let mut left_out = Vec::new();
        for was_useful in [false, false, false, true, true] {
            let mut count = 0;
            while !coalescer.pause().await {
                count += 1;
            }
            coalescer.note(was_useful);
            left_out.push(count);
        }
        assert_eq!(left_out, [0, 1, 3, 7, 0]);
    }
}
