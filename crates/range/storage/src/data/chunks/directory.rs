//! The stored chunks of a node, and the spans whose chunks are being built.

use super::chunk::{PatchCount, StoredChunk, UNLISTED};
use crate::sizes::PATCH_BYTES_MAX;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

/// Encoded keys.
pub(super) type Keys = Range<Vec<u8>>;

#[derive(Default)]
pub(super) struct Directory {
    /// Disjoint, by their first encoded key.
    chunks: BTreeMap<Vec<u8>, Arc<StoredChunk>>,
    /// By the number of their build, which cannot finish without.
    pub claims: BTreeMap<u64, Claim>,
    pub disk_bytes: u64,
    pub memory_bytes: usize,
}

/// Collects the rows that the snapshot of a build may lack. They become the first patches of its chunks.
#[derive(Default)]
pub(super) struct Claim {
    pub keys: Keys,
    pub patches: BTreeMap<Vec<u8>, (Vec<u8>, PatchCount)>,
    /// The sum of their counts.
    pub bytes: u64,
}

/// What a batch has to do for the chunks of its rows.
#[derive(Default)]
pub(super) struct Patched<'a> {
    pub patches: Vec<(&'a [u8], &'a [u8])>,
    /// The chunks that have too many patches afterwards.
    pub behind: Vec<Arc<StoredChunk>>,
}

impl Directory {
    fn containing(&self, key: &[u8]) -> Option<&Arc<StoredChunk>> {
        let (_, chunk) = self.chunks.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (*key < *chunk.keys.end).then_some(chunk)
    }

    fn after(&self, key: &[u8]) -> impl Iterator<Item = &Arc<StoredChunk>> + use<'_> {
        self.chunks.range::<[u8], _>((Excluded(key), Unbounded)).map(|(_, chunk)| chunk)
    }

    pub fn overlapping(&self, keys: &Keys) -> impl Iterator<Item = &Arc<StoredChunk>> {
        let later = self.after(&keys.start).take_while(|chunk| chunk.keys.start < keys.end);
        self.containing(&keys.start).into_iter().chain(later)
    }

    pub fn insert(&mut self, chunk: Arc<StoredChunk>, clock: u64) {
        self.disk_bytes += chunk.disk_bytes();
        self.memory_bytes += chunk.memory_bytes();
        chunk.since.store(clock, SeqCst);
        self.chunks.insert(chunk.keys.start.clone(), chunk);
    }

    pub fn remove(&mut self, chunk: &StoredChunk) {
        self.disk_bytes -= chunk.disk_bytes();
        self.memory_bytes -= chunk.memory_bytes();
        chunk.since.store(UNLISTED, SeqCst);
        self.chunks.remove(&chunk.keys.start);
    }

    pub fn end_claims(&mut self, keys: &Keys) {
        self.claims.retain(|_, claim| claim.keys.end <= keys.start || keys.end <= claim.keys.start);
    }

    /// Notes the `rows` that a batch is about to write to `live`. Ascending keys need one search for each chunk or gap.
    pub fn patch<'a>(
        &mut self,
        rows: impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone,
    ) -> Patched<'a> {
        let patch_of = |row: &'a [u8]| if row.len() <= PATCH_BYTES_MAX { row } else { &[] };
        self.claims.retain(|_, Claim { keys, patches, bytes }| {
            for (key, row) in
                rows.clone().filter(|(key, _)| *keys.start <= **key && **key < *keys.end)
            {
                let count = PatchCount::of_row(key.len() + row.len());
                let replaced = patches.insert(key.to_vec(), (patch_of(row).to_vec(), count));
                *bytes = *bytes + count.bytes - replaced.map_or(0, |(_, old)| old.bytes);
            }
            *bytes <= PatchCount::BYTES_MAX
        });
        let (mut patched, mut rows) = (Patched::default(), rows.peekable());
        while let Some(&(first, _)) = rows.peek().filter(|_| !self.chunks.is_empty()) {
            let Some(chunk) = self.containing(first) else {
                let end = self.after(first).next().map(|next| &next.keys.start[..]);
                while rows
                    .next_if(|(key, _)| first <= *key && end.is_none_or(|end| *key < end))
                    .is_some()
                {}
                continue;
            };
            let mut count = PatchCount::default();
            while let Some((key, row)) =
                rows.next_if(|(key, _)| first <= *key && **key < *chunk.keys.end)
            {
                let bytes = key.len() + row.len();
                count += if row.len() > PATCH_BYTES_MAX {
                    chunk.growth_by(key, bytes)
                } else {
                    PatchCount::of_row(bytes)
                };
                patched.patches.push((key, patch_of(row)));
            }
            if chunk.note_written(count) {
                patched.behind.push(chunk.clone());
            }
        }
        patched
    }
}
