//! The steps of a transaction. The log stores the numbers of the variants, so new ones are added at the end.

use super::attempt::{Attempt, AttemptId, GuardFailure, Position};
use super::{Bounds, Dump, Op};
use isotherm_types::limits::{
    BULK_BYTES_MAX, BULK_OPS_MAX, KEY_BYTES_MAX, TABLE_WRITE_BYTES_MAX, TABLE_WRITE_OPS_MAX,
    TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX,
};
use isotherm_types::{ClusterVersion, Key, Mark, Timestamp, WriteId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Most keys that a step lists outside of a bulk transaction, and most records of a Forget.
pub const STEP_KEYS_MAX: usize = TRANSACTION_KEYS_MAX;

/// Most keys of a Remove. Together they have at most as many bytes as those of a transaction.
pub const REMOVE_KEYS_MAX: usize = 4096;

/// Most bytes of operations and other keys in a step of a write by table. After a split and a merge, a key can be among both.
pub const TABLE_WRITE_STEP_BYTES_MAX: usize = TABLE_WRITE_BYTES_MAX + (512 << 10);

/// One operation of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnOp {
    /// Its position in the transaction.
    pub number: u32,
    /// The operation, which must not be a step.
    #[serde(with = "super::stored_form::in_step")]
    pub op: Op,
}

impl AsRef<Op> for TxnOp {
    fn as_ref(&self) -> &Op {
        &self.op
    }
}

/// What nodes ask of one range for transactions, expiry and deletes of spans. Every step may be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnStep {
    /// Stores an undecided intent for each key, or none.
    Prepare {
        /// The attempt.
        attempt: Attempt,
        /// All its operations on these keys, in order.
        ops: Vec<TxnOp>,
    },
    /// Decides the attempt at its primary range, after every Prepare has succeeded.
    Commit {
        /// The attempt.
        attempt: Attempt,
        /// Identity of the request. It is the same in all steps of the attempt.
        request: WriteId,
        /// Digest of all operations of the request, which a repetition must match.
        digest: u64,
        /// The operations that were not prepared, in order.
        ops: Vec<TxnOp>,
        /// The prepared keys. Without any, there is no record and no time limit.
        others: Vec<Key>,
        /// The earliest deadline that a Prepare has returned.
        before: Option<Timestamp>,
        /// Whether the results of `ops` are returned and recorded.
        wants_results: bool,
        /// Covers the prepared operations too. Only the leader that proposes the step needs it.
        #[serde(skip)]
        mark: Mark,
    },
    /// Aborts the attempt at its primary range, unless it is decided.
    Abort {
        /// The attempt.
        attempt: Attempt,
        /// Identity of the request. Without it, "aborted" says only that remaining undecided intents are void.
        request: Option<WriteId>,
        /// As in a Commit. Ignored without `request`.
        digest: u64,
        /// Becomes the outcome of the request, unless that has one.
        failure: Option<GuardFailure>,
    },
    /// Passes the decision to undecided intents.
    Resolve {
        /// The attempt.
        attempt: AttemptId,
        /// Where it committed; `None`: it is aborted.
        commit: Option<Position>,
        /// Keys of the intents.
        keys: Vec<Key>,
        /// Numbers of the operations on these keys whose results are wanted.
        results: Vec<u32>,
    },
    /// Deletes records. Those that a late Commit could still need are kept.
    Forget {
        /// First key and attempt of each. All Resolves of a committed one must be confirmed.
        records: Vec<(Key, AttemptId)>,
    },
    /// Deletes expired rows at their deadlines.
    Sweep {
        /// Keys whose rows may have expired.
        keys: Vec<Key>,
    },
    /// Deletes the rows that were not written after a timestamp. Since [`ClusterVersion::LARGE_RANGES`].
    Remove {
        /// Neighbours, ascending.
        keys: Vec<Key>,
        /// The timestamp.
        upto: Timestamp,
    },
}

