//! The keys that a replica has changed lately. They spare a watch the scan of the range.
//!
//! Invariant: every applied change above `since` is in a batch. Whatever drops a batch or misses a change raises `since`, which
//! costs a watch a scan, but never a change.

use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_types::{KeyRange, RowChange, Timestamp, fault};
use std::collections::VecDeque;
use std::sync::Arc;

/// The memory of a batch beside its keys and their places.
const BATCH_BYTES: usize = 160;
/// Number of keys in a run, into which older batches are merged. Each page of a backlog looks at all batches, and a hot key is in
/// all of them.
const RUN_KEYS: usize = 4096;

/// The keys of some changes.
pub struct FeedBatch {
    /// The lowest timestamp of the changes.
    pub from: Timestamp,
    /// No change of this batch or an earlier one is above it. It was issued.
    pub upto: Timestamp,
    /// Copies, because the key of a change shares memory with its whole entry.
    bytes: Vec<u8>,
    /// The start and the end of each key in `bytes`, in the order of the keys.
    places: Vec<(u32, u32)>,
    memory: BytesHeld,
}

impl FeedBatch {
    /// `None` without changes.
    pub fn of(changes: &[RowChange], memory: &ByteBudget) -> Option<Self> {
        let times = changes.iter().map(|change| change.ts);
        let (from, upto) = (times.clone().min()?, times.max()?);
        Some(Self::new(changes.iter().map(|change| &change.key[..]).collect(), from, upto, memory))
    }

    fn new(mut keys: Vec<&[u8]>, from: Timestamp, upto: Timestamp, memory: &ByteBudget) -> Self {
        keys.sort_unstable();
        keys.dedup();
        let mut end = 0;
        let place = |key: &&[u8]| {
            let start = end;
            end += u32::try_from(key.len()).expect("a key has a few KiB");
            (start, end)
        };
        let (bytes, places) = (keys.concat(), keys.iter().map(place).collect::<Vec<_>>());
        let mut memory = memory.none();
        memory.grow(BATCH_BYTES + bytes.len() + size_of_val(&places[..]));
        Self { from, upto, bytes, places, memory }
    }

    /// The number of its keys.
    pub fn count(&self) -> usize {
        self.places.len()
    }

    fn key(&self, (start, end): (u32, u32)) -> &[u8] {
        &self.bytes[start as usize..end as usize]
    }

    /// Its keys in `span`, ascending.
    pub fn keys_in<'a>(&'a self, span: &'a KeyRange) -> impl Iterator<Item = &'a [u8]> {
        let first = self.places.partition_point(|place| self.key(*place) < &span.start()[..]);
        let keys = self.places[first..].iter().map(|place| self.key(*place));
        keys.take_while(move |key| span.is_before_end(key))
    }

    pub fn concerns(&self, span: &KeyRange) -> bool {
        self.keys_in(span).next().is_some()
    }
}

/// The recent changes of a replica. A clone shares their memory.
#[derive(Clone)]
pub struct Recent {
    /// [`Timestamp::MAX`] while rows change that are not recorded.
    since: Timestamp,
    batches: VecDeque<Arc<FeedBatch>>,
    /// Number of batches at the front that are runs.
    runs: usize,
    /// The keys of the others.
    fresh_keys: usize,
}

impl Recent {
    /// For rows that have no change above `since`.
    pub fn new(since: Timestamp) -> Self {
        Self { since, batches: VecDeque::new(), runs: 0, fresh_keys: 0 }
    }

    /// No change is above it.
    pub fn newest(&self) -> Timestamp {
        self.batches.back().map_or(self.since, |last| last.upto.max(self.since))
    }

    /// The end of the oldest batch.
    pub fn oldest(&self) -> Option<Timestamp> {
        self.batches.front().map(|first| first.upto)
    }

    pub fn push(&mut self, mut batch: FeedBatch) -> Arc<FeedBatch> {
        // A transaction can change a row below the timestamps of earlier entries.
        batch.upto = self.batches.back().map_or(batch.upto, |last| last.upto.max(batch.upto));
        let batch = Arc::new(batch);
        self.fresh_keys += batch.count();
        self.batches.push_back(batch.clone());
        // The newest batches stay apart, so that a live watch examines only the keys of its round.
        while self.fresh_keys >= 2 * RUN_KEYS {
            self.merge_run();
        }
        self.trim(Timestamp::ZERO);
        batch
    }

