//! Writes the log: usually on a thread of its own, in a simulation as a task (`simulated.rs`).

use super::engine::{Done, LogOp, LogRecord, ReplicaKey, StateKind};
use super::groups::{Mark, Secret};
use super::keys;
use super::options::{BLOB_BYTES_MIN, LogOptions};
use super::pending::{Pending, Seq};
use super::progress::Progress;
use crate::metrics as names;
use crate::{Result, StorageError};
use parking_lot::Mutex;
use rocksdb::{DB, WriteBatch, WriteOptions};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

/// After this idle time the writer announces the last synced group in an additional mark.
const IDLE: Duration = Duration::from_millis(100);

/// A write that finds the disk full is repeated at this interval …
const SPACE_PAUSE: Duration = Duration::from_millis(100);
/// … for this time. A start needs less space than RocksDB's recovery, so waiting for ever would be worse.
const SPACE_TIMEOUT: Duration = Duration::from_secs(60);

/// Most bytes of a key in a write batch, with its kind and the lengths.
const ROW_HEAD_BYTES: usize = 40;

/// A message to the writer.
pub(super) enum Message {
    Op(Seq, LogOp),
    NodeState { key: Vec<u8>, bytes: Vec<u8>, done: Done },
    Stop,
}

/// Repeatedly writes all waiting operations as one batch, syncs once, and calls the callbacks.
///
/// It holds no lock during the write and the sync.
pub(super) struct Writer {
    pub db: Arc<DB>,
    pub queue: Receiver<Message>,
    pub pending: Arc<Mutex<Pending>>,
    pub options: LogOptions,
    /// Current [`LogOptions::sync_delay`] in microseconds.
    pub sync_delay_us: Arc<AtomicU64>,
    pub progress: Arc<Progress>,
    /// Published copy of `numbers.durable`.
    pub synced_group: Arc<AtomicU64>,
    pub secret: Secret,
    pub numbers: Numbers,
    /// The error of the write that failed.
    pub failed: Option<Arc<StorageError>>,
}

/// Numbers of write groups (`groups.rs`).
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Numbers {
    /// Last group that was written.
    pub written: u64,
    /// Last group that was synced.
    pub durable: u64,
    /// Last group that the mark of a later group announces as synced.
    pub announced: u64,
}

/// The operations of one write and sync.
#[derive(Default)]
struct Group {
    ops: Vec<(Option<Seq>, GroupOp)>,
    bytes: usize,
    appends: u64,
    is_synced: bool,
}

/// An operation in the batch, kept for its callback.
enum GroupOp {
    Op(LogOp),
    NodeState { key: Vec<u8>, bytes: Vec<u8>, done: Done },
}

impl Writer {
    /// Runs until it receives [`Message::Stop`]. After a failed write it only returns errors.
    pub fn run(mut self) {
        let mut written_at = Instant::now();
        loop {
            match self.queue.try_recv() {
                Ok(first) => {
                    if self.write_from(first) {
                        return self.end();
                    }
                    written_at = Instant::now();
                }
                Err(TryRecvError::Disconnected) => return,
                // Senders wake it by its `Notifier`.
                Err(TryRecvError::Empty) if !self.must_announce() => std::thread::park(),
                Err(TryRecvError::Empty) => match IDLE.checked_sub(written_at.elapsed()) {
                    Some(left) => std::thread::park_timeout(left),
                    None => self.announce(),
                },
            }
        }
    }

    /// Writes everything that is queued, without waiting for more. Returns whether it was told to stop.
    pub fn drain(&mut self) -> bool {
        while let Ok(first) = self.queue.try_recv() {
            if self.write_from(first) {
                self.end();
                return true;
            }
        }
        false
    }

    /// Whether a mark that announces the last synced group is missing.
    pub fn must_announce(&self) -> bool {
        self.failed.is_none() && self.numbers.announced < self.numbers.durable
    }

    /// Writes a mark that announces the last synced group. No sync: no caller waits for this mark.
    pub fn announce(&mut self) {
        if let Err(error) = self.write(&mut Group::default()) {
            self.fail(error);
        }
    }

