//! Tests guards, such as the quota of an add, and decides whether operations may join the queue of intents on their key.
//!
//! Invariant: every guard in a queue holds, whichever undecided intents commit and in whichever order, provided that
//! each commits below its timestamp `before`. Nothing here writes or deletes, not even an expired row, because a queued
//! intent may still execute at a timestamp below the row's deadline.

use super::access::{OpCounts, amount};
use super::queue::Queue;
use crate::ops::{Op, Row, counter_value};
use crate::txn::{GuardFailure, TxnOp};
use bytes::Bytes;
use isotherm_types::limits::SEEN_BYTES_MAX;
use isotherm_types::{Expiry, Timestamp, ValueKind};
use isotherm_values::Tally;

/// The value of the key of a failed guard, or `None` if it was absent.
pub(crate) type Seen = Option<Bytes>;

/// The decision about the operations of one request on one key.
pub(crate) enum GuardOutcome {
    /// Their guards hold. If a timestamp is given, they hold only for a commit below it.
    Hold(Option<Timestamp>),
    /// This guard fails, whatever becomes of the queue.
    Failed(GuardFailure, Option<Seen>),
    /// The operations conflict with intents in the queue.
    Blocked,
}

/// Decides whether `ops`, which have one key, may join its `queue` at `ts`.
/// `row` is the newest version, expired or not. `incr_ignores_bounds` is a fault switch.
pub(crate) fn check_guards(
    queue: Option<&Queue>,
    row: Option<Row>,
    ops: &[TxnOp],
    ts: Timestamp,
    incr_ignores_bounds: bool,
) -> GuardOutcome {
    let access = OpCounts::of(ops.iter().map(|op| &op.op));
    let expired_at = row.as_ref().and_then(|row| row.expires_at).filter(|at| *at <= ts);
    let row = row.filter(|_| expired_at.is_none());
    let Some(queue) = queue.filter(|queue| queue.access.may_conflict(&access)) else {
        return try_guards(row, ops, ts);
    };
    if !access.only_counts() || !queue.access.only_counts() {
        return GuardOutcome::Blocked;
    }
    if incr_ignores_bounds && !access.has_guards() {
        return GuardOutcome::Hold(None);
    }
    // The escrow test needs one starting value for all guards. If the row has expired, intents from before its deadline
    // start from the old value, and later ones from 0. An operation that sets a deadline would divide the guards behind it
    // in the same way. An existing deadline in the future does no harm, because every guard commits below it.
    let has_deadline = row.as_ref().is_some_and(|row| row.expires_at.is_some());
    let sets_deadline = !has_deadline && access.expiring + queue.access.expiring > 0;
    if sets_deadline || expired_at.is_some_and(|at| queue.starts_before(at)) {
        return GuardOutcome::Blocked;
    }
    if access.tallies + queue.access.tallies > 0 {
        return escrow_of_tallies(queue, row.as_ref(), ops);
    }
    escrow(queue, row.as_ref(), ops, &access)
}

/// Admits `ops` if they and the queue are tallies that hold in any order. Otherwise they wait for an exact test.
fn escrow_of_tallies(queue: &Queue, row: Option<&Row>, ops: &[TxnOp]) -> GuardOutcome {
    /// The test visits every intent.
    const INTENTS_MAX: usize = 256;
    if queue.count() >= INTENTS_MAX {
        return GuardOutcome::Blocked;
    }
    let all = queue.intents().flat_map(|intent| &intent.ops).chain(ops);
    match all.map(|op| op.op.as_tally()).collect::<Option<Vec<_>>>() {
        Some(all) if Tally::hold_in_any_order(&all, row) => {
            GuardOutcome::Hold(row.and_then(|row| row.expires_at))
        }
        _ => GuardOutcome::Blocked,
    }
}

/// Tests the guards among `ops` against a row that no other request changes before them.
fn try_guards(mut row: Option<Row>, ops: &[TxnOp], ts: Timestamp) -> GuardOutcome {
    let Some(last) = ops.iter().rposition(|op| op.op.is_guard()) else {
        return GuardOutcome::Hold(None);
    };
    let mut before = row.as_ref().and_then(|row| row.expires_at);
    for (at, TxnOp { number, op }) in ops.iter().enumerate() {
        if let Some(reason) = op.guard_failure(row.as_ref()) {
            let is_stored = ops[..at].iter().all(|earlier| earlier.op.is_read_only());
            let can_be_sent =
                |row: &Row| row.kind == ValueKind::String && row.value.len() <= SEEN_BYTES_MAX;
            let seen = (is_stored && row.as_ref().is_none_or(can_be_sent))
                .then(|| row.map(|row| row.value));
            return GuardOutcome::Failed(GuardFailure { number: *number, reason }, seen);
        }
        if at == last {
            break;
        }
        // A commit at or after an absolute deadline would delete the row that the next guard sees, so it must come earlier.
        if let Some(expiry @ Expiry::At(_)) = op.expiry()
            && expiry.deadline(ts) > ts
        {
            before = before.into_iter().chain([expiry.deadline(ts)]).min();
        }
        op.apply_to_copy(&mut row, ts);
    }
    GuardOutcome::Hold(before)
}

/// Admits `ops` if the lowest and the highest value that the counter can reach respect the bounds of every add.
fn escrow(queue: &Queue, row: Option<&Row>, ops: &[TxnOp], access: &OpCounts) -> GuardOutcome {
    let Some(value) = counter_value(row).map(i128::from) else { return GuardOutcome::Blocked };
    let (mut low, mut high) = (value + queue.access.down, value + queue.access.up);
    let (Ok(lowest), Ok(highest)) =
        (i64::try_from(low + access.down), i64::try_from(high + access.up))
    else {
        return GuardOutcome::Blocked;
    };
    let (mut min, mut max) = queue.bounds();
    for TxnOp { number, op } in ops {
        // The increment of a Redis command can be refused, and then adds nothing.
        let (most, least) = (amount(op), if matches!(op, Op::Value(_)) { 0 } else { amount(op) });
        (low, high) = (low + most.min(least), high + most.max(least));
        let Op::Add(add) = op else { continue };
        if let Some(reason) = add.broken_bound(low, high) {
            return GuardOutcome::Failed(GuardFailure { number: *number, reason }, None);
        }
        min = min.max(add.min.unwrap_or(i64::MIN));
        max = max.min(add.max.unwrap_or(i64::MAX));
    }
    if lowest < min || highest > max {
        return GuardOutcome::Blocked;
    }
    GuardOutcome::Hold(row.and_then(|row| row.expires_at).filter(|_| access.has_guards()))
}
