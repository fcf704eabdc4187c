//! Exports a span as SST files, for a replica on another node.

use super::database::{HISTORY, LIVE, LOCK};
use super::raw_snapshot::RawSnapshot;
use super::tables;
use crate::Result;
use crate::key::bounds;
use isotherm_types::KeyRange;
use rocksdb::{DBCompressionType, DBRawIterator, Options, SstFileWriter};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The column families that snapshots contain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[repr(u8)]
pub enum SnapshotCf {
    /// Newest versions.
    Live = 0,
    /// Older versions.
    History = 1,
    /// Intents and records of transactions. A column family without rows gets no file, and only ranges at
    /// `ClusterVersion::TRANSACTIONS` have such rows: older nodes never receive this number.
    Lock = 2,
}

impl SnapshotCf {
    /// All of them, in the order in which they are exported.
    pub(super) const ALL: [Self; 3] = [Self::Live, Self::History, Self::Lock];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Live => LIVE,
            Self::History => HISTORY,
            Self::Lock => LOCK,
        }
    }

    /// Converts from the number in messages.
    pub fn from_u8(number: u8) -> Option<Self> {
        match number {
            0 => Some(Self::Live),
            1 => Some(Self::History),
            2 => Some(Self::Lock),
            _ => None,
        }
    }
}

/// One SST file of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotFile {
    /// Column family of the rows.
    pub cf: SnapshotCf,
    /// Path of the file.
    pub path: PathBuf,
    /// Size of the file in bytes.
    pub bytes: u64,
}

/// An iterator that writes a span into SST files, one per step.
pub struct SnapshotExport<'a> {
    parts: Vec<(SnapshotCf, DBRawIterator<'a>)>,
    dir: PathBuf,
    file_bytes_max: u64,
    number: usize,
}

impl<'a> SnapshotExport<'a> {
    pub(super) fn new(
        snapshot: &'a RawSnapshot,
        span: &KeyRange,
        dir: &Path,
        file_bytes_max: u64,
    ) -> Self {
        let part = |cf: SnapshotCf| {
            let mut it = snapshot.iterate(cf.name(), bounds(span));
            it.seek_to_first();
            (cf, it)
        };
        // Processed from the end: `live` first.
        let parts = SnapshotCf::ALL.into_iter().rev().map(part).collect();
        Self { parts, dir: dir.to_owned(), file_bytes_max, number: 0 }
    }

    fn next_file(&mut self) -> Result<Option<SnapshotFile>> {
        loop {
            let Some((cf, rows)) = self.parts.last_mut() else { return Ok(None) };
            if !rows.valid() {
                rows.status()?;
                self.parts.pop();
                continue;
            }
            let path = self.dir.join(format!("{:06}.sst", self.number));
            self.number += 1;
            let mut options = Options::default();
            options.set_compression_type(DBCompressionType::Lz4);
            options.set_block_based_table_factory(&tables::layout(cf.name()));
            let mut writer = SstFileWriter::create(&options);
            writer.open(&path)?;
            let mut bytes = 0;
            while let Some((key, value)) = rows.item() {
                writer.put(key, value)?;
                bytes += (key.len() + value.len()) as u64;
                rows.next();
                if bytes >= self.file_bytes_max {
                    break;
                }
            }
            rows.status()?;
            writer.finish()?;
            let bytes = std::fs::metadata(&path)?.len();
            return Ok(Some(SnapshotFile { cf: *cf, path, bytes }));
        }
    }
}

impl Iterator for SnapshotExport<'_> {
    type Item = Result<SnapshotFile>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_file().transpose()
    }
}
