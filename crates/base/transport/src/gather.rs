//! Batches the items of a queue into messages of limited size.

use crate::queue::QueueReceiver;
use futures::{FutureExt, Stream, stream};
use isotherm_memory::BytesHeld;
use isotherm_types::limits::GATHERED_BYTES_MAX;
use std::collections::VecDeque;

/// Maximum number of items in a message.
const ITEMS_MAX: usize = 256;

/// Batches all waiting items of `queue` into one message, or into several if they are too large. Ends when
/// the queue is closed and empty.
pub fn gather<T>(queue: QueueReceiver<T>) -> impl Stream<Item = Vec<T>> {
    gather_with_pauses(queue, 1)
}

/// As [`gather()`], but yields to other tasks up to `pauses_max` times per message, as long as they add items.
pub fn gather_with_pauses<T>(
    queue: QueueReceiver<T>,
    pauses_max: u32,
) -> impl Stream<Item = Vec<T>> {
    let begun = (queue, VecDeque::new());
    stream::unfold(begun, move |(mut queue, mut waiting)| async move {
        if waiting.is_empty() {
            waiting = VecDeque::from(take(&mut queue, pauses_max).await);
        }
        let message = fill(&mut waiting);
        (!message.is_empty()).then_some((message, (queue, waiting)))
    })
}

/// Waits for items, and for those that other tasks are about to add.
async fn take<T>(queue: &mut QueueReceiver<T>, pauses_max: u32) -> Vec<(T, BytesHeld)> {
    let mut taken = Vec::new();
    queue.recv_many(&mut taken, ITEMS_MAX).await;

    for _ in 0..pauses_max {
        let before = taken.len();
        if !(1..ITEMS_MAX).contains(&before) {
            break;
        }
        isotherm_task::pause().await;
        // Takes what is there. Without an item it would wait.
        queue.recv_many(&mut taken, ITEMS_MAX - before).now_or_never();

        if taken.len() == before {
            break;
        }
    }
    taken
}

/// Takes the first items that fit into one message, but at least one if any waits.
fn fill<T>(waiting: &mut VecDeque<(T, BytesHeld)>) -> Vec<T> {
    let mut bytes = 0;
    let mut message = Vec::new();
    while let Some((item, held)) =
        waiting.pop_front_if(|(_, held)| bytes == 0 || bytes + held.bytes() <= GATHERED_BYTES_MAX)
    {
        bytes += held.bytes();
        message.push(item);
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::queue;
    use futures::StreamExt;
    use futures::future::join_all;
    use isotherm_memory::ByteBudget;

    /// Number of items in each message, for items of these sizes.
    fn messages(items: &[usize]) -> Vec<usize> {
        let budget = ByteBudget::new(usize::MAX);
        let mut waiting: VecDeque<_> = items.iter().map(|n| (*n, budget.take(*n))).collect();
        let message = || Some(fill(&mut waiting)).filter(|message| !message.is_empty());
        std::iter::from_fn(message).map(|message| message.len()).collect()
    }

    #[test]
    fn message_is_limited_in_bytes_unless_it_has_one_item() {
        let half = GATHERED_BYTES_MAX / 2;
        assert_eq!(messages(&[half, half]), [2], "exactly the maximum");
        assert_eq!(messages(&[half, half + 1]), [1, 1]);
        assert_eq!(messages(&[GATHERED_BYTES_MAX + 1, 1]), [1, 1]);
    }

    #[test]
    fn message_waits_for_a_limited_number_of_turns_that_add_items() {
        let (items, queued) = queue(ByteBudget::new(1 << 20));
        let mut gathered = Box::pin(gather_with_pauses(queued, 3));
        let message = (0..10).find_map(|turn: u32| {
            items.push(turn, 1).expect("the queue is open");
            gathered.next().now_or_never()
        });
        assert_eq!(message.flatten(), Some(vec![0, 1, 2, 3]));
    }

    /// The first of these tasks wakes the receiver, which tokio would run before the others.
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn items_of_all_ready_tasks_share_a_message() {
        let (items, queued) = queue(ByteBudget::new(1 << 20));
        let received = isotherm_task::spawn(async move { Box::pin(gather(queued)).next().await });
        let add = move |n: u32| {
            let items = items.clone();
            isotherm_task::spawn(async move { items.push(n, 1) })
        };
        let added = isotherm_task::spawn(async move { join_all((0..10).map(add)).await });
        let message = received.await.expect("it does not panic");
        assert_eq!(message.map(|items| items.len()), Some(10));
        assert_eq!(added.await.expect("it does not panic").len(), 10);
    }
}
