//! The log engine on RocksDB.

use super::engine::{LogEngine, LogOp, LogRecord, ReplicaKey, StateKind};
use super::groups::{self, Opened};
use super::notifier::Notifier;
use super::options::LogOptions;
use super::pending::{Overlay, Pending};
use super::progress::Progress;
use super::shrink::{self, Shrinker};
use super::simulated::SimulatedWriter;
use super::writer::{Message, Numbers, Writer};
use super::{files, keys, reclaim, rewrite};
use crate::metrics as names;
use crate::{Result, StorageError};
use bytes::Bytes;
use isotherm_memory::Pool;
use parking_lot::Mutex;
use rocksdb::{DB, DBRawIterator, ReadOptions, Snapshot};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

/// A [`LogEngine`] in one RocksDB instance. RocksDB's write-ahead files are the log that is synced.
pub struct RocksLog {
    db: Arc<DB>,
    pending: Arc<Mutex<Pending>>,
    queue: Sender<Message>,
    sync_delay_us: Arc<AtomicU64>,
    progress: Arc<Progress>,
    synced_group: Arc<AtomicU64>,
    shrinker: Shrinker,
    tails_bytes_max: usize,
    writer: Mutex<Option<JoinHandle<()>>>,
    notifier: Option<Arc<Notifier>>,
    /// Replaces the thread in a simulation.
    simulated: Option<Arc<SimulatedWriter>>,
}

impl std::fmt::Debug for RocksLog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RocksLog").field("path", &self.db.path()).finish_non_exhaustive()
    }
}

impl RocksLog {
    /// The syncs since the last call.
    pub fn take_syncs(&self) -> isotherm_types::activity::Timed {
        self.progress.syncs.take()
    }

    /// Opens the log in `dir`, creating it if it does not exist, and starts its writer thread.
    pub fn open(dir: &Path, options: LogOptions) -> Result<Self> {
        let mut database = options.database();
        reclaim::make_room(dir, &mut database);
        let Opened { db, secret, last } = groups::open(dir, &database, options.accepts_loss)?;
        let db = Arc::new(db);
        if options.prepares_files {
            files::prepare(&db, dir, options.write_buffer_bytes)?;
        }
        // The channel has no limit, but each Raft group has only a few entries in flight. Blocking a group
        // here would block the task that runs its elections.
        let (queue, receiver) = mpsc::channel();
        let pending = Arc::new(Mutex::new(Pending::default()));
        let sync_delay_us = Arc::new(AtomicU64::new(micros(options.sync_delay)));
        let progress = Arc::new(Progress::new());
        let synced_group = Arc::new(AtomicU64::new(last));
        let tails_bytes_max = options.tails_bytes_max;
        let writer = Writer {
            db: db.clone(),
            queue: receiver,
            pending: pending.clone(),
            options,
            sync_delay_us: sync_delay_us.clone(),
            progress: progress.clone(),
            synced_group: synced_group.clone(),
            secret,
            numbers: Numbers { written: last, durable: last, announced: last },
            failed: None,
        };
        let (writer, simulated) = if isotherm_task::is_simulated() {
            (None, Some(SimulatedWriter::start(writer)))
        } else {
            (Some(start_thread(writer)?), None)
        };
        let notifier = writer.as_ref().map(|writer| Notifier::new(writer.thread().clone()));
        let writer = Mutex::new(writer);
        Ok(Self {
            db,
            pending,
            queue,
            sync_delay_us,
            progress,
            synced_group,
            shrinker: Shrinker::default(),
            tails_bytes_max,
            writer,
            notifier,
            simulated,
        })
    }

    /// Waits until no flush or compaction runs: then the files do not change until the next write.
    #[cfg(test)]
    pub(super) fn wait_for_background_work(&self) -> Result<()> {
        Ok(self.db.wait_for_compact(&rocksdb::WaitForCompactOptions::default())?)
    }

    /// Sets [`LogOptions::sync_delay`] while running.
    pub fn set_sync_delay(&self, delay: Duration) {
        self.sync_delay_us.store(micros(delay), Ordering::Relaxed);
    }

    /// An iterator over the entries of `r` in `[from, to)`, as of `snapshot`.
    fn iter<'a>(
        snapshot: &'a Snapshot<'a>,
        r: ReplicaKey,
        from: u64,
        to: u64,
    ) -> DBRawIterator<'a> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(keys::entry(r, from));
        // The maximum of `to` means the end of the log: no entry has an index that high.
        options.set_iterate_upper_bound(keys::entry(r, to));
        snapshot.raw_iterator_opt(options)
    }
}