    fn merge_run(&mut self) {
        let (mut end, mut count) = (self.runs, 0);
        while count < RUN_KEYS {
            (count, end) = (count + self.batches[end].count(), end + 1);
        }
        let parts: Vec<_> = self.batches.drain(self.runs..end).collect();
        let (last, from) = (&parts[parts.len() - 1], parts.iter().map(|part| part.from).min());
        let keys = parts.iter().flat_map(|part| part.places.iter().map(|place| part.key(*place)));
        let run = FeedBatch::new(
            keys.collect(),
            from.unwrap_or(last.from),
            last.upto,
            last.memory.budget(),
        );
        self.batches.insert(self.runs, Arc::new(run));
        (self.runs, self.fresh_keys) = (self.runs + 1, self.fresh_keys - count);
    }

    /// Drops the batches up to `upto`, and the oldest ones while the node has too many.
    pub fn trim(&mut self, upto: Timestamp) {
        while let Some(first) = self.batches.front() {
            let node = first.memory.budget();
            if first.upto > upto && node.used() <= node.bytes_max() {
                return;
            }
            self.since = self.since.max(first.upto);
            match self.runs {
                0 => self.fresh_keys -= first.count(),
                _ => self.runs -= 1,
            }
            self.batches.pop_front();
        }
    }

    /// The batches that can have changes above `after`. `None`: some of those changes are in no batch.
    pub fn after(
        &self,
        after: Timestamp,
    ) -> Option<impl DoubleEndedIterator<Item = &Arc<FeedBatch>>> {
        let first = self.batches.partition_point(|batch| batch.upto <= after);
        (self.since <= after || fault!(WatchIgnoresGaps)).then(|| self.batches.range(first..))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::ValueKind;

    fn batch(changes: &[(&[u8], u64)], memory: &ByteBudget) -> FeedBatch {
        let change = |(key, ts): &(&[u8], u64)| RowChange {
            key: key.to_vec().into(),
            ts: Timestamp(*ts),
            old: None,
            new: None,
            old_kind: ValueKind::String,
            new_kind: ValueKind::String,
            expires_at: None,
        };
        FeedBatch::of(&changes.iter().map(change).collect::<Vec<_>>(), memory).unwrap()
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
    fn keys_of_many_hours_are_kept_in_few_runs() {
        let (memory, mut recent) = (ByteBudget::new(64 << 20), Recent::new(Timestamp::ZERO));
        let (at, count) = (|n: u64| Timestamp::from_physical_ms(1000 * n).get(), 50_000_u64);
        for n in 1..=count {
            recent.push(batch(&[(&n.to_be_bytes(), at(n)), (b"hot", at(n))], &memory));
        }
        assert!(recent.batches.len() < RUN_KEYS + 30 && memory.used() < 2 << 20);
        let events = KeyRange::new("", "h").unwrap();
        for after in [0, 12_345, count - 10] {
            let keys = keys_after(&recent, at(after), &events).unwrap();
            let changed: Vec<_> = (after + 1..=count).map(|n| n.to_be_bytes().to_vec()).collect();
            let more = if after == 12_345 { RUN_KEYS } else { 0 };
            assert!(keys.ends_with(&changed) && keys.len() <= changed.len() + more, "{after}");
        }
    }

    #[test]
    fn dropped_batch_is_a_gap_and_returns_its_memory() {
        let (memory, mut recent) = (ByteBudget::new(8 << 10), Recent::new(Timestamp::ZERO));
        let key = vec![b'k'; 4 << 10];
        recent.push(batch(&[(&key, 1)], &memory));
        recent.push(batch(&[(&key, 2)], &memory));
        assert_eq!(keys_after(&recent, 0, &KeyRange::all()), None);
        assert_eq!(keys_after(&recent, 1, &KeyRange::all()).unwrap().len(), 1);
        recent.trim(Timestamp::MAX);
        assert_eq!((recent.newest(), memory.used()), (Timestamp(2), 0));
    }
}
