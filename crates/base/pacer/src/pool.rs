//! Hands out slots, and the threads on which jobs run. A job keeps its thread from its first grant until its end.

use crate::budget::CpuBudget;
use crate::class::{Class, PerClass};
use crate::cpu_time::process_time;
use crate::job_queue::{JobQueue, Path};
use crate::signals::{Load, Signals};
use isotherm_types::metrics as names;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// The length of a grant beside foreground work, and without it.
const SHORT_GRANT: Duration = Duration::from_millis(1);
const LONG_GRANT: Duration = Duration::from_millis(4);
/// A job that reaches no checkpoint within this time probably waits for the disk. Another may run beside it, up to two per core.
const OVERDUE: Duration = Duration::from_millis(50);
/// Interval between two samples of the foreground.
const SAMPLE_EVERY: Duration = Duration::from_millis(10);
/// The foreground queues if a task that is due waits for longer.
const SCHEDULING_DELAY_MAX: Duration = Duration::from_millis(2);
/// The kernel visits every thread for the CPU time of the process, so the budget advances in such steps.
const RESOLUTION: Duration = Duration::from_micros(500);
/// A thread of a library may be what a shutdown waits for.
const FOREIGN_PAUSE_MAX: Duration = Duration::from_millis(500);
/// Idle threads that are kept beyond one per core.
const SPARE_THREADS: usize = 16;

/// The right to run.
#[derive(Clone, Copy)]
pub struct Grant {
    pub length: Duration,
    /// Whether the thread has to offer its core to others.
    pub must_yield: bool,
    pub others_wait: bool,
}

/// What a job has used in a grant.
pub struct Usage {
    pub job: u64,
    pub path: Path,
    pub used: Duration,
}

/// A job that keeps its slot, because it reaches no checkpoint.
#[derive(Debug)]
pub struct StuckJob {
    /// The class of its account.
    pub class: Class,
    /// The user of its account; empty for the node's own work, and without certificates.
    pub user: Arc<str>,
    /// How long it has had its slot.
    pub held: Duration,
    /// Whether stuck jobs hold all slots, so that no other job runs.
    pub blocks_all: bool,
}

/// A whole job, which returns the usage of its last grant.
pub type Work = Box<dyn FnOnce(u64, Grant) -> Usage + Send>;
type Order = (Work, u64, Grant);

enum Waiter {
    New(Work),
    Paused(SyncSender<Grant>),
}

struct State {
    budget: CpuBudget,
    /// When the budget was advanced, and the CPU time of the process then.
    advanced: (Instant, Duration),
    queue: JobQueue,
    waiting: BTreeMap<u64, (Path, Waiter)>,
    /// When each running job got its slot, and whose it is.
    running: BTreeMap<u64, (Instant, Path)>,
    submitted: u64,
    totals: PerClass<Duration>,
    /// The last one has the warmest caches.
    idle_threads: Vec<SyncSender<Order>>,
    has_timer: bool,
    /// When the timer wakes up next.
    alarm: Option<Instant>,
    is_closed: bool,
}

impl State {
    fn slots(&self) -> usize {
        self.budget.cores.ceil() as usize
    }

    fn running_max(&self) -> usize {
        self.slots() * 2
    }

    fn has_free_slot(&self, now: Instant) -> bool {
        let on_time = self.running.values().filter(|(since, _)| now < *since + OVERDUE);
        self.running.len() < self.running_max() && on_time.count() < self.slots()
    }

    fn charge(&mut self, class: Class, used: Duration) {
        self.budget.charge(class, used);
        self.report(class, used);
    }

    fn report(&mut self, class: Class, used: Duration) {
        self.totals[class as usize] += used;
        metrics::histogram!(names::PACER_CPU_SECONDS, "class" => class.name())
            .record(used.as_secs_f64());
    }

    fn end_grant(&mut self, Usage { job, path, used }: &Usage) {
        self.running.remove(job);
        self.queue.charge(path, *used);
        self.charge(path.class, *used);
    }
}

pub struct ThreadPool {
    state: Mutex<State>,
    alarm_changed: Condvar,
    pub signals: Signals,
}

fn start_thread(name: &'static str, body: impl FnOnce() + Send + 'static) -> bool {
    let named = std::thread::Builder::new().name(name.to_owned());
    named.spawn(move || isotherm_task::guarded_thread(name, body)).is_ok()
}