    /// Writes one group of operations that begins with `first`, and calls the callbacks. Returns whether it
    /// was told to stop.
    fn write_from(&mut self, first: Message) -> bool {
        let mut group = Group::default();
        let mut stop = group.add(first);
        while !stop && !group.is_full(&self.options) {
            let Ok(next) = self.queue.try_recv() else { break };
            stop = group.add(next);
        }
        metrics::gauge!(names::LOG_QUEUE_BYTES).decrement(group.bytes as f64);
        if self.failed.is_none()
            && !group.ops.is_empty()
            && let Err(error) = self.write(&mut group)
        {
            self.fail(error);
        }
        let is_large = group.bytes >= BLOB_BYTES_MIN.max(self.options.write_buffer_bytes);
        isotherm_task::wake_together(|| self.finish(group));
        // RocksDB flushes a full memtable only at the next write, and the entries need its memory for their apply.
        if is_large && self.must_announce() {
            self.announce();
        }
        stop
    }

    /// Ends the log. Operations that were submitted meanwhile get an error; their callbacks must be called.
    fn end(&mut self) {
        if self.must_announce() {
            self.announce();
        }
        while let Ok(late) = self.queue.try_recv() {
            let done = match late {
                Message::Op(_, op) => op.into_done(),
                Message::NodeState { done, .. } => Some(done),
                Message::Stop => None,
            };
            if let Some(done) = done {
                done(Err(Arc::new(StorageError::Closed)));
            }
        }
    }

    /// Called before any callback: after a failure no operation may be acknowledged or retried.
    fn fail(&mut self, error: StorageError) {
        (self.options.on_fatal)(&error);
        self.failed = Some(Arc::new(error));
    }

    fn write(&mut self, group: &mut Group) -> Result<()> {
        let started = Instant::now();
        let progress = self.progress.clone();
        let _writing = progress.begin();
        let is_synced = group.is_synced && !self.options.skip_sync;
        if is_synced {
            let delay = Duration::from_micros(self.sync_delay_us.load(Ordering::Relaxed));
            if !delay.is_zero() {
                isotherm_task::pause_thread(delay);
            }
        }
        let mut options = WriteOptions::default();
        options.set_sync(is_synced);
        let number = self.numbers.written + 1;
        let mark = Mark { secret: self.secret, number, durable: self.numbers.durable };
        while_out_of_space(|| {
            let mut batch = WriteBatch::with_capacity_bytes(group.batch_bytes());
            mark.begin(&mut batch);
            group.write_to(&mut batch);
            // A group without operations still writes its mark, and the sync then covers earlier unsynced
            // operations, which a barrier guarantees.
            Ok(self.db.write_opt(batch, &options)?)
        })?;
        self.numbers = Numbers {
            written: number,
            durable: if is_synced { number } else { self.numbers.durable },
            announced: self.numbers.durable,
        };
        self.synced_group.store(self.numbers.durable, Ordering::Release);
        metrics::counter!(names::LOG_APPENDS).increment(group.appends);
        metrics::counter!(names::LOG_BYTES).increment(group.bytes as u64);
        if is_synced {
            metrics::counter!(names::LOG_SYNCS).increment(1);
            let took = started.elapsed() + isotherm_task::simulated_sync_delay();
            metrics::histogram!(names::LOG_SYNC_SECONDS).record(took.as_secs_f64());
            progress.note_sync(took);
        }
        Ok(())
    }

    fn finish(&self, group: Group) {
        if self.failed.is_none() {
            let mut pending = self.pending.lock();
            for (seq, group_op) in &group.ops {
                if let (Some(seq), GroupOp::Op(op)) = (seq, group_op) {
                    pending.written(*seq, op);
                }
            }
        }
        for (_, group_op) in group.ops {
            let done = match group_op {
                GroupOp::Op(op) => op.into_done(),
                GroupOp::NodeState { done, .. } => Some(done),
            };
            if let Some(done) = done {
                done(match &self.failed {
                    Some(error) => Err(error.clone()),
                    None => Ok(()),
                });
            }
        }
    }
}

