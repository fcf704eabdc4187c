//! Limits of partial results.

use crate::error::{PlanError, Result};
use isotherm_types::limits::SQL_ROW_BYTES_MAX;

/// Largest count in a decoded partial: more than a cluster stores, and far from an overflow in a merge.
pub const COUNT_MAX: u64 = 1 << 48;
/// Largest memory of the groups or the sorted rows of one result, in bytes, unless [more is allowed](crate::Partial::allow).
pub const MEMORY_MAX: usize = 64 << 20;

/// Checks the size of an encoded row, sort key or group key.
pub(super) fn check_row(encoded: &[u8]) -> Result<()> {
    if encoded.len() > SQL_ROW_BYTES_MAX {
        return Err(PlanError::Limit(
            "a row of the result has more than 2 MiB: use fewer columns, or shorten them with substr",
        ));
    }
    Ok(())
}