impl ThreadPool {
    pub fn new(cores: f64) -> Self {
        let state = State {
            budget: CpuBudget::new(cores),
            advanced: (Instant::now(), process_time()),
            queue: JobQueue::default(),
            waiting: BTreeMap::new(),
            running: BTreeMap::new(),
            submitted: 0,
            totals: PerClass::default(),
            idle_threads: Vec::new(),
            has_timer: false,
            alarm: None,
            is_closed: false,
        };
        Self { state: Mutex::new(state), alarm_changed: Condvar::new(), signals: Signals::new() }
    }

    pub fn set_cores(&self, cores: f64) {
        self.state.lock().budget.cores = cores;
    }

    pub fn slots(&self) -> usize {
        self.state.lock().slots()
    }

    pub fn stuck_job(&self, after: Duration) -> Option<StuckJob> {
        let state = self.state.lock();
        let stuck = Vec::from_iter(state.running.values().filter(|own| own.0.elapsed() >= after));
        let (since, path) = stuck.iter().min_by_key(|own| own.0)?;
        Some(StuckJob {
            class: path.class,
            user: path.user.clone(),
            held: since.elapsed(),
            blocks_all: stuck.len() >= state.running_max(),
        })
    }

    pub fn totals(&self) -> PerClass<Duration> {
        self.state.lock().totals
    }

    pub fn charge(&self, class: Class, used: Duration) {
        self.current().charge(class, used);
    }

    pub fn charge_budget(&self, class: Class, used: Duration) {
        self.current().budget.charge(class, used);
    }

