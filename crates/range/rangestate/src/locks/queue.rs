//! The intents of one key. Admission reads only totals, so its cost does not grow with the queue.

use super::access::OpCounts;
use super::stored::Intent;
use super::usage::Usage;
use crate::ops::Op;
use crate::txn::{Age, AttemptId, Position};
use isotherm_types::Timestamp;
use std::collections::BTreeMap;

/// Position and admission of an intent.
pub(crate) type Place = (Position, Position);

/// The intents of one key, in the order of their positions. Between two steps, the first one is undecided.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    intents: BTreeMap<Place, Box<Intent>>,
    /// The intents of transactions.
    places: BTreeMap<AttemptId, Place>,
    pub(super) access: OpCounts,
    pub(super) worst_case: Usage,
    /// How many adds have each bound.
    minimums: BTreeMap<i64, i32>,
    maximums: BTreeMap<i64, i32>,
}

impl Queue {
    pub fn count(&self) -> usize {
        self.intents.len()
    }

    pub fn intents(&self) -> impl Iterator<Item = &Intent> {
        self.intents.values().map(|intent| &**intent)
    }

    pub fn head(&self) -> Option<&Intent> {
        self.intents().next()
    }

    pub fn of_attempt(&self, attempt: AttemptId) -> Option<&Intent> {
        self.intents.get(self.places.get(&attempt)?).map(|intent| &**intent)
    }

    /// Whether the ordinary write at `at` is still waiting.
    pub fn has_write(&self, at: Position) -> bool {
        self.intents.contains_key(&(at, at))
    }

    /// Whether an intent is positioned below `ts`.
    pub fn starts_before(&self, ts: Timestamp) -> bool {
        self.head().is_some_and(|head| head.position().ts < ts)
    }

    /// Whether a writing intent is positioned at or below `ts`.
    pub fn writes_until(&self, ts: Timestamp) -> bool {
        self.access.writes()
            && self.intents().take_while(|intent| intent.position().ts <= ts).any(Intent::writes)
    }

    /// Age of the oldest undecided intent.
    pub fn oldest(&self) -> Option<Age> {
        self.intents().filter_map(Intent::undecided).map(|attempt| attempt.age).min()
    }

    /// The highest minimum and the lowest maximum of all adds.
    pub fn bounds(&self) -> (i64, i64) {
        let min = self.minimums.last_key_value().map_or(i64::MIN, |(min, _)| *min);
        (min, self.maximums.first_key_value().map_or(i64::MAX, |(max, _)| *max))
    }

    pub fn insert(&mut self, intent: Box<Intent>) {
        let place = (intent.position(), intent.admitted);
        if intent.attempt.is_some() {
            self.places.insert(intent.owner, place);
        }
        self.add_to_totals(&intent, 1);
        self.worst_case += intent.worst_case();
        self.intents.insert(place, intent);
    }

    pub fn remove(&mut self, place: Place) -> Option<Box<Intent>> {
        let intent = self.intents.remove(&place)?;
        if intent.attempt.is_some() {
            self.places.remove(&intent.owner);
        }
        self.add_to_totals(&intent, -1);
        self.worst_case -= intent.worst_case();
        Some(intent)
    }

    fn add_to_totals(&mut self, intent: &Intent, times: i32) {
        for op in &intent.ops {
            self.access.count(&op.op, times);
            let Op::Add(add) = &op.op else { continue };
            for (bound, counts) in [(add.min, &mut self.minimums), (add.max, &mut self.maximums)] {
                let Some(bound) = bound else { continue };
                let count = counts.entry(bound).or_default();
                *count += times;
                if *count == 0 {
                    counts.remove(&bound);
                }
            }
        }
    }
}