fn start_thread(writer: Writer) -> std::io::Result<JoinHandle<()>> {
    let named = std::thread::Builder::new().name("log-writer".to_owned());
    named.spawn(move || isotherm_task::guarded_thread("log writer", || writer.run()))
}

fn micros(delay: Duration) -> u64 {
    u64::try_from(delay.as_micros()).unwrap_or(u64::MAX)
}

/// The record at the position of `iter`.
pub(super) fn record(iter: &DBRawIterator<'_>) -> Result<Option<LogRecord>> {
    match iter.item() {
        Some((key, value)) => {
            let bytes = Bytes::copy_from_slice(value);
            Ok(Some(LogRecord { index: keys::index_of(key)?, bytes }))
        }
        None => {
            iter.status()?;
            Ok(None)
        }
    }
}

/// All replicas in `db` with an entry or a record, ascending.
pub(super) fn replicas(db: &DB) -> Result<Vec<ReplicaKey>> {
    let mut found = BTreeSet::new();
    let mut iter = db.raw_iterator();
    for first in [keys::first_state(), keys::first_entry()] {
        iter.seek(first);
        while let Some(key) = iter.key()
            && key.starts_with(&first)
        {
            let Some(replica) = keys::replica_of(key) else {
                let why = format!("{}", key.escape_ascii());
                return Err(StorageError::corrupt("log key", why));
            };
            found.insert(replica);
            let next = keys::after_replica(key);
            iter.seek(next);
        }
        iter.status()?;
    }
    Ok(found.into_iter().collect())
}

/// The first records, at most `bytes_max` bytes but at least one record.
fn limit(records: impl Iterator<Item = LogRecord>, bytes_max: usize) -> Vec<LogRecord> {
    let mut bytes = 0;
    let mut out = Vec::new();
    for record in records {
        bytes += record.bytes.len();
        if bytes > bytes_max && !out.is_empty() {
            break;
        }
        out.push(record);
    }
    out
}

impl LogEngine for RocksLog {
    fn tails_bytes_max(&self) -> usize {
        self.tails_bytes_max
    }

    fn note_memory(&self) {
        use rocksdb::properties::{BLOCK_CACHE_USAGE, SIZE_ALL_MEM_TABLES};
        let parts =
            [BLOCK_CACHE_USAGE, SIZE_ALL_MEM_TABLES].map(|part| self.db.property_int_value(part));
        Pool::LogFiles.report(parts.into_iter().flatten().flatten().sum::<u64>() as usize);
    }

    fn submit(&self, op: LogOp) {
        metrics::gauge!(names::LOG_QUEUE_BYTES).increment(op.size_bytes() as f64);
        let removes = matches!(op, LogOp::Purge { .. } | LogOp::DeleteReplica { .. });
        let appends = matches!(op, LogOp::Append { .. } | LogOp::Committed { .. });
        // Numbered and queued under one lock, so that `pending` and the writer see the same order.
        let mut pending = self.pending.lock();
        let seq = pending.submit(&op);
        let sent = self.queue.send(Message::Op(seq, op));
        drop(pending);
        match &self.notifier {
            Some(notifier) if appends => notifier.notify_soon(),
            Some(notifier) => notifier.notify(),
            None => {}
        }
        if removes {
            self.shrinker.note_removal();
        }
        if let Some(simulated) = &self.simulated {
            simulated.wake();
        }
        if let Err(returned) = sent
            && let Message::Op(_, op) = returned.0
            && let Some(done) = op.into_done()
        {
            done(Err(Arc::new(StorageError::Closed)));
        }
    }

    fn prepare_to_wait(&self) {
        if let Some(notifier) = &self.notifier {
            notifier.notify();
        }
        if let Some(simulated) = &self.simulated {
            simulated.write_now();
        }
    }

