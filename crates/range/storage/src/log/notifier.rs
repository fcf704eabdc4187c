//! Wakes the thread of the writer.
//!
//! The entries of many ranges arrive in one message, and are submitted by as many tasks. A writer that began with the first of
//! them would need a second sync for the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Thread;

pub(super) struct Notifier {
    writer: Thread,
    /// Whether a task is about to notify the writer.
    is_due: AtomicBool,
}

/// Notifies the writer when it is dropped, so also if the runtime ends.
struct NotifyOnDrop(Arc<Notifier>);

impl Drop for NotifyOnDrop {
    fn drop(&mut self) {
        // A swap, so that the writer sees what the tasks have queued that found it set.
        self.0.is_due.swap(false, Ordering::AcqRel);
        self.0.notify();
    }
}

impl Notifier {
    pub fn new(writer: Thread) -> Arc<Self> {
        Arc::new(Self { writer, is_due: AtomicBool::new(false) })
    }

    pub fn notify(&self) {
        self.writer.unpark();
    }

    /// Notifies the writer after the tasks that are ready have run.
    pub fn notify_soon(self: &Arc<Self>) {
        if isotherm_task::may_block() {
            self.notify();
        } else if !self.is_due.swap(true, Ordering::AcqRel) {
            let guard = NotifyOnDrop(self.clone());
            isotherm_task::spawn(async move {
                // An entry passes several tasks between its message and the log.
                isotherm_task::pause().await;
                isotherm_task::pause().await;
                drop(guard);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn writer_wakes_after_the_ready_tasks_have_run_twice() {
        let (wakes, woken) = std::sync::mpsc::channel();
        let writer = std::thread::spawn(move || {
            std::thread::park();
            wakes.send(())
        });
        let notifier = Notifier::new(writer.thread().clone());
        // Outside of a task it would notify at once.
        let task = isotherm_task::spawn(async move {
            notifier.notify_soon();
            for is_due in [true, true, false] {
                isotherm_task::pause().await;
                assert_eq!(notifier.is_due.load(Ordering::Acquire), is_due);
            }
        });
        task.await.expect("it notifies after the third yield");
        woken.recv_timeout(Duration::from_secs(20)).expect("the writer wakes");
    }
}
