//! Commits the scripts that wait for one key together. One by one they would conflict with each other, and each
//! would wait for a round of replication.

use super::sandbox::{self, COPY_BYTES_MAX, CPU_TIME_MAX, Call};
use super::shares::{Pool, Quotas, Share, User, user_of};
use super::stalls::{PATIENCE, Run, Stall, Stalls};
use super::task::{Task, declared_rows, first_row};
use super::threads::{Threads, busy, not_applied};
use crate::data::{Conflict, Contention, Database, Draft, TIMEOUT, error_reply, is_violation};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::{Gateway, GatewayError};
use isotherm_memory::ByteBudget;
use parking_lot::Mutex;
use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::{timeout, timeout_at};

/// Groups that are evaluated or wait for a thread. Before and after that, their rows and replies count as memory.
const GROUPS_MAX: usize = 32;
/// After this time a group takes no further script, so that the earlier ones get their replies.
const GROUP_TIME: Duration = Duration::from_millis(50);
/// Most rows that a group reads before it takes a thread.
const PREFETCHED_MAX: usize = 64;

/// Scripts of one connection in a queue. The first gets a reply. The others run after it and in their order, as far as they can
/// share its commit.
struct Job {
    tasks: Vec<Arc<Task>>,
    /// See [`Run::start`].
    granted: Duration,
    /// Most jobs in its group; conflicts lower it.
    group_max: usize,
    outcome: oneshot::Sender<Result<Vec<Reply>, Stall>>,
    _memory: (Share, Option<OwnedSemaphorePermit>),
}

impl Job {
    fn first(&self) -> &Arc<Task> {
        &self.tasks[0]
    }

    /// Ends it before any script has had an effect.
    fn refuse(self, error: Reply) {
        self.end(Ok(vec![error]));
    }

    fn end(self, outcome: Result<Vec<Reply>, Stall>) {
        // The client may be gone.
        let _ = self.outcome.send(outcome);
    }
}

/// Jobs that wait for their commit, with the replies of the scripts that have run.
type Done = Vec<(Job, Vec<Reply>)>;

