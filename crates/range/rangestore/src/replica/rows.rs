//! The rows of a replica: changes that wait in memory, and the engine.
//!
//! Applied entries are written to the engine in large batches ([`RowBuffer`]). So everything that reads the rows of a
//! range, or its progress, takes its snapshot here: it contains all entries that were applied before.
//!
//! Who else changes the rows of a range (a split, a merge, an installed snapshot, its destruction) has everything
//! written first, and the memory forgotten.

use super::Replica;
use crate::context::RangeError;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{
    DataBatch, DataEngine, DataSnapshot, Garbage, InMemory, LocalKey, Row, RowBuffer, RowCount,
    StorageError,
};
use isotherm_types::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Entries are usually applied faster than this, so that a read can wait for it on an async thread …
const SHORT_WAIT: Duration = Duration::from_millis(1);
/// … and background work does not wait for longer than this.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// The rows of a replica.
pub struct Rows {
    data: DataEngine,
    /// Locked after the state of the replica. Held while entries are applied, never during a flush, because reads
    /// wait for it.
    buffer: Mutex<RowBuffer>,
    /// Whether the engine may lack a change. Set before an entry is applied, so that a read that knows of the
    /// entry sees it.
    is_behind: AtomicBool,
    /// Whether the number of rows is known.
    is_counted: AtomicBool,
    /// How many rows the running count has read.
    counted: AtomicU64,
}

/// The newest rows of some keys, at one moment.
pub struct PointRows {
    /// What was in memory, by position.
    in_memory: Vec<InMemory>,
    /// `None`: everything was in memory.
    snapshot: Option<DataSnapshot>,
}

impl PointRows {
    /// The row of the key at `position` of the request.
    pub fn get(
        &mut self,
        position: usize,
        key: &[u8],
        at: Option<Timestamp>,
    ) -> Result<Option<Row>, StorageError> {
        match (self.in_memory.get_mut(position), &self.snapshot) {
            (Some(InMemory::Known(row)), _) => Ok(row.take()),
            (_, Some(snapshot)) => snapshot.get(key, at),
            (_, None) => unreachable!("without a snapshot all rows are in memory"),
        }
    }
}

/// Marks the buffer as broken unless an apply is done: it may have a part of an entry.
struct Unfinished<'a> {
    buffer: MutexGuard<'a, RowBuffer>,
    is_done: bool,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if !self.is_done {
            self.buffer.break_off("applying an entry panicked");
        }
    }
}

impl Rows {
    /// The rows that are in the engine.
    pub fn new(data: &DataEngine) -> Self {
        let buffer = Mutex::new(RowBuffer::new(data));
        let [is_behind, is_counted] = [false; 2].map(AtomicBool::new);
        Self { data: data.clone(), buffer, is_behind, is_counted, counted: AtomicU64::new(0) }
    }

    /// Calls `change`, which applies entries. Writes them to the engine if more than `bytes_max` are waiting, or if the
    /// node has no memory left for them. After an error or a panic no rows can be read until [`Rows::reset`].
    pub fn change<T>(
        &self,
        bytes_max: usize,
        change: impl FnOnce(&mut RowBuffer) -> Result<T, StorageError>,
    ) -> Result<T, StorageError> {
        let mut unfinished = Unfinished { buffer: self.buffer.lock(), is_done: false };
        unfinished.buffer.check()?;
        self.is_behind.store(true, Ordering::Release);
        let changed = change(&mut unfinished.buffer);
        let changed = changed.inspect_err(|e| unfinished.buffer.break_off(&e.to_string()))?;
        unfinished.is_done = true;
        let buffer = &mut unfinished.buffer;
        if buffer.size_bytes() >= bytes_max || buffer.is_memory_exhausted() {
            buffer.write()?;
        }
        self.note(buffer);
        Ok(changed)
    }

    fn note(&self, buffer: &RowBuffer) {
        self.is_behind.store(!buffer.is_written(), Ordering::Release);
        self.is_counted.store(buffer.row_count().is_some(), Ordering::Release);
    }

    /// Whether the number of rows is known.
    pub fn is_counted(&self) -> bool {
        self.is_counted.load(Ordering::Acquire)
    }

    /// Notes the number of `rows` that the running count has read; 0 at its end.
    pub fn note_counted(&self, rows: u64) {
        self.counted.store(rows, Ordering::Relaxed);
    }

    /// How many rows the running count has read; `None` if their number is known.
    pub fn count_progress(&self) -> Option<u64> {
        (!self.is_counted()).then(|| self.counted.load(Ordering::Relaxed))
    }

