//! Evaluates write operations against the rows of a range.

use crate::command::{OpResult, WriteOp};
use isotherm_storage::{Overlay, StorageError};
use isotherm_types::Timestamp;

/// Keys that are read together.
pub(super) const KEYS_PER_READ: usize = 16;

/// Evaluates the operations of one request in order. `first` is the index of its first operation in the
/// entry.
pub(super) fn evaluate_all(
    ops: Vec<WriteOp>,
    ts: Timestamp,
    first: u32,
    overlay: &mut Overlay,
) -> Result<Vec<OpResult>, StorageError> {
    let mut results = Vec::with_capacity(ops.len());
    for (at, op) in ops.iter().enumerate() {
        if ops.len() > KEYS_PER_READ && at % KEYS_PER_READ == 0 {
            let next = &ops[at..ops.len().min(at + KEYS_PER_READ)];
            overlay.prefetch(next.iter().map(|op| &op.key()[..]))?;
        }
        let index = first + u32::try_from(at).expect("a request has few operations");
        results.push(op.write.evaluate(overlay, ts, index)?);
    }
    Ok(results)
}
