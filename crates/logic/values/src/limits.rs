//! Limits that results depend on, and that therefore never change.

/// What an item of a list counts beside its bytes, so that a limit in bytes also bounds lists of empty items.
pub(crate) const ITEM_BYTES: usize = 8;
/// Longest text of an integer.
pub(crate) const INTEGER_BYTES_MAX: usize = 20;
/// Longest text of a float, as in Redis.
pub(crate) const FLOAT_BYTES_MAX: usize = 5 * 1024 - 1;
