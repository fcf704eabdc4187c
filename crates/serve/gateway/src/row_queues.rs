//! Queues the statements of a node that change the same row. No guarantee depends on this.

use isotherm_types::Key;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::{Mutex as Queue, OwnedMutexGuard};

/// The queue of each row that a statement has or waits for, with the number of those statements.
type Queues = HashMap<Key, (Arc<Queue<()>>, usize)>;

/// Its clones share the queues.
#[derive(Clone, Default)]
pub(crate) struct RowQueues(Arc<Mutex<Queues>>);

/// A place in a queue, until it is dropped.
pub(crate) struct Slot {
    row_queues: RowQueues,
    key: Key,
    held: Option<OwnedMutexGuard<()>>,
}

impl RowQueues {
    pub async fn take(&self, key: &Key) -> Slot {
        let queue = {
            let mut all = self.0.lock();
            let (queue, count) = all.entry(key.clone()).or_default();
            *count += 1;
            queue.clone()
        };
        let mut slot = Slot { row_queues: self.clone(), key: key.clone(), held: None };
        slot.held = Some(queue.lock_owned().await);
        slot
    }
}

impl Slot {
    pub fn key(&self) -> &Key {
        &self.key
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        drop(self.held.take());
        let mut all = self.row_queues.0.lock();
        match all.get_mut(&self.key) {
            Some((_, count @ 2..)) => *count -= 1,
            _ => drop(all.remove(&self.key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn statements_of_one_row_follow_each_other_and_leave_nothing() {
        let (row_queues, a, b) = (RowQueues::default(), Key::from("a"), Key::from("b"));
        let first = row_queues.take(&a).now_or_never();
        let (mut second, mut dropped) =
            (Box::pin(row_queues.take(&a)), Box::pin(row_queues.take(&a)));
        assert!(first.is_some() && row_queues.take(&b).now_or_never().is_some());
        assert!(dropped.as_mut().now_or_never().is_none());
        assert!(second.as_mut().now_or_never().is_none());
        drop((dropped, first));
        assert!(second.now_or_never().is_some());
        assert!(row_queues.0.lock().is_empty());
    }
}
