//! Checks writes against the declared tables (ADR 0078). No I/O.

use super::error::RangeError;
use super::row_rules::check_op;
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::ops::{Delete, Op};
use isotherm_rangestate::txn::TxnStep;
use isotherm_schema::Tables;
use isotherm_types::{Mark, fault};
use std::sync::Arc;

/// The declarations by which a node checks writes at one moment. `None`: there are none, or the cluster does not check yet.
pub struct Enforcement(Option<Arc<Tables>>);

impl Enforcement {
    pub fn new(tables: Option<Arc<Tables>>) -> Self {
        Self(tables.filter(|tables| !tables.is_empty()))
    }

    /// Whether no change has come between the moments of the two.
    pub fn is_same(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    /// The mark of a transaction that has passed [`Self::check_ops`].
    pub fn mark(&self) -> Mark {
        self.0.as_ref().map_or(Mark::Plain, |tables| Mark::Lowered(tables.digest()))
    }

    /// Checks a request for an entry whose timestamp is issued under these declarations.
    pub fn check(&self, request: &WriteRequest) -> Result<(), RangeError> {
        let mark = request.mark;
        if self.0.is_none() && mark == Mark::Plain {
            return Ok(());
        }
        match request.as_step() {
            None => self.check_ops(request.ops.iter().map(|op| &op.write), mark),
            Some(TxnStep::Commit { ops, others, .. }) if others.is_empty() => {
                self.check_ops(ops.iter().map(|op| &op.op), mark)
            }
            // Its coordinator has checked all operations, also those of the Prepares, which write nothing before this step.
            Some(TxnStep::Commit { .. }) => {
                let is_current = mark == self.mark() || fault!(CommitAcrossDeclarations);
                is_current.then_some(()).ok_or(RangeError::Outdated)
            }
            Some(TxnStep::Remove { keys, .. }) => {
                let delete = |key| Op::Delete(Delete { key });
                keys.iter().try_for_each(|key| self.check_ops([&delete(key.clone())], mark))
            }
            // A Sweep removes rows that no read shows any more, and the others write nothing of their own.
            Some(
                TxnStep::Prepare { .. }
                | TxnStep::Abort { .. }
                | TxnStep::Resolve { .. }
                | TxnStep::Forget { .. }
                | TxnStep::Sweep { .. },
            ) => Ok(()),
        }
    }

    /// Checks all operations of a write or a transaction.
    pub fn check_ops<'a>(
        &self,
        ops: impl IntoIterator<Item = &'a Op>,
        mark: Mark,
    ) -> Result<(), RangeError> {
        match (mark, &self.0) {
            (Mark::Lowered(_), _) if mark != self.mark() && !fault!(AcceptOutdatedWrites) => {
                Err(RangeError::Outdated)
            }
            (Mark::Repeated, _) | (_, None) => Ok(()),
            (_, Some(tables)) => ops.into_iter().try_for_each(|op| check_op(tables, op, mark)),
        }
    }
}
