//! Hashes by which the rows of a join can be divided without parting any partners.

use super::classes::converted;
use crate::computed::in_batches;
use crate::error::Result;
use crate::expr::{Evaluation, ExprId, Input, Program};
use crate::progress::Progress;
use crate::value::Value;
use foldhash::quality::FixedState;
use std::hash::BuildHasher;

/// For each of these computed `rows` a hash of its `key`, unless that is null. Keys that can be equal get the same, within one process.
pub fn class_hashes(
    program: &Program,
    key: ExprId,
    rows: &[Vec<Value>],
    progress: &Progress<'_>,
) -> Result<Vec<Option<u64>>> {
    let hash = |value: &Value| {
        (!value.is_null())
            .then(|| FixedState::default().hash_one(converted(value).as_ref().unwrap_or(value)))
    };
    in_batches(program, progress, |mut batches, tally| {
        let mut all = Vec::with_capacity(rows.len());
        for batch in rows.split_inclusive(|row| batches.is_filled_by(row)) {
            let mut evaluation =
                Evaluation::new(program, Input::Rows(batch), 0..batch.len()).counted_by(tally);
            let keys = evaluation.vector(key)?;
            all.extend((0..batch.len()).map(|row| hash(&keys.get(row))));
        }
        Ok(all)
    })
}
