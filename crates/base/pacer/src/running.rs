//! The job that runs on this thread. On other threads than those of the pacer, only [`is_abandoned`] has an effect.

use crate::cpu_time::thread_time;
use crate::job_queue::{Path, level_of};
use crate::pool::{Grant, ThreadPool, Usage};
use parking_lot::Mutex;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The interval at which a thread offers its core to others. Yielding replaces a low priority, which it could not raise again for its floor.
const YIELD_EVERY: Duration = Duration::from_micros(200);
/// The CPU time after which a job should make way for the next of its queue, …
const SLICE: Duration = Duration::from_millis(20);
/// … and what it may use until it has ended by itself. A job that is paused instead keeps its memory and its thread.
const GRACE: Duration = Duration::from_millis(4);

thread_local! {
    static RUNNING: RefCell<Option<Running>> = const { RefCell::new(None) };
    /// Lives while the caller of work without an account waits.
    static UNPACED_CALLER: RefCell<Option<Weak<()>>> = const { RefCell::new(None) };
}

pub struct Job {
    pub pool: Arc<ThreadPool>,
    pub path: Path,
    /// The CPU time of all jobs of its account.
    pub account_time: Arc<Mutex<Duration>>,
    pub is_abandoned: Arc<AtomicBool>,
}

struct Running {
    job: Job,
    number: u64,
    /// `None` if it was abandoned.
    grant: Option<Grant>,
    granted_at: Instant,
    yielded_at: Instant,
    /// The CPU time of the thread that was charged so far, …
    charged: Duration,
    /// … and that at which the slice ends.
    slice_end: Duration,
    is_slice_over: bool,
    paused: Duration,
}

impl Job {
    /// Runs `work` on this thread, and returns the usage of its last grant.
    pub fn run(self, number: u64, grant: Grant, work: impl FnOnce()) -> Usage {
        let (now, charged) = (Instant::now(), thread_time());
        RUNNING.set(Some(Running {
            job: self,
            number,
            grant: Some(grant),
            granted_at: now,
            yielded_at: now,
            charged,
            slice_end: charged + SLICE,
            is_slice_over: false,
            paused: Duration::ZERO,
        }));
        // A panic fails only the job that caused it.
        let _ = catch_unwind(AssertUnwindSafe(work));
        RUNNING.take().expect("it was set above").take_usage()
    }
}

impl Running {
    fn take_usage(&mut self) -> Usage {
        let used = thread_time().saturating_sub(self.charged);
        self.charged += used;
        *self.job.account_time.lock() += used;
        Usage { job: self.number, path: self.job.path.clone(), used }
    }

    fn check(&mut self) {
        let (Some(grant), now) = (self.grant, Instant::now()) else { return };
        if now >= self.granted_at + grant.length {
            self.wait_for_grant(grant.others_wait);
            self.granted_at = Instant::now();
            self.paused += self.granted_at - now;
        }
        if grant.must_yield && now >= self.yielded_at + YIELD_EVERY {
            std::thread::yield_now();
            self.yielded_at = Instant::now();
        }
    }

    fn wait_for_grant(&mut self, others_wait: bool) {
        let usage = self.take_usage();
        let level = level_of(*self.job.account_time.lock());
        if others_wait && level > self.job.path.level {
            self.slice_end = self.slice_end.min(self.charged);
        }
        self.is_slice_over |= self.charged >= self.slice_end;
        let moves = self.charged >= self.slice_end + GRACE;
        if moves {
            (self.job.path.level, self.slice_end) = (level, self.charged + SLICE);
        }
        self.grant =
            self.job.pool.next_grant(usage, moves.then_some(level), &self.job.is_abandoned);
    }
}

/// Runs `work` without pacing. It counts as abandoned once the `caller` is gone.
pub fn run_unpaced<T>(caller: Weak<()>, work: impl FnOnce() -> T) -> T {
    UNPACED_CALLER.set(Some(caller));
    // The thread goes on with other work, also after a panic.
    let result = catch_unwind(AssertUnwindSafe(work));
    UNPACED_CALLER.set(None);
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

fn with_running<T: Default>(ask: impl FnOnce(&mut Running) -> T) -> T {
    RUNNING.with_borrow_mut(|running| running.as_mut().map(ask).unwrap_or_default())
}

/// Blocks until the next grant if this one is over. Call it several times per millisecond, and hold no lock that others need.
pub fn checkpoint() {
    with_running(Running::check);
}

/// Whether the caller has stopped waiting. The job is not paced any more then, and must end soon.
pub fn is_abandoned() -> bool {
    with_running(|running| running.job.is_abandoned.load(Relaxed))
        || UNPACED_CALLER
            .with_borrow(|caller| caller.as_ref().is_some_and(|own| own.strong_count() == 0))
}

/// Whether work that can be continued by another job should end this one, as of the last [`checkpoint`].
pub fn is_slice_over() -> bool {
    with_running(|running| running.is_slice_over)
}

/// How long the job has waited between its grants.
pub fn paused_time() -> Duration {
    with_running(|running| running.paused)
}
