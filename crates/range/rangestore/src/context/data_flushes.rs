//! Numbers the flushes of the data engine, to detect at the next start that flushed writes are missing.
//!
//! RocksDB opens a database whose `MANIFEST` was cut off at its end, or whose directory was emptied, as an older
//! or empty one without an error. The replicas and rows that are missing then cannot be replayed, because the
//! logs were purged. The number is therefore kept in both engines:
//!
//! ```text
//! write it into `local` ──► flush until it is durable ──► record it in the log engine
//! start: the number in `local` must not be lower than the recorded one
//! ```

use isotherm_codec as codec;
use isotherm_storage::{DataBatch, DataEngine, LocalKey, LogEngine, StorageError};
use isotherm_types::fault;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Name of the node's record in the log engine; its value is an encoded `u64`.
const RECORD: &str = "data-flush";
/// A flush that returned too early is repeated. The next one waits for it, so this is never reached.
const ATTEMPTS_MAX: usize = 100;
/// A disk that damages more new files in a row cannot make anything durable.
const DAMAGED_FILES_MAX: usize = 3;
const SPACE_PAUSE: Duration = Duration::from_millis(200);

/// Flushes the data engine of one node and numbers the flushes.
pub struct DataFlushes {
    log: Arc<dyn LogEngine>,
    data: DataEngine,
    /// Number of the last flush that was begun. Held while it is written, so that the row never decreases.
    last: Mutex<u64>,
    stop: CancellationToken,
}

impl DataFlushes {
    /// The flushes of a node with these engines, not checked yet.
    pub fn new(log: Arc<dyn LogEngine>, data: DataEngine, stop: CancellationToken) -> Self {
        Self { log, data, last: Mutex::new(0), stop }
    }

    /// Fails with [`StorageError::LostFlushes`] if the data engine lacks flushed writes. To be called before
    /// the first flush. Blocking.
    pub fn check(&self) -> Result<(), StorageError> {
        let found = number(self.data.local(&LocalKey::LastFlush)?)?;
        let durable = number(self.log.node_state(RECORD)?)?;
        if found < durable {
            return Err(StorageError::LostFlushes { found, durable });
        }
        *self.last.lock() = found;
        Ok(())
    }

    /// Expects no flush any more, because the data engine is about to be deleted. Blocking.
    pub fn forget(log: &dyn LogEngine) -> Result<(), StorageError> {
        log.put_node_state(RECORD, codec::encode(&0_u64))
    }

    /// Makes all earlier writes to the data engine durable. On a full disk it waits for space until the store stops,
    /// because a split or an install cannot be left half done. Blocking.
    pub fn flush(&self) -> Result<(), StorageError> {
        self.repeat(|| self.flush_once())
    }

    /// Repeats `flush` after the errors that a later attempt can avoid.
    fn repeat(&self, flush: impl Fn() -> Result<(), StorageError>) -> Result<(), StorageError> {
        let may_wait = || !self.stop.is_cancelled() && !isotherm_task::is_simulated();
        let (mut is_reported, mut damaged_files) = (false, 0);
        loop {
            match flush() {
                Err(error) if error.is_out_of_space() && may_wait() => {
                    if !std::mem::replace(&mut is_reported, true) {
                        tracing::error!(%error, "a flush waits for disk space");
                    }
                    isotherm_task::pause_thread(SPACE_PAUSE);
                }
                // The engine still takes writes, and the file repair deals with that file. The next number goes into a newer one.
                Err(error @ StorageError::RocksDb(_))
                    if error.is_damage() && damaged_files < DAMAGED_FILES_MAX =>
                {
                    damaged_files += 1;
                }
                // On this error the node reports its damage and rebuilds its data, while another one would abort the process.
                Err(StorageError::RocksDb(source)) if damaged_files == DAMAGED_FILES_MAX => {
                    return Err(StorageError::EngineStopped { source });
                }
                flushed => return flushed,
            }
        }
    }

    fn flush_once(&self) -> Result<(), StorageError> {
        let number = {
            let mut last = self.last.lock();
            let mut batch = DataBatch::new();
            batch.put_local(&LocalKey::LastFlush, &codec::encode(&(*last + 1)));
            self.data.write(batch)?;
            *last += 1;
            *last
        };
        self.flush_until_durable(number)?;
        // The data are durable in any case, and a log that fails ends the process by itself. Flushes that end at
        // the same time may be recorded in the other order: a lower number only detects less.
        let _ = self.log.put_node_state(RECORD, codec::encode(&number));
        Ok(())
    }

    /// Flushes until the row with `last` is durable, and with it everything that was written before.
    fn flush_until_durable(&self, last: u64) -> Result<(), StorageError> {
        for _ in 0..ATTEMPTS_MAX {
            self.data.flush()?;
            let durable = number(self.data.durable_local(&LocalKey::LastFlush)?)?;
            if durable >= last || fault!(TrustFlushes) {
                return Ok(());
            }
        }
        Err(StorageError::corrupt("data", "flushed rows do not become durable"))
    }
}

