//! Commits the scripts that wait for one key together. One by one they would conflict with each other, and each
//! would wait for a round of replication.

use super::rights::may_write;
use super::sandbox::{self, COPY_BYTES_MAX, CPU_TIME_MAX};
use super::shares::{Pool, Quotas, Share, User};
use super::stalls::{PATIENCE, Run, Stall, Stalls};
use super::task::{Task, first_row};
use super::threads::{Threads, busy, not_applied};
use crate::data::{Draft, TIMEOUT};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::Gateway;
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{sleep, timeout, timeout_at};

/// Size of the scripts in all queues of a node. One queue gets half of it.
const WAITING_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Groups that hold a draft and replies.
const GROUPS_MAX: usize = 32;
/// After this time a group takes no further script, so that the earlier ones get their replies.
const GROUP_TIME: Duration = Duration::from_millis(50);
const CONFLICT_PAUSE_MS_MAX: u64 = 50;
/// How long after an answer of its range the scripts of a key are queued without asking it first.
const AVAILABLE_FOR: Duration = Duration::from_millis(250);

/// A script in a queue.
struct Job {
    task: Arc<Task>,
    /// See [`Run::start`].
    granted: Duration,
    /// Most scripts in its group; conflicts lower it.
    group_max: usize,
    outcome: oneshot::Sender<Result<Reply, Stall>>,
    _memory: (Share, Option<OwnedSemaphorePermit>),
}

impl Job {
    fn answer(self, reply: Reply) {
        self.end(Ok(reply));
    }

    fn end(self, outcome: Result<Reply, Stall>) {
        // The client may be gone.
        let _ = self.outcome.send(outcome);
    }
}

/// Which scripts share a queue.
#[derive(Clone, PartialEq, Eq, Hash)]
struct QueueKey {
    row: Bytes,
    /// Scripts that cannot write the row have a queue for each user, in which they hold up no writer.
    reader: Option<User>,
}

/// The scripts that the task of a queue has taken.
#[derive(Default)]
struct Turns {
    jobs: VecDeque<Job>,
    /// Who has had the last turn.
    last: User,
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
    waiting: Mutex<HashMap<QueueKey, Queue>>,
    memory: Pool,
    queue_memory: Quotas<QueueKey>,
    running: Pool,
    threads: Threads,
    stalls: Arc<Stalls>,
}