impl TxnStep {
    /// The keys that must be inside of the range. A key can occur several times.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Key> {
        (0..self.key_count()).map(|at| self.key_at(at))
    }

    fn key_count(&self) -> usize {
        match self {
            Self::Prepare { ops, .. } => ops.len(),
            Self::Commit { ops, .. } => 1 + ops.len(),
            Self::Abort { .. } => 1,
            Self::Resolve { keys, .. } | Self::Sweep { keys } | Self::Remove { keys, .. } => {
                keys.len()
            }
            Self::Forget { records } => records.len(),
        }
    }

    #[inline]
    fn key_at(&self, at: usize) -> &Key {
        match self {
            Self::Prepare { ops, .. } => ops[at].op.key(),
            Self::Commit { ops, .. } if at > 0 => ops[at - 1].op.key(),
            Self::Commit { attempt, .. } | Self::Abort { attempt, .. } => &attempt.primary,
            Self::Resolve { keys, .. } | Self::Sweep { keys } | Self::Remove { keys, .. } => {
                &keys[at]
            }
            Self::Forget { records } => &records[at].0,
        }
    }

    /// The operations of a Prepare or a Commit.
    pub fn ops(&self) -> &[TxnOp] {
        match self {
            Self::Prepare { ops, .. } | Self::Commit { ops, .. } => ops,
            _ => &[],
        }
    }

    /// How it is checked against the declared tables.
    pub fn mark(&self) -> Mark {
        if let Self::Commit { mark, .. } = self { *mark } else { Mark::Plain }
    }

    /// The attempt of a step that takes keys here while it may have intents in other ranges.
    pub fn spanning(&self) -> Option<&Attempt> {
        match self {
            Self::Prepare { attempt, .. } => Some(attempt),
            Self::Commit { attempt, others, .. } if !others.is_empty() => Some(attempt),
            _ => None,
        }
    }

    /// The first of its keys, or the empty key.
    pub fn key(&self) -> &Key {
        static EMPTY: Key = Key::new();
        self.keys().next().unwrap_or(&EMPTY)
    }

    /// The keys that it names in other ranges.
    fn foreign_keys(&self) -> &[Key] {
        match self {
            Self::Prepare { attempt, .. } => std::slice::from_ref(&attempt.primary),
            Self::Commit { others, .. } => others,
            _ => &[],
        }
    }

    /// Whether it is within the limits from which the sizes of intents, records and replies follow.
    pub fn is_within_limits(&self) -> bool {
        let is_valid =
            |op: &Op| !matches!(op, Op::Txn(_)) && op.bounds().written_bytes <= VALUE_BYTES_MAX;
        (self.has_usual_size() || self.fits_bulk_transaction() || self.fits_table_write())
            && self.ops().iter().all(|op| is_valid(&op.op))
            && self.keys().chain(self.foreign_keys()).all(|key| key.len() <= KEY_BYTES_MAX)
    }

    pub(super) fn since(&self) -> ClusterVersion {
        let own = if matches!(self, Self::Remove { .. }) {
            ClusterVersion::LARGE_RANGES
        } else if self.has_usual_size() {
            ClusterVersion::TRANSACTIONS
        } else if self.fits_bulk_transaction() {
            ClusterVersion::CONTAINMENT
        } else {
            ClusterVersion::COUNTERS
        };
        self.ops().iter().map(|op| op.op.since()).fold(own, ClusterVersion::max)
    }

    fn has_usual_size(&self) -> bool {
        let (keys, results) = match self {
            Self::Resolve { keys, results, .. } => (keys.len(), results.len()),
            Self::Sweep { keys } => (keys.len(), 0),
            Self::Forget { records } => (records.len(), 0),
            Self::Remove { keys, .. } => {
                return keys.len() <= REMOVE_KEYS_MAX
                    && keys.iter().map(Key::len).sum::<usize>() <= TRANSACTION_BYTES_MAX;
            }
            _ => (self.foreign_keys().len(), self.ops().len()),
        };
        keys <= STEP_KEYS_MAX
            && results <= TRANSACTION_OPS_MAX
            && self.op_bytes() <= TRANSACTION_BYTES_MAX
    }

    fn fits_bulk_transaction(&self) -> bool {
        let (keys, results) = match self {
            Self::Resolve { keys, results, .. } => (&keys[..], results.len()),
            Self::Prepare { ops, .. } | Self::Commit { ops, .. } => {
                (self.foreign_keys(), ops.len())
            }
            _ => return false,
        };
        keys.len().max(results) <= BULK_OPS_MAX
            && keys.iter().map(Key::len).sum::<usize>() <= TRANSACTION_BYTES_MAX
            && self.op_bytes() <= BULK_BYTES_MAX
            && self.ops().iter().all(|op| op.op.is_allowed_in_bulk())
    }

    fn fits_table_write(&self) -> bool {
        let keys = match self {
            Self::Resolve { keys, results, .. } if results.is_empty() => &keys[..],
            Self::Prepare { .. } | Self::Commit { wants_results: false, .. } => self.foreign_keys(),
            _ => return false,
        };
        let key_bytes: usize = keys.iter().map(Key::len).sum();
        keys.len().max(self.ops().len()) <= TABLE_WRITE_OPS_MAX
            && key_bytes <= TRANSACTION_BYTES_MAX
            && self.op_bytes() <= TABLE_WRITE_BYTES_MAX
            && key_bytes + self.op_bytes() <= TABLE_WRITE_STEP_BYTES_MAX
            && self.ops().iter().all(|op| op.op.is_allowed_in_table_write())
    }

    fn op_bytes(&self) -> usize {
        self.ops().iter().map(|op| op.op.size_bytes()).sum()
    }

    /// Whether the outcome of a guard could depend on the commit timestamp, which is unknown when it is tested.
    pub fn has_undecidable_guard(&self) -> bool {
        let mut uncertain = BTreeSet::<&Key>::new();
        for TxnOp { op, .. } in self.ops() {
            if matches!(op, Op::Value(value) if value.compares_deadlines()) {
                uncertain.insert(op.key());
            } else if op.is_guard() && uncertain.contains(&op.key()) {
                return true;
            }
        }
        false
    }

    pub(super) fn bounds(&self) -> Bounds {
        let wanted = if let Self::Resolve { results, .. } = self { results.len() } else { 0 };
        let own: usize = (1..self.key_count()).map(|at| self.key_at(at).len()).sum();
        let keys = own + self.foreign_keys().iter().map(Key::len).sum::<usize>();
        let mut all = Bounds {
            argument_bytes: keys + wanted * size_of::<u32>(),
            written_bytes: 0,
            may_return_value: wanted > 0,
            frees_disk_space: true,
            copies_value: false,
            scans_value: false,
        };
        for TxnOp { op, .. } in self.ops() {
            let bounds = op.bounds();
            all.argument_bytes += bounds.argument_bytes;
            all.written_bytes = all.written_bytes.max(bounds.written_bytes);
            all.may_return_value |= bounds.may_return_value;
            all.copies_value |= bounds.copies_value;
            all.scans_value |= bounds.scans_value;
            all.frees_disk_space &= bounds.frees_disk_space;
        }
        all
    }

    pub(super) fn dump(&self) -> Dump {
        let kind = match self {
            Self::Prepare { .. } => "prepare",
            Self::Commit { .. } => "commit",
            Self::Abort { .. } => "abort",
            Self::Resolve { .. } => "resolve",
            Self::Forget { .. } => "forget",
            Self::Sweep { .. } => "sweep",
            Self::Remove { .. } => "remove",
        };
        Dump { kind, value: None }
    }
}
