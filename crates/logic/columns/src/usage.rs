//! When queries have last read each column of a chunk.

use isotherm_plan::batch::Field;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

const NEVER: u64 = u64::MAX;

/// For each column, the tick of its last read.
#[derive(Default)]
pub(crate) struct ColumnUsage(Box<[AtomicU64]>);

impl ColumnUsage {
    /// The usage of a chunk with the `new` fields, which succeeds this one with the `old` fields.
    pub fn carried(&self, old: &[Field], new: &[Field]) -> Self {
        let read_at = |field| self.read_at(old.iter().position(|own| own == field)?);
        Self(new.iter().map(|field| read_at(field).unwrap_or(NEVER).into()).collect())
    }

    pub fn note(&self, columns: impl Iterator<Item = usize>, now: u64) {
        columns.for_each(|column| self.0[column].store(now, Relaxed));
    }

    /// The tick of the last read of a column; `None` if no query has read it.
    pub fn read_at(&self, column: usize) -> Option<u64> {
        Some(self.0[column].load(Relaxed)).filter(|tick| *tick != NEVER)
    }

    pub fn is_read_since(&self, column: usize, tick: u64) -> bool {
        self.read_at(column) >= Some(tick)
    }

    pub fn are_all_read_since(&self, tick: u64) -> bool {
        (0..self.0.len()).all(|column| self.is_read_since(column, tick))
    }

    pub fn heap_bytes(&self) -> usize {
        size_of_val(&*self.0)
    }
}

impl Clone for ColumnUsage {
    fn clone(&self) -> Self {
        Self(self.0.iter().map(|tick| tick.load(Relaxed).into()).collect())
    }
}