    /// Begins to count the rows of `state`, which the caller has locked. Returns what to count; `None`: the number is
    /// known.
    pub fn begin_count(&self, state: &ReplicaState) -> Result<Option<DataSnapshot>, StorageError> {
        let mut buffer = self.buffer.lock();
        buffer.check()?;
        state.load_row_count(&mut buffer)?;
        let begun = match buffer.row_count() {
            Some(_) => None,
            None => {
                buffer.write()?;
                buffer.parts().0.count_mut().iter_mut().for_each(RowCount::begin);
                Some(self.data.snapshot())
            }
        };
        self.note(&buffer);
        Ok(begun)
    }

    /// Calls `update` with the number of rows of `state`, which the caller has locked, and stores it anew.
    pub fn update_count(
        &self,
        state: &ReplicaState,
        update: impl FnOnce(&mut RowCount),
    ) -> Result<(), StorageError> {
        let mut buffer = self.buffer.lock();
        // The number is stored with the progress that the engine has.
        buffer.write()?;
        if let Some(count) = buffer.parts().0.count_mut() {
            update(count);
        }
        self.note(&buffer);
        let mut batch = DataBatch::new();
        match state.row_count_row(&buffer) {
            Some((key, row)) => batch.put_local(&key, &row),
            None => batch.delete_local(&LocalKey::RowCount(state.descriptor.id)),
        }
        self.data.write(batch)
    }

    /// Whether the rows are being counted. Not any more if another state was loaded, or the range has other keys.
    pub fn is_counting(&self) -> bool {
        self.buffer.lock().parts().0.count_mut().as_ref().is_some_and(RowCount::is_counting)
    }

    /// The number of rows at the timestamp `at`, if it is known.
    pub fn count_at(&self, at: Timestamp) -> Option<u64> {
        let mut buffer = self.buffer.lock();
        buffer.check().ok()?;
        buffer.parts().0.count_mut().as_ref()?.at(at)
    }

    /// Writes everything to the engine.
    pub fn write(&self) -> Result<(), StorageError> {
        if self.is_behind.load(Ordering::Acquire) {
            let mut buffer = self.buffer.lock();
            buffer.write()?;
            self.note(&buffer);
        }
        Ok(())
    }

    /// Writes everything, and frees the memory of rows that are not written any more. Called regularly. Leaves out a
    /// range whose entries take long to apply.
    pub fn write_and_trim(&self) -> Result<(), StorageError> {
        let Some(mut buffer) = self.buffer.try_lock_for(LONG_WAIT) else { return Ok(()) };
        buffer.write_and_trim()?;
        self.note(&buffer);
        Ok(())
    }

    /// Writes everything, and forgets what the engine has, because another writer will change it.
    pub fn write_and_forget(&self) -> Result<(), StorageError> {
        let mut buffer = self.buffer.lock();
        buffer.write_and_forget()?;
        self.note(&buffer);
        Ok(())
    }

    /// A snapshot with all entries that were applied before the call.
    pub fn snapshot(&self) -> Result<DataSnapshot, StorageError> {
        self.write()?;
        Ok(self.data.snapshot())
    }

    /// The rows of `keys`, each at its timestamp or the newest one. Rows that wait in memory are read there.
    pub fn read<'k>(
        &self,
        keys: impl Iterator<Item = (&'k [u8], Option<Timestamp>)>,
    ) -> Result<PointRows, StorageError> {
        if !self.is_behind.load(Ordering::Acquire) {
            return Ok(PointRows { in_memory: Vec::new(), snapshot: Some(self.data.snapshot()) });
        }
        let mut buffer = self.buffer.lock();
        buffer.check()?;
        let overlay = buffer.parts().0;
        let mut in_memory: Vec<_> = keys.map(|(key, at)| overlay.in_memory(key, at)).collect();
        if in_memory.contains(&InMemory::Pending) {
            buffer.write()?;
            self.note(&buffer);
            in_memory.clear();
        }
        let is_complete = !in_memory.is_empty() && !in_memory.contains(&InMemory::InEngine);
        let snapshot = (!is_complete).then(|| self.data.snapshot());
        Ok(PointRows { in_memory, snapshot })
    }

    /// Garbage in all that was written to the engine; never decreases.
    pub fn garbage(&self) -> Garbage {
        self.buffer.lock().garbage()
    }

    /// Begins anew with the state of the engine, which was loaded.
    pub fn reset(&self) {
        let mut buffer = self.buffer.lock();
        buffer.reset();
        self.note(&buffer);
    }
}

impl Replica {
    /// The rows of the replica.
    pub(crate) fn rows(&self) -> &Rows {
        &self.rows
    }

