//! Evaluates write operations against the rows of a range.

use crate::command::{OpResult, WriteOp};
use crate::ops::{Op, Row};
use isotherm_storage::{self as storage, Overlay, StorageError};
use isotherm_types::Timestamp;
use isotherm_values::Change;

/// Keys that are read together.
pub(super) const KEYS_PER_READ: usize = 16;

/// A stored row as operations see it.
#[inline]
pub(super) fn met(storage::Row { value, kind, ts, expires_at, .. }: storage::Row) -> Row {
    Row { value, kind, ts, expires_at }
}

/// Applies `op` as operation number `index` of the entry at `ts`. An expired row is deleted, so no write below `ts` may
/// follow. A tombstone counts as absence, because replicas drop tombstones at different times.
#[inline]
pub(super) fn evaluate(
    op: Op,
    overlay: &mut Overlay,
    ts: Timestamp,
    index: u32,
) -> Result<OpResult, StorageError> {
    let row = if op.reads_row() { overlay.get_at_write(op.key(), ts)?.map(met) } else { None };
    let (key, (change, result)) = op.evaluate(row, ts);
    match change {
        Change::None => {}
        Change::Set(new) => {
            overlay.set_typed(&key, new.value, new.kind, new.expires_at, ts, index)?
        }
        Change::Delete => overlay.set(&key, None, ts, index)?,
    }
    Ok(result)
}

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
        results.push(evaluate(op.write, overlay, ts, index)?);
    }
    Ok(results)
}