/// Decodes the number of a flush; 0 if there was none.
fn number(bytes: Option<Vec<u8>>) -> Result<u64, StorageError> {
    bytes.map_or(Ok(0), |bytes| Ok(codec::decode(&bytes)?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_storage::{Damage, DataOptions, LogOptions, RocksLog};
    use isotherm_types::{KeyRange, RangeId};
    use std::fs::{self, File};
    use std::os::unix::fs::FileExt;
    use std::path::Path;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;

    /// Flushes data while another thread does, too, and returns whether each flush was recorded only after its rows were
    /// durable.
    fn records_only_what_is_durable() -> bool {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(RocksLog::open(&dir.path().join("log"), LogOptions::default()).unwrap());
        let data = DataEngine::open(&dir.path().join("data"), &DataOptions::default()).unwrap();
        let flushes = DataFlushes::new(log.clone(), data.clone(), CancellationToken::new());
        let stop = AtomicBool::new(false);
        let is_right = || {
            flushes.flush().unwrap();
            let recorded = number(log.node_state(RECORD).unwrap()).unwrap();
            number(data.durable_local(&LocalKey::LastFlush).unwrap()).unwrap() >= recorded
        };
        thread::scope(|scope| {
            scope.spawn(|| {
                // Not every flush concerns the rows of clients, so that the memtables of the column families have
                // different numbers.
                for round in (0_u64..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let mut batch = DataBatch::new();
                    if round % 3 == 0 {
                        batch.delete_span(&KeyRange::point(&round.to_be_bytes()));
                    }
                    data.write(batch).unwrap();
                    data.flush().unwrap();
                }
            });
            let is_right = (0..10).all(|_| is_right());
            stop.store(true, Ordering::Relaxed);
            is_right
        })
    }

    #[test]
    fn flushed_rows_are_durable_also_beside_other_flushes() {
        // A flush that returns too early is most likely soon after the start.
        assert!((0..20).all(|_| records_only_what_is_durable()));
    }

    /// Flips a bit in the first block of a table file in `dir`. Returns whether one has been begun.
    fn damage_first_block(dir: &Path) -> bool {
        let mut paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        paths.find(|path| path.extension().is_some_and(|e| e == "sst")).is_some_and(|path| {
            let (file, mut byte) =
                (File::options().read(true).write(true).open(path).unwrap(), [0]);
            file.read_exact_at(&mut byte, 0).is_ok() && file.write_all_at(&[byte[0] ^ 1], 0).is_ok()
        })
    }

    /// Damages the file of a flush while it is written. Returns whether that was in time for the flush to notice it.
    fn flushes_beside_damage() -> bool {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(RocksLog::open(&dir.path().join("log"), LogOptions::default()).unwrap());
        let data = DataEngine::open(&dir.path().join("data"), &DataOptions::default()).unwrap();
        // These rows follow the number of the flush, and take long to write.
        let (mut batch, mut value) = (DataBatch::new(), vec![0; 1 << 16]);
        fastrand::Rng::with_seed(1).fill(&mut value);
        (1..=256).for_each(|id| batch.put_local(&LocalKey::Stats(RangeId(id)), &value));
        data.write(batch).unwrap();
        let flushes = DataFlushes::new(log.clone(), data.clone(), CancellationToken::new());
        let flushing = thread::spawn(move || flushes.flush());
        while !damage_first_block(&dir.path().join("data")) && !flushing.is_finished() {}
        flushing.join().unwrap().unwrap();
        if data.suspects().is_empty() {
            return false;
        }
        assert_eq!(number(log.node_state(RECORD).unwrap()).unwrap(), 2);
        assert_eq!(number(data.durable_local(&LocalKey::LastFlush).unwrap()).unwrap(), 2);
        true
    }

    #[test]
    fn flush_that_meets_only_damaged_files_reports_damage_of_the_engine() {
        let dir = tempfile::tempdir().unwrap();
        let log = Arc::new(RocksLog::open(&dir.path().join("log"), LogOptions::default()).unwrap());
        let data = DataEngine::open(&dir.path().join("data"), &DataOptions::default()).unwrap();
        let mut batch = DataBatch::new();
        batch.put_local(&LocalKey::LastFlush, &codec::encode(&1_u64));
        data.write(batch).unwrap();
        data.flush().unwrap();
        assert!(damage_first_block(&dir.path().join("data")));
        let flushes = DataFlushes::new(log, data.clone(), CancellationToken::new());
        let read_back = || data.durable_local(&LocalKey::LastFlush).map(drop);
        let error = flushes.repeat(read_back).unwrap_err();
        assert!(error.stops_engine() && error.is_damage(), "{error}");
        assert!(Damage::is_corruption_in(&error.to_string(), &dir.path().join("data")), "{error}");
    }

    #[test]
    fn flush_whose_file_is_damaged_at_once_reports_it_and_succeeds() {
        assert!((0..20).any(|_| flushes_beside_damage()), "no flush has met the damage");
    }
}
