//! Work that blocks its thread: disk I/O, and long computations.

use crate::spawn::{AnyOutput, JoinHandle};
use std::cell::Cell;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::task::JoinError;
use tokio::time::sleep;

static SIMULATED: AtomicBool = AtomicBool::new(false);
/// Longest simulated duration of [`blocking`] work before, and after, it takes effect.
static WORK_MAX_US: AtomicU64 = AtomicU64::new(0);
/// What each simulated sync of a log takes in addition.
static SYNC_DELAY_US: AtomicU64 = AtomicU64::new(0);
/// Most work finds what it needs in memory, and takes a small part of the longest duration.
const QUICK_PART: u64 = 64;
/// On average, every 16th piece of work waits for the disk.
const SLOW_EVERY: u8 = 16;

thread_local! {
    /// How many pieces of [`blocking`] work this thread is in. In a simulation they can be nested.
    static WORK_DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Counts in [`WORK_DEPTH`] while it exists.
struct InWork;

impl InWork {
    fn enter() -> Self {
        WORK_DEPTH.set(WORK_DEPTH.get() + 1);
        Self
    }
}

impl Drop for InWork {
    fn drop(&mut self) {
        WORK_DEPTH.set(WORK_DEPTH.get() - 1);
    }
}

/// Whether the caller is [`blocking`] work, or runs outside of all tasks. A simulation gives the same answer, although its work
/// shares the thread of the tasks.
pub fn may_block() -> bool {
    WORK_DEPTH.get() > 0 || tokio::task::try_id().is_none()
}

/// Declares this process a simulation, for good: it has one thread, and [`blocking`] work runs on it, so that
/// the order of all events depends only on the seed. Each piece of work takes up to twice `work_max` of simulated
/// time.
pub fn simulate(work_max: Duration) {
    WORK_MAX_US.store(u64::try_from(work_max.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
    SIMULATED.store(true, Ordering::Relaxed);
}

/// Sets [`simulated_sync_delay`].
pub fn simulate_sync_delay(delay: Duration) {
    SYNC_DELAY_US.store(u64::try_from(delay.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
}

/// How much longer the syncs of the simulated host take; zero outside of a simulation.
pub fn simulated_sync_delay() -> Duration {
    Duration::from_micros(SYNC_DELAY_US.load(Ordering::Relaxed))
}

/// Runs `work` while other tasks go on before it, and between its effect and its result.
async fn simulated<T>(work: impl FnOnce() -> T) -> T {
    sleep(simulated_duration()).await;
    let done = work();
    sleep(simulated_duration()).await;
    done
}

fn simulated_duration() -> Duration {
    let max = WORK_MAX_US.load(Ordering::Relaxed);
    let max = if fastrand::u8(..SLOW_EVERY) == 0 { max } else { max / QUICK_PART };
    Duration::from_micros(fastrand::u64(0..=max))
}

/// Whether this process is a simulation. Threads of our own must not be started then.
pub fn is_simulated() -> bool {
    SIMULATED.load(Ordering::Relaxed)
}

/// Makes a thread that may block wait. Returns at once in a simulation, whose time would stand still.
pub fn pause_thread(duration: Duration) {
    if !is_simulated() {
        std::thread::sleep(duration);
    }
}

/// Runs `work` on a thread that may block. It is completed even if the returned future is dropped. The error
/// is a panic of `work`.
///
/// `work` must not wait for a task, because in a simulation no task runs meanwhile.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Blocking<T> {
    let work = move || {
        let _in_work = InWork::enter();
        work()
    };
    Blocking(if is_simulated() && WORK_MAX_US.load(Ordering::Relaxed) == 0 {
        State::Done(Some(work()))
    } else {
        // Boxed, because the runtime's functions for tasks are compiled again for every type of work and of result.
        State::Running(JoinHandle::new(start(Box::new(|| Box::new(work())))))
    })
}

fn start(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> tokio::task::JoinHandle<AnyOutput> {
    if is_simulated() { tokio::spawn(simulated(work)) } else { tokio::task::spawn_blocking(work) }
}

/// The result of [`blocking`] work, as a future.
#[derive(Debug)]
pub struct Blocking<T>(State<T>);

#[derive(Debug)]
enum State<T> {
    Running(JoinHandle<T>),
    Done(Option<T>),
}

// No field is ever pinned.
impl<T> Unpin for Blocking<T> {}

impl<T: 'static> Future for Blocking<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            State::Running(handle) => Pin::new(handle).poll(cx),
            State::Done(result) => Poll::Ready(Ok(result.take().expect("polled after completion"))),
        }
    }
}
