//! Tells the retry of a write from another write with the same request id (ADR 0067).
//!
//! A client never reuses the sequence numbers of its session, so only writes whose caller chose the id pay for a digest.

use crate::command::{OpResult, WriteOp, WriteOutcome};
use crate::ops::stored_form::Logged;
use isotherm_codec as codec;

/// Computes the digests of one entry, with one buffer.
#[derive(Default)]
pub(super) struct Digests {
    encoded: Vec<u8>,
}

impl Digests {
    /// The digest of `ops`, to be recorded after their results. It hashes their stored form, so every release computes the
    /// same. With 32 bits, it misses one reused id in four billion, and never refuses a retry.
    pub fn of(&mut self, ops: &[WriteOp]) -> OpResult {
        self.encoded.clear();
        ops.iter().for_each(|op| codec::append(&Logged(None, &op.write), &mut self.encoded));
        OpResult::Digest(xxhash_rust::xxh3::xxh3_64(&self.encoded) as u32)
    }

    /// The results of the recorded `outcome`, or `None` if its digest is that of other operations than `ops`.
    pub fn verified(&mut self, mut outcome: WriteOutcome, ops: &[WriteOp]) -> Option<WriteOutcome> {
        let digest = outcome.results.pop_if(|last| matches!(last, OpResult::Digest(_)));
        digest.is_none_or(|digest| digest == self.of(ops)).then_some(outcome)
    }
}
