//! Limits on what one write request may return, replace and compute.
//!
//! A request is small (`isotherm_types::limits`), but the values that it meets need not be: a failed
//! compare-and-set returns the whole current value, and a replaced value moves to the history in the same
//! write batch. So both are limited before anything is evaluated, from the sizes of the values that the
//! request touches. The outcome depends only on the state of the range and on the request, so every replica
//! refuses the same requests. In force since [`ClusterVersion::BOUNDED_WRITES`].

use super::evaluate::met;
use crate::command::{OpResult, TooLarge, WriteOutcome};
use crate::ops::{Op, Row};
use foldhash::{HashMap, HashMapExt};
use isotherm_storage::{Overlay, StorageError};
use isotherm_types::limits::VALUE_BYTES_MAX;
use isotherm_types::{ClusterVersion, Timestamp};
use isotherm_values::{Stored, scan_work};

/// Maximum of the current values, in bytes, that the failed conditions of one request can return together. A
/// request with a single condition is not limited.
pub const RESPONSE_BYTES_MAX: u64 = crate::locks::RESPONSE_BYTES_MAX as u64;
/// Maximum of the values, in bytes, that one request replaces, and so moves to the history.
pub const REPLACED_BYTES_MAX: u64 = 32 << 20;
/// Maximum of the values, in bytes, that one request builds from older ones. Indexes need all of them at once.
const REWRITTEN_BYTES_MAX: u64 = 64 << 20;
/// The limit on those bytes if every row had its largest size, because queued operations can meet other rows than the current ones. A whole
/// transaction on hashes fits.
const WORST_REWRITTEN_BYTES_MAX: u64 = 256 << 20;
/// Most work of one request since [`ClusterVersion::CONTAINMENT`], in the units of `ValueOp::work`. A whole transaction
/// on ordinary floats fits, and so does one scan of all values that a request may replace.
const WORK_MAX: usize = 1 << 19;
/// Most operations that cannot exceed a limit if they return no value, build none, and meet values of the usual maximum.
const HARMLESS_OPS_MAX: usize = 8;
const _: () = assert!(
    (HARMLESS_OPS_MAX * VALUE_BYTES_MAX) as u64 <= REPLACED_BYTES_MAX
        && HARMLESS_OPS_MAX * scan_work(VALUE_BYTES_MAX) <= WORK_MAX
);
/// Keys that are read together while the sizes of their values are added up. The engine holds all their values at once.
const KEYS_PER_READ: usize = 8;
/// Values up to this size are recorded as the result of a failed condition.
const DEDUP_VALUE_BYTES_MAX: usize = 32;
/// Maximum of the recorded result of one operation, in bytes: its kind, whether it was applied, and a small
/// value.
pub const DEDUP_OP_BYTES: usize = 4 + DEDUP_VALUE_BYTES_MAX;
/// Operations of one request that weigh as much as one deduplication record.
const OPS_PER_WEIGHT: usize = 8;
/// Operations of that weight if they are recorded one by one. Each takes as much memory as a write of one operation, but comes in
/// requests with thousands of them.
const NUMBERED_PER_WEIGHT: usize = 4;

/// Checks the limits for the operations of one request at `ts`. Leaves the values that it touches in `overlay`: of a
/// refused request at most [`REPLACED_BYTES_MAX`] and the values of [`KEYS_PER_READ`] keys.
pub fn check(
    request: &[impl AsRef<Op>],
    overlay: &mut Overlay,
    ts: Timestamp,
    version: ClusterVersion,
) -> Result<Result<(), TooLarge>, StorageError> {
    let [_, _, ..] = request[..] else { return Ok(Ok(())) };
    if is_harmless(request, overlay)? {
        return Ok(Ok(()));
    }
    let work_max = if version >= ClusterVersion::CONTAINMENT { WORK_MAX } else { usize::MAX };
    let has_value_ops = request.iter().any(|op| matches!(op.as_ref(), Op::Value(_)));
    // Per key the largest value that a condition on it can meet: the current one, or one that this request
    // writes.
    let mut largest: HashMap<&[u8], u64> = HashMap::with_capacity(request.len());
    let (mut replaced, mut returned, mut work) = (0, 0, 0);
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
            if bounds.may_return_value && !has_value_ops {
                returned += largest_value;
            }
            work += plain_work(op, largest_value as usize);
            largest.insert(key, largest_value.max(bounds.written_bytes as u64));
            if returned > RESPONSE_BYTES_MAX {
                return Ok(Err(TooLarge::Response { limit: RESPONSE_BYTES_MAX }));
            }
            if replaced > REPLACED_BYTES_MAX {
                return Ok(Err(TooLarge::Replaced { limit: REPLACED_BYTES_MAX }));
            }
        }
    }
    if has_value_ops {
        return check_value_ops(request, overlay, ts, work_max);
    }
    Ok(if work > work_max { Err(TooLarge::Work) } else { Ok(()) })
}

