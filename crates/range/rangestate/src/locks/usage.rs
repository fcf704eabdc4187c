//! What queued operations count against the limits of their range. Apply depends on it, so it never changes.

use crate::ops::Op;
use crate::txn::TxnOp;
use isotherm_values::ValueOp;
use std::ops::{AddAssign, SubAssign};

/// A rewritten row counts this fraction of its size: it takes time, but no memory while it waits.
const REWRITTEN_DIVISOR: usize = 8;

/// A number of queued operations, and the bytes that they hold, replace and rewrite.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub ops: u64,
    pub bytes: u64,
    /// The additions of floats among them. Only shared queues limit these, so the comparisons below leave them out.
    pub floats: u64,
}

impl Usage {
    /// The usage of an intent with `ops` that met a value of `met_bytes`, if each rewrites a row of the largest size.
    pub fn worst_case(ops: &[TxnOp], met_bytes: u64, primary: &[u8]) -> Self {
        let rewritten = ops.iter().map(|op| op.op.rewritten_bytes_max()).sum();
        Self::of(ops, met_bytes, primary, rewritten)
    }

    /// The usage of such an intent if no other request changes the row before its operations.
    pub fn expected(ops: &[TxnOp], met_bytes: u64, primary: &[u8]) -> Self {
        let (mut row_bytes, mut rewritten) = (met_bytes as usize, 0);
        for TxnOp { op, .. } in ops {
            row_bytes += growth_bytes(op);
            rewritten += row_bytes.min(op.rewritten_bytes_max());
        }
        Self::of(ops, met_bytes, primary, rewritten)
    }

    fn of(ops: &[TxnOp], met_bytes: u64, primary: &[u8], rewritten: usize) -> Self {
        let own: usize = ops.iter().map(|op| op.op.size_bytes()).sum();
        let bytes = (primary.len() + own + rewritten / REWRITTEN_DIVISOR) as u64 + met_bytes;
        let floats = ops.iter().filter(|op| adds_float(&op.op)).count() as u64;
        Self { ops: ops.len() as u64, bytes, floats }
    }

    /// This times `numerator / denominator`.
    pub const fn scaled(self, numerator: u64, denominator: u64) -> Self {
        Self {
            ops: self.ops * numerator / denominator,
            bytes: self.bytes * numerator / denominator,
            floats: self.floats * numerator / denominator,
        }
    }

    pub fn is_below(self, max: Self) -> bool {
        self.ops < max.ops && self.bytes < max.bytes
    }

    pub fn at_most(self, max: Self) -> Self {
        Self { ops: self.ops.min(max.ops), bytes: self.bytes.min(max.bytes), ..self }
    }
}

fn adds_float(op: &Op) -> bool {
    let Op::Value(value) = op else { return false };
    matches!(*value.op, ValueOp::IncrFloat(_) | ValueOp::HashIncrFloat { .. })
}

/// By about how much `op` can enlarge its row.
fn growth_bytes(op: &Op) -> usize {
    match op {
        // It fills the gap up to its offset.
        Op::Value(value) if matches!(*value.op, ValueOp::SetRange { .. }) => {
            op.bounds().written_bytes
        }
        _ => op.bounds().argument_bytes,
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        self.ops += other.ops;
        self.bytes += other.bytes;
        self.floats += other.floats;
    }
}

impl SubAssign for Usage {
    fn sub_assign(&mut self, other: Self) {
        self.ops -= other.ops;
        self.bytes -= other.bytes;
        self.floats -= other.floats;
    }
}
