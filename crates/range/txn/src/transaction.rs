//! Requests and their outcomes.

use bytes::Bytes;
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{GuardFailure, Position, digest_of};
use isotherm_types::{Mark, TRANSACTION_SEQ, WriteId};

/// A transaction whose limits were checked.
#[derive(Debug, Clone)]
pub struct Transaction {
    /// The identity that all repetitions share. One of them takes effect.
    pub request: WriteId,
    /// The first operation names the primary range.
    pub ops: Vec<Op>,
    /// Without results the response follows the commit at once.
    pub wants_results: bool,
    /// How it is checked against the declared tables.
    pub mark: Mark,
}

impl Transaction {
    /// Zero unless the caller chose the identity: a client never reuses one of its own.
    pub(crate) fn digest(&self) -> u64 {
        if self.request.seq == TRANSACTION_SEQ { digest_of(&self.ops) } else { 0 }
    }
}

/// The outcome of a transaction, which is the same for all repetitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finished {
    /// All operations take effect.
    Committed {
        /// Its place in the order of all writes.
        at: Position,
        /// One for each operation; empty if none were wanted.
        results: Vec<OpResult>,
    },
    /// Nothing was written. With the value that the guard saw, if that is known: `None` for an absent key. Only this may differ
    /// between repetitions.
    GuardFailed(GuardFailure, Option<Option<Bytes>>),
}
