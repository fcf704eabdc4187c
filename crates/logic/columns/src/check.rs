//! Compares a chunk with the stored rows.

use crate::chunk::Chunk;
use crate::format::ChunkHeader;
use crate::load::Loaded;
use crate::source::{DiskChunk, RowSnapshot};
use isotherm_plan::batch::{Batch, BatchBuilder, Field, ROWS_MAX};
use isotherm_types::{KeyRange, Timestamp};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::Wrapping;
use std::ops::ControlFlow;

/// A checksum of a batch that does not depend on the order of its rows.
fn checksum(batch: &Batch) -> Wrapping<u64> {
    let mut buffer = Vec::new();
    let of_row = |row: u16| {
        let mut hasher = DefaultHasher::new();
        batch
            .columns
            .iter()
            .for_each(|column| column.cell(row.into(), &mut buffer).hash(&mut hasher));
        Wrapping(hasher.finish())
    };
    batch.visible().map(of_row).sum()
}

/// Whether `batches` have exactly the stored rows of `span`.
pub(crate) fn are_equal<S: RowSnapshot>(
    batches: &[Batch],
    fields: &[Field],
    stored: &S,
    span: &KeyRange,
    at: Timestamp,
) -> Result<bool, S::Error> {
    let (mut builder, mut expected) = (BatchBuilder::new(fields, 0), Wrapping(0));
    let too_large = stored.visit(span, at, |row| {
        match row.visible.map(|version| builder.push(row.key, version.value, version.kind)) {
            Some(Err(_)) => return ControlFlow::Break(()),
            Some(Ok(true)) => expected += checksum(&builder.take()),
            _ => {}
        }
        ControlFlow::Continue(())
    })?;
    Ok(too_large.is_none()
        && expected + checksum(&builder.take()) == batches.iter().map(checksum).sum())
}

/// Whether all columns of a chunk on disk equal the newest rows of its snapshot. `None` if it cannot be read.
pub fn equals_rows<S: RowSnapshot>(
    chunk: &dyn DiskChunk,
    stored: &S,
) -> Result<Option<bool>, S::Error> {
    let (span, mut at) = (chunk.span(), Timestamp::ZERO);
    // The comparison reads at the newest change, which is above any write that the chunk may have missed, and below most
    // deadlines.
    stored.visit_once(span, Timestamp::MAX, |row| {
        at = at.max(row.changed_at);
        ControlFlow::Continue(())
    })?;
    let Some(description) = ChunkHeader::of(chunk) else { return Ok(None) };
    let (fields, at) = (description.outline.fields.clone(), at.max(description.valid_from));
    let loaded = Loaded::of(chunk, description, (span, at), ROWS_MAX, |_| true);
    let batches = loaded.and_then(|loaded| loaded.batches(&fields));
    batches.map(|batches| are_equal(&batches, &fields, stored, span, at)).transpose()
}

impl Chunk {
    /// Whether all columns of the chunk equal the rows of a snapshot of the same moment. `at` must not be below
    /// [`Self::newest`].
    pub fn equals<S: RowSnapshot>(&self, stored: &S, at: Timestamp) -> Result<bool, S::Error> {
        let (fields, span) = (&self.base.segment.fields, &self.base.span);
        let batches = self.batches(fields, &Vec::from_iter((0..fields.len()).map(Some)), at, None);
        self.forget_delta();
        batches.map_or(Ok(true), |batches| are_equal(&batches, fields, stored, span, at))
    }
}
