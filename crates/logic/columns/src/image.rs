//! Makes the chunks that are stored on disk.

use crate::budget::CacheBudget;
use crate::fill::Filling;
use crate::format::{self, ChunkHeader};
use crate::load::Loaded;
use crate::segment::ColumnSegment;
use crate::source::{DiskChunk, RowSnapshot};
use isotherm_plan::batch::Field;
use isotherm_types::{KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::slice;

/// The content of a chunk on disk: the newest rows of a span in one snapshot.
pub struct Image {
    /// The keys that the chunk covers.
    pub span: KeyRange,
    /// Whether the chunk has few enough rows to be joined with a sparse neighbour.
    pub is_sparse: bool,
    /// The parts that can be read separately.
    pub sections: Vec<Vec<u8>>,
}

/// Whether a `chunk` has to be rebuilt for some of the `fields`, or for their bounds.
pub fn lacks_fields(chunk: &dyn DiskChunk, fields: &[Field]) -> bool {
    ChunkHeader::of(chunk).is_none_or(|ChunkHeader { outline, bounds, .. }| {
        // A merge gives a chunk of the first format its bounds, but not its names.
        bounds.is_empty()
            || (outline.names.is_none() && outline.fields.contains(&Field::Broken))
            || fields
                .iter()
                .map(slice::from_ref)
                .any(|one| outline.positions(one).is_none() && !outline.refuses(one))
    })
}

impl Image {
    /// Parses the first rows of `span`. Beside the `fields`, the image gets the fields of the chunk that it replaces, and
    /// the usual ones, because no query waits for this work.
    pub fn of_rows<S: RowSnapshot>(
        stored: &S,
        span: &KeyRange,
        fields: &[Field],
        budget: &CacheBudget,
    ) -> Result<Self, S::Error> {
        let mut filling = Filling::default();
        let next = stored.visit_once(span, Timestamp::MAX, |row| {
            if filling.is_full(budget.chunk_rows) {
                return ControlFlow::Break(());
            }
            filling.push_newest(row);
            ControlFlow::Continue(())
        })?;
        let (rows, is_last) = (&filling.rows, next.is_none());
        let end = next.unwrap_or_else(|| span.end().clone());
        let span = KeyRange::new(span.start().clone(), end).expect("keys ascend");
        let former = stored.disk_chunk(&span).and_then(|chunk| ChunkHeader::of(&*chunk));
        let (kept, too_large) = former
            .as_ref()
            .map(|former| (&former.outline.fields[..], &former.outline.too_large[..]))
            .unwrap_or_default();
        let reads_records = fields.iter().any(|field| matches!(field, Field::Path(..)));
        let usual = if reads_records { rows.usual_fields().collect() } else { Vec::new() };
        let segment = match ColumnSegment::parse_for(rows, fields, kept, &usual, true) {
            Some(segment) => segment.without_large_columns(too_large),
            // A chunk with only the keys records that another attempt is useless.
            None => ColumnSegment::parse(rows, [])
                .expect("no column is too large")
                .without_large_columns(&[fields, too_large].concat()),
        };
        let is_sparse = is_last && segment.are_few(segment.rows(), budget.chunk_rows);
        Ok(Self { span, is_sparse, sections: format::encode(&segment, filling.valid_from) })
    }

    /// The successors of a `chunk`, which contain its patches. Only the patches are parsed.
    pub fn of_patches(chunk: &dyn DiskChunk, budget: &CacheBudget) -> Option<Vec<Self>> {
        let (whole, chunk_rows) = ((chunk.span(), Timestamp::MAX), budget.chunk_rows);
        let loaded = Loaded::of(chunk, ChunkHeader::of(chunk)?, whole, chunk_rows, |_| true)?;
        let image = |(span, segment): (KeyRange, ColumnSegment)| {
            // A column that has grown is left out but not refused, because only `of_rows` knows how large the rows are now.
            let segment = ColumnSegment {
                too_large: segment.too_large.clone(),
                ..segment.without_large_columns(&[])
            };
            Self {
                span,
                is_sparse: segment.are_few(segment.rows(), chunk_rows),
                sections: format::encode(&segment, loaded.valid_from),
            }
        };
        Some(loaded.parts.into_iter().map(image).collect())
    }
}
