//! The rows of `lock`. The first byte of the suffix behind the user key says which kind a row is.

use super::usage::Usage;
use crate::ops::Op;
use crate::txn::{Attempt, AttemptId, Position, TxnOp};
use isotherm_codec as codec;
use isotherm_storage::{DataBatch, StorageError};
use isotherm_types::{Key, Timestamp};
use serde::{Deserialize, Serialize};

const INTENT: u8 = b'i';
const RECORD: u8 = b'r';

/// What a record and each of its keys count beside their bytes. The limits on a range use it, so it never changes.
const OVERHEAD_BYTES: u64 = 64;
/// Approximate memory of an intent with its queue, and of each of its operations, beside their bytes.
const INTENT_MEMORY_BYTES: usize = 1024;
const OP_MEMORY_BYTES: usize = 192;

/// The operations of one request on one key, which are admitted but have not executed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The attempt, or an id that is derived from an ordinary write.
    pub owner: AttemptId,
    /// `None` for an ordinary write.
    pub attempt: Option<Attempt>,
    /// Where it joined the queue. No other intent of its key has the same.
    pub admitted: Position,
    /// Where it executes; `None` while it is undecided.
    pub commit: Option<Position>,
    /// Its guards hold only below this timestamp.
    pub before: Option<Timestamp>,
    /// Whether its results are recorded.
    pub keeps_results: bool,
    /// Size of the key's value at its admission, in bytes.
    pub met_bytes: u64,
    /// The operations, in order.
    pub ops: Vec<TxnOp>,
}

impl Intent {
    /// Its place in the queue. An undecided one comes after its whole entry, so that all writes of a key at one
    /// timestamp execute together. Otherwise a check of the timestamp could miss a write after the one that was read.
    pub fn position(&self) -> Position {
        self.commit.unwrap_or(Position { index: u32::MAX, ..self.admitted })
    }

    /// Its attempt, while that is undecided.
    pub fn undecided(&self) -> Option<&Attempt> {
        self.attempt.as_ref().filter(|_| self.commit.is_none())
    }

    /// Whether it may change the row.
    pub fn writes(&self) -> bool {
        self.ops.iter().any(|op| !op.op.is_read_only())
    }

    /// Whether it has only checks. Once decided, these need not wait for their turn: they do not touch the row, and
    /// every writer that is admitted later has a later position.
    pub(crate) fn only_checks(&self) -> bool {
        self.ops.iter().all(|op| matches!(op.op, Op::Check(_)))
    }

    fn primary(&self) -> &[u8] {
        self.attempt.as_ref().map_or(&[], |attempt| &attempt.primary[..])
    }

    pub(crate) fn worst_case(&self) -> Usage {
        Usage::worst_case(&self.ops, self.met_bytes, self.primary())
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        let ops: usize = self.ops.iter().map(|op| OP_MEMORY_BYTES + op.op.size_bytes()).sum();
        (INTENT_MEMORY_BYTES + self.primary().len() + ops) as u64
    }

    fn suffix(&self) -> [u8; 17] {
        suffix(INTENT, self.admitted.ts.get(), self.admitted.index.into())
    }

    /// Stores it at its admission.
    pub(crate) fn store(&self, key: &[u8], batch: &mut DataBatch) {
        batch.create_lock(key, &self.suffix(), codec::encode(self));
    }

    pub(crate) fn store_again(&self, key: &[u8], batch: &mut DataBatch) {
        batch.put_lock(key, &self.suffix(), codec::encode(self));
    }

    pub(crate) fn delete(&self, key: &[u8], batch: &mut DataBatch) {
        batch.delete_lock(key, &self.suffix());
    }
}

/// The decision about an attempt, at its primary range.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnRecord {
    /// The attempt.
    pub attempt: AttemptId,
    /// The key that it is stored under.
    pub primary: Key,
    /// Timestamp of the decision.
    pub decided_at: Timestamp,
    /// Entries below this timestamp do not delete it.
    pub keep_until: Timestamp,
    /// Where the attempt committed; `None`: it is aborted.
    pub commit: Option<Position>,
    /// The prepared keys of a committed attempt.
    pub others: Vec<Key>,
}

impl TxnRecord {
    pub(super) fn size_bytes(&self) -> u64 {
        let keys = self.others.iter().chain([&self.primary]);
        OVERHEAD_BYTES + keys.map(|key| key.len() as u64 + OVERHEAD_BYTES).sum::<u64>()
    }

    fn suffix(&self) -> [u8; 17] {
        suffix(RECORD, self.attempt.0, self.attempt.1)
    }

    /// The attempt has no record yet.
    pub(crate) fn store(&self, batch: &mut DataBatch) {
        batch.create_lock(&self.primary, &self.suffix(), codec::encode(self));
    }

    pub(crate) fn delete(&self, batch: &mut DataBatch) {
        batch.delete_lock(&self.primary, &self.suffix());
    }
}

fn suffix(kind: u8, high: u64, low: u64) -> [u8; 17] {
    let mut suffix = [kind; 17];
    suffix[1..9].copy_from_slice(&high.to_be_bytes());
    suffix[9..].copy_from_slice(&low.to_be_bytes());
    suffix
}

/// A decoded row of `lock`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LockEntry {
    /// An intent.
    Intent(Box<Intent>),
    /// A record.
    Record(TxnRecord),
}

impl LockEntry {
    /// Decodes the row with this suffix and value.
    pub fn decode(suffix: &[u8], value: &[u8]) -> Result<Self, StorageError> {
        match suffix.first() {
            Some(&INTENT) => Ok(Self::Intent(Box::new(codec::decode::<Intent, _>(value)?))),
            Some(&RECORD) => Ok(Self::Record(codec::decode::<TxnRecord, _>(value)?)),
            _ => Err(StorageError::corrupt("lock row", "unknown kind")),
        }
    }
}
