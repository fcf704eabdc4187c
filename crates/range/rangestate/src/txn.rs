//! The steps of a transaction and their replies. `ops` defines them, because a step is an operation and contains others.

pub use crate::ops::attempt::{
    Age, Attempt, AttemptId, Conflict, GuardFailure, GuardReason, Outcome, Position, Settlement,
};
pub use crate::ops::result::StepReply;
pub use crate::ops::step::{REMOVE_KEYS_MAX, STEP_KEYS_MAX, TxnOp, TxnStep};

use crate::ops::Op;
use isotherm_types::{Key, Timestamp};

/// The digest of the operations of a transaction. It hashes their stored form, so every release computes the same.
pub fn digest_of(ops: &[Op]) -> u64 {
    let zero = Timestamp::ZERO;
    let attempt =
        Attempt { id: AttemptId(0, 0), age: Age(zero, 0), home: Key::new(), time_limit: zero };
    let ops = (0..).zip(ops).map(|(number, op)| TxnOp { number, op: op.clone() }).collect();
    xxhash_rust::xxh3::xxh3_64(&isotherm_codec::encode(&TxnStep::Prepare { attempt, ops }))
}
