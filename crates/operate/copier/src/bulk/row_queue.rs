//! The queue between the thread that reads rows and the task that writes them, bounded in rows and in bytes.

use futures::executor::block_on;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

const ROWS_MAX: usize = 2000;
/// Rows up to this size are bounded by their number alone, which saves a lock for each.
const SMALL_BYTES: usize = 4 << 10;
/// Most bytes of the larger rows. One that exceeds it waits until the others have left.
const LARGE_BYTES_MAX: usize = 8 << 20;

type Queued<T> = (T, Option<OwnedSemaphorePermit>);

/// A queue of rows whose sizes in bytes `size` returns.
pub fn channel<T>(size: fn(&T) -> usize) -> (Sender<T>, Receiver<T>) {
    let (rows, queue) = mpsc::channel(ROWS_MAX);
    let free = Arc::new(Semaphore::new(LARGE_BYTES_MAX));
    (Sender { rows, size, free: free.clone() }, Receiver { rows: queue, free })
}

/// The end of the thread that reads.
pub struct Sender<T> {
    rows: mpsc::Sender<Queued<T>>,
    size: fn(&T) -> usize,
    free: Arc<Semaphore>,
}

impl<T> Sender<T> {
    /// Blocks the thread until there is room. `false`: the receiver was dropped.
    pub fn send(&self, row: T) -> bool {
        let bytes = (self.size)(&row).min(LARGE_BYTES_MAX);
        let capacity = match bytes > SMALL_BYTES {
            true => block_on(self.free.clone().acquire_many_owned(bytes as u32)).ok(),
            false => None,
        };
        self.rows.blocking_send((row, capacity)).is_ok()
    }
}

/// The end of the task that writes.
pub struct Receiver<T> {
    rows: mpsc::Receiver<Queued<T>>,
    free: Arc<Semaphore>,
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        // Wakes a sender that waits for room.
        self.free.close();
    }
}

impl<T> Receiver<T> {
    /// The next row; `None` after the last one. Cancel-safe.
    pub async fn recv(&mut self) -> Option<T> {
        self.rows.recv().await.map(|(row, _)| row)
    }
}