impl Groups {
    pub(super) fn new(threads: Threads, stalls: Arc<Stalls>) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            memory: Pool::new(WAITING_BYTES_MAX),
            queue_memory: Quotas::new(WAITING_BYTES_MAX / 2),
            running: Pool::new(GROUPS_MAX),
            threads,
            stalls,
        })
    }

    /// Runs a script on this node, and returns its reply once its writes are durable.
    pub(super) async fn run(self: &Arc<Self>, task: Arc<Task>) -> Result<Reply, Reply> {
        let confirmed_by = Instant::now() + TIMEOUT;
        let key = first_row(&task.database, &task.call).map(|row| {
            let only_reads = task.call.read_only || !may_write(&task.database.sender, &row);
            QueueKey { row, reader: only_reads.then(|| task.user.clone()) }
        });
        if let Some(key) = key.as_ref().filter(|key| !self.is_available(key)) {
            self.stalls.wait_for_first_row(&task, key.row.clone(), None).await?;
            self.note_available(key);
        }
        let mut granted = Duration::ZERO;
        loop {
            let _memory = self.reserve(key.as_ref(), &task).ok_or_else(busy)?;
            let (outcome, ended) = oneshot::channel();
            let job = Job { task: task.clone(), granted, group_max: usize::MAX, outcome, _memory };
            self.enqueue(key.clone(), job);
            let outcome = timeout_at(confirmed_by.into(), ended)
                .await
                .map_err(|_| outcome_unknown("it was not confirmed in time"))?
                .map_err(|_| outcome_unknown("its group was interrupted"))?;
            match outcome {
                Ok(reply) => return Ok(reply),
                Err(stall) => granted = self.stalls.wait_out(&task, stall).await?,
            }
        }
    }

    fn reserve(
        &self,
        key: Option<&QueueKey>,
        task: &Task,
    ) -> Option<(Share, Option<OwnedSemaphorePermit>)> {
        let bytes = task.size_bytes();
        let of_queue = match key {
            Some(key) => Some(self.queue_memory.try_take(key, bytes)?),
            None => None,
        };
        Some((self.memory.try_take(&task.user, bytes)?, of_queue))
    }

    /// Whether scripts wait for a thread, or have arrived for `key`.
    fn is_awaited(&self, key: Option<&QueueKey>) -> bool {
        self.threads.are_wanted()
            || key.is_some_and(|key| {
                self.waiting.lock().get(key).is_some_and(|queue| !queue.jobs.is_empty())
            })
    }

    fn is_available(&self, key: &QueueKey) -> bool {
        self.waiting
            .lock()
            .get(key)
            .is_some_and(|queue| queue.available_at.elapsed() < AVAILABLE_FOR)
    }

    fn note_available(&self, key: &QueueKey) {
        if let Some(queue) = self.waiting.lock().get_mut(key) {
            queue.available_at = Instant::now();
        }
    }

    fn enqueue(self: &Arc<Self>, key: Option<QueueKey>, job: Job) {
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

    async fn serve(self: Arc<Self>, key: Option<QueueKey>, first: Job) {
        let mut turns = Turns { jobs: VecDeque::from([first]), last: None };
        let mut conflicts = 0_u64;
        while !turns.jobs.is_empty() {
            match self.attempt(key.as_ref(), &mut turns).await {
                Ok(true) => conflicts = 0,
                Ok(false) => {
                    conflicts += 1;
                    let pause = fastrand::u64(..=(2 * conflicts).min(CONFLICT_PAUSE_MS_MAX));
                    sleep(Duration::from_millis(pause)).await;
                }
                Err(error) => turns.jobs.drain(..).for_each(|job| job.answer(error.clone())),
            }
            if let Some(key) = &key {
                self.refill(key, &mut turns.jobs);
            }
            // Users take turns, so that a script does not wait for all slow ones of another user.
            turns.jobs.make_contiguous().sort_by_key(|job| job.task.user == turns.last);
        }
    }

    /// Adds the scripts that have arrived. If there are none at all, the next one starts a new task.
    fn refill(&self, key: &QueueKey, jobs: &mut VecDeque<Job>) {
        let mut waiting = self.waiting.lock();
        if let Some(arrived) = waiting.get_mut(key) {
            jobs.append(&mut arrived.jobs);
        }
        if jobs.is_empty() {
            waiting.remove(key);
        }
    }

    /// Runs and commits the first scripts, and leaves those without an answer. `false`: there was a conflict.
    ///
    /// No script may join later: the snapshot has to include every write that was confirmed before it was sent.
    async fn attempt(
        self: &Arc<Self>,
        key: Option<&QueueKey>,
        turns: &mut Turns,
    ) -> Result<bool, Reply> {
        let Some(first) = turns.jobs.front().map(|job| job.task.clone()) else { return Ok(true) };
        turns.last.clone_from(&first.user);
        let place = self.running.take_one(&first.user);
        let Some(running) = self.wait_or_pass(key, turns, place).await else { return Ok(true) };
        let now = Instant::now();
        for job in std::mem::take(&mut turns.jobs) {
            if job.task.deadline <= now {
                job.answer(not_applied("its keys or the node were busy; send it again later"));
            } else {
                turns.jobs.push_back(job);
            }
        }
        if turns.jobs.is_empty() {
            return Ok(true);
        }
        let mut draft = Draft::begin(&first.database).await?;
        let thread = self.threads.reserve(&first.user);
        let Some(thread) = self.wait_or_pass(key, turns, thread).await.transpose()? else {
            return Ok(true);
        };
        let (mut left, runtime) = (std::mem::take(turns), Handle::current());
        let (groups, queue) = (self.clone(), key.cloned());
        let work = move || {
            let done = groups.evaluate(&runtime, queue.as_ref(), &mut draft, &mut left);
            (draft, done, left)
        };
        let (draft, done, left) = thread.run(work).await?;
        *turns = left;
        if let Some(key) = key.filter(|key| draft.has_read(&key.row)) {
            self.note_available(key);
        }
        let reply_bytes = done.iter().map(|(_, reply)| reply.size_bytes()).sum();
        match commit(draft, &first.database.gateway, reply_bytes, running).await {
            Ok(true) => done.into_iter().for_each(|(job, reply)| job.answer(reply)),
            Ok(false) => {
                requeue(done, &mut turns.jobs);
                return Ok(false);
            }
            Err(error) => done.into_iter().for_each(|(job, _)| job.answer(error.clone())),
        }
        Ok(true)
    }

    /// Waits for a `share` of the user whose turn it is. `None`: that user's backlog on other keys would hold up
    /// another user of this queue, so the turn passes.
    async fn wait_or_pass<T>(
        &self,
        key: Option<&QueueKey>,
        turns: &Turns,
        share: impl Future<Output = T>,
    ) -> Option<T> {
        let mut share = std::pin::pin!(share);
        loop {
            if let Ok(taken) = timeout(PATIENCE, &mut share).await {
                return Some(taken);
            }
            if self.should_pass(key, turns) {
                return None;
            }
        }
    }

    fn should_pass(&self, key: Option<&QueueKey>, turns: &Turns) -> bool {
        let has_quota = |user: &User| self.running.has_quota(user) && self.threads.has_quota(user);
        let waiting = self.waiting.lock();
        let arrived =
            key.and_then(|key| waiting.get(key)).into_iter().flat_map(|queue| &queue.jobs);
        let mut users = turns.jobs.iter().chain(arrived).map(|job| &job.task.user);
        !has_quota(&turns.last) && users.any(|user| *user != turns.last && has_quota(user))
    }

    /// Runs scripts from the front until the group is full, and returns those that wait for the commit.
    fn evaluate(
        &self,
        runtime: &Handle,
        key: Option<&QueueKey>,
        draft: &mut Draft,
        Turns { jobs, last }: &mut Turns,
    ) -> Vec<(Job, Reply)> {
        let (started, mut done, mut bytes) = (Instant::now(), Vec::new(), 0);
        let mut group_max = usize::MAX;
        while let Some(job) = jobs.pop_front_if(|job| done.len() < group_max.min(job.group_max)) {
            group_max = group_max.min(job.group_max);
            last.clone_from(&job.task.user);
            let (task, savepoint) = (&job.task, draft.savepoint());
            let (mut command_failed, mut stalled) = (false, None);
            let run = Run::start(job.granted);
            let is_in_the_way = || !done.is_empty() || !jobs.is_empty() || self.is_awaited(key);
            let outcome = sandbox::run(&task.call, CPU_TIME_MAX, task.deadline, &mut |words| {
                runtime
                    .block_on(self.stalls.execute(draft, task, words, run, is_in_the_way))
                    .unwrap_or_else(|stall| stall.interrupt(&mut stalled))
                    .inspect_err(|_| command_failed = true)
            });
            if outcome.is_err() {
                draft.rollback(savepoint);
            }
            match (outcome, stalled) {
                (Ok(reply), _) => {
                    bytes += reply.size_bytes();
                    done.push((job, reply));
                }
                (Err(_), Some(stall)) => job.end(Err(stall)),
                // It may fit into a transaction that it does not have to share.
                (Err(_), None) if command_failed && !done.is_empty() => {
                    jobs.push_front(job);
                    break;
                }
                (Err(error), None) => job.answer(error),
            }
            if draft.is_half_full() || bytes > COPY_BYTES_MAX || started.elapsed() > GROUP_TIME {
                break;
            }
        }
        done
    }
}

