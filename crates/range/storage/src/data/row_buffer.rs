//! The changes that the applied log entries of one range have made, until they are written to the data engine (RocksDB).
//!
//! The engine inserts every row into a sorted structure with millions of rows. A row that arrives alone costs ten times as
//! much as one in a batch in key order, so the changes of many entries are written together. The delay risks no data: the
//! engine also keeps writes only in memory until its next flush, and after a crash the log replays all entries since then.
//!
//! A batch contains everything that its entries changed, and the progress of the range: the engine never has a part
//! of an entry that a read can see. Only megabytes of replaced versions go ahead of their batch (ADR 0074). A read looks into `history`
//! only for a version that is older than the row in `live`, so it finds none of them before the batch is written.

use super::row_memory::RowMemory;
use super::{DataBatch, DataEngine, Garbage, Overlay, RowCount};
use crate::key::LocalKey;
use crate::{Result, StorageError};

/// Most bytes of replaced versions that wait for their batch. An entry can replace 32 MiB, and a write to the engine copies them twice.
pub(super) const HISTORY_BYTES_MAX: usize = 8 << 20;

/// Adds garbage to encoded statistics.
type AddGarbage = fn(&[u8], Garbage) -> Result<Vec<u8>>;

/// What the next batch does to the stored statistics of the range.
enum StatsChange {
    Add(LocalKey, AddGarbage),
    Delete(LocalKey),
}

/// Changes of one range that are not in the engine yet.
pub struct RowBuffer {
    engine: DataEngine,
    overlay: Overlay,
    batch: DataBatch,
    /// The internal rows that record how far the range has applied its log, as of the buffered changes.
    progress: Vec<(LocalKey, Vec<u8>)>,
    /// Garbage in all that was written since [`RowBuffer::reset`].
    garbage: Garbage,
    stats: Option<StatsChange>,
    /// Why changes were lost: the state of the range must be loaded from the engine again.
    broken: Option<String>,
    /// Whether there were changes since [`RowBuffer::write_and_trim`] was last called.
    is_busy: bool,
    /// This buffer's share of [`DataEngine::pending_bytes`].
    buffered: RowMemory,
}

impl RowBuffer {
    /// A buffer without changes.
    pub fn new(engine: &DataEngine) -> Self {
        Self {
            engine: engine.clone(),
            overlay: Overlay::new(engine),
            batch: DataBatch::new(),
            progress: Vec::new(),
            garbage: Garbage::default(),
            stats: None,
            broken: None,
            is_busy: false,
            buffered: RowMemory::new(engine.buffered.clone()),
        }
    }

    /// The changes to the rows of users, and the changes to all other rows.
    pub fn parts(&mut self) -> (&mut Overlay, &mut DataBatch) {
        (&mut self.overlay, &mut self.batch)
    }

    /// Approximate size of the changes in bytes.
    pub fn pending_bytes(&self) -> usize {
        self.overlay.pending_bytes() + self.batch.size_bytes()
    }

    /// Approximate size of the changes, and of the rows that were read for them, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.overlay.size_bytes() + self.batch.size_bytes()
    }

    /// Whether the ranges of the node together use all memory for rows.
    pub fn is_memory_exhausted(&mut self) -> bool {
        self.overlay.is_memory_exhausted()
    }

    /// Whether all changes are written to the engine.
    pub fn is_written(&self) -> bool {
        self.progress.is_empty() && self.broken.is_none()
    }

    /// Garbage in all that was written since [`RowBuffer::reset`].
    pub fn garbage(&self) -> Garbage {
        self.garbage
    }

    /// Makes the next batch `add` its garbage to the statistics under `key`, unless they are missing or to be deleted.
    pub fn update_stats(&mut self, key: LocalKey, add: AddGarbage) {
        self.stats.get_or_insert(StatsChange::Add(key, add));
    }

    /// Makes the next batch delete the statistics under `key`.
    pub fn delete_stats(&mut self, key: LocalKey) {
        self.stats = Some(StatsChange::Delete(key));
    }

    fn change_stats_in(&mut self, batch: &mut DataBatch) -> Result<()> {
        let garbage = batch.garbage().in_live();
        match self.stats.take() {
            Some(StatsChange::Add(key, add)) if garbage != Garbage::default() => {
                if let Some(stored) = self.engine.local(&key)? {
                    batch.put_local(&key, &add(&stored, garbage)?);
                }
            }
            Some(StatsChange::Delete(key)) => batch.delete_local(&key),
            Some(StatsChange::Add(..)) | None => {}
        }
        Ok(())
    }

    /// Marks the entries so far as completely applied. `progress` has the internal rows that record this.
    pub fn end_entries(&mut self, progress: Vec<(LocalKey, Vec<u8>)>) {
        self.progress = progress;
        self.is_busy = true;
        self.buffered.set(self.pending_bytes());
    }

    /// Number of rows of the range, the changes included, if it is known.
    pub fn row_count(&self) -> Option<u64> {
        self.overlay.row_count()
    }

    /// Reads an internal row, which belongs to no user, from the engine.
    pub fn local(&self, key: &LocalKey) -> Result<Option<Vec<u8>>> {
        self.engine.local(key)
    }

    /// Writes all ended entries to the engine. After an error the buffer is broken.
    pub fn write(&mut self) -> Result<()> {
        self.check()?;
        if self.progress.is_empty() {
            return Ok(());
        }
        let mut batch = std::mem::take(&mut self.batch);
        self.progress.drain(..).for_each(|(key, row)| batch.put_local(&key, &row));
        let drained = self.overlay.drain_with(&mut batch, |batch| {
            let history = batch.take_history_above(HISTORY_BYTES_MAX);
            history.map_or(Ok(()), |history| self.engine.write(history))
        });
        self.garbage += batch.garbage();
        let complete = drained.and_then(|()| self.change_stats_in(&mut batch));
        let written = complete.and_then(|()| self.engine.write(batch));
        self.buffered.set(0);
        written.inspect_err(|error| self.broken = Some(error.to_string()))
    }

    /// Writes everything, and frees the memory if nothing has changed since the last call.
    pub fn write_and_trim(&mut self) -> Result<()> {
        self.write()?;
        if !std::mem::take(&mut self.is_busy) {
            self.overlay.forget();
            self.overlay.count_mut().iter_mut().for_each(RowCount::forget_changes);
        }
        Ok(())
    }

    /// Writes everything, and drops the cached rows, so that other writers may change them in the engine.
    pub fn write_and_forget(&mut self) -> Result<()> {
        self.write()?;
        self.overlay.forget();
        Ok(())
    }

    /// Marks the buffer as broken, because an entry was applied only in part. `why` is the cause.
    pub fn break_off(&mut self, why: &str) {
        self.broken.get_or_insert_with(|| why.to_owned());
    }

    /// Begins anew, with the state that the engine has.
    pub fn reset(&mut self) {
        *self = Self::new(&self.engine);
    }

    /// An error if the buffer is broken.
    pub fn check(&self) -> Result<()> {
        match &self.broken {
            Some(why) => Err(StorageError::RowsLost { why: why.clone() }),
            None => Ok(()),
        }
    }
}
