//! Batches of writes that have requested a timestamp and are not done yet.
//!
//! The proposer adds them, and reads consult them. A read of the newest value of a key waits for writes of
//! that key whose timestamp was already requested. A snapshot read at `T` waits for every batch that was
//! pending when it arrived, until the batch is done or its timestamp is known to be above `T`.

use foldhash::HashMap;
use foldhash::quality::RandomState;
use isotherm_types::{Timestamp, fault};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::collections::hash_map::Entry;
use std::hash::BuildHasher;
use tokio::sync::Notify;

/// The pending batches of one replica.
#[derive(Debug, Default)]
pub struct Pending {
    state: Mutex<State>,
    changed: Notify,
    hasher: RandomState,
}

#[derive(Debug, Default)]
struct State {
    next: u64,
    batches: VecDeque<Batch>,
    /// Pending writes per key, by the hash of the key.
    writes_of_key: HashMap<u64, Writes>,
}

/// Pending writes of one key.
#[derive(Debug, Default)]
struct Writes {
    count: usize,
    /// Number of the last batch that writes the key. It may end before earlier ones, if it fails.
    last: u64,
}

#[derive(Debug)]
struct Batch {
    number: u64,
    ts: Option<Timestamp>,
    keys: Vec<u64>,
    done: bool,
}

/// Position of a batch in the order of timestamp requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BatchNumber(u64);

impl Pending {
    /// Adds a batch that writes `keys`. Called before its timestamp is requested.
    pub fn begin<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> BatchNumber {
        let keys: Vec<u64> = keys.map(|k| self.hasher.hash_one(k)).collect();
        let mut state = self.state.lock();
        let number = state.next;
        state.next += 1;
        for key in &keys {
            let writes = state.writes_of_key.entry(*key).or_default();
            writes.count += 1;
            writes.last = number;
        }
        state.batches.push_back(Batch { number, ts: None, keys, done: false });
        BatchNumber(number)
    }

    /// Sets the timestamp of a batch.
    pub fn set_ts(&self, number: BatchNumber, ts: Timestamp) {
        let mut state = self.state.lock();
        if let Some(batch) = state.batches.iter_mut().find(|b| b.number == number.0) {
            batch.ts = Some(ts);
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// Removes a batch that was applied here, or that certainly will not be under this leadership.
    pub fn finish(&self, number: BatchNumber) {
        let mut state = self.state.lock();
        if let Some(batch) = state.batches.iter_mut().find(|b| b.number == number.0) {
            batch.done = true;
            let keys = std::mem::take(&mut batch.keys);
            for key in keys {
                if let Entry::Occupied(mut writes) = state.writes_of_key.entry(key) {
                    writes.get_mut().count -= 1;
                    let forgets_earlier =
                        fault!(ForgetEarlierWrites) && writes.get().last == number.0;
                    if writes.get().count == 0 || forgets_earlier {
                        writes.remove();
                    }
                }
            }
        }
        while state.batches.front().is_some_and(|b| b.done) {
            state.batches.pop_front();
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// The last pending batch that writes one of `keys`.
    pub fn last_write_of<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) -> Option<BatchNumber> {
        let state = self.state.lock();
        if state.writes_of_key.is_empty() {
            return None;
        }
        let writes = keys.filter_map(|key| state.writes_of_key.get(&self.hasher.hash_one(key)));
        writes.map(|writes| BatchNumber(writes.last)).max()
    }

    /// Waits for the batch `last`, and for the few before it.
    pub async fn wait_through(&self, last: BatchNumber) {
        let is_done = |b: &Batch| b.number > last.0 || b.done;
        self.wait(|state| state.batches.iter().all(is_done)).await;
    }

    /// The number that the next batch will get: all pending batches have lower ones.
    pub fn next_batch(&self) -> BatchNumber {
        BatchNumber(self.state.lock().next)
    }

    /// Waits until every batch below `before` is done or has a timestamp that is known to be above `at`.
    pub async fn wait_for_all_pending(&self, before: BatchNumber, at: Timestamp) {
        let is_over = |b: &Batch| b.number >= before.0 || b.done || b.ts.is_some_and(|ts| ts > at);
        self.wait(|state| state.batches.iter().all(is_over)).await;
    }

    /// Whether no batch is pending.
    pub fn is_empty(&self) -> bool {
        self.state.lock().batches.is_empty()
    }

    async fn wait(&self, ready: impl Fn(&State) -> bool) {
        loop {
            let changed = self.changed.notified();
            if ready(&self.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    impl Pending {
        async fn wait_for_pending(&self, key: &[u8]) {
            if let Some(last) = self.last_write_of([key].into_iter()) {
                self.wait_through(last).await;
            }
        }
    }

    #[test]
    fn read_of_a_key_waits_only_for_writes_of_that_key() {
        let pending = Pending::default();
        let a = pending.begin([b"a".as_slice()].into_iter());
        assert!(pending.wait_for_pending(b"b").now_or_never().is_some());
        assert!(pending.wait_for_pending(b"a").now_or_never().is_none());
        pending.finish(a);
        assert!(pending.wait_for_pending(b"a").now_or_never().is_some());
    }

    #[test]
    fn read_of_a_key_waits_for_all_earlier_writes_of_it() {
        let pending = Pending::default();
        let write = || pending.begin([b"a".as_slice(), b"a"].into_iter());
        let (first, second) = (write(), write());
        let mut reads = pending.wait_for_pending(b"a").boxed();
        assert!((&mut reads).now_or_never().is_none());
        // The later write fails before it is proposed.
        pending.finish(second);
        assert!((&mut reads).now_or_never().is_none(), "the earlier write is still pending");
        assert!(
            pending.wait_for_pending(b"a").now_or_never().is_none(),
            "a new read waits for it too"
        );
        let later = write();
        pending.finish(first);
        assert!(reads.now_or_never().is_some(), "the read waits for a later write");
        assert!(pending.wait_for_pending(b"a").now_or_never().is_none());
        pending.finish(later);
        assert!(pending.wait_for_pending(b"a").now_or_never().is_some());
        assert!(pending.state.lock().writes_of_key.is_empty());
    }

    #[test]
    fn snapshot_read_waits_until_a_batch_is_done_or_known_to_be_later() {
        let pending = Pending::default();
        let first = pending.begin(std::iter::empty());
        let before = pending.next_batch();
        let later = pending.begin(std::iter::empty());
        assert!(pending.wait_for_all_pending(before, Timestamp(10)).now_or_never().is_none());
        pending.set_ts(first, Timestamp(11));
        assert!(pending.wait_for_all_pending(before, Timestamp(10)).now_or_never().is_some());
        assert!(pending.wait_for_all_pending(before, Timestamp(11)).now_or_never().is_none());
        pending.finish(later);
        assert!(pending.wait_for_all_pending(before, Timestamp(11)).now_or_never().is_none());
        pending.finish(first);
        assert!(pending.wait_for_all_pending(before, Timestamp(11)).now_or_never().is_some());
        assert!(pending.is_empty());
    }
}
