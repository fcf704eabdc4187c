//! Lets the owner of the engine delay a step of a compaction, before it begins and while it runs.
//!
//! A step frees the files that it replaces only when nothing reads them any more. RocksDB begins the next step without
//! waiting for that, so beside a long read the steps would add up until the disk is full.

use super::DataEngine;
use super::database::{HISTORY, LIVE};
use super::step_progress::{HookSlot, StepEvent};
use rocksdb::properties::{LIVE_SST_FILES_SIZE, TOTAL_SST_FILES_SIZE};

/// Removes the hook when it is dropped, after a running call has returned.
pub struct StepHook(HookSlot);

impl Drop for StepHook {
    fn drop(&mut self) {
        // Dropped outside the lock: closing the engine waits for its compactions.
        let _hook = self.0.write().take();
    }
}

impl DataEngine {
    /// Calls `hook` on the thread of each compaction of rows, which waits for it.
    pub fn watch_steps(&self, hook: impl Fn(StepEvent) + Send + Sync + 'static) -> StepHook {
        *self.step_hook.write() = Some(Box::new(hook));
        StepHook(self.step_hook.clone())
    }

    /// Deletes the files that compactions have replaced. Returns whether some are still in use.
    pub fn purge_replaced_files(&self) -> bool {
        let unused = || self.db.property_int_value("rocksdb.obsolete-sst-files-size");
        let has_unused = || unused().is_ok_and(|bytes| bytes > Some(0));
        // If a get was the last user of a file, RocksDB leaves it until the next flush or compaction ends, or until
        // deletions are enabled. Neither call can fail.
        if has_unused() {
            let _ = self.db.disable_file_deletions();
            let _ = self.db.enable_file_deletions();
        }
        let size = |name, property| self.db.property_int_value_cf(self.cf(name), property).ok();
        let is_read = |name| size(name, TOTAL_SST_FILES_SIZE) > size(name, LIVE_SST_FILES_SIZE);
        is_read(LIVE) || is_read(HISTORY) || has_unused()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{DataBatch, DataOptions, Overlay};
    use isotherm_types::{Key, KeyRange, Timestamp};
    use std::sync::mpsc;

    #[test]
    fn step_sees_the_files_that_a_read_keeps_from_earlier_steps() {
        let dir = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(dir.path(), &DataOptions::default()).unwrap();
        let (mut overlay, mut batch) = (Overlay::new(&engine), DataBatch::new());
        overlay.set(&Key::from("key"), Some("value".into()), Timestamp(1), 0).unwrap();
        overlay.drain_into(&mut batch);
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        let ((sender, seen), observed) = (mpsc::channel(), engine.clone());
        let hook =
            engine.watch_steps(move |_| sender.send(observed.purge_replaced_files()).unwrap());
        let first_step = || {
            engine.collect_tombstones(&KeyRange::all());
            seen.try_iter().collect::<Vec<bool>>().first().copied()
        };
        let read = engine.db.raw_iterator_cf(engine.cf(LIVE));
        assert_eq!(first_step(), Some(false));
        assert_eq!(first_step(), Some(true));
        drop(read);
        assert_eq!(first_step(), Some(false));
        drop(hook);
        assert_eq!(first_step(), None);
    }

    #[test]
    fn step_reports_its_progress_by_the_bytes_of_its_rows() {
        let dir = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(dir.path(), &DataOptions::default()).unwrap();
        for version in 1..=2 {
            let (mut overlay, mut batch) = (Overlay::new(&engine), DataBatch::new());
            for row in 0..1000 {
                let (key, value) = (Key::from(format!("{row:04}")), vec![0; 1000].into());
                overlay.set(&key, Some(value), Timestamp(version), 0).unwrap();
            }
            overlay.drain_into(&mut batch);
            engine.write(batch).unwrap();
            engine.flush().unwrap();
        }
        assert_eq!(engine.level_0_files(LIVE), 2);
        let (sender, seen) = mpsc::channel();
        let _hook = engine.watch_steps(move |event| sender.send(event).unwrap());
        engine.collect_tombstones(&KeyRange::all());
        let first_step = Vec::from_iter(seen.try_iter().take(4));
        assert_eq!(first_step[0], StepEvent::Begins);
        assert_eq!(first_step[1..], [StepEvent::Progresses; 3]);
    }
}
