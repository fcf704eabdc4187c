//! Waits for the items of other tasks before a batch is sent.

use std::future::poll_fn;
use std::task::Poll;

/// Lets the tasks run that are ready.
///
/// tokio runs a task that was just woken before those that are ready already. So a task that is woken by the first item of several
/// would send each of them alone, and a message costs much more than an item in it.
pub fn pause() -> impl Future<Output = ()> {
    // Not `yield_now`: no other thread could continue this task while the current one is busy.
    let mut is_woken = false;
    poll_fn(move |cx| {
        if std::mem::replace(&mut is_woken, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
}
