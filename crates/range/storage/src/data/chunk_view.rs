//! A stored chunk with the patches that one snapshot has.

use super::chunks::{ChunkFile, PatchCount, StoredChunk};
use super::database::{AGG, LIVE};
use super::row::{Kind, RawRow};
use super::snapshot::DataSnapshot;
use super::versions::cost;
use super::visit::Visited;
use crate::key::{self, bounds};
use crate::{Result, StorageError};
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use rocksdb::ReadOptions;
use std::sync::Arc;

/// A chunk that a snapshot has. After an error, the rows can be read in its place.
pub struct ChunkView<'a> {
    snapshot: &'a DataSnapshot,
    chunk: Arc<StoredChunk>,
}

impl DataSnapshot {
    /// `None` if the `chunk` is younger than the snapshot, gone or unusable.
    pub fn view(&self, chunk: Arc<StoredChunk>) -> Option<ChunkView<'_>> {
        (chunk.is_listed_since(self.chunks.1) && !chunk.is_unusable())
            .then_some(ChunkView { snapshot: self, chunk })
    }

    /// The first chunk of the snapshot that overlaps `span`.
    pub fn first_chunk(&self, span: &KeyRange) -> Option<ChunkView<'_>> {
        let mut rest = span.clone();
        loop {
            let chunk = self.chunks.0.first_in(&rest)?;
            match self.view(chunk.clone()) {
                None => rest = rest.beyond(&chunk.span)?,
                found => return found,
            }
        }
    }
}

impl ChunkView<'_> {
    /// The chunk.
    pub fn chunk(&self) -> &Arc<StoredChunk> {
        &self.chunk
    }

    /// Opens its file.
    pub fn open(&self) -> Result<ChunkFile> {
        self.snapshot.chunks.0.open(&self.chunk)
    }

    /// Like [`DataSnapshot::visit`] for a `part` of the chunk, but only for the rows that have changed since it was built.
    pub fn visit_patches(
        &self,
        part: &KeyRange,
        at: Timestamp,
        mut see: impl FnMut(Visited<'_>),
    ) -> Result<PatchCount> {
        let (snapshot, mut count, mut unescaped) =
            (self.snapshot, PatchCount::default(), Vec::new());
        if !self.chunk.may_have_patches() {
            return Ok(count);
        }
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut patches = snapshot.raw.iterate_with(AGG, bounds(part), options);
        patches.seek_to_first();
        while let Some((encoded, patch)) = patches.item() {
            let large = if patch.is_empty() { snapshot.raw.get(LIVE, encoded)? } else { None };
            let bytes = large.as_deref().unwrap_or(patch);
            count += PatchCount::of_row(encoded.len() + bytes.len());
            if count.is_too_much() {
                return Err(StorageError::corrupt("chunk of columns", "it has too many patches"));
            }
            let (key, row) = (key::borrow(encoded, &mut unescaped)?, RawRow::decode(bytes)?);
            let newest =
                (row.kind == Kind::Value).then_some((row.value, row.value_kind, row.expires_at));
            let older = if row.ts > at { snapshot.get(key, Some(at))? } else { None };
            let visible = match &older {
                Some(older) => Some((&older.value[..], older.kind, older.expires_at)),
                None => {
                    newest.filter(|_| row.ts <= at && !row.is_expired(snapshot.expired_upto(at)))
                }
            };
            see(Visited {
                key,
                value: visible.map(|(value, ..)| value),
                kind: visible.map_or(ValueKind::String, |(_, kind, _)| kind),
                expires_at: visible.and_then(|(.., deadline)| deadline),
                written_at: older.as_ref().map_or(row.ts, |older| older.ts),
                changed_at: row.ts,
                newest,
                cost: cost(bytes.len(), row.ts > at),
            });
            patches.next();
        }
        patches.status().inspect_err(|error| {
            snapshot.chunks.0.damage.note(error.as_ref());
        })?;
        Ok(count)
    }

    /// Counts the patches, which corrects [`StoredChunk::patches`].
    pub fn count_patches(&self) -> Result<PatchCount> {
        self.visit_patches(&self.chunk.span, Timestamp::MAX, |_| ())
            .inspect(|count| self.chunk.note_counted(*count))
    }
}
