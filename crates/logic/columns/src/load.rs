//! Reads a chunk from disk, and applies its patches.

use crate::format::ChunkHeader;
use crate::rows::Rows;
use crate::segment::ColumnSegment;
use crate::source::DiskChunk;
use isotherm_plan::batch::{Batch, BatchBuilder, Field};
use isotherm_types::{Key, KeyRange, Timestamp};

/// Memory for the versions that patches have replaced after the timestamp of a read.
const OLDER_BYTES_MAX: usize = 4 << 20;
/// Most memory for the patches. The patch of a large row is small on disk, but has the whole value here.
const NEWEST_BYTES_MAX: usize = 32 << 20;
/// Most patches, so that they and the rows of the chunk can be numbered in 16 bits.
const PATCHES_MAX: usize = 1 << 15;

/// The newest rows of a span in a snapshot, as a scan would have left them.
pub(crate) struct Loaded {
    /// The segments with their spans; several if the patches have added many rows.
    pub parts: Vec<(KeyRange, ColumnSegment)>,
    pub valid_from: Timestamp,
    at: Timestamp,
    /// The keys that have changed after `at`, and the rows that they had then.
    too_new: Vec<Key>,
    older: Rows,
}

impl Loaded {
    /// Loads a `part` of a `chunk` for a read at `at`, with the columns whose position `is_wanted`.
    pub fn of(
        chunk: &dyn DiskChunk,
        description: ChunkHeader,
        (part, at): (&KeyRange, Timestamp),
        chunk_rows: usize,
        is_wanted: impl Fn(usize) -> bool,
    ) -> Option<Self> {
        let mut valid_from = Some(description.valid_from).filter(|from| *from <= at)?;
        let mut segment = description.read(chunk, is_wanted)?;
        let (too_large, stored_rows) = (std::mem::take(&mut segment.too_large), segment.rows());
        if part != chunk.span() {
            segment = segment.part(segment.rows_in(part))?;
        }
        let (mut keys, mut newest) = (Vec::new(), Rows::default());
        let (mut too_new, mut older, mut older_bytes) = (Vec::new(), Rows::default(), 0);
        let (mut newest_bytes, mut are_too_many) = (0, false);
        chunk.patches(part, at, &mut |row| {
            newest_bytes += row.key.len() + row.newest.map_or(0, |version| version.value.len());
            are_too_many = keys.len() == PATCHES_MAX || newest_bytes > NEWEST_BYTES_MAX;
            if are_too_many {
                return;
            }
            keys.push(row.key.to_vec());
            valid_from = valid_from.max(row.changed_at);
            if let Some(version) = row.newest {
                newest.push(row.key, version);
            }
            if row.changed_at > at {
                too_new.push(Key::copy_from_slice(row.key));
                if let Some(version) = row.visible.filter(|_| older_bytes <= OLDER_BYTES_MAX) {
                    older_bytes += version.value.len();
                    older.push(row.key, version);
                }
            }
        })?;
        if are_too_many || older_bytes > OLDER_BYTES_MAX {
            return None;
        }
        if !keys.is_empty() {
            segment = segment.updated(&Vec::from_iter(keys.iter().map(Vec::as_slice)), &newest)?;
        }
        let mut parts = segment.divided(part, chunk_rows)?;
        // Otherwise the last chunk of a growing table would refuse a field for all rows to come.
        if parts.len() == 1 && keys.len() <= stored_rows / 2 {
            parts[0].1.too_large = too_large;
        }
        Some(Self { parts, valid_from, at, too_new, older })
    }

    /// The rows that the read sees. `None` if a patch has a field that the chunk was known to lack.
    pub fn batches(&self, fields: &[Field]) -> Option<Vec<Batch>> {
        let mut batches = Vec::new();
        for (_, segment) in &self.parts {
            let hidden = Vec::from_iter(self.too_new.iter().filter_map(|key| segment.find(key)));
            batches.push(segment.batch(&segment.positions(fields)?, self.at, None, &hidden));
        }
        if self.older.count() > 0 {
            let mut builder = BatchBuilder::new(fields, 0);
            for (count, (key, row)) in (1..).zip(self.older.iter()) {
                if builder.push(key, row.value, row.kind).ok()? || count == self.older.count() {
                    batches.push(builder.take());
                }
            }
        }
        Some(batches)
    }
}
