//! The hash table of a join.

use super::classes::{Classes, NO_CLASS};
use crate::expr::{Dictionary, NO_ROW};
use foldhash::HashMap;
use std::ops::Range;

/// The rows of a table in *buckets*, each of which has one class of every key.
#[derive(Debug)]
pub struct Index {
    pub(super) keys: Vec<Classes>,
    /// For each key after the first, the bucket that its class leaves of a bucket of the earlier keys.
    narrower: Vec<Pairs>,
    /// Where each bucket begins in `members`, and where the last one ends.
    starts: Vec<u32>,
    /// Empty without keys, when the only bucket has all rows in their order.
    members: Vec<u32>,
    /// The last row of each bucket, which is usually its only one.
    lasts: Vec<u32>,
    fan_out: usize,
}

/// A bucket for each pair of a bucket and a class.
#[derive(Debug)]
enum Pairs {
    /// For each earlier bucket, one for each class. Most tables of rates have nearly all combinations.
    Dense(Vec<u32>),
    Sparse(HashMap<u64, u32>),
}

impl Pairs {
    fn of(pairs: HashMap<u64, u32>, buckets: usize, classes: usize) -> Self {
        // The array is then no larger than the hash table.
        if buckets * classes > 4 * pairs.len() {
            return Self::Sparse(pairs);
        }
        let all = (0..buckets as u32)
            .flat_map(|bucket| (0..classes as u32).map(move |class| pair(bucket, class)));
        Self::Dense(all.map(|pair| *pairs.get(&pair).unwrap_or(&NO_CLASS)).collect())
    }
}

fn pair(bucket: u32, class: u32) -> u64 {
    u64::from(bucket) << 32 | u64::from(class)
}

impl Index {
    /// Indexes a table with this number of `rows` by these columns.
    pub fn of<'c>(columns: impl Iterator<Item = &'c Dictionary>, rows: usize) -> Self {
        let (mut keys, mut narrower, mut buckets) = (Vec::new(), Vec::new(), Vec::new());
        let mut count = 1;
        for column in columns {
            let own = Classes::of(column);
            let classes = column.codes().iter().map(|code| own.of_entries[*code as usize]);
            if keys.is_empty() {
                buckets.extend(classes);
                count = own.count();
            } else {
                let mut pairs = HashMap::default();
                for (bucket, class) in buckets.iter_mut().zip(classes) {
                    let next = pairs.len() as u32;
                    *bucket = match (*bucket, class) {
                        (NO_CLASS, _) | (_, NO_CLASS) => NO_CLASS,
                        _ => *pairs.entry(pair(*bucket, class)).or_insert(next),
                    };
                }
                let earlier = std::mem::replace(&mut count, pairs.len());
                narrower.push(Pairs::of(pairs, earlier, own.count()));
            }
            keys.push(own);
        }
        let mut starts = if keys.is_empty() { vec![0, rows as u32] } else { vec![0; count + 1] };
        let mut members = Vec::from_iter(0..buckets.len() as u32);
        members.retain(|row| buckets[*row as usize] != NO_CLASS);
        members.sort_by_key(|row| buckets[*row as usize]);
        members.iter().for_each(|row| starts[buckets[*row as usize] as usize + 1] += 1);
        let fan_out = starts.iter().copied().fold(1, u32::max) as usize;
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        let this = Self { keys, narrower, starts, members, lasts: Vec::new(), fan_out };
        let last = |bucket| this.places(bucket).next_back().map_or(NO_ROW, |place| this.row(place));
        Self { lasts: (0..count as u32).map(last).collect(), ..this }
    }

    /// Upper bound of the memory of such an index, in bytes.
    pub fn size_bytes<'c>(columns: impl Iterator<Item = &'c Dictionary>, rows: usize) -> usize {
        columns.map(|column| column.size_bytes() + 160 * column.entries().len() + 36 * rows).sum()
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
        let (each, width) = (buckets.iter_mut().zip(classes), self.keys[key].count());
        match pairs {
            // With `NO_CLASS` on either side, the position is beyond the end.
            Pairs::Dense(all) => each.for_each(|(bucket, class)| {
                let at = (*bucket as usize).wrapping_mul(width).wrapping_add(class as usize);
                *bucket = *all.get(at).unwrap_or(&NO_CLASS);
            }),
            Pairs::Sparse(all) => each.for_each(|(bucket, class)| {
                *bucket = *all.get(&pair(*bucket, class)).unwrap_or(&NO_CLASS);
            }),
        }
    }

    /// Replaces each bucket by its last row, or by [`NO_ROW`].
    pub(super) fn last_rows(&self, mut buckets: Vec<u32>) -> Vec<u32> {
        let lasts = &self.lasts[..];
        buckets.iter_mut().for_each(|own| *own = *lasts.get(*own as usize).unwrap_or(&NO_ROW));
        buckets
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
