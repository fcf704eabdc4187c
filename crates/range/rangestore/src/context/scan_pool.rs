//! Threads for long reads.
//!
//! Scans and aggregates run on these threads, never on the async threads or on those that flush and apply.
//! A pool has one thread per core. A long read is divided into slices of some milliseconds. After each
//! slice it goes to the end of the queue, so that all reads share the threads fairly.
//!
//! A node has a pool for each [`Priority`], because a thread without privileges cannot raise its priority again.

use super::RangeError;
use crossbeam_channel::{Receiver, Sender, TrySendError, bounded};
use isotherm_query::SliceBudget;
use std::num::NonZero;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;
use tokio::sync::oneshot;

/// Largest number of queued slices.
const QUEUED_MAX: usize = 1024;
/// `nice` value of [`Priority::Low`]: with the kernel's weights, a scan thread gets a tenth of a core that another
/// thread also needs.
const NICENESS: i32 = 10;

/// Time limit of one slice.
const SLICE: Duration = Duration::from_millis(20);

type Slice = Box<dyn FnOnce() + Send>;

/// How the threads of a pool compete with the other threads of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    /// For stored rows. Reading them takes seconds, in which point requests must not suffer.
    Low,
    /// For cached columns. Writers fill any core that they get, by smaller batches, so a total would take ten times as long if it yielded.
    Normal,
}

/// The queue of the scan threads, which end when it is dropped.
pub struct ScanPool {
    slices: Sender<Slice>,
    threads: usize,
    /// Each caller holds a copy.
    in_use: Arc<()>,
}

impl ScanPool {
    /// Starts one thread per core. In a simulation there is none: the caller runs its slices itself.
    pub fn start(priority: Priority) -> Self {
        let (slices, waiting) = bounded::<Slice>(QUEUED_MAX);
        if isotherm_task::is_simulated() {
            return Self { slices, threads: 1, in_use: Arc::default() };
        }
        let threads = available_parallelism().map_or(1, NonZero::get);
        let name = if priority == Priority::Low { "scan" } else { "columns" };
        for number in 0..threads {
            let waiting = waiting.clone();
            let named = std::thread::Builder::new().name(format!("{name}-{number}"));
            if let Err(error) = named.spawn(move || work(&waiting, priority)) {
                tracing::error!(error = %error, "cannot start a scan thread");
            }
        }
        Self { slices, threads, in_use: Arc::default() }
    }

    /// Number of slices that run concurrently.
    pub fn threads(&self) -> usize {
        self.threads
    }

    /// Whether a caller waits for a slice.
    pub fn is_busy(&self) -> bool {
        Arc::strong_count(&self.in_use) > 1
    }

    /// Runs a slice on a scan thread and waits for its result. The slice must end when its budget is spent,
    /// or when the budget says that the caller has stopped waiting. A slice whose caller is gone before it
    /// starts is skipped.
    pub async fn run<T: Send + 'static>(
        &self,
        slice: impl FnOnce(&mut SliceBudget<'_>) -> T + Send + 'static,
    ) -> Result<T, RangeError> {
        let _in_use = self.in_use.clone();
        let (done, result) = oneshot::channel();
        let slice: Slice = Box::new(move || {
            if !done.is_closed() {
                let is_abandoned = || done.is_closed();
                let output = slice(&mut SliceBudget::new(SLICE, &is_abandoned));
                let _ = done.send(output);
            }
        });
        if isotherm_task::is_simulated() {
            slice();
            return result.await.map_err(|_| RangeError::Internal("a scan panicked".into()));
        }
        match self.slices.try_send(slice) {
            Ok(()) => {}
            Err(TrySendError::Full(_)) => {
                return Err(RangeError::Busy { retry_after: Duration::from_millis(50) });
            }
            Err(TrySendError::Disconnected(_)) => {
                return Err(RangeError::Unavailable("the node is stopping".into()));
            }
        }
        result.await.map_err(|_| RangeError::Internal("a scan panicked".into()))
    }
}

fn work(waiting: &Receiver<Slice>, priority: Priority) {
    // On Linux the value applies to one thread. An error only means that scans run at normal priority.
    if priority == Priority::Low
        && let Err(error) = rustix::process::nice(NICENESS)
    {
        tracing::warn!(error = %error, "scan threads run at normal priority");
    }
    for slice in waiting {
        // A panic fails only the read that caused it; the thread continues.
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(slice));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[tokio::test]
    async fn panic_fails_only_its_own_slice() {
        let pool = ScanPool::start(Priority::Low);
        for _ in 0..pool.threads() * 2 {
            assert!(pool.run(|_| panic!("on purpose")).await.is_err());
        }
        assert_eq!(pool.run(|_| 7).await.unwrap(), 7);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn slice_ends_soon_after_its_caller_is_gone() {
        let pool = ScanPool::start(Priority::Low);
        let (ended, end) = bounded::<u64>(1);
        let endless = pool.run(move |budget| {
            // This slice ignores its time limit and ends only when the caller is gone.
            let mut checks = 0_u64;
            while !budget.is_abandoned() {
                let _ = budget.spend(u64::MAX / 2);
                checks += 1;
            }
            let _ = ended.send(checks);
        });
        assert!(tokio::time::timeout(Duration::from_millis(50), endless).await.is_err());
        assert!(end.recv_timeout(Duration::from_secs(5)).unwrap() > 0);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn abandoned_slice_is_skipped_and_full_queue_is_refused() {
        let pool = Arc::new(ScanPool::start(Priority::Low));
        let (release, gate) = bounded::<()>(0);
        let mut busy = Vec::new();
        for _ in 0..pool.threads() {
            let (pool, gate) = (pool.clone(), gate.clone());
            busy.push(isotherm_task::spawn(async move {
                pool.run(move |_| gate.recv().is_err()).await
            }));
        }
        while !pool.slices.is_empty() || busy.len() < pool.threads() {
            tokio::task::yield_now().await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
        let begun = Arc::new(AtomicBool::new(false));
        let flag = begun.clone();
        let abandoned = pool.run(move |_| flag.store(true, Ordering::SeqCst));
        assert!(tokio::time::timeout(Duration::from_millis(20), abandoned).await.is_err());
        let mut waiting = Vec::new();
        let refused = loop {
            let mut run = Box::pin(pool.run(|_| false));
            match futures::poll!(&mut run) {
                std::task::Poll::Ready(result) => break result.unwrap_err(),
                std::task::Poll::Pending => waiting.push(run),
            }
        };
        assert!(matches!(refused, RangeError::Busy { .. }) && waiting.len() >= QUEUED_MAX - 1);
        drop(release);
        for run in busy {
            assert!(run.await.unwrap().unwrap());
        }
        assert!(!waiting.pop().unwrap().await.unwrap());
        assert!(!begun.load(Ordering::SeqCst));
    }
}
