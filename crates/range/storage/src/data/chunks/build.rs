//! Adds chunks while their rows are being written.

use super::chunk::StoredChunk;
use super::directory::Claim;
use super::file;
use super::store::ChunkStore;
use crate::Result;
use crate::key::bounds;
use isotherm_types::{Fault, KeyRange};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

/// Chunks that are made of a snapshot which is taken after [`ChunkStore::begin`]. Dropping it leaves nothing behind.
pub struct ChunkBuild {
    store: Arc<ChunkStore>,
    number: u64,
    span: KeyRange,
    chunks: Vec<Arc<StoredChunk>>,
}

impl ChunkStore {
    /// Begins to build chunks within `span`. It waits for the running writes, so each row is in a later snapshot or becomes a patch.
    pub fn begin(self: &Arc<Self>, span: &KeyRange) -> ChunkBuild {
        let number = self.next_id.fetch_add(1, SeqCst);
        let _gate = self.gate.write();
        self.builds.lock().insert(number);
        self.directory
            .lock()
            .claims
            .insert(number, Claim { keys: bounds(span), ..Claim::default() });
        ChunkBuild { store: self.clone(), number, span: span.clone(), chunks: Vec::new() }
    }
}

impl ChunkBuild {
    /// Writes the file of a chunk that begins where the last one ends.
    pub fn add(&mut self, span: &KeyRange, is_sparse: bool, sections: &[Vec<u8>]) -> Result<()> {
        let follows = self.chunks.last().is_none_or(|last| last.span.end() == span.start());
        assert!(follows && self.span.covers(span), "a chunk at {span:?} does not fit its build");
        let (store, id) = (&self.store, self.store.next_id.fetch_add(1, SeqCst));
        if store.fault == Some(Fault::ChunksCoveredLate) {
            store.directory.lock().claims.entry(self.number).and_modify(|own| own.patches.clear());
        }
        std::fs::create_dir_all(&store.dir)?;
        let fingerprint =
            file::write(&store.path(id), sections).inspect_err(|_| store.remove_files([id]))?;
        self.chunks.push(StoredChunk::new(id, span, is_sparse, fingerprint).into());
        Ok(())
    }

    /// Stores the chunks in place of all that they overlap, and returns them. There are none if their rows were replaced
    /// meanwhile or written too often, and after damage.
    pub fn finish(mut self) -> Result<Vec<Arc<StoredChunk>>> {
        let (store, gate) = (&self.store, self.store.gate.write());
        let claim = store.directory.lock().claims.remove(&self.number);
        let (Some(claim), Some(first), Some(last)) =
            (claim, self.chunks.first(), self.chunks.last())
        else {
            return Ok(Vec::new());
        };
        let keys = first.keys.start.clone()..last.keys.end.clone();
        let old: Vec<_> = store.directory.lock().overlapping(&keys).cloned().collect();
        // They may be made of a chunk that has turned out to be wrong since.
        if store.is_damaged() || old.iter().any(|chunk| chunk.is_unusable()) {
            return Ok(Vec::new());
        }
        let mut patches = Vec::new();
        for chunk in &self.chunks {
            for (key, (patch, count)) in claim.patches.range(chunk.keys.clone()) {
                chunk.note_written(*count);
                patches.push((&key[..], &patch[..]));
            }
        }
        if store.fault == Some(Fault::ChunksLosePatches) && !old.is_empty() {
            patches.clear();
        }
        store.replace(&gate, &old, &self.chunks, &patches)?;
        Ok(std::mem::take(&mut self.chunks))
    }
}

impl Drop for ChunkBuild {
    fn drop(&mut self) {
        let _claim = self.store.directory.lock().claims.remove(&self.number);
        self.store.remove_files(self.chunks.iter().map(|chunk| chunk.id));
        self.store.builds.lock().remove(&self.number);
    }
}
