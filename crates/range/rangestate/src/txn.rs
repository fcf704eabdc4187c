//! The steps of a transaction and their replies. `ops` defines them, because a step is an operation and contains others.

pub use crate::ops::attempt::{
    Age, Attempt, AttemptId, Conflict, GuardFailure, GuardReason, Position, Settlement, TxnOutcome,
};
pub use crate::ops::result::StepReply;
pub use crate::ops::step::{
    REMOVE_KEYS_MAX, STEP_KEYS_MAX, TABLE_WRITE_STEP_BYTES_MAX, TxnOp, TxnStep,
};

use crate::ops::Op;
use crate::ops::stored_form::InStep;
use isotherm_codec as codec;

/// What precedes the operations in an encoded Prepare whose attempt has only zeros.
const DIGEST_HEAD: [u8; 8] = [1, 0, 0, 0, 0, 0, 0, 0];

/// The digest of the operations of a transaction. It hashes their stored form, so every release computes the same.
pub fn digest_of(ops: &[Op]) -> u64 {
    let mut encoded = Vec::with_capacity(512);
    encoded.extend_from_slice(&DIGEST_HEAD);
    codec::append(&(ops.len() as u64), &mut encoded);
    (0_u32..).zip(ops).for_each(|(number, op)| codec::append(&(number, InStep(op)), &mut encoded));
    xxhash_rust::xxh3::xxh3_64(&encoded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::{Key, Timestamp};

    #[test]
    fn digest_is_that_of_a_prepare_without_an_attempt() {
        let zero = Timestamp::ZERO;
        let attempt = Attempt {
            id: AttemptId(0, 0),
            age: Age(zero, 0),
            primary: Key::new(),
            time_limit: zero,
        };
        let ops =
            Vec::from_iter(crate::fuzz_tests::writes().into_iter().cycle().take(300).map(Op::from));
        let numbered = (0..).zip(ops.clone()).map(|(number, op)| TxnOp { number, op });
        let encoded = codec::encode(&TxnStep::Prepare { attempt, ops: numbered.collect() });
        assert_eq!(digest_of(&ops), xxhash_rust::xxh3::xxh3_64(&encoded));
    }
}
