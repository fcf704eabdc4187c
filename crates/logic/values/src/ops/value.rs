//! The operations of Redis commands. [`ValueOp`] defines what they do.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::{Change, Presence, Stored, ValueOp, ValueResult};
use isotherm_types::limits::{HASH_BYTES_MAX, VALUE_BYTES_MAX};
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Reads or changes a string or a hash. A refusal is a result, and only a tally cancels its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Value {
    /// Key to read or write.
    pub key: Key,
    /// What to do. Boxed to keep all operations small.
    pub op: Box<ValueOp>,
}

impl Value {
    pub(super) fn rewritten_bytes_max(&self) -> usize {
        match &*self.op {
            ValueOp::Append(_)
            | ValueOp::SetRange { .. }
            | ValueOp::HashSet { .. }
            | ValueOp::HashDelete(_)
            | ValueOp::HashIncr { .. }
            | ValueOp::HashIncrFloat { .. } => self.op.written_bytes_max(),
            _ => 0,
        }
    }

    pub(super) fn work_bytes_max(&self) -> usize {
        match &*self.op {
            // A read checks the whole hash, and a float can have thousands of digits.
            ValueOp::HashGet(_)
            | ValueOp::HashAll
            | ValueOp::HashLength
            | ValueOp::HashFieldLength(_)
            | ValueOp::IncrFloat(_) => HASH_BYTES_MAX,
            _ => self.rewritten_bytes_max(),
        }
    }

    pub(super) fn queued_result(&self) -> OpResult {
        match &*self.op {
            ValueOp::Set { value, only_if: Presence::Any, get: false, .. }
                if value.len() <= VALUE_BYTES_MAX =>
            {
                OpResult::Value(Box::new(ValueResult::Integer(1)))
            }
            _ => OpResult::Queued,
        }
    }

    /// Whether it compares deadlines, so that the commit timestamp can decide whether it writes.
    pub(super) fn compares_deadlines(&self) -> bool {
        matches!(&*self.op, ValueOp::Expire { only_if, .. } if only_if.gt || only_if.lt)
    }
}

impl Operation for Value {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        match *self.op {
            ValueOp::Add { .. } => ClusterVersion::BOUNDED_INCREMENTS,
            ValueOp::Tally(_) => ClusterVersion::COUNTERS,
            _ => ClusterVersion::VALUE_OPS,
        }
    }

    fn conflict_class(&self) -> ConflictClass {
        match *self.op {
            ValueOp::Add { by, .. } => ConflictClass::Increment(by),
            // Its amounts have an escrow test of their own.
            ValueOp::Tally(_) => ConflictClass::Add(0),
            _ if self.op.is_read_only() => ConflictClass::Read,
            _ => ConflictClass::Write,
        }
    }

    fn weight(&self) -> Weight {
        match &*self.op {
            ValueOp::Append(_) | ValueOp::SetRange { .. } => Weight::Heavy,
            ValueOp::IncrFloat(_) | ValueOp::HashIncrFloat { .. } => Weight::Light,
            other if other.may_return_value() => Weight::Heavy,
            _ => Weight::Light,
        }
    }

    fn expiry(&self) -> Option<Expiry> {
        self.op.expiry()
    }

    fn bounds(&self) -> Bounds {
        let only_expires =
            matches!(*self.op, ValueOp::GetExpire(_) | ValueOp::Expire { .. } | ValueOp::Persist);
        let written_bytes = match &*self.op {
            _ if only_expires => 0,
            ValueOp::Append(part) => part.len(),
            ValueOp::SetRange { offset, value } => {
                offset.saturating_add(value.len() as u64).min(VALUE_BYTES_MAX as u64) as usize
            }
            other => other.written_bytes_max(),
        };
        Bounds {
            argument_bytes: self.op.argument_bytes(),
            written_bytes,
            may_return_value: self.op.may_return_value(),
            frees_disk_space: match &*self.op {
                // Otherwise a full disk would keep the rows of a table with a counter.
                ValueOp::Tally(tally) => tally.0.first().is_some_and(|count| count.by.sum < 0),
                other => other.only_removes(),
            },
            copies_value: only_expires || self.rewritten_bytes_max() > 0,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        let (change, result) = self.op.evaluate(row.map(Stored::from).as_ref(), ts);
        (change, OpResult::Value(Box::new(result)))
    }

    fn dump(&self) -> Dump {
        let value = match &*self.op {
            ValueOp::Set { value, .. }
            | ValueOp::Append(value)
            | ValueOp::SetRange { value, .. }
            | ValueOp::IncrFloat(value)
            | ValueOp::HashIncrFloat { by: value, .. }
            | ValueOp::Replace(Stored { value, .. }) => Some(value.clone()),
            ValueOp::Incr(by) | ValueOp::HashIncr { by, .. } | ValueOp::Add { by, .. } => {
                Some(by.to_string().into())
            }
            _ => None,
        };
        Dump { kind: self.op.name(), value }
    }
}