    /// Waits until a read can use the rows without blocking its thread for long.
    pub(super) async fn wait_for_rows(self: &Arc<Self>) {
        let is_free = |rows: &Rows| {
            !rows.is_behind.load(Ordering::Acquire)
                || !rows.buffer.is_locked()
                || rows.buffer.try_lock_for(SHORT_WAIT).is_some()
        };
        if !is_free(&self.rows) {
            let replica = self.clone();
            // An error means that the process is ending.
            let _ = isotherm_task::blocking(move || drop(replica.rows.buffer.lock())).await;
        }
    }

    /// Handles an error of [`Rows`] in a read, and returns the error for the client.
    pub(super) fn rows_failed(self: &Arc<Self>, error: StorageError) -> RangeError {
        self.reload_after(&error);
        if error.is_damage() && !error.stops_engine() {
            return self.read_failed(error);
        }
        // The log has the rows, so the next leader can answer. A full disk must not end a watch or a query.
        RangeError::NotLeader { leader: None }
    }

    /// Ends the consensus instance after waiting rows could not be written. Its supervision loads the state again.
    pub(crate) fn reload_after(self: &Arc<Self>, error: &StorageError) {
        self.disk_failed(error);
        if let Some(instance) = self.instance() {
            tracing::warn!(range_id = %self.range, %error, "applied rows were not written: the log is replayed");
            self.ctx.tasks.spawn(async move { instance.shutdown().await });
        }
    }
}

#[cfg(test)]
impl Rows {
    /// Replaces the number of rows by a wrong one.
    pub fn set_wrong_count(&self, rows: u64) {
        let mut buffer = self.buffer.lock();
        let count = buffer.parts().0.count_mut().as_mut().expect("it was counted");
        count.begin();
        count.finish(rows);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::Cluster;
    use isotherm_storage::DataOptions;
    use isotherm_types::{Key, RangeId};
    use std::panic::{AssertUnwindSafe, catch_unwind};

    const PROGRESS: LocalKey = LocalKey::Applied(RangeId(1));

    fn set(rows: &mut RowBuffer, key: &str, ts: u64) {
        let value = Some(Key::from(vec![b'v'; 100]));
        rows.parts().0.set(&Key::from(key.to_owned()), value, Timestamp(ts), 0).unwrap();
    }

    fn apply(rows: &Rows, key: &str, ts: u64) {
        let entry = |buffer: &mut RowBuffer| {
            set(buffer, key, ts);
            buffer.end_entries(vec![(PROGRESS, vec![ts as u8])]);
            Ok(())
        };
        rows.change(usize::MAX, entry).unwrap();
    }

    #[tokio::test]
    async fn read_that_cannot_write_the_waiting_rows_may_be_repeated() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let full = StorageError::Io(std::io::ErrorKind::StorageFull.into());
        let error = cluster.store(1).replica(range.id).unwrap().rows_failed(full);
        assert!(matches!(error, RangeError::NotLeader { .. }), "{error:?}");
        cluster.stop().await;
    }

    /// A panic in the middle of an entry must not let its first half reach the engine, which would then apply it again.
    #[test]
    fn half_of_an_entry_is_never_written() {
        let tmp = tempfile::tempdir().unwrap();
        let data = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        let rows = Rows::new(&data);
        apply(&rows, "k", 1);
        let panics = |buffer: &mut RowBuffer| -> Result<(), StorageError> {
            set(buffer, "half", 2);
            panic!("in the middle of an entry");
        };
        let panicked = catch_unwind(AssertUnwindSafe(|| rows.change(usize::MAX, panics)));
        assert!(panicked.is_err());
        assert!(matches!(rows.write(), Err(StorageError::RowsLost { .. })));
        assert!(matches!(rows.snapshot(), Err(StorageError::RowsLost { .. })));
        rows.reset();
        let snapshot = rows.snapshot().unwrap();
        assert!(snapshot.get(b"half", None).unwrap().is_none());
        assert!(data.local(&PROGRESS).unwrap().is_none(), "the log is replayed from here");
    }

    /// Many ranges with few changes each do not need more memory together than the node has for rows.
    #[test]
    fn waiting_rows_of_all_ranges_are_limited_together() {
        let tmp = tempfile::tempdir().unwrap();
        let options = DataOptions { row_memory_bytes: 100_000, ..DataOptions::default() };
        let data = DataEngine::open(tmp.path(), &options).unwrap();
        let all: Vec<_> = (0..50).map(|_| Rows::new(&data)).collect();
        for n in 0..5_000 {
            apply(&all[n % all.len()], &format!("{n:05}"), 1 + n as u64);
        }
        let waiting = all.iter().map(|rows| rows.buffer.lock().pending_bytes()).sum::<usize>();
        assert!(waiting < 100_000, "{waiting} bytes of 500,000 wait");
    }
}
