//! Reads the data directory of a process that has ended, without changing a byte of it.
//!
//! RocksDB opens both engines read-only: it replays the write-ahead files into memory and leaves them as they
//! are, also where their end is damaged. So the files remain what the process left, as evidence and for its
//! next start.

pub use crate::data::{ReadOnlyData, StoredRow};
pub use crate::dir::ReadOnlyDir;
pub use crate::log::ReadOnlyLog;

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::key::LocalKey;
    use crate::{
        DataBatch, DataEngine, DataOptions, LogEngine, LogOp, LogOptions, LogRecord, Overlay,
        ReplicaKey, RocksLog, StateKind, StorageError,
    };
    use isotherm_types::{Key, KeyRange, RangeId, ReplicaId, Timestamp, ValueKind};
    use std::collections::BTreeMap;
    use std::path::{Path, PathBuf};
    use std::sync::mpsc;

    const REPLICA: ReplicaKey = ReplicaKey { range: RangeId(1), replica: ReplicaId(2) };

    /// All files below `dir` with their content.
    fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut found = BTreeMap::new();
        for path in std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                found.extend(files(&path));
            } else {
                found.insert(path.clone(), std::fs::read(path).unwrap());
            }
        }
        found
    }

    /// Appends `count` entries of 100 bytes and copies the files as they are, as after a kill.
    fn killed_log(root: &Path, count: u64) -> PathBuf {
        let (dir, copy) = (root.join("log"), root.join("copy"));
        let log = RocksLog::open(&dir, LogOptions::default()).unwrap();
        for index in 1..=count {
            let (sender, synced) = mpsc::channel();
            let done = Box::new(move |result| sender.send(result).unwrap());
            let records = vec![LogRecord { index, bytes: vec![index as u8; 100].into() }];
            log.submit(LogOp::Append { replica: REPLICA, records, done });
            synced.recv().unwrap().unwrap();
        }
        std::fs::create_dir(&copy).unwrap();
        for (path, bytes) in files(&dir) {
            std::fs::write(copy.join(path.file_name().unwrap()), bytes).unwrap();
        }
        copy
    }

    fn indexes(log: &ReadOnlyLog, from: u64) -> Vec<u64> {
        log.entries(REPLICA, from).map(|record| record.unwrap().index).collect()
    }

    #[test]
    fn log_of_a_killed_process_is_read_and_stays_unchanged() {
        let tmp = tempfile::tempdir().unwrap();
        assert!(ReadOnlyLog::open(tmp.path()).unwrap().is_none(), "there is no log yet");
        let dir = killed_log(tmp.path(), 5);
        let before = files(&dir);
        let log = ReadOnlyLog::open(&dir).unwrap().unwrap();
        log.check().unwrap();
        assert_eq!(log.replicas().unwrap(), [REPLICA]);
        assert_eq!((indexes(&log, 0), indexes(&log, 4)), (vec![1, 2, 3, 4, 5], vec![4, 5]));
        assert_eq!(log.last(REPLICA).unwrap().unwrap().index, 5);
        assert_eq!(log.state(REPLICA, StateKind::Vote).unwrap(), None);
        drop(log);
        assert!(files(&dir) == before, "a file has changed");
    }

    /// A flipped bit in a synced entry hides everything after it. A writer would remove that part.
    #[test]
    fn damaged_log_is_reported_and_stays_unchanged() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = killed_log(tmp.path(), 5);
        let mut flipped = 0;
        for (path, mut bytes) in files(&dir) {
            if let Some(at) = bytes.windows(100).position(|window| window == [3; 100]) {
                bytes[at] ^= 1;
                std::fs::write(path, bytes).unwrap();
                flipped += 1;
            }
        }
        assert_eq!(flipped, 1);
        let before = files(&dir);
        let log = ReadOnlyLog::open(&dir).unwrap().unwrap();
        assert!(matches!(log.check(), Err(StorageError::LostLog { .. })));
        assert_eq!(indexes(&log, 0), [1, 2]);
        drop(log);
        assert!(files(&dir) == before, "a file has changed");
    }

    #[test]
    fn flushed_rows_are_read_and_stay_unchanged() {
        let tmp = tempfile::tempdir().unwrap();
        assert!(ReadOnlyData::open(tmp.path()).unwrap().is_none(), "there are no data yet");
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        let value = || Some(Key::from_static(b"v"));
        for (key, value, ts) in [("a", value(), 1), ("b", value(), 2), ("a", None, 3)] {
            let mut overlay = Overlay::new(&engine);
            overlay.set(&Key::from(key), value, Timestamp(ts), 0).unwrap();
            let mut batch = DataBatch::new();
            overlay.drain_into(&mut batch);
            batch.put_local(&LocalKey::Descriptor(RangeId(7)), b"descriptor");
            batch.put_lock(key.as_bytes(), b"i", vec![1]);
            engine.write(batch).unwrap();
            engine.flush().unwrap();
        }
        drop(engine);
        let before = files(tmp.path());
        let data = ReadOnlyData::open(tmp.path()).unwrap().unwrap();
        assert_eq!(data.local_ranges().unwrap(), [RangeId(7)]);
        let local = data.local(&LocalKey::Descriptor(RangeId(7))).unwrap();
        assert_eq!(local.as_deref(), Some(&b"descriptor"[..]));
        let rows: Vec<_> = data.rows(&KeyRange::all()).map(Result::unwrap).collect();
        let row = |key: &str, ts, value| StoredRow {
            key: key.to_owned().into(),
            ts,
            value,
            kind: ValueKind::String,
            expires_at: None,
        };
        assert_eq!(rows, [row("a", Timestamp(3), None), row("b", Timestamp(2), value())]);
        let locks = data.first_locks(&KeyRange::all(), 1).unwrap();
        assert_eq!(locks, [(Key::from("a"), b"i".to_vec(), vec![1])]);
        drop(data);
        assert!(files(tmp.path()) == before, "a file has changed");
    }
}
