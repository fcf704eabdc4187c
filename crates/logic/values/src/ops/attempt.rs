//! An attempt to commit a transaction, and how it can end. All of these types are stored.

use isotherm_types::{Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Identity of an attempt: 128 random bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AttemptId(pub u64, pub u64);

/// When a transaction began, and a number that breaks ties. Less is older. All its attempts have the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Age(pub Timestamp, pub u64);

/// One attempt to commit a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Its identity.
    pub id: AttemptId,
    /// Decides which of two conflicting transactions may wait.
    pub age: Age,
    /// The first key of the transaction. Its range, the *primary range*, decides the attempt.
    pub primary: Key,
    /// An attempt over several ranges commits only below this timestamp.
    pub time_limit: Timestamp,
}

/// A place in the order of all writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// Timestamp of a log entry.
    pub ts: Timestamp,
    /// Index of an operation in that entry. A step counts as one.
    pub index: u32,
}

/// The guard that has cancelled a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardFailure {
    /// Position of the operation in the transaction.
    pub number: u32,
    /// What it found.
    pub reason: GuardReason,
}

/// Why a guard failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardReason {
    /// The key exists.
    Exists,
    /// The key does not exist.
    Absent,
    /// The key has another version or value.
    Changed,
    /// The value is not a decimal 64-bit integer.
    NotANumber,
    /// The sum does not fit into 64 bits.
    Overflow,
    /// The sum is below the minimum.
    BelowMin,
    /// The sum is above the maximum.
    AboveMax,
}

/// What the primary range has decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnOutcome {
    /// The request took effect.
    Committed {
        /// The attempt that committed. All others are aborted.
        attempt: AttemptId,
        /// Where all its operations execute.
        at: Position,
    },
    /// The request has failed, and all its attempts are aborted.
    Failed(GuardFailure),
    /// This attempt is aborted. Another one may commit.
    Aborted,
    /// The identity of the request belongs to a transaction with other operations. All attempts are aborted.
    Mismatch,
}

/// What the primary range keeps of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settlement {
    /// Committed or failed.
    pub outcome: TxnOutcome,
    /// Digest of its operations.
    pub digest: u64,
}

/// Why a request cannot join the queues of its keys now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conflict {
    /// The blocked key with the oldest undecided intent.
    pub key: Key,
    /// Age of that intent.
    pub oldest: Option<Age>,
}
