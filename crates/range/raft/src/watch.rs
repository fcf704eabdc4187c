//! The watch channels of openraft.
//!
//! Each turn of openraft's core updates about eight of them, and hardly any has a receiver that waits. tokio's channel is
//! made for thousands of receivers: each update locks eight lists of them, which with hundreds of ranges are not in the
//! CPU's cache. This one has a single list.

use openraft::OptionalSend;
use openraft::OptionalSync;
use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use tokio::sync::Notify;

/// Creates the channels.
pub struct SmallWatch;

/// Whether receivers are told of this new value.
type Filter<T> = Box<dyn Fn(&T) -> bool + Send + Sync>;

struct Shared<T> {
    value: RwLock<T>,
    /// Rises only while `value` is locked for writing.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    changed: Notify,
    filter: OnceLock<Filter<T>>,
}

/// Changes the value.
pub struct Sender<T>(Arc<Shared<T>>);

/// Reads the value, and waits for changes.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    seen: u64,
}

impl Watch for SmallWatch {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Sender<T>, Receiver<T>) {
        let shared = Arc::new(Shared {
            value: RwLock::new(value),
            version: 0.into(),
            senders: 1.into(),
            receivers: 0.into(),
            changed: Notify::new(),
            filter: OnceLock::new(),
        });
        let receiver = Receiver::new(&shared, 0);
        (Sender(shared), receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<SmallWatch, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        // Swapped, so that the old value is dropped without the lock.
        self.send_if_modified(|current| {
            std::mem::swap(current, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write();
        if !modify(&mut value) {
            return false;
        }
        if self.0.filter.get().is_some_and(|is_reported| !is_reported(&value)) {
            return true;
        }
        self.0.version.fetch_add(1, SeqCst);
        drop(value);
        self.0.changed.notify_waiters();
        true
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver::new(&self.0, self.0.version.load(SeqCst))
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.senders.fetch_add(1, SeqCst);
        Self(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.changed.notify_waiters();
        }
    }
}

impl<T> Receiver<T> {
    fn new(shared: &Arc<Shared<T>>, seen: u64) -> Self {
        shared.receivers.fetch_add(1, SeqCst);
        Self { shared: shared.clone(), seen }
    }

    /// From now on, a value counts as a change only if its `part` has changed. That holds for all receivers of the
    /// channel, which still read the newest value. Only the first call has an effect.
    pub(crate) fn report_only<P: PartialEq + Send + 'static>(
        &self,
        part: impl Fn(&T) -> P + Send + Sync + 'static,
    ) {
        // Locked until the filter is set, so that it misses no value.
        let value = self.shared.value.read();
        let reported = Mutex::new(part(&value));
        let _ = self.shared.filter.set(Box::new(move |value| {
            let mut reported = reported.lock();
            let before = std::mem::replace(&mut *reported, part(value));
            before != *reported
        }));
    }

    async fn next_version(&mut self) -> Result<(), RecvError> {
        loop {
            // Created before the checks: it gets every notification from then on.
            let notified = self.shared.changed.notified();
            // Read before the version, so that the last change of a sender is not missed.
            let is_closed = self.shared.senders.load(SeqCst) == 0;
            let version = self.shared.version.load(SeqCst);
            if std::mem::replace(&mut self.seen, version) != version {
                return Ok(());
            }
            if is_closed {
                return Err(RecvError(()));
            }
            notified.await;
        }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<SmallWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        tokio::task::coop::cooperative(self.next_version()).await
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.value.read();
        self.seen = self.shared.version.load(SeqCst);
        value
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self::new(&self.shared, self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn change_outside_the_reported_part_is_readable_but_wakes_no_receiver() {
        let (sender, mut receiver) = SmallWatch::channel((1, 1));
        sender.subscribe().report_only(|value| value.0);
        for (value, is_reported) in
            [((1, 2), false), ((2, 2), true), ((2, 3), false), ((1, 3), true)]
        {
            assert!(sender.send(value).is_ok());
            assert_eq!(receiver.changed().now_or_never().is_some(), is_reported, "{value:?}");
            assert_eq!(*receiver.borrow_watched(), value);
        }
    }

    #[tokio::test]
    async fn receiver_sees_the_last_value_of_another_thread_and_then_the_end() {
        for _ in 0..500 {
            let (sender, mut receiver) = SmallWatch::channel(0);
            let sending =
                std::thread::spawn(move || (1..=20).all(|n| sender.clone().send(n).is_ok()));
            let mut last = 0;
            while receiver.changed().await.is_ok() {
                last = *receiver.borrow_and_update();
            }
            assert_eq!((last, sending.join().ok()), (20, Some(true)));
        }
    }
}
