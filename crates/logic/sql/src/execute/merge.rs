//! Merges sorted runs of rows that are in a temporary file.

use super::spool::{Reader, Spool, push_sized, split_sized};
use crate::error::Result;
use isotherm_plan::Partial;
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

/// Moves the sorted rows of a partial to a new list.
pub(super) fn write_run(runs: &mut Spool, partial: &mut Partial) -> Result<()> {
    let list = runs.lists();
    for [key, row] in partial.take_sorted() {
        runs.push(list, |out| {
            push_sized(out, |out| out.extend(key));
            out.extend(row);
        })?;
    }
    runs.flush()
}

/// The reader of a sorted run, at its next row, and the number of that run.
struct Head(Reader, usize);

impl Head {
    fn key(&self) -> &[u8] {
        split_sized(self.0.record()).0
    }
}

/// Reversed, because the heap returns its greatest element.
impl Ord for Head {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.key(), other.1).cmp(&(self.key(), self.1))
    }
}

impl PartialOrd for Head {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Head {}

pub(super) struct Merge {
    runs: Spool,
    heads: BinaryHeap<Head>,
    /// How many more rows may be returned.
    limit: u64,
    last_key: Vec<u8>,
}

impl Merge {
    pub fn new(runs: Spool, limit: u64) -> Result<Self> {
        let mut heads = BinaryHeap::new();
        for run in 0..runs.lists() {
            let mut reader = Reader::new(run..run + 1);
            if reader.advance(&runs)? {
                heads.push(Head(reader, run));
            }
        }
        Ok(Self { runs, heads, limit, last_key: Vec::new() })
    }

    pub fn has_rows(&self) -> bool {
        self.limit > 0 && !self.heads.is_empty()
    }

    /// The next row. Of several rows with one key it returns only the first, as a [`Ranking`](isotherm_plan::sink::Ranking)
    /// demands.
    pub fn next_row(&mut self) -> Result<Option<Box<[u8]>>> {
        let Some(first) = self.heads.peek().filter(|_| self.limit > 0) else { return Ok(None) };
        let (key, row) = split_sized(first.0.record());
        let row = row.into();
        key.clone_into(&mut self.last_key);
        while let Some(mut head) = self.heads.peek_mut().filter(|head| head.key() == self.last_key)
        {
            if !head.0.advance(&self.runs)? {
                PeekMut::pop(head);
            }
        }
        self.limit -= 1;
        Ok(Some(row))
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        self.runs.size_bytes() + self.heads.iter().map(|head| head.0.size_bytes()).sum::<usize>()
    }
}