    /// Ends the threads.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.idle_threads.clear();
        self.alarm_changed.notify_one();
    }

    /// Queues a job, and returns its number.
    pub fn submit(self: &Arc<Self>, path: Path, work: Work) -> u64 {
        let mut state = self.current();
        self.start_timer(&mut state);
        state.submitted += 1;
        let job = state.submitted;
        state.queue.push(&path, job, false);
        state.waiting.insert(job, (path, Waiter::New(work)));
        self.dispatch(state);
        job
    }

    fn start_timer(self: &Arc<Self>, state: &mut State) {
        if !state.has_timer {
            let (pool, runtime) = (self.clone(), Handle::current());
            state.has_timer = start_thread("pacer-timer", move || pool.keep_time(&runtime));
        }
    }

    /// Reports `used`, charges the part `counted` of it, and blocks until `class` may run. It takes no slot, because the jobs that
    /// have them may wait for this thread.
    pub fn pause(self: &Arc<Self>, class: Class, used: Duration, counted: f64) {
        let (mut state, end) = (self.current(), Instant::now() + FOREIGN_PAUSE_MAX);
        state.report(class, used);
        state.budget.charge(class, used.mul_f64(counted));
        while counted > 0.0 && state.budget.load != Load::Idle && Instant::now() < end {
            // The elastic share follows the foreground only while the timer samples it.
            self.start_timer(&mut state);
            self.wake_timer_in(&mut state, Instant::now(), SAMPLE_EVERY);
            let (closed_for, must_yield) =
                (state.budget.closed_for(class), state.budget.must_yield(class));
            drop(state);
            if closed_for.is_zero() {
                if must_yield {
                    std::thread::yield_now();
                }
                return;
            }
            isotherm_task::pause_thread(closed_for.clamp(SHORT_GRANT, SAMPLE_EVERY));
            state = self.current();
        }
    }

    /// Drops a job that has not begun. One that is paused goes on without a slot, to free what it holds.
    pub fn withdraw(&self, job: u64) {
        let mut state = self.state.lock();
        if let Some((path, _waiter)) = state.waiting.remove(&job) {
            state.queue.remove(&path, job);
            drop(state);
        }
    }

    /// Ends a grant, and blocks until the next one. The job stays the first of its queue, unless it `moves_to` the end of that of a
    /// level. `None`: it was abandoned.
    pub fn next_grant(
        self: &Arc<Self>,
        usage: Usage,
        moves_to: Option<usize>,
        is_abandoned: &AtomicBool,
    ) -> Option<Grant> {
        let (resume, resumed) = sync_channel(1);
        let mut state = self.current();
        state.end_grant(&usage);
        // Under the lock, because `withdraw` finds only waiting jobs.
        if is_abandoned.load(Relaxed) {
            drop(resume);
        } else {
            let path = Path { level: moves_to.unwrap_or(usage.path.level), ..usage.path };
            state.queue.push(&path, usage.job, moves_to.is_none());
            state.waiting.insert(usage.job, (path, Waiter::Paused(resume)));
        }
        self.dispatch(state);
        resumed.recv().ok()
    }

    /// The state, with the budget as of now.
    fn current(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let (now, (then, used_then)) = (Instant::now(), state.advanced);
        state.budget.load = self.signals.load();
        if now >= then + RESOLUTION {
            let used = process_time();
            state.budget.advance(now - then, used.saturating_sub(used_then));
            state.advanced = (now, used);
        }
        state
    }

    /// Gives away the free slots.
    fn dispatch(self: &Arc<Self>, mut guard: MutexGuard<'_, State>) {
        let (state, now) = (&mut *guard, Instant::now());
        let length = if state.budget.load == Load::Idle { LONG_GRANT } else { SHORT_GRANT };
        let mut granted = Vec::new();
        while state.has_free_slot(now)
            && let Some(job) = state.queue.pop(|class| state.budget.closed_for(*class).is_zero())
            && let Some((path, waiter)) = state.waiting.remove(&job)
        {
            let must_yield = state.budget.must_yield(path.class);
            state.running.insert(job, (now, path));
            let grant = Grant { length, must_yield, others_wait: !state.waiting.is_empty() };
            let thread = state.idle_threads.pop_if(|_| matches!(waiter, Waiter::New(_)));
            granted.push((job, waiter, grant, thread));
        }
        self.set_alarm(state, now);
        // A thread that is woken can take this core, and async threads need the lock.
        drop(guard);
        for (job, waiter, grant, thread) in granted {
            let runs = match (waiter, thread) {
                (Waiter::Paused(resume), _) => resume.send(grant).is_ok(),
                (Waiter::New(work), Some(thread)) => thread.send((work, job, grant)).is_ok(),
                (Waiter::New(work), None) => {
                    let pool = self.clone();
                    start_thread("pacer", move || pool.serve((work, job, grant)))
                }
            };
            if !runs {
                self.state.lock().running.remove(&job);
            }
        }
    }

    fn set_alarm(&self, state: &mut State, now: Instant) {
        let opens_in = state.queue.classes().map(|class| state.budget.closed_for(class)).min();
        let pause = match opens_in {
            Some(pause) if state.has_free_slot(now) => pause.clamp(SHORT_GRANT, SAMPLE_EVERY),
            None if state.running.is_empty() || state.budget.load == Load::Idle => return,
            _ => SAMPLE_EVERY,
        };
        self.wake_timer_in(state, now, pause);
    }

    fn wake_timer_in(&self, state: &mut State, now: Instant, pause: Duration) {
        if state.alarm.is_none_or(|alarm| now + pause + RESOLUTION < alarm) {
            state.alarm = Some(now + pause);
            self.alarm_changed.notify_one();
        }
    }

    /// The life of a thread that runs jobs.
    fn serve(self: Arc<Self>, first: Order) {
        let mut next = Some(first);
        while let Some((work, job, grant)) = next {
            let usage = work(job, grant);
            let (thread, orders) = sync_channel(1);
            let mut state = self.current();
            state.end_grant(&usage);
            let stays =
                !state.is_closed && state.idle_threads.len() < state.slots() + SPARE_THREADS;
            state.idle_threads.extend(stays.then_some(thread));
            self.dispatch(state);
            next = orders.recv().ok();
        }
    }

    /// The life of the thread that resumes jobs when their tokens have arrived, and samples the foreground.
    fn keep_time(self: Arc<Self>, runtime: &Handle) {
        let mut sampled_at = Instant::now();
        while let Some(due) = self.wait_for_alarm() {
            let mut state = self.current();
            let samples = state.budget.load != Load::Idle && due >= sampled_at + SAMPLE_EVERY;
            if samples {
                let share = state.budget.adapt(self.signals.has_queued.swap(false, Relaxed));
                metrics::gauge!(names::PACER_SHARE_RATIO).set(share);
            }
            self.dispatch(state);
            if samples {
                sampled_at = due;
                self.clone().probe(runtime, due);
            }
        }
    }

    /// A task waits for the quota, for a core and for other tasks just as requests and Raft messages do, also on a node that
    /// only follows.
    fn probe(self: Arc<Self>, runtime: &Handle, due: Instant) {
        let _entered = runtime.enter();
        isotherm_task::spawn(async move {
            if due.elapsed() > SCHEDULING_DELAY_MAX {
                self.signals.has_queued.store(true, Relaxed);
            }
        });
    }

    /// Returns when the alarm was due; `None` once the pool is closed.
    fn wait_for_alarm(&self) -> Option<Instant> {
        let mut state = self.state.lock();
        while !state.is_closed {
            match state.alarm {
                Some(due) if due <= Instant::now() => return state.alarm.take(),
                Some(due) => _ = self.alarm_changed.wait_until(&mut state, due),
                None => self.alarm_changed.wait(&mut state),
            }
        }
        None
    }
}
