//! The keys that a replica has changed lately. They spare a watch the scan of the range.
//!
//! Invariant: every applied change above `since` is in a batch. Whatever drops a batch or misses a change raises `since`, which
//! costs a watch a scan, but never a change.

use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_types::{KeyRange, RowChange, Timestamp, fault};
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

const REPLICA_BYTES_MAX: usize = 8 << 20;
/// The memory of a batch beside its keys and their places.
const BATCH_BYTES: usize = 160;
/// Longer than an idle watch waits between two reads.
pub const KEPT_MS: u64 = 30_000;

/// The keys of some changes.
pub struct Batch {
    /// The lowest timestamp of the changes.
    pub from: Timestamp,
    /// No change of this batch or an earlier one is above it. It was issued.
    pub upto: Timestamp,
    /// Copies, because the key of a change shares memory with its whole entry.
    bytes: Vec<u8>,
    /// The places of the keys in `bytes`, in the order of the keys.
    places: Vec<Range<usize>>,
    memory: BytesHeld,
}

impl Batch {
    /// `None` without changes.
    pub fn of(changes: &[RowChange], memory: &ByteBudget) -> Option<Self> {
        let times = changes.iter().map(|change| change.ts);
        let (from, upto) = (times.clone().min()?, times.max()?);
        let mut keys: Vec<&[u8]> = changes.iter().map(|change| &change.key[..]).collect();
        keys.sort_unstable();
        keys.dedup();
        let mut end = 0;
        let place = |key: &&[u8]| {
            end += key.len();
            end - key.len()..end
        };
        let (bytes, places) = (keys.concat(), keys.iter().map(place).collect());
        let mut batch = Self { from, upto, bytes, places, memory: memory.none() };
        batch.memory.grow(batch.size_bytes());
        Some(batch)
    }

    fn size_bytes(&self) -> usize {
        BATCH_BYTES + self.bytes.len() + size_of_val(&self.places[..])
    }

    /// The number of its keys.
    pub fn count(&self) -> usize {
        self.places.len()
    }

    /// Its keys in `span`, ascending.
    pub fn keys_in<'a>(&'a self, span: &'a KeyRange) -> impl Iterator<Item = &'a [u8]> {
        let key = move |place: &Range<usize>| &self.bytes[place.clone()];
        let first = self.places.partition_point(|place| key(place) < &span.start()[..]);
        self.places[first..].iter().map(key).take_while(move |key| span.is_before_end(key))
    }

    pub fn concerns(&self, span: &KeyRange) -> bool {
        self.keys_in(span).next().is_some()
    }
}

/// The recent changes of a replica.
pub struct Recent {
    /// [`Timestamp::MAX`] while rows change that are not recorded.
    since: Timestamp,
    batches: VecDeque<Arc<Batch>>,
    bytes: usize,
}

impl Recent {
    /// For rows that have no change above `since`.
    pub fn new(since: Timestamp) -> Self {
        Self { since, batches: VecDeque::new(), bytes: 0 }
    }

    /// No change is above it.
    pub fn newest(&self) -> Timestamp {
        self.batches.back().map_or(self.since, |last| last.upto.max(self.since))
    }

    pub fn push(&mut self, mut batch: Batch) -> Arc<Batch> {
        // A transaction can change a row below the timestamps of earlier entries.
        batch.upto = self.batches.back().map_or(batch.upto, |last| last.upto.max(batch.upto));
        let batch = Arc::new(batch);
        self.bytes += batch.size_bytes();
        self.batches.push_back(batch.clone());
        self.trim(batch.upto.minus_ms(KEPT_MS));
        batch
    }

    /// Drops the batches below `before`, and the oldest ones beyond the limits of memory.
    pub fn trim(&mut self, before: Timestamp) {
        while let Some(first) = self.batches.front() {
            let node = first.memory.budget();
            let is_full = self.bytes > REPLICA_BYTES_MAX || node.used() > node.bytes_max();
            if !is_full && first.upto >= before {
                return;
            }
            (self.since, self.bytes) =
                (self.since.max(first.upto), self.bytes - first.size_bytes());
            self.batches.pop_front();
        }
    }

    /// The batches that can have changes above `after`. `None`: some of those changes are in no batch.
    pub fn after(&self, after: Timestamp) -> Option<impl DoubleEndedIterator<Item = &Arc<Batch>>> {
        let first = self.batches.partition_point(|batch| batch.upto <= after);
        (self.since <= after || fault!(WatchIgnoresGaps)).then(|| self.batches.range(first..))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::ValueKind;

    fn batch(changes: &[(&[u8], u64)], memory: &ByteBudget) -> Batch {
        let change = |(key, ts): &(&[u8], u64)| RowChange {
            key: key.to_vec().into(),
            ts: Timestamp(*ts),
            old: None,
            new: None,
            old_kind: ValueKind::String,
            new_kind: ValueKind::String,
            expires_at: None,
        };
        Batch::of(&changes.iter().map(change).collect::<Vec<_>>(), memory).unwrap()
    }

    fn keys_after(recent: &Recent, after: u64, span: &KeyRange) -> Option<Vec<Vec<u8>>> {
        let batches = recent.after(Timestamp(after))?;
        Some(batches.flat_map(|batch| batch.keys_in(span)).map(<[u8]>::to_vec).collect())
    }

    #[test]
    fn late_change_does_not_hide_the_batches_before_it() {
        let (memory, mut recent) = (ByteBudget::new(64 << 20), Recent::new(Timestamp(1)));
        recent.push(batch(&[(b"c", 20), (b"a", 20), (b"c", 20)], &memory));
        for _ in 0..3 {
            recent.push(batch(&[(b"z", 10)], &memory));
        }
        assert_eq!(
            keys_after(&recent, 15, &KeyRange::new("a", "d").unwrap()).unwrap(),
            [b"a", b"c"]
        );
        assert_eq!(keys_after(&recent, 0, &KeyRange::all()), None);
    }

    #[test]
    fn dropped_batch_is_a_gap_and_returns_its_memory() {
        let (memory, mut recent) = (ByteBudget::new(64 << 20), Recent::new(Timestamp::ZERO));
        let key = vec![b'k'; REPLICA_BYTES_MAX / 2];
        recent.push(batch(&[(&key, 1)], &memory));
        recent.push(batch(&[(&key, 2)], &memory));
        assert_eq!(keys_after(&recent, 0, &KeyRange::all()), None);
        assert_eq!(keys_after(&recent, 1, &KeyRange::all()).unwrap().len(), 1);
        recent.trim(Timestamp::MAX);
        assert_eq!((recent.newest(), memory.used()), (Timestamp(2), 0));
    }
}