/// Why a script has no reply.
enum Interruption {
    Stalled(Stall),
    /// With whether it was a command that has failed.
    Failed(Reply, bool),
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
struct TakenJobs {
    jobs: VecDeque<Job>,
    /// The user whose scripts were attempted last.
    last: User,
}

/// The queues of a node.
pub(super) struct Groups {
    /// The scripts that the task of each key has not taken yet. A key is listed as long as a task serves it.
    waiting: Mutex<HashMap<QueueKey, VecDeque<Job>>>,
    memory: Pool,
    queue_memory: Quotas<QueueKey>,
    prefetched: Pool,
    running: Pool,
    threads: Threads,
    stalls: Arc<Stalls>,
}

impl Groups {
    /// One queue gets half of the memory for `queued` scripts. `prefetched` is for the rows of groups that wait for a thread.
    pub(super) fn new(
        threads: Threads,
        stalls: Arc<Stalls>,
        queued: ByteBudget,
        prefetched: ByteBudget,
    ) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            queue_memory: Quotas::new(queued.bytes_max() / 2),
            memory: Pool::of(queued, 1),
            prefetched: Pool::of(prefetched, 1),
            running: Pool::new(GROUPS_MAX),
            threads,
            stalls,
        })
    }

    /// Runs the first of `calls` on this node, and in their order as many of the others as can share its commit. Returns their
    /// replies once their writes are durable.
    pub(super) async fn run(self: &Arc<Self>, database: &Database, calls: Vec<Call>) -> Vec<Reply> {
        let confirmed_by = Instant::now() + TIMEOUT;
        let key = first_row(database, &calls[0]).map(|row| {
            let only_reads = calls.iter().all(|call| call.read_only) || !database.may_write(&row);
            QueueKey { row, reader: only_reads.then(|| user_of(database)) }
        });
        let tasks: Vec<_> =
            calls.into_iter().map(|call| Task::new(database.clone(), call)).collect();
        let mut granted = Duration::ZERO;
        loop {
            let Some(_memory) = self.reserve(key.as_ref(), &tasks) else { return vec![busy()] };
            let (outcome, ended) = oneshot::channel();
            let job =
                Job { tasks: tasks.clone(), granted, group_max: usize::MAX, outcome, _memory };
            self.enqueue(key.clone(), job);
            let reason = match timeout_at(confirmed_by.into(), ended).await {
                Ok(Ok(Ok(replies))) => return replies,
                Ok(Ok(Err(stall))) => {
                    match self.stalls.wait_out(&tasks[0], stall).await {
                        Ok(longer) => granted = longer,
                        Err(error) => return vec![error],
                    }
                    continue;
                }
                Ok(Err(_)) => "its group was interrupted",
                Err(_) => "it was not confirmed in time",
            };
            return vec![outcome_unknown(reason); tasks.len()];
        }
    }

    fn reserve(
        &self,
        key: Option<&QueueKey>,
        tasks: &[Arc<Task>],
    ) -> Option<(Share, Option<OwnedSemaphorePermit>)> {
        let bytes = tasks.iter().map(|task| task.size_bytes()).sum();
        let of_queue = match key {
            Some(key) => Some(self.queue_memory.try_take(key, bytes)?),
            None => None,
        };
        Some((self.memory.try_take(&tasks[0].user, bytes)?, of_queue))
    }

    /// Whether scripts wait for a thread, or have arrived for `key`.
    fn is_awaited(&self, key: Option<&QueueKey>) -> bool {
        self.threads.are_wanted()
            || key.is_some_and(|key| {
                self.waiting.lock().get(key).is_some_and(|jobs| !jobs.is_empty())
            })
    }

    fn enqueue(self: &Arc<Self>, key: Option<QueueKey>, job: Job) {
        if let Some(key) = &key {
            match self.waiting.lock().entry(key.clone()) {
                Entry::Occupied(mut queue) => return queue.get_mut().push_back(job),
                Entry::Vacant(free) => {
                    free.insert(VecDeque::new());
                }
            }
        }
        // In a task, because the group must go on when the client that started it is gone.
        isotherm_task::spawn(isotherm_task::guarded(
            "scripts of a key",
            isotherm_client::with_deadline(None, self.clone().serve(key, job)),
        ));
    }

    async fn serve(self: Arc<Self>, key: Option<QueueKey>, first: Job) {
        let mut taken = TakenJobs { jobs: VecDeque::from([first]), last: None };
        let mut contention = Contention::default();
        while !taken.jobs.is_empty() {
            match self.attempt(key.as_ref(), &mut taken).await {
                Ok(None) => contention.note_commit(),
                Ok(Some(conflict)) => {
                    let mut senders = taken.jobs.iter().map(|job| &job.first().database);
                    let writer = senders.clone().find(|sender| sender.may_write(&conflict.row));
                    if let Some(sender) = writer.or_else(|| senders.next()) {
                        sender.resolve(&mut contention, conflict).await;
                    }
                }
                Err(error) => taken.jobs.drain(..).for_each(|job| job.refuse(error.clone())),
            }
            if let Some(key) = &key {
                self.refill(key, &mut taken.jobs);
            }
            // Users take turns, so that a script does not wait for all slow ones of another user.
            taken.jobs.make_contiguous().sort_by_key(|job| job.first().user == taken.last);
        }
    }

    /// Adds the scripts that have arrived. If there are none at all, the next one starts a new task.
    fn refill(&self, key: &QueueKey, jobs: &mut VecDeque<Job>) {
        let mut waiting = self.waiting.lock();
        if let Some(arrived) = waiting.get_mut(key) {
            jobs.append(arrived);
        }
        if jobs.is_empty() {
            waiting.remove(key);
        }
    }

    /// Runs and commits the first scripts, and leaves those without an answer.
    ///
    /// No script may join later: the snapshot has to include every write that was confirmed before it was sent.
    async fn attempt(
        self: &Arc<Self>,
        key: Option<&QueueKey>,
        taken: &mut TakenJobs,
    ) -> Result<Option<Conflict>, Reply> {
        let Some(first) = taken.jobs.front().map(|job| job.first().clone()) else {
            return Ok(None);
        };
        taken.last.clone_from(&first.user);
        let declared =
            key.map(|key| self.rows_to_prefetch(&key.row, &taken.jobs)).unwrap_or_default();
        let mut draft = Draft::begin_with(&first.database, &declared).await?;
        prefetch(&mut draft, declared, &mut taken.jobs).await;
        if taken.jobs.is_empty() {
            return Ok(None);
        }
        // Any number of groups can wait here, so one user must not fill the memory of the node with their rows.
        let rows = self.prefetched.try_take(&first.user, draft.prefetched_bytes()).or_else(|| {
            draft.forget_prefetched();
            None
        });
        let permit = self.running.take_one(&first.user);
        let running = self.wait_or_pass(key, taken, permit).await;
        let now = Instant::now();
        for job in std::mem::take(&mut taken.jobs) {
            if job.first().deadline <= now {
                job.refuse(not_applied("its keys or the node were busy; send it again later"));
            } else {
                taken.jobs.push_back(job);
            }
        }
        let Some(running) = running.filter(|_| !taken.jobs.is_empty()) else { return Ok(None) };
        let thread = self.threads.reserve(&first.user);
        let Some(thread) = self.wait_or_pass(key, taken, thread).await.transpose()? else {
            return Ok(None);
        };
        let (mut left, runtime) = (std::mem::take(taken), Handle::current());
        let (groups, queue) = (self.clone(), key.cloned());
        let work = move || {
            let done = groups.evaluate(&runtime, queue.as_ref(), &mut draft, &mut left);
            (draft, done, left)
        };
        let (draft, done, left) = thread.run(work).await?;
        drop(rows);
        *taken = left;
        let reply_bytes = done.iter().flat_map(|(_, replies)| replies).map(Reply::size_bytes).sum();
        match commit(draft, &first.database.gateway, reply_bytes, running).await {
            Ok(None) => done.into_iter().for_each(|(job, replies)| job.end(Ok(replies))),
            Ok(Some(conflict)) => {
                requeue(done, &mut taken.jobs);
                return Ok(Some(conflict));
            }
            Err(error) if is_violation(&error) && script_count(&done) > 1 => {
                divide(done, &mut taken.jobs);
            }
            Err(error) => {
                let error = error_reply(error, true);
                done.into_iter()
                    .for_each(|(job, replies)| job.end(Ok(vec![error.clone(); replies.len()])));
            }
        }
        Ok(None)
    }

    /// The first `row` of `jobs`, and others that they declare.
    fn rows_to_prefetch(&self, row: &Bytes, jobs: &VecDeque<Job>) -> Vec<Bytes> {
        let tasks = jobs.iter().flat_map(|job| &job.tasks);
        let others = tasks.flat_map(|task| {
            declared_rows(&task.database, task.call.keys.get(1..).unwrap_or_default())
        });
        // One script with an unavailable key would otherwise hold up its whole queue each time.
        let count = if self.stalls.is_outage() { 1 } else { PREFETCHED_MAX };
        std::iter::once(row.clone()).chain(others).take(count).collect()
    }

    /// Waits for a `share` of the user whose turn it is. `None`: that user's backlog on other keys would hold up
    /// another user of this queue, so the turn passes.
    async fn wait_or_pass<T>(
        &self,
        key: Option<&QueueKey>,
        taken: &TakenJobs,
        share: impl Future<Output = T>,
    ) -> Option<T> {
        let mut share = std::pin::pin!(share);
        loop {
            if let Ok(taken) = timeout(PATIENCE, &mut share).await {
                return Some(taken);
            }
            if self.should_pass(key, taken) {
                return None;
            }
        }
    }

    fn should_pass(&self, key: Option<&QueueKey>, taken: &TakenJobs) -> bool {
        let has_quota = |user: &User| self.running.has_quota(user) && self.threads.has_quota(user);
        let waiting = self.waiting.lock();
        let arrived = key.and_then(|key| waiting.get(key)).into_iter().flatten();
        let mut users = taken.jobs.iter().chain(arrived).map(|job| &job.first().user);
        !has_quota(&taken.last) && users.any(|user| *user != taken.last && has_quota(user))
    }

    /// Runs scripts from the front until the group is full, and returns those that wait for the commit.
    fn evaluate(
        &self,
        runtime: &Handle,
        key: Option<&QueueKey>,
        draft: &mut Draft,
        TakenJobs { jobs, last }: &mut TakenJobs,
    ) -> Done {
        let (started, mut done, mut bytes) = (Instant::now(), Done::new(), 0);
        let (mut group_max, mut is_full) = (usize::MAX, false);
        while !is_full
            && let Some(job) = jobs.pop_front_if(|job| done.len() < group_max.min(job.group_max))
        {
            group_max = group_max.min(job.group_max);
            last.clone_from(&job.first().user);
            let (mut replies, mut interruption) = (Vec::new(), None);
            for task in &job.tasks {
                let has_others = !(replies.is_empty() && done.is_empty() && jobs.is_empty());
                match self.run_script(runtime, draft, task, job.granted, || {
                    has_others || self.is_awaited(key)
                }) {
                    Ok(reply) => {
                        bytes += reply.size_bytes();
                        replies.push(reply);
                    }
                    Err(why) => interruption = Some(why),
                }
                is_full = draft.is_half_full()
                    || bytes > COPY_BYTES_MAX
                    || started.elapsed() > GROUP_TIME;
                if is_full || interruption.is_some() {
                    break;
                }
            }
            // A later script of a job meets its interruption again when it is the first.
            match interruption.filter(|_| replies.is_empty()) {
                None => done.push((job, replies)),
                Some(Interruption::Stalled(stall)) => job.end(Err(stall)),
                // It may fit into a transaction that it does not have to share.
                Some(Interruption::Failed(_, true)) if !done.is_empty() => {
                    jobs.push_front(job);
                    break;
                }
                Some(Interruption::Failed(error, _)) => job.refuse(error),
            }
        }
        done
    }

    /// Runs one script on this thread. After `Err` it has left nothing in `draft`.
    fn run_script(
        &self,
        runtime: &Handle,
        draft: &mut Draft,
        task: &Task,
        granted: Duration,
        is_in_the_way: impl Fn() -> bool,
    ) -> Result<Reply, Interruption> {
        let (savepoint, run) = (draft.savepoint(), Run::start(granted));
        let (mut command_failed, mut stalled) = (false, None);
        let outcome =
            sandbox::run(&task.user, &task.call, CPU_TIME_MAX, task.deadline, &mut |words| {
                runtime
                    .block_on(self.stalls.execute(draft, task, words, run, &is_in_the_way))
                    .unwrap_or_else(|stall| stall.interrupt(&mut stalled))
                    .inspect_err(|_| command_failed = true)
            });
        outcome.map_err(|error| {
            draft.rollback(savepoint);
            stalled.map_or(Interruption::Failed(error, command_failed), Interruption::Stalled)
        })
    }
}

