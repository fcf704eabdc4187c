//! Turns the segments after a backup into layers on top of it. It writes only temporary files.

use crate::merger::Merger;
use crate::{Manifest, Place, Result, Segment, Segments};
use isotherm_types::Timestamp;

/// Most bytes of changes that are sorted in memory.
const TABLE_BYTES: usize = 32 << 20;

/// The changes between a backup and an instant. The file of each layer vanishes with its last clone.
#[derive(Debug)]
pub struct Replay {
    /// The changes up to the instant, newest first. [`crate::BackupReader`] reads them in front of the chain of the backup.
    pub layers: Vec<(Place, Manifest)>,
    /// The further changes of the last segment. With them in front, the rows have the digest of that segment.
    pub rest: Vec<(Place, Manifest)>,
    /// The segment in which the instant lies.
    pub last: Segment,
}

impl Replay {
    /// Reads the segments from `backup` to the later timestamp `at`; `None` if they end before it, or have a gap. Blocks the
    /// thread.
    pub fn new(segments: &Segments, backup: &Manifest, at: Timestamp) -> Result<Option<Self>> {
        segments.despite_merges(|listed| Self::within(listed, backup, at, TABLE_BYTES))
    }

    pub(crate) fn within(
        segments: &Segments,
        backup: &Manifest,
        at: Timestamp,
        table_bytes: usize,
    ) -> Result<Option<Self>> {
        let Some((objects, last)) = segments.between(backup, at)? else { return Ok(None) };
        let (mut layers, mut rest) = (Merger::new(table_bytes), Merger::new(table_bytes));
        let start = backup.timestamp();
        for object in segments.folder().read_objects(&objects) {
            for change in object? {
                let change = change?;
                if change.ts > at {
                    rest.push(change)?;
                } else if change.ts > start {
                    layers.push(change)?;
                }
            }
        }
        Ok(Some(Self { layers: layers.finish()?, rest: rest.finish()?, last }))
    }
}
