//! Turns the segments after a backup into layers on top of it. It writes only to a temporary directory.

use crate::merger::Merger;
use crate::{BackupError, Manifest, ObjectReader, Place, Result, Segment, Segments};
use isotherm_types::Timestamp;
use std::io;
use std::path::Path;
use tempfile::TempDir;

/// Changes that are sorted in memory.
const TABLE_BYTES: usize = 32 << 20;

/// The changes between a backup and an instant. Their files are removed when it is dropped.
#[derive(Debug)]
pub struct Replay {
    /// The changes up to the instant, newest first. [`crate::Rows`] reads them in front of the chain of the backup.
    pub layers: Vec<(Place, Manifest)>,
    /// The further changes of the last segment. With them in front, the rows have the digest of that segment.
    pub rest: Vec<(Place, Manifest)>,
    /// The segment in which the instant lies.
    pub last: Segment,
    _directory: TempDir,
}

impl Replay {
    /// Reads the segments from `backup` to the later timestamp `at`; `None` if they end before it, or have a gap. Blocks the
    /// thread.
    pub fn new(segments: &Segments, backup: &Manifest, at: Timestamp) -> Result<Option<Self>> {
        Self::within(segments, backup, at, TABLE_BYTES)
    }

    pub(crate) fn within(
        segments: &Segments,
        backup: &Manifest,
        at: Timestamp,
        table_bytes: usize,
    ) -> Result<Option<Self>> {
        let directory = temporary_directory(&std::env::temp_dir())?;
        let merger = |name: &str| {
            Merger::new(directory.path().join(name).display().to_string(), table_bytes)
        };
        let (mut layers, mut rest) = (merger("changes"), merger("rest"));
        let (folder, start) = (segments.folder(), backup.timestamp());
        let mut reached = start.get();
        for segment in segments.since(start.get()) {
            let segment = segment?;
            if segment.until <= reached {
                continue;
            }
            if segment.follows > reached {
                return Err(segments.missing(reached, segment.follows));
            }
            if segment.after > reached || !segment.belongs_to(backup) {
                return Ok(None);
            }
            for object in &segment.objects {
                for change in ObjectReader::new(object, folder.read_object(object)?)? {
                    let change = change?;
                    if change.ts > at {
                        rest.push(change)?;
                    } else if change.ts > start {
                        layers.push(change)?;
                    }
                }
            }
            reached = segment.until;
            if reached >= at.get() {
                let (layers, rest) = (layers.finish()?, rest.finish()?);
                return Ok(Some(Self { layers, rest, last: segment, _directory: directory }));
            }
        }
        Ok(None)
    }
}

fn temporary_directory(parent: &Path) -> Result<TempDir> {
    TempDir::with_prefix_in("isotherm-restore-", parent).map_err(|error| {
        // With its own kind, a missing directory would count as damage of the backup.
        let source = io::Error::other(format!("{error}; set TMPDIR to a writable directory"));
        BackupError::File { path: parent.display().to_string(), source }
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn missing_temporary_directory_is_no_damage() {
        let parent = tempfile::tempdir().unwrap();
        let error = temporary_directory(&parent.path().join("missing")).unwrap_err();
        assert!(!error.is_damage() && error.to_string().contains("TMPDIR"), "{error}");
    }
}
