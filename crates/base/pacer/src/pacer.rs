//! The pacer as tasks use it.

use crate::class::{Class, PerClass};
use crate::cpu_time::thread_time;
use crate::job_queue::{Path, level_of};
use crate::permits::JobPermits;
use crate::pool::{StuckJob, ThreadPool};
use crate::running::{Job, run_unpaced};
use crate::signals::Load;
use isotherm_task::{blocking, is_simulated};
use isotherm_types::metrics as names;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

tokio::task_local! {
    static ACCOUNT: Option<Account>;
}

/// A job has ended without a result.
#[derive(Debug, thiserror::Error)]
#[error("a job has panicked, or got no thread: see the log of the node, and its limit on threads")]
pub struct Failed;

/// The pacer of a node. Its threads start with the first job, and end with the last clone.
#[derive(Clone)]
pub struct Pacer(Arc<Shared>);

struct Shared {
    pool: Arc<ThreadPool>,
    permits: PerClass<JobPermits>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.pool.close();
    }
}

impl std::fmt::Debug for Pacer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Pacer").finish_non_exhaustive()
    }
}

impl Pacer {
    /// A pacer for a process whose CPU limit is `cores`, which is above zero.
    pub fn new(cores: f64) -> Self {
        let permits = Class::ALL.map(|_| JobPermits::new());
        Self(Arc::new(Shared { pool: Arc::new(ThreadPool::new(cores)), permits }))
    }

    /// Follows a change of the CPU limit.
    pub fn set_cores(&self, cores: f64) {
        self.0.pool.set_cores(cores);
    }

    /// The number of jobs that run at the same time.
    pub fn threads(&self) -> usize {
        self.0.pool.slots()
    }

    /// Notes a point request or a replicated write. Jobs are paced for the next second.
    pub fn note_foreground(&self) {
        self.0.pool.signals.note_foreground();
    }

    /// Notes that such work waits in queues, which shrinks the share of the jobs.
    pub fn note_queueing(&self) {
        self.0.pool.signals.has_queued.store(true, Relaxed);
    }

    /// Notes that point requests wait for their admission. For the next 200 ms, each class gets only its floor.
    pub fn note_overload(&self) {
        self.0.pool.signals.note_overload();
    }

    /// Whether [`Self::note_overload`] is in effect.
    pub fn is_overloaded(&self) -> bool {
        self.0.pool.signals.load() == Load::Overloaded
    }

    /// The CPU time of each class since the start, by its name.
    pub fn cpu_times(&self) -> Vec<(&'static str, Duration)> {
        Class::ALL.map(Class::name).into_iter().zip(self.0.pool.totals()).collect()
    }

    /// The job that has run longest without a checkpoint, if that is at least `after`.
    pub fn stuck_job(&self, after: Duration) -> Option<StuckJob> {
        self.0.pool.stuck_job(after)
    }

    /// A new account for the node's own work.
    pub fn account(&self, class: Class) -> Account {
        self.account_of(class, "")
    }

    /// A new account for one request of `user`.
    pub fn account_of(&self, class: Class, user: &str) -> Account {
        let (time, jobs) = Default::default();
        Account { pacer: self.clone(), class, user: user.into(), time, jobs }
    }

    /// The account of the caller's [scope](Account::scope), or else a new one.
    pub fn current_or(&self, class: Class) -> Account {
        Account::current().unwrap_or_else(|| self.account(class))
    }
}

/// What the jobs of one request or background task are charged to.
#[derive(Clone)]
pub struct Account {
    pacer: Pacer,
    class: Class,
    user: Arc<str>,
    time: Arc<Mutex<Duration>>,
    jobs: Arc<AtomicUsize>,
}

/// A job whose caller waits. Dropping it abandons the job.
struct Awaited<'a> {
    account: &'a Account,
    number: Option<u64>,
    is_abandoned: Arc<AtomicBool>,
}

impl Drop for Awaited<'_> {
    fn drop(&mut self) {
        self.account.jobs.fetch_sub(1, Relaxed);
        self.account.gauge().decrement(1.0);
        if let Some(number) = self.number {
            self.is_abandoned.store(true, Relaxed);
            self.account.pacer.0.pool.withdraw(number);
        }
    }
}

