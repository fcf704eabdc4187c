//! The hash table of a join.

use super::classes::{Classes, NO_CLASS};
use crate::expr::Dictionary;
use foldhash::HashMap;
use std::ops::Range;

/// The rows of a table in *buckets*, each of which has one class of every key.
#[derive(Debug)]
pub struct Index {
    pub(super) keys: Vec<Classes>,
    /// For each key after the first, the bucket that its class leaves of a bucket of the earlier keys.
    narrower: Vec<HashMap<u64, u32>>,
    /// Where each bucket begins in `members`, and where the last one ends.
    starts: Vec<u32>,
    /// Empty without keys, when the only bucket has all rows in their order.
    members: Vec<u32>,
    fan_out: usize,
}

fn pair(bucket: u32, class: u32) -> u64 {
    u64::from(bucket) << 32 | u64::from(class)
}

impl Index {
    /// The index of a table with so many `rows` by these columns.
    pub fn of<'c>(columns: impl Iterator<Item = &'c Dictionary>, rows: usize) -> Self {
        let (mut keys, mut narrower, mut buckets) = (Vec::new(), Vec::new(), Vec::new());
        for column in columns {
            let own = Classes::of(column);
            let classes = column.codes().iter().map(|code| own.of_entries[*code as usize]);
            if keys.is_empty() {
                buckets.extend(classes);
            } else {
                let mut pairs = HashMap::default();
                for (bucket, class) in buckets.iter_mut().zip(classes) {
                    let next = pairs.len() as u32;
                    *bucket = match (*bucket, class) {
                        (NO_CLASS, _) | (_, NO_CLASS) => NO_CLASS,
                        _ => *pairs.entry(pair(*bucket, class)).or_insert(next),
                    };
                }
                narrower.push(pairs);
            }
            keys.push(own);
        }
        let count = narrower.last().map(HashMap::len).or(keys.first().map(Classes::count));
        let mut starts = count.map_or(vec![0, rows as u32], |count| vec![0; count + 1]);
        let mut members = Vec::from_iter(0..buckets.len() as u32);
        members.retain(|row| buckets[*row as usize] != NO_CLASS);
        members.sort_by_key(|row| buckets[*row as usize]);
        members.iter().for_each(|row| starts[buckets[*row as usize] as usize + 1] += 1);
        let fan_out = starts.iter().copied().fold(1, u32::max) as usize;
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        Self { keys, narrower, starts, members, fan_out }
    }

    /// Upper bound of the memory of such an index, in bytes.
    pub fn size_bytes<'c>(columns: impl Iterator<Item = &'c Dictionary>, rows: usize) -> usize {
        columns.map(|column| column.size_bytes() + 160 * column.entries().len() + 32 * rows).sum()
    }

    /// Most rows that one row is tried with, and at least 1.
    pub fn fan_out(&self) -> usize {
        self.fan_out
    }

    /// Leaves of each bucket what has the class of the next `key`.
    pub(super) fn narrow(&self, key: usize, buckets: &mut Vec<u32>, classes: Vec<u32>) {
        let Some(pairs) = key.checked_sub(1).map(|at| &self.narrower[at]) else {
            return *buckets = classes;
        };
        for (bucket, class) in buckets.iter_mut().zip(classes) {
            *bucket = *pairs.get(&pair(*bucket, class)).unwrap_or(&NO_CLASS);
        }
    }

    /// The places of the rows of a bucket.
    #[inline]
    pub(super) fn places(&self, bucket: u32) -> Range<u32> {
        match self.starts.get(bucket as usize..) {
            Some([start, end, ..]) => *start..*end,
            _ => 0..0,
        }
    }

    #[inline]
    pub(super) fn row(&self, place: u32) -> u32 {
        *self.members.get(place as usize).unwrap_or(&place)
    }
}
