//! Finds out whether a chunk on disk can serve the beginning of a read.

use crate::format::ChunkHeader;
use crate::load::Loaded;
use crate::source::DiskChunk;
use isotherm_plan::batch::{Batch, Field};
use isotherm_types::{KeyRange, Timestamp};

/// What the disk has for the first part of a span.
pub(crate) enum OnDisk {
    /// A chunk has this part. The batches are the rows that the read sees in it.
    Found(KeyRange, Box<Loaded>, Vec<Batch>),
    /// No chunk serves this part, so its rows have to be scanned.
    Lacking(KeyRange),
}

/// What a read asks of the disk.
pub(crate) struct DiskRequest<'a> {
    pub span: &'a KeyRange,
    pub at: Timestamp,
    pub fields: &'a [Field],
    /// Further fields for the cache, which are loaded too if the chunk has them.
    pub further: &'a [Field],
    /// The work per row, in expressions.
    pub weight: usize,
    pub chunk_rows: usize,
}

impl DiskRequest<'_> {
    /// Loads from `chunk`, which is the first that overlaps the span.
    pub fn load(self, chunk: &dyn DiskChunk) -> OnDisk {
        let Self { span, at, fields, further, weight, chunk_rows } = self;
        let part = chunk.span().intersect(span).expect("it overlaps the span");
        if part.start() > span.start() {
            let before = KeyRange::new(span.start().clone(), part.start().clone());
            return OnDisk::Lacking(before.expect("keys ascend"));
        }
        let Some(description) = ChunkHeader::of(chunk) else { return OnDisk::Lacking(part) };
        let outline = &description.outline;
        // The next chunks will hardly have the fields either, and one long scan is quicker than many short ones.
        let Some(positions) = outline.positions(fields) else {
            return OnDisk::Lacking(span.clone());
        };
        let further =
            further.iter().filter_map(|field| outline.positions(std::slice::from_ref(field))?[0]);
        let wanted = Vec::from_iter(outline.used_by(&positions).chain(further));
        let is_wanted = |column| wanted.contains(&column);
        if let Some(loaded) = Loaded::of(chunk, description, (&part, at), chunk_rows, is_wanted)
            && let Some(batches) = loaded.batches(fields)
            && batches.iter().all(|batch| batch.suits(weight))
        {
            return OnDisk::Found(part, loaded.into(), batches);
        }
        OnDisk::Lacking(part)
    }
}