/// Repeats `write` while the disk is full. That is safe, unlike after other errors: RocksDB accepts it only after it has
/// flushed all earlier writes and begun a new write-ahead file.
fn while_out_of_space(mut write: impl FnMut() -> Result<()>) -> Result<()> {
    let mut full_since = None;
    loop {
        match write() {
            Err(error) if error.is_out_of_space() && !isotherm_task::is_simulated() => {
                let since = full_since.get_or_insert_with(|| {
                    tracing::error!(%error, "the log waits for disk space");
                    Instant::now()
                });
                if since.elapsed() >= SPACE_TIMEOUT {
                    return Err(error);
                }
                isotherm_task::pause_thread(SPACE_PAUSE);
            }
            written => return written,
        }
    }
}

impl Group {
    fn is_full(&self, options: &LogOptions) -> bool {
        self.ops.len() >= options.ops_max || self.bytes >= options.bytes_max
    }

    /// The capacity with which a write batch takes the mark and the operations. Growing would copy a large entry once more.
    fn batch_bytes(&self) -> usize {
        const MARK_ROWS: usize = 3;
        self.bytes + (MARK_ROWS + 2 * self.ops.len() + self.appends as usize) * ROW_HEAD_BYTES
    }

    /// Adds the operation of a message. Returns whether the writer must stop.
    fn add(&mut self, message: Message) -> bool {
        match message {
            Message::Stop => return true,
            Message::NodeState { key, bytes, done } => {
                self.is_synced = true;
                self.ops.push((None, GroupOp::NodeState { key, bytes, done }));
            }
            Message::Op(seq, op) => {
                self.bytes += op.size_bytes();
                self.is_synced |= op.is_synced();
                if let LogOp::Append { records, .. } = &op {
                    self.appends += records.len() as u64;
                }
                self.ops.push((Some(seq), GroupOp::Op(op)));
            }
        }
        false
    }

    /// Adds all operations to `batch`, in order.
    fn write_to(&self, batch: &mut WriteBatch) {
        for (_, group_op) in &self.ops {
            match group_op {
                GroupOp::Op(op) => add(batch, op),
                GroupOp::NodeState { key, bytes, .. } => batch.put(key, bytes),
            }
        }
    }
}

fn add(batch: &mut WriteBatch, op: &LogOp) {
    match op {
        LogOp::Append { replica, records, .. } => {
            for LogRecord { index, bytes } in records {
                batch.put(keys::entry(*replica, *index), bytes);
            }
        }
        LogOp::Vote { replica, bytes, .. } => {
            batch.put(keys::state(*replica, StateKind::Vote), bytes);
        }
        LogOp::Committed { replica, bytes } => {
            batch.put(keys::state(*replica, StateKind::Committed), bytes);
        }
        LogOp::TruncateAfter { replica, index, .. } => {
            if let Some(from) = index.checked_add(1) {
                delete_from(batch, *replica, from);
            }
        }
        LogOp::Purge { replica, upto, purged } => {
            let end = keys::entry(*replica, upto.saturating_add(1));
            batch.delete_range(keys::entry(*replica, 0), end);
            batch.put(keys::state(*replica, StateKind::Purged), purged);
        }
        LogOp::PutState { replica, kind, bytes, .. } => {
            batch.put(keys::state(*replica, *kind), bytes);
        }
        LogOp::DeleteState { replica, kind, .. } => {
            batch.delete(keys::state(*replica, *kind));
        }
        LogOp::DeleteReplica { replica, keep, .. } => {
            delete_from(batch, *replica, 0);
            for kind in StateKind::ALL.into_iter().filter(|kind| !keep.contains(kind)) {
                batch.delete(keys::state(*replica, kind));
            }
        }
        LogOp::Barrier { .. } => {}
    }
}

fn delete_from(batch: &mut WriteBatch, replica: ReplicaKey, from: u64) {
    batch.delete_range(&keys::entry(replica, from)[..], &keys::entries_end(replica));
}
