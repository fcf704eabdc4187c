//! Estimates of rows that compactions can drop.

use std::ops::{Add, AddAssign};

/// Bytes of rows that can be dropped once the safe point has passed them.
///
/// An estimate to decide whether a compaction is worth its cost: keys and values before compression,
/// including tombstones that were replaced by a later put.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Garbage {
    /// Bytes of older versions in `history`.
    pub history_bytes: u64,
    /// Bytes of tombstones in `live`.
    pub tombstone_bytes: u64,
    /// Bytes of values that remain in the files of `live` under a tombstone or a much smaller value. Such writes are
    /// too small to make RocksDB compact.
    pub hidden_bytes: u64,
}

impl Garbage {
    /// The part that is in `live`.
    pub fn in_live(self) -> Self {
        Self { history_bytes: 0, ..self }
    }

    /// The increase since `before`, at least zero.
    pub fn since(self, before: Self) -> Self {
        Self {
            history_bytes: self.history_bytes.saturating_sub(before.history_bytes),
            tombstone_bytes: self.tombstone_bytes.saturating_sub(before.tombstone_bytes),
            hidden_bytes: self.hidden_bytes.saturating_sub(before.hidden_bytes),
        }
    }
}

impl Add for Garbage {
    type Output = Self;
    fn add(mut self, other: Self) -> Self {
        self += other;
        self
    }
}

impl AddAssign for Garbage {
    fn add_assign(&mut self, other: Self) {
        self.history_bytes += other.history_bytes;
        self.tombstone_bytes += other.tombstone_bytes;
        self.hidden_bytes += other.hidden_bytes;
    }
}
