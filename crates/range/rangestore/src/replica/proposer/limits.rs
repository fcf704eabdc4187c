//! Limits that are checked before an entry is proposed.

use crate::context::RangeError;
use isotherm_codec::Record;
use isotherm_rangestate::command::{Envelope, WriteRequest};
use isotherm_rangestate::ops::{Op, Weight};
use isotherm_rangestate::state::ORIGINS_MAX;
use isotherm_rangestate::txn::{TxnOp, TxnStep};

/// Weight of an operation that may meet a value of any size. All values that an entry meets are in memory together
/// while it is applied: 64 of 1 MiB take as much as 512 small ones.
const UNKNOWN_VALUE_WEIGHT: usize = 8;

/// Number of transaction records whose deletion weighs as much as one small write.
const RECORDS_PER_WEIGHT: usize = 8;

/// What `request` takes of the operations that an entry may have.
pub fn weight(request: &WriteRequest, has_small_values: bool) -> usize {
    let light = if has_small_values { 1 } else { UNKNOWN_VALUE_WEIGHT };
    let of = |op: &Op| match op.weight() {
        Weight::Light => light,
        Weight::Heavy => UNKNOWN_VALUE_WEIGHT,
    };
    let Some(step) = request.as_step() else {
        return request.ops.iter().map(|op| of(&op.write)).sum();
    };
    let weight: usize = match step {
        // The limit on intents covers the values that a Resolve replaces.
        TxnStep::Resolve { keys, results, .. } => keys.len().max(results.len() * light),
        TxnStep::Sweep { keys } | TxnStep::Remove { keys, .. } => keys.len() * light,
        TxnStep::Forget { records } => records.len() / RECORDS_PER_WEIGHT,
        _ => {
            // A check returns nothing, and meets the same value as an operation on its key right after it.
            let precedes = |pair: &&[TxnOp]| {
                matches!(pair[0].op, Op::Check(_))
                    && pair[0].op.key() == pair[1].op.key()
                    && !matches!(pair[1].op, Op::Check(_))
            };
            let free = step.ops().windows(2).filter(precedes).count() * light;
            step.ops().iter().map(|op| of(&op.op)).sum::<usize>() - free
        }
    };
    weight.max(1)
}

/// Largest encoded size of a record, in bytes (`sizes.rs`).
const fn bytes_max<T: Record<Of>, Of>() -> usize {
    T::BYTES_MAX
}

/// Refuses an entry that is too large to be stored and sent by all replicas. Called before it is proposed.
pub fn check_entry(bytes: usize) -> Result<(), RangeError> {
    let max = bytes_max::<Envelope, _>();
    if bytes <= max {
        return Ok(());
    }
    Err(RangeError::Invalid(format!("an entry of {bytes} bytes is too large: the limit is {max}")))
}

/// Refuses a split or a merge after which a range would consult the results of too many others.
pub fn check_origins(count: usize) -> Result<(), RangeError> {
    if count <= ORIGINS_MAX {
        return Ok(());
    }
    Err(RangeError::Condition(format!(
        "the range was split and merged {count} times within the time for which results are kept, \
         the limit is {ORIGINS_MAX}: try again in a minute"
    )))
}
