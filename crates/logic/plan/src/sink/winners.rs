//! What `arg_max`, `arg_min` and `DISTINCT ON` keep of the row that leads its group.

use crate::value::Value;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// `arg_min` or `arg_max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Choice {
    /// The least rank wins.
    pub is_min: bool,
    /// Ranks are compared by their [ordinals](Value::ordinal).
    pub is_typed: bool,
}

/// What a row is chosen by, and its [nanoseconds](Value::dropped_nanos).
pub(super) type Rank = (Value, u16);

fn is_number(rank: &Rank) -> bool {
    matches!(rank.0, Value::Number(_))
}

impl Choice {
    pub(super) fn rank(self, by: &Value) -> Rank {
        if self.is_typed { (by.ordinal(), by.dropped_nanos()) } else { (by.clone(), 0) }
    }

    /// The better one is greater.
    fn order<T: Ord>(self, a: T, b: T) -> Ordering {
        if self.is_min { b.cmp(&a) } else { a.cmp(&b) }
    }
}

/// The value with the best rank. As in `min` and `max`, a number beats any other rank.
#[derive(Clone, Serialize, Deserialize)]
pub struct Chosen {
    pub rank: Rank,
    pub value: Value,
    /// How many ranks were not numbers.
    pub others: u64,
}

impl Chosen {
    #[inline]
    pub fn offer(
        &mut self,
        choice: Choice,
        rank: Rank,
        others: u64,
        value: impl FnOnce() -> Value,
    ) {
        self.others += others;
        let by_type = is_number(&rank).cmp(&is_number(&self.rank));
        match by_type.then_with(|| choice.order(&rank, &self.rank)) {
            Ordering::Less => {}
            Ordering::Greater => (self.rank, self.value) = (rank, value()),
            // The values break a tie, so the order in which rows arrive does not.
            Ordering::Equal => {
                let (new, old) = (value(), &self.value);
                if choice.order((new.ordinal(), &new), (old.ordinal(), old)).is_gt() {
                    self.value = new;
                }
            }
        }
    }

    pub fn left_out(&self) -> u64 {
        if is_number(&self.rank) { self.others } else { 0 }
    }

    #[inline]
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>() + self.rank.0.heap_bytes() + self.value.heap_bytes()
    }
}

/// The row with the least sort key.
#[derive(Clone, Serialize, Deserialize)]
pub struct FirstRow {
    pub key: Box<[u8]>,
    /// The encoded outputs.
    pub row: Box<[u8]>,
    /// The first part of the key that can differ within the group, unless that is null. It rules out most rows before they are encoded.
    #[serde(skip)]
    pub lead: Option<Value>,
}

impl FirstRow {
    pub fn size_bytes(&self) -> usize {
        size_of::<Self>()
            + self.key.len()
            + self.row.len()
            + self.lead.as_ref().map_or(0, Value::heap_bytes)
    }
}
