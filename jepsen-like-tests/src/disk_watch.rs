//! Tells stalls of the machine's disk apart from those that only the cluster has.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const INTERVAL: Duration = Duration::from_millis(100);
const PAGE: [u8; 4096] = [7; 4096];
/// Duration of a sync from which on the disk stalls. Nodes report stalls of a second.
const STALL: Duration = Duration::from_millis(500);

/// Syncs a small file again and again until it is dropped.
#[derive(Debug)]
pub(crate) struct DiskWatch {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Shared {
    is_stopped: AtomicBool,
    /// The syncs that took [`STALL`] or longer.
    stalls: Mutex<Vec<Range<Instant>>>,
}

impl DiskWatch {
    /// Watches the disk of the temporary directory, which has the clusters, too.
    pub(crate) fn start() -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        let shared = Arc::<Shared>::default();
        let watching = Arc::clone(&shared);
        let thread = thread::Builder::new()
            .name("disk-watch".to_owned())
            .spawn(move || watch(&file, &watching))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Whether the disk stalled, whatever the cluster did.
    pub(crate) fn has_stalled(&self) -> bool {
        !self.shared.stalls.lock().is_empty()
    }

    /// The times in which it did, in milliseconds since `start`.
    pub(crate) fn stalls_ms(&self, start: Instant) -> Vec<Range<u64>> {
        let ms = |time: Instant| time.saturating_duration_since(start).as_millis() as u64;
        self.shared.stalls.lock().iter().map(|stall| ms(stall.start)..ms(stall.end)).collect()
    }
}

fn watch(file: &File, shared: &Shared) {
    while !shared.is_stopped.load(Ordering::Relaxed) {
        let begun = Instant::now();
        // An error is one of the disk as well; the processes of the cluster report it.
        let _ = file.write_all_at(&PAGE, 0).and_then(|()| file.sync_data());
        if begun.elapsed() >= STALL {
            shared.stalls.lock().push(begun..Instant::now());
        }
        thread::park_timeout(INTERVAL);
    }
}

impl Drop for DiskWatch {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            // A panic there has nothing to clean up.
            let _ = thread.join();
        }
    }
}
