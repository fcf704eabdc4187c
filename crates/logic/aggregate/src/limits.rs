//! Limits of decoded partial results.

/// Largest count in a decoded partial: more than a cluster stores, and far from an overflow in a merge.
pub(crate) const ROWS_MAX: u64 = 1 << 48;
