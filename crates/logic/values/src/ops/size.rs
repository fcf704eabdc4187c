//! The limits that apply to a transaction, on which clients and nodes must agree.

use super::Op;
use isotherm_types::{Mark, TransactionSize};

/// Checks the size of a transaction with these `ops`, which have `bytes` together. The error names the limit that is exceeded.
pub fn check_size<'a>(
    ops: impl ExactSizeIterator<Item = &'a Op> + Clone,
    bytes: usize,
    mark: Mark,
    wants_results: bool,
) -> Result<(), String> {
    let (keys, mut ops) = (ops.clone().map(Op::key), ops);
    if matches!(mark, Mark::Lowered(_))
        && !wants_results
        && ops.clone().all(Op::is_allowed_in_table_write)
    {
        return TransactionSize::check_table_write(keys, bytes);
    }
    TransactionSize::new(keys, bytes).check(ops.all(Op::is_allowed_in_bulk))
}
