//! Commits the scripts that wait for one key together. One by one they would conflict with each other, and each
//! would wait for a round of replication.

use super::commands::execute;
use super::sandbox::{self, COPY_BYTES_MAX, CPU_TIME_MAX, Call};
use super::threads::{Threads, busy, not_applied, wait_for_row};
use crate::data::{Database, Draft, TIMEOUT};
use crate::resp::Reply;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{sleep, timeout_at};

/// How long a script may wait, run and be repeated. The rest of [`TIMEOUT`] is left for the commit.
pub(super) const RUN_TIMEOUT: Duration = Duration::from_millis(3500);
/// Size of all scripts that a node has accepted and not answered.
const WAITING_BYTES_MAX: usize = 32 * 1024 * 1024;
/// What a waiting script counts beside its input.
const JOB_BYTES: usize = 2048;
/// Groups that hold a draft and replies.
const GROUPS_MAX: usize = 32;
/// After this time a group takes no further script, so that the earlier ones get their replies.
const GROUP_TIME: Duration = Duration::from_millis(50);
const CONFLICT_PAUSE_MS_MAX: u64 = 50;
/// How long after an answer of its range the scripts of a key are queued without asking it first.
const AVAILABLE_FOR: Duration = Duration::from_millis(250);

struct Job {
    database: Database,
    call: Call,
    deadline: Instant,
    /// Most scripts in its group; conflicts lower it.
    group_max: usize,
    reply: oneshot::Sender<Reply>,
    _memory: OwnedSemaphorePermit,
}

impl Job {
    fn answer(self, reply: Reply) {
        // The client may be gone.
        let _ = self.reply.send(reply);
    }
}

/// The scripts of one key that its task has not taken yet.
struct Queue {
    jobs: VecDeque<Job>,
    /// When the range of the key last answered.
    available_at: Instant,
}

/// The queues of a node.
pub(super) struct Groups {
    /// A key is listed as long as a task serves it.
    waiting: Mutex<HashMap<Bytes, Queue>>,
    memory: Arc<Semaphore>,
    running: Semaphore,
    threads: Threads,
}

impl Groups {
    pub(super) fn new(threads: Threads) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            memory: Arc::new(Semaphore::new(WAITING_BYTES_MAX)),
            running: Semaphore::new(GROUPS_MAX),
            threads,
        })
    }

    /// Runs a script on this node, and returns its reply once its writes are durable.
    pub(super) async fn run(self: &Arc<Self>, database: Database, call: Call) -> Reply {
        let bytes = u32::try_from(JOB_BYTES + call.size_bytes()).unwrap_or(u32::MAX);
        let Ok(memory) = self.memory.clone().try_acquire_many_owned(bytes) else { return busy() };
        let key = first_row(&database, &call);
        let (reply, replied) = oneshot::channel();
        let started = Instant::now();
        let deadline = started + RUN_TIMEOUT;
        if let Some(key) = key.as_ref().filter(|key| !self.is_available(key)) {
            if let Err(error) = wait_for_row(&database, key.clone(), None, deadline).await {
                return error;
            }
            self.note_available(key);
        }
        self.enqueue(
            key,
            Job { database, call, deadline, group_max: usize::MAX, reply, _memory: memory },
        );
        match timeout_at((started + TIMEOUT).into(), replied).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(_)) => outcome_unknown("its group was interrupted"),
            Err(_) => outcome_unknown("it was not confirmed in time"),
        }
    }

    fn is_available(&self, key: &Bytes) -> bool {
        self.waiting
            .lock()
            .get(key)
            .is_some_and(|queue| queue.available_at.elapsed() < AVAILABLE_FOR)
    }

    fn note_available(&self, key: &Bytes) {
        if let Some(queue) = self.waiting.lock().get_mut(key) {
            queue.available_at = Instant::now();
        }
    }

    fn enqueue(self: &Arc<Self>, key: Option<Bytes>, job: Job) {
        if let Some(key) = &key {
            match self.waiting.lock().entry(key.clone()) {
                Entry::Occupied(mut queue) => return queue.get_mut().jobs.push_back(job),
                Entry::Vacant(free) => {
                    free.insert(Queue { jobs: VecDeque::new(), available_at: Instant::now() });
                }
            }
        }
        // In a task, because the group must go on when the client that started it is gone.
        tokio::spawn(isotherm_task::guarded("scripts of a key", self.clone().serve(key, job)));
    }

    async fn serve(self: Arc<Self>, key: Option<Bytes>, first: Job) {
        let mut jobs = VecDeque::from([first]);
        let mut conflicts = 0_u64;
        while !jobs.is_empty() {
            match self.attempt(key.as_ref(), &mut jobs).await {
                Ok(true) => conflicts = 0,
                Ok(false) => {
                    conflicts += 1;
                    let pause = fastrand::u64(..=(2 * conflicts).min(CONFLICT_PAUSE_MS_MAX));
                    sleep(Duration::from_millis(pause)).await;
                }
                Err(error) => jobs.drain(..).for_each(|job| job.answer(error.clone())),
            }
            if let Some(key) = &key {
                self.refill(key, &mut jobs);
            }
        }
    }

    /// Adds the scripts that have arrived. If there are none at all, the next one starts a new task.
    fn refill(&self, key: &Bytes, jobs: &mut VecDeque<Job>) {
        let mut waiting = self.waiting.lock();
        if let Some(arrived) = waiting.get_mut(key) {
            jobs.append(&mut arrived.jobs);
        }
        if jobs.is_empty() {
            waiting.remove(key);
        }
    }

    /// Runs and commits the first of `jobs`, and leaves those without an answer. `false`: there was a conflict.
    ///
    /// No script may join later: the snapshot has to include every write that was confirmed before it was sent.
    async fn attempt(&self, key: Option<&Bytes>, jobs: &mut VecDeque<Job>) -> Result<bool, Reply> {
        let _running = self.running.acquire().await.map_err(|_| busy())?;
        let now = Instant::now();
        for job in std::mem::take(jobs) {
            if job.deadline <= now {
                job.answer(not_applied("its keys or the node were busy; send it again later"));
            } else {
                jobs.push_back(job);
            }
        }
        let Some(first) = jobs.front() else { return Ok(true) };
        let mut draft = Draft::begin(&first.database).await?;
        let thread = self.threads.reserve().await?;
        let (mut left, runtime) = (std::mem::take(jobs), Handle::current());
        let work = move || {
            let done = evaluate(&runtime, &mut draft, &mut left);
            (draft, done, left)
        };
        let (draft, done, left) = thread.run(work).await?;
        *jobs = left;
        if let Some(key) = key.filter(|key| draft.has_read(key)) {
            self.note_available(key);
        }
        match draft.commit().await {
            Ok(true) => done.into_iter().for_each(|(job, reply)| job.answer(reply)),
            Ok(false) => {
                requeue(done, jobs);
                return Ok(false);
            }
            Err(error) => done.into_iter().for_each(|(job, _)| job.answer(error.clone())),
        }
        Ok(true)
    }
}