impl Account {
    /// The account of the caller's [scope](Self::scope).
    pub fn current() -> Option<Self> {
        ACCOUNT.try_with(Clone::clone).ok().flatten()
    }

    /// Makes this the account of [`run`] within `future`.
    pub fn scope<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        ACCOUNT.scope(Some(self), future)
    }

    /// Whether one of its jobs runs or waits for a slot.
    pub fn has_jobs(&self) -> bool {
        self.jobs.load(Relaxed) > 0
    }

    /// Runs `work` on a thread of the pacer. If the future is dropped before the first grant, it does not run.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failed> {
        if is_simulated() {
            return blocking(work).await.map_err(|_| Failed);
        }
        let (done, result) = oneshot::channel();
        let mut awaited = self.submit(Box::new(move || drop(done.send(work())))).await;
        let result = result.await;
        awaited.number.take();
        result.map_err(|_| Failed)
    }

    /// Waits until its class may run. For work that runs elsewhere, and is [charged](Self::charge) afterwards.
    pub async fn wait_for_share(&self) {
        if !is_simulated() && self.pacer.0.pool.signals.load() != Load::Idle {
            // Without a thread the work goes on unpaced.
            let _ = self.run(|| ()).await;
        }
    }

    /// Charges CPU time that was used outside of a grant.
    pub fn charge(&self, used: Duration) {
        self.pacer.0.pool.charge(self.class, used);
    }

    /// Charges the duration of work whose CPU time is unknown. That delays its class, but is not reported as CPU time.
    pub fn charge_duration(&self, took: Duration) {
        self.pacer.0.pool.charge_budget(self.class, took);
    }

    /// Charges the CPU time that a thread of a library has `used`, and blocks it until its class may run, for at most half a second.
    /// Only the part `counted` of the time is charged, so that work which falls behind can catch up. Needs an entered runtime.
    pub fn pause_after(&self, used: Duration, counted: f64) {
        self.pacer.0.pool.pause(self.class, used, counted);
    }

    /// Calls `work` at once, and charges its CPU time.
    pub fn measure<T>(&self, work: impl FnOnce() -> T) -> T {
        let begun = thread_time();
        let result = work();
        self.charge(thread_time().saturating_sub(begun));
        result
    }

    fn gauge(&self) -> metrics::Gauge {
        metrics::gauge!(names::PACER_JOBS, "class" => self.class.name())
    }

    async fn submit(&self, work: Box<dyn FnOnce() + Send>) -> Awaited<'_> {
        self.jobs.fetch_add(1, Relaxed);
        self.gauge().increment(1.0);
        let mut awaited = Awaited { account: self, number: None, is_abandoned: Arc::default() };
        let Shared { pool, permits } = &*self.pacer.0;
        let permit = permits[self.class as usize].take(&self.user).await;
        let level = level_of(*self.time.lock());
        let path = Path { class: self.class, user: self.user.clone(), level };
        let job = Job {
            pool: pool.clone(),
            path: path.clone(),
            account_time: self.time.clone(),
            is_abandoned: awaited.is_abandoned.clone(),
        };
        let runtime = Handle::current();
        let run = move |number, grant| {
            // What the work drops may start a task.
            let (_permit, _entered) = (permit, runtime.enter());
            job.run(number, grant, work)
        };
        awaited.number = Some(pool.submit(path, Box::new(run)));
        awaited
    }
}

/// Runs a long computation for the account of the caller's [scope](Account::scope). Without one, as outside of a node, it is not paced.
pub async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failed> {
    // Boxed, so that the rest is compiled once for each type of result.
    let work: Box<dyn FnOnce() -> T + Send> = Box::new(work);
    match Account::current() {
        Some(account) => account.run(work).await,
        None => {
            let waiting = Arc::new(());
            let caller = Arc::downgrade(&waiting);
            blocking(move || run_unpaced(caller, work)).await.map_err(|_| Failed)
        }
    }
}

/// As [`run`], for work that can wait long for a file or the network. It waits for the share of its class, but holds no slot.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, tokio::task::JoinError> {
    let Some(account) = Account::current() else { return blocking(work).await };
    account.wait_for_share().await;
    blocking(move || account.measure(work)).await
}

/// Passes the caller's scope on to a future that another task will run.
pub fn inherit<F: Future>(future: F) -> impl Future<Output = F::Output> {
    ACCOUNT.scope(Account::current(), future)
}
