//! Results of writes in the order of their entries, with an index by identity.
//!
//! A busy node has a million of them, and reads one only for a retry. So they stay encoded, which takes less than half of
//! the memory, and the index has no keys.

use super::entry_results::{EntryResults, Placed, decode_at};
use crate::command::WriteOutcome;
use foldhash::quality::RandomState;
use hashbrown::HashTable;
use isotherm_types::{SessionId, Timestamp};
use std::collections::VecDeque;
use std::hash::BuildHasher;

/// The results of the entry at `ts`, as the items of a `DedupRow`.
#[derive(Debug)]
struct Block {
    ts: Timestamp,
    /// The number after that of its last result.
    end: u32,
    encoded: Box<[u8]>,
}

/// The newest result of one identity.
#[derive(Debug, Clone, Copy)]
struct Slot {
    hash: u32,
    number: u32,
}

/// The table uses the lowest and the highest bits.
fn widened(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

#[derive(Debug, Default)]
pub(super) struct ResultQueue<S = RandomState> {
    blocks: VecDeque<Block>,
    /// The number of the first result. Numbers wrap around.
    first: u32,
    /// The hash of each result, so that removing it needs no decoding, and its offset in its block.
    results: VecDeque<(u32, u32)>,
    index: HashTable<Slot>,
    hasher: S,
    newest: Timestamp,
}

impl<S: BuildHasher> ResultQueue<S> {
    fn hash(&self, session: SessionId, seq: u64) -> u32 {
        self.hasher.hash_one((session, seq)) as u32
    }

    fn decode(&self, number: u32) -> (SessionId, u64, WriteOutcome) {
        let offset = |number: u32| number.wrapping_sub(self.first) as usize;
        let block = &self.blocks[self.blocks.partition_point(|b| offset(b.end) <= offset(number))];
        decode_at(&block.encoded, self.results[offset(number)].1)
    }

    fn find(&self, hash: u32, session: SessionId, seq: u64) -> Option<(Slot, WriteOutcome)> {
        self.index.iter_hash(widened(hash)).filter(|slot| slot.hash == hash).find_map(|slot| {
            let found = self.decode(slot.number);
            ((found.0, found.1) == (session, seq)).then_some((*slot, found.2))
        })
    }

    /// The newest result of an identity, and of several in one entry the last.
    pub fn get(&self, session: SessionId, seq: u64) -> Option<WriteOutcome> {
        self.find(self.hash(session, seq), session, seq).map(|(_, outcome)| outcome)
    }

    /// Adds the results of the entry at `ts`.
    pub fn push(&mut self, ts: Timestamp, results: EntryResults) {
        self.newest = self.newest.max(ts);
        let (encoded, placed) = results.into_parts();
        let end = self.next_number().wrapping_add(placed.len() as u32);
        self.blocks.push_back(Block { ts, end, encoded });
        placed.into_iter().for_each(|result| self.index_next(result));
    }

    fn next_number(&self) -> u32 {
        self.first.wrapping_add(self.count() as u32)
    }

    fn index_next(&mut self, Placed { session, seq, ts, offset }: Placed) {
        let (hash, number) = (self.hash(session, seq), self.next_number());
        self.results.push_back((hash, offset));
        match self.find(hash, session, seq) {
            // A restart loads the results of merged ranges one range after the other.
            Some((_, known)) if known.ts > ts => return,
            Some((older, _)) => self.unindex(older),
            None => {}
        }
        self.index.insert_unique(widened(hash), Slot { hash, number }, |slot| widened(slot.hash));
    }

    fn unindex(&mut self, Slot { hash, number }: Slot) {
        if let Ok(found) = self.index.find_entry(widened(hash), |slot| slot.number == number) {
            found.remove();
        }
    }

    /// Removes entries from the front while they are at or below `floor`.
    pub fn pop_up_to(&mut self, floor: Timestamp) {
        while let Some(block) = self.blocks.pop_front_if(|block| block.ts <= floor) {
            while self.first != block.end {
                let (hash, _) = self.results.pop_front().expect("every result has a hash");
                self.unindex(Slot { hash, number: self.first });
                self.first = self.first.wrapping_add(1);
            }
        }
        let enough = self.count() * 2 + 64;
        if self.results.capacity() > enough * 4 {
            self.results.shrink_to(enough);
            self.blocks.shrink_to(enough);
            self.index.shrink_to(enough, |slot| widened(slot.hash));
        }
    }

    pub fn count(&self) -> usize {
        self.results.len()
    }

    /// The timestamp of the newest entry that it ever had.
    pub fn newest(&self) -> Timestamp {
        self.newest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::OpResult;
    use crate::state::DedupRow;
    use std::collections::BTreeSet;
    use std::hash::{BuildHasherDefault, Hasher};

    #[derive(Default)]
    struct Colliding(u8);

    impl Hasher for Colliding {
        fn write(&mut self, bytes: &[u8]) {
            self.0 = bytes.iter().fold(self.0, |hash, byte| hash ^ byte);
        }

        fn finish(&self) -> u64 {
            u64::from(self.0 % 8)
        }
    }

    fn identity(rng: &mut fastrand::Rng) -> (SessionId, u64) {
        (SessionId { issuer: 1, number: rng.u64(..3) }, rng.u64(..40))
    }

    fn row(rng: &mut fastrand::Rng, ts: Timestamp, count: u32) -> DedupRow {
        let result = |index| {
            let ((session, seq), value) = (identity(rng), rng.i64(..));
            (session, seq, WriteOutcome { ts, index, results: vec![OpResult::Incr { value }] })
        };
        (0..count).map(result).collect()
    }

    fn compare_with_a_list<S: BuildHasher + Default>() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut queue = ResultQueue::<S> { first: u32::MAX - 1000, ..ResultQueue::default() };
        let mut list = DedupRow::new();
        for ts in 100..400 {
            let count = rng.u32(..50);
            let added = row(&mut rng, Timestamp(ts), count);
            list.extend(added.clone());
            queue.push(Timestamp(ts), added.into());
            let floor = Timestamp(ts - rng.u64(..30));
            list.retain(|result| result.2.ts > floor);
            queue.pop_up_to(floor);
            let identities: BTreeSet<_> = list.iter().map(|result| (result.0, result.1)).collect();
            assert_eq!((queue.count(), queue.index.len()), (list.len(), identities.len()));
            for _ in 0..20 {
                let (session, seq) = identity(&mut rng);
                let last = list.iter().rfind(|result| (result.0, result.1) == (session, seq));
                assert_eq!(queue.get(session, seq).as_ref(), last.map(|result| &result.2));
            }
        }
    }

    #[test]
    fn the_last_result_is_found_while_numbers_wrap() {
        compare_with_a_list::<RandomState>();
    }

    #[test]
    fn identities_with_one_hash_are_told_apart() {
        compare_with_a_list::<BuildHasherDefault<Colliding>>();
    }

    #[test]
    fn an_older_result_that_is_loaded_later_does_not_hide_the_newer_one() {
        let (mut queue, session) = (<ResultQueue>::default(), SessionId::default());
        for ts in [Timestamp(30), Timestamp(10)] {
            queue.push(
                ts,
                vec![(session, 7, WriteOutcome { ts, index: 0, results: Vec::new() })].into(),
            );
        }
        queue.pop_up_to(Timestamp(20));
        assert_eq!(queue.get(session, 7).map(|outcome| outcome.ts), Some(Timestamp(30)));
    }

    #[test]
    fn memory_is_released_after_a_burst() {
        let (mut queue, mut rng) = (<ResultQueue>::default(), fastrand::Rng::with_seed(1));
        let mut burst = row(&mut rng, Timestamp(1), 10_000);
        burst.iter_mut().for_each(|result| result.1 = rng.u64(..));
        queue.push(Timestamp(1), burst.into());
        let kept = row(&mut rng, Timestamp(2), 1);
        queue.push(Timestamp(2), kept.clone().into());
        queue.pop_up_to(Timestamp(1));
        assert!(queue.blocks.capacity() + queue.results.capacity() + queue.index.capacity() < 400);
        assert_eq!(queue.get(kept[0].0, kept[0].1).as_ref(), Some(&kept[0].2));
    }
}
