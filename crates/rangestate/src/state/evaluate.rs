//! Evaluates write operations against the rows of a range.

use crate::command::{OpResult, Refusal, WriteOp};
use bytes::Bytes;
use isotherm_storage::{Overlay, StorageError};
use isotherm_types::Timestamp;
use isotherm_types::request::Write;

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
        results.push(evaluate(op.write.clone(), ts, index, overlay)?);
    }
    Ok(results)
}

/// Evaluates one write. The result does not depend on whether a tombstone still exists: the overlay treats it
/// as absence.
fn evaluate(
    write: Write,
    ts: Timestamp,
    index: u32,
    overlay: &mut Overlay,
) -> Result<OpResult, StorageError> {
    Ok(match write {
        Write::Put { key, value } => {
            overlay.set(&key, Some(value), ts, index)?;
            OpResult::Put
        }
        Write::Delete { key } => {
            let existed = overlay.get(&key)?.is_some();
            if existed {
                overlay.set(&key, None, ts, index)?;
            }
            OpResult::Deleted { existed }
        }
        Write::Cas { key, expected, value } => {
            let current = overlay.get(&key)?.map(|row| row.value);
            if current == expected {
                overlay.set(&key, Some(value), ts, index)?;
                OpResult::Cas { applied: true, current: None }
            } else {
                OpResult::Cas { applied: false, current }
            }
        }
        Write::CasRemove { key, expected } => {
            let current = overlay.get(&key)?.map(|row| row.value);
            if current == expected {
                if current.is_some() {
                    overlay.set(&key, None, ts, index)?;
                }
                OpResult::Cas { applied: true, current: None }
            } else {
                OpResult::Cas { applied: false, current }
            }
        }
        Write::RemoveVersion { key, ts: of } => {
            let existed = overlay.get(&key)?.is_some_and(|row| row.ts == of);
            if existed {
                overlay.set(&key, None, ts, index)?;
            }
            OpResult::Deleted { existed }
        }
        Write::Incr { key, by } => {
            let current = match overlay.get(&key)? {
                None => 0,
                Some(row) => match parse_i64(&row.value) {
                    Some(n) => n,
                    None => return Ok(OpResult::Refused { reason: Refusal::NotANumber }),
                },
            };
            match current.checked_add(by) {
                None => OpResult::Refused { reason: Refusal::Overflow },
                Some(value) => {
                    overlay.set(&key, Some(Bytes::from(value.to_string())), ts, index)?;
                    OpResult::Incr { value }
                }
            }
        }
    })
}

fn parse_i64(bytes: &[u8]) -> Option<i64> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}