/// Whether `request` is too small to exceed a limit. That is quicker to see than its sums.
fn is_harmless(request: &[impl AsRef<Op>], overlay: &mut Overlay) -> Result<bool, StorageError> {
    if request.len() > HARMLESS_OPS_MAX {
        return Ok(false);
    }
    for op in request.iter().map(AsRef::as_ref) {
        let bounds = op.bounds();
        // A tally is the only one of them whose result is small whatever it meets.
        if (matches!(op, Op::Value(_)) && op.as_tally().is_none())
            || bounds.may_return_value
            || bounds.written_bytes.max(overlay.value_bytes(op.key())? as usize) > VALUE_BYTES_MAX
        {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The work of an operation other than [`Op::Value`] on a value whose size is `bytes`.
fn plain_work(op: &Op, bytes: usize) -> usize {
    if op.bounds().scans_value { scan_work(bytes) } else { 0 }
}

fn work_on(op: &Op, row: Option<&Row>) -> usize {
    let Op::Value(value) = op else { return plain_work(op, row.map_or(0, |row| row.value.len())) };
    value.op.work(row.cloned().map(Stored::from).as_ref())
}

/// Checks what a request with an [`Op::Value`] returns, rewrites and computes. Estimates would refuse long pipelines on
/// small rows, so a request that could exceed a limit is evaluated on copies of its rows.
fn check_value_ops(
    request: &[impl AsRef<Op>],
    overlay: &mut Overlay,
    ts: Timestamp,
    work_max: usize,
) -> Result<Result<(), TooLarge>, StorageError> {
    let (mut returned, mut rewritten, mut work) = (0_u64, 0_u64, 0);
    for op in request {
        let op: &Op = op.as_ref();
        returned += u64::from(op.may_return_value()) * VALUE_BYTES_MAX as u64;
        rewritten += op.rewritten_bytes_max() as u64;
        work += match op {
            Op::Value(value) => value.op.work_max(),
            _ => plain_work(op, VALUE_BYTES_MAX),
        };
    }
    if rewritten > WORST_REWRITTEN_BYTES_MAX {
        return Ok(Err(TooLarge::Rewritten { limit: WORST_REWRITTEN_BYTES_MAX }));
    }
    if returned <= RESPONSE_BYTES_MAX && rewritten <= REWRITTEN_BYTES_MAX && work <= work_max {
        return Ok(Ok(()));
    }
    (returned, rewritten, work) = (0, 0, 0);
    let mut copies: HashMap<&[u8], Option<Row>> = HashMap::new();
    for op in request {
        let op: &Op = op.as_ref();
        let key = &op.key()[..];
        let mut copy = match copies.remove(key) {
            Some(copy) => copy,
            None => {
                overlay.get(key)?.map(met).filter(|row| row.expires_at.is_none_or(|at| ts < at))
            }
        };
        work += work_on(op, copy.as_ref());
        if work > work_max {
            return Ok(Err(TooLarge::Work));
        }
        returned += op.apply_to_copy(&mut copy, ts).value_bytes() as u64;
        if let Some(row) = &mut copy {
            // The removal of a version must see the real timestamp.
            row.ts = row.ts.min(ts);
            rewritten += row.value.len().min(op.rewritten_bytes_max()) as u64;
        }
        copies.insert(key, copy);
        if returned > RESPONSE_BYTES_MAX {
            return Ok(Err(TooLarge::Response { limit: RESPONSE_BYTES_MAX }));
        }
        if rewritten > REWRITTEN_BYTES_MAX {
            return Ok(Err(TooLarge::Rewritten { limit: REWRITTEN_BYTES_MAX }));
        }
    }
    Ok(Ok(()))
}

/// The part of a result that is recorded. At most 64 bytes per operation: the current value that a failed
/// condition returned is included only if it is small. A retry whose value is not recorded learns only that
/// the condition failed. The same limit holds for the values of other results.
pub fn dedup_outcome(mut outcome: WriteOutcome) -> WriteOutcome {
    for result in outcome.results.iter_mut().filter(|result| !fits_dedup_record(result)) {
        *result = dedup_result(result).clone();
    }
    outcome
}

/// The part of one result that is recorded, as in [`dedup_outcome`].
pub fn dedup_result(result: &OpResult) -> &OpResult {
    match result {
        _ if fits_dedup_record(result) => result,
        OpResult::Cas { .. } => &OpResult::CasLost,
        _ => &OpResult::Forgotten,
    }
}

/// Whether [`dedup_outcome`] keeps the value of `result`.
pub fn fits_dedup_record(result: &OpResult) -> bool {
    let deadline_bytes = match result {
        OpResult::Cas { applied: true, .. } => return true,
        OpResult::Got { expires_at: Some(_), .. } => isotherm_codec::uint_bytes(u64::MAX),
        _ => 0,
    };
    result.value_bytes() + deadline_bytes <= DEDUP_VALUE_BYTES_MAX
}

/// Weight of `ops` operations that are recorded one by one, in units of the deduplication record of a small write.
pub fn weight_numbered(ops: usize) -> u32 {
    u32::try_from(ops.div_ceil(NUMBERED_PER_WEIGHT)).unwrap_or(u32::MAX)
}

/// Weight of the deduplication record of a write with `ops` operations, in units of a small one.
pub fn weight(ops: usize) -> u32 {
    u32::try_from(1 + ops / OPS_PER_WEIGHT).unwrap_or(u32::MAX)
}