    fn entries(
        &self,
        r: ReplicaKey,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogRecord>> {
        if from >= to {
            return Ok(Vec::new());
        }
        let pending = self.pending.lock();
        let Overlay { mut rows, db_end, first } = pending.overlay(r, from, to);
        let from = from.max(first);
        let as_records = |rows: std::collections::BTreeMap<u64, Bytes>| {
            limit(rows.into_iter().map(|(index, bytes)| LogRecord { index, bytes }), bytes_max)
        };
        if rows.contains_key(&from) && rows.len() as u64 == to.saturating_sub(from) {
            // The usual case: entries are replicated right after they were appended.
            drop(pending);
            return Ok(as_records(rows));
        }
        let snapshot = self.db.snapshot();
        drop(pending);
        let mut iter = Self::iter(&snapshot, r, from, to.min(db_end).max(from));
        iter.seek_to_first();
        let mut bytes = 0;
        while bytes <= bytes_max
            && let Some(found) = record(&iter)?
        {
            bytes += found.bytes.len();
            rows.entry(found.index).or_insert(found.bytes);
            iter.next();
        }
        Ok(as_records(rows))
    }

    fn last(&self, r: ReplicaKey) -> Result<Option<LogRecord>> {
        let pending = self.pending.lock();
        let (last, Overlay { db_end, first, .. }) = pending.last(r);
        let snapshot = self.db.snapshot();
        drop(pending);
        let mut iter = Self::iter(&snapshot, r, first, db_end.max(first));
        iter.seek_to_last();
        let written = record(&iter)?;
        Ok(match (last, written) {
            (Some(last), Some(written)) if written.index > last.index => Some(written),
            (last, written) => last.or(written),
        })
    }

    fn first_index(&self, r: ReplicaKey) -> Result<Option<u64>> {
        let pending = self.pending.lock();
        let (pending_first, Overlay { db_end, first, .. }) = pending.first(r);
        let snapshot = self.db.snapshot();
        drop(pending);
        let mut iter = Self::iter(&snapshot, r, first, db_end.max(first));
        iter.seek_to_first();
        let written = record(&iter)?.map(|record| record.index);
        Ok([pending_first, written].into_iter().flatten().min())
    }

    fn state(&self, r: ReplicaKey, kind: StateKind) -> Result<Option<Vec<u8>>> {
        Ok(self.db.get(keys::state(r, kind))?)
    }

    fn replicas(&self) -> Result<Vec<ReplicaKey>> {
        replicas(&self.db)
    }

    fn node_state(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.db.get(keys::node(key))?)
    }

    fn put_node_state(&self, key: &str, bytes: Vec<u8>) -> Result<()> {
        let (sender, receiver) = mpsc::sync_channel(1);
        let done = Box::new(move |result| {
            let _ = sender.send(result);
        });
        let message = Message::NodeState { key: keys::node(key), bytes, done };
        self.queue.send(message).map_err(|_| StorageError::Closed)?;
        self.prepare_to_wait();
        match receiver.recv() {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(StorageError::Io(std::io::Error::other(error))),
            Err(_) => Err(StorageError::Closed),
        }
    }

    fn synced_group(&self) -> u64 {
        self.synced_group.load(Ordering::Acquire)
    }

    fn waiting(&self) -> Duration {
        self.progress.waiting()
    }

    fn last_sync(&self) -> Duration {
        self.progress.last_sync()
    }

    fn stored_bytes(&self) -> u64 {
        shrink::stored_bytes(&self.db)
    }

    fn level_0_files(&self) -> u64 {
        let files = self.db.property_int_value(rocksdb::properties::num_files_at_level(0));
        files.ok().flatten().unwrap_or(0)
    }

    fn shrink(&self, bytes_min: u64) -> Result<()> {
        match self.simulated {
            // The sizes of the files depend on RocksDB's threads.
            Some(_) => Ok(()),
            None => self.shrinker.shrink(self, &self.db, bytes_min),
        }
    }

    fn rewrite(&self) -> Result<bool> {
        self.shrinker.alone(|| rewrite::rewrite(self, &self.db))
    }

    fn close(&self) {
        if let Some(simulated) = &self.simulated {
            let _ = self.queue.send(Message::Stop);
            return simulated.write_now();
        }
        let Some(writer) = self.writer.lock().take() else { return };
        let _ = self.queue.send(Message::Stop);
        self.prepare_to_wait();
        // A callback can drop the last reference to the log. The writer cannot wait for itself; it stops afterwards.
        if writer.thread().id() == std::thread::current().id() {
            return;
        }
        if writer.join().is_err() {
            tracing::error!("the log writer panicked");
        }
        self.shrinker.stop(&self.db);
    }
}

impl Drop for RocksLog {
    fn drop(&mut self) {
        self.close();
    }
}