/// Reads `rows` while the scripts hold no thread. If the first does not arrive, they leave the queue to wait for it. After any other
/// failure, the command that needs the row meets it again.
async fn prefetch(draft: &mut Draft, rows: Vec<Bytes>, jobs: &mut VecDeque<Job>) {
    let Some(first) = rows.first().cloned() else { return };
    let patience = jobs.iter().map(|job| job.granted).fold(PATIENCE, Duration::max);
    let patience = patience.min(jobs[0].first().deadline.saturating_duration_since(Instant::now()));
    if timeout(patience, draft.prefetch(rows)).await.is_err() && !draft.has_row(&first) {
        jobs.drain(..).for_each(|job| job.end(Err(Stall::at_first_row(patience))));
    }
}

/// A commit trades its permit among the `running` groups for the memory that it holds. So the scripts of many keys share log
/// entries, and the groups of a range that can be read but not written take no permits.
async fn commit(
    draft: Draft,
    gateway: &Gateway,
    reply_bytes: usize,
    running: Share,
) -> Result<Option<Conflict>, GatewayError> {
    let _held = gateway.try_reserve(draft.commit_bytes() + reply_bytes, 0).map_err(|_| running);
    draft.try_commit().await
}

/// Queues the scripts of a group again after a conflict. One that keeps conflicting on a key of its own must not
/// take the others with it, so they go to the back, and in halves unless they are all alike.
fn requeue(done: Done, jobs: &mut VecDeque<Job>) {
    let half = done.len().div_ceil(2);
    let calls = done.iter().flat_map(|(job, _)| &job.tasks).map(|task| &task.call);
    let differ =
        calls.clone().zip(calls.skip(1)).any(|(a, b)| a.keys != b.keys || a.source != b.source);
    for (mut job, _) in done {
        if differ {
            job.group_max = half;
            job.tasks.truncate(job.tasks.len().div_ceil(2));
        }
        jobs.push_back(job);
    }
}

fn script_count(done: &Done) -> usize {
    done.iter().map(|(_, replies)| replies.len()).sum()
}

/// Queues the scripts of a group again in halves, until the one whose write a table refuses is alone.
fn divide(done: Done, jobs: &mut VecDeque<Job>) {
    let half = done.len().div_ceil(2);
    for (mut job, replies) in done.into_iter().rev() {
        job.group_max = half;
        job.tasks.truncate(replies.len().div_ceil(2));
        jobs.push_front(job);
    }
}

/// The error for a script that must not simply be sent again.
pub(super) fn outcome_unknown(reason: &str) -> Reply {
    Reply::Unconfirmed(format!("ERR the script may have been applied: {reason}").into())
}