/// Queues the scripts of a group again after a conflict. One that keeps conflicting on a key of its own must not
/// take the others with it, so they go to the back, and in halves unless they are all alike.
fn requeue(done: Vec<(Job, Reply)>, jobs: &mut VecDeque<Job>) {
    let half = done.len().div_ceil(2);
    let differ = done
        .iter()
        .zip(done.iter().skip(1))
        .any(|((a, _), (b, _))| a.call.keys != b.call.keys || a.call.source != b.call.source);
    for (mut job, _) in done {
        if differ {
            job.group_max = half;
        }
        jobs.push_back(job);
    }
}

/// Runs scripts from the front of `jobs` until the group is full, and returns those that wait for the commit.
fn evaluate(runtime: &Handle, draft: &mut Draft, jobs: &mut VecDeque<Job>) -> Vec<(Job, Reply)> {
    let (started, mut done, mut bytes) = (Instant::now(), Vec::new(), 0);
    let mut group_max = usize::MAX;
    while let Some(job) = jobs.pop_front_if(|job| done.len() < group_max.min(job.group_max)) {
        group_max = group_max.min(job.group_max);
        let savepoint = draft.savepoint();
        let mut command_failed = false;
        let outcome = sandbox::run(&job.call, CPU_TIME_MAX, job.deadline, &mut |words| {
            let command = execute(draft, &job.database, job.call.read_only, job.deadline, words);
            runtime.block_on(command).inspect_err(|_| command_failed = true)
        });
        match outcome {
            Ok(reply) => {
                bytes += reply.size_bytes();
                done.push((job, reply));
            }
            Err(error) => {
                draft.rollback(savepoint);
                // It may fit into a transaction that it does not have to share.
                if command_failed && !done.is_empty() {
                    jobs.push_front(job);
                } else {
                    job.answer(error);
                }
                break;
            }
        }
        if draft.is_half_full() || bytes > COPY_BYTES_MAX || started.elapsed() > GROUP_TIME {
            break;
        }
    }
    done
}

/// The row of the first key, which decides where a script runs and with which others.
pub(super) fn first_row(database: &Database, call: &Call) -> Option<Bytes> {
    database.row_key(call.keys.first()?).ok()
}

/// The error for a script that must not simply be sent again.
pub(super) fn outcome_unknown(reason: &str) -> Reply {
    Reply::Unconfirmed(format!("ERR the script may have been applied: {reason}").into())
}
