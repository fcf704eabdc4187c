//! A queue that is limited in bytes.

use isotherm_memory::{ByteBudget, BytesHeld, Waiter};
use tokio::sync::mpsc;

/// Added to the size of every item, so that the number of very small items is limited too.
const ITEM_BYTES: usize = 128;

/// Why an item was not added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QueueError<T> {
    /// The queue is full. Returns the item.
    Full(T),
    /// The receiver was dropped.
    Closed,
}

/// The receiver of a queue was dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueClosed;

/// Creates a queue whose waiting items take their bytes from `budget`.
pub fn queue<T>(budget: ByteBudget) -> (QueueSender<T>, QueueReceiver<T>) {
    // Limited by the budget, from which every item takes its bytes.
    let (items, taken) = mpsc::unbounded_channel();
    (QueueSender { items, budget }, QueueReceiver { items: taken })
}

/// The sending half of a queue.
#[derive(Debug)]
pub struct QueueSender<T> {
    items: mpsc::UnboundedSender<(T, BytesHeld)>,
    budget: ByteBudget,
}

impl<T> Clone for QueueSender<T> {
    fn clone(&self) -> Self {
        Self { items: self.items.clone(), budget: self.budget.clone() }
    }
}

impl<T> QueueSender<T> {
    /// Adds an item of `bytes` if it fits.
    pub fn try_send(&self, item: T, bytes: usize) -> Result<(), QueueError<T>> {
        let Some(held) = self.budget.try_take(bytes + ITEM_BYTES) else {
            return Err(QueueError::Full(item));
        };
        self.items.send((item, held)).map_err(|_| QueueError::Closed)
    }

    /// Adds an item even if it does not fit: after [`Waiter::poll_ready`] was ready, or if the item cannot
    /// wait.
    pub fn push(&self, item: T, bytes: usize) -> Result<(), QueueClosed> {
        let held = self.budget.take(bytes + ITEM_BYTES);
        self.items.send((item, held)).map_err(|_| QueueClosed)
    }

    /// Waits until the queue is not full, then adds an item.
    pub async fn send(&self, item: T, bytes: usize) -> Result<(), QueueClosed> {
        let waiter = self.waiter();
        tokio::select! {
            () = waiter.ready() => self.push(item, bytes),
            () = self.closed() => Err(QueueClosed),
        }
    }

    /// A handle that waits until the queue is not full.
    pub fn waiter(&self) -> Waiter {
        self.budget.waiter()
    }

    /// Whether the receiver was dropped.
    pub fn is_closed(&self) -> bool {
        self.items.is_closed()
    }

    /// Waits until the receiver is dropped.
    pub async fn closed(&self) {
        self.items.closed().await;
    }
}

/// The receiving half of a queue. Dropping it releases the waiting items.
#[derive(Debug)]
pub struct QueueReceiver<T> {
    items: mpsc::UnboundedReceiver<(T, BytesHeld)>,
}

impl<T> QueueReceiver<T> {
    /// Waits for an item, then takes up to `items_max` of the waiting ones. Adds none to `into` if the queue
    /// is closed and empty.
    pub(crate) async fn recv_many(&mut self, into: &mut Vec<(T, BytesHeld)>, items_max: usize) {
        self.items.recv_many(into, items_max).await;
    }
}
