//! Limits on what one write request may return and replace.
//!
//! A request is small (`isotherm_types::limits`), but the values that it meets need not be: a failed
//! compare-and-set returns the whole current value, and a replaced value moves to the history in the same
//! write batch. So both are limited before anything is evaluated, from the sizes of the values that the
//! request touches. The outcome depends only on the state of the range and on the request, so every replica
//! refuses the same requests. In force since [`ClusterVersion::BOUNDED_WRITES`].
//!
//! [`ClusterVersion::BOUNDED_WRITES`]: isotherm_types::ClusterVersion::BOUNDED_WRITES

use crate::command::{OpResult, TooLarge, WriteOutcome};
use crate::ops::Op;
use bytes::Bytes;
use isotherm_storage::{Overlay, StorageError};
use std::collections::HashMap;

/// Maximum of the current values, in bytes, that the failed conditions of one request can return together. A
/// request with a single condition is not limited.
pub const RESPONSE_BYTES_MAX: u64 = crate::locks::RESPONSE_BYTES_MAX as u64;
/// Maximum of the values, in bytes, that one request replaces, and so moves to the history.
pub const REPLACED_BYTES_MAX: u64 = 32 << 20;
/// Keys that are read together while the sizes of their values are added up.
const KEYS_PER_READ: usize = 16;
/// Values up to this size are remembered as the result of a failed condition.
const REMEMBERED_VALUE_BYTES_MAX: usize = 32;
/// Maximum of the remembered result of one operation, in bytes: its kind, whether it was applied, and a small
/// value.
pub const REMEMBERED_OP_BYTES: usize = 4 + REMEMBERED_VALUE_BYTES_MAX;
/// Operations of one request that weigh as much as one remembered write.
const OPS_PER_WEIGHT: usize = 8;
/// The same for operations that are remembered one by one. Each takes as much memory as a write of one
/// operation, but comes in requests with thousands of them.
const NUMBERED_PER_WEIGHT: usize = 4;

/// Checks the limits for the operations of one request. Leaves the values that it touches in `overlay`: of a
/// refused request at most [`REPLACED_BYTES_MAX`] and the values of [`KEYS_PER_READ`] keys.
pub fn check(
    request: &[impl AsRef<Op>],
    overlay: &mut Overlay,
) -> Result<Result<(), TooLarge>, StorageError> {
    let [_, _, ..] = request[..] else { return Ok(Ok(())) };
    // Per key the largest value that a condition on it can meet: the current one, or one that this request
    // writes.
    let mut largest: HashMap<&[u8], u64> = HashMap::with_capacity(request.len());
    let (mut replaced, mut returned) = (0, 0);
    for ops in request.chunks(KEYS_PER_READ) {
        overlay.prefetch(ops.iter().map(|op| &op.as_ref().key()[..]))?;
        for op in ops {
            let op: &Op = op.as_ref();
            let key = &op.key()[..];
            let largest_value = match largest.get(key) {
                Some(largest_value) => *largest_value,
                None => {
                    let current = overlay.value_bytes(key)?;
                    replaced += current;
                    current
                }
            };
            let bounds = op.bounds();
            if bounds.may_return_value {
                returned += largest_value;
            }
            largest.insert(key, largest_value.max(bounds.written_bytes as u64));
            if returned > RESPONSE_BYTES_MAX {
                return Ok(Err(TooLarge::Response { limit: RESPONSE_BYTES_MAX }));
            }
            if replaced > REPLACED_BYTES_MAX {
                return Ok(Err(TooLarge::Replaced { limit: REPLACED_BYTES_MAX }));
            }
        }
    }
    Ok(Ok(()))
}

/// The part of a result that is remembered. At most 64 bytes per operation: the current value that a failed
/// condition returned is included only if it is small. A retry whose value is not remembered learns only that
/// the condition failed. The same limit holds for the value of a get.
pub fn remembered(mut outcome: WriteOutcome) -> WriteOutcome {
    for result in &mut outcome.results {
        if let OpResult::Got { value: Some(value), expires_at } = result {
            let deadline_bytes = expires_at.map_or(0, |_| isotherm_codec::uint_bytes(u64::MAX));
            if value.len() + deadline_bytes > REMEMBERED_VALUE_BYTES_MAX {
                *result = OpResult::Forgotten;
            } else {
                *value = Bytes::copy_from_slice(value);
            }
        }
        let OpResult::Cas { applied, current: Some(current) } = result else { continue };
        if !*applied && current.len() > REMEMBERED_VALUE_BYTES_MAX {
            *result = OpResult::CasLost;
        } else {
            // Copied, because the value shares memory with the block that it was read from.
            *current = Bytes::copy_from_slice(current);
        }
    }
    outcome
}

/// Weight of `ops` operations that are remembered one by one, in units of a remembered write.
pub fn weight_numbered(ops: usize) -> u32 {
    u32::try_from(ops.div_ceil(NUMBERED_PER_WEIGHT)).unwrap_or(u32::MAX)
}

/// Weight of a remembered write with `ops` operations, in units of a small one.
pub fn weight(ops: usize) -> u32 {
    u32::try_from(1 + ops / OPS_PER_WEIGHT).unwrap_or(u32::MAX)
}