/// A slow commit trades its place among the `running` groups for the memory that it really holds. Otherwise the groups
/// of a range that can be read but not written would take all places.
async fn commit(
    draft: Draft,
    gateway: &Gateway,
    reply_bytes: usize,
    running: Share,
) -> Result<bool, Reply> {
    let bytes = draft.commit_bytes() + reply_bytes;
    let mut committed = std::pin::pin!(draft.commit());
    if let Ok(outcome) = timeout(PATIENCE, &mut committed).await {
        return outcome;
    }
    let memory = gateway.try_reserve(bytes).ok();
    if memory.is_some() {
        drop(running);
    }
    committed.await
}

/// Queues the scripts of a group again after a conflict. One that keeps conflicting on a key of its own must not
/// take the others with it, so they go to the back, and in halves unless they are all alike.
fn requeue(done: Vec<(Job, Reply)>, jobs: &mut VecDeque<Job>) {
    let half = done.len().div_ceil(2);
    let differ = done.iter().zip(done.iter().skip(1)).any(|((a, _), (b, _))| {
        a.task.call.keys != b.task.call.keys || a.task.call.source != b.task.call.source
    });
    for (mut job, _) in done {
        if differ {
            job.group_max = half;
        }
        jobs.push_back(job);
    }
}

/// The error for a script that must not simply be sent again.
pub(super) fn outcome_unknown(reason: &str) -> Reply {
    Reply::Unconfirmed(format!("ERR the script may have been applied: {reason}").into())
}
