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
    let count = ops.len();
    let mut results = Vec::with_capacity(count);
    // Values are moved into their rows: the first clone of one would allocate a reference count.
    let mut ops = ops.into_iter();
    for at in 0..count {
        if count > KEYS_PER_READ && at % KEYS_PER_READ == 0 {
            let next = ops.as_slice().iter().take(KEYS_PER_READ);
            overlay.prefetch(next.map(|op| &op.key()[..]))?;
        }
        let Some(op) = ops.next() else { break };
        let index = first + u32::try_from(at).expect("a request has few operations");
        results.push(op.write.evaluate(&mut *overlay, ts, index)?);
    }
    Ok(results)
}
