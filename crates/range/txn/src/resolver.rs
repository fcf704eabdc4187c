//! Finishes abandoned transactions, and deletes records in batches.
//!
//! All jobs run concurrently and end within seconds, so that an unavailable range delays only its own transactions. What
//! a job leaves undone is found again.

use crate::metrics as names;
use crate::ranges::{Ranges, error_of};
use crate::shared::{FORGET_RECORDS_MAX, RecordName};
use crate::steps::Steps;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_rangestate::txn::{Attempt, AttemptId, Position, StepReply, TxnOutcome, TxnStep};
use isotherm_types::Key;
use std::collections::{HashMap, HashSet};
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

const INTERVAL: Duration = Duration::from_millis(200);
/// Time of a first try. It is short, because the leader of the primary range has often vanished with the coordinator.
const FIRST_TIMEOUT: Duration = Duration::from_secs(1);
/// Time of later tries, which must suffice for a slow range.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Most jobs in progress. Those that have failed before begin only below half of it.
const JOBS_MAX: usize = 4096;
/// Most deletions in progress. Further records wait for the next interval, where their memory is limited.
pub const EARLY_DELETIONS_MAX: usize = 16;
/// How long a failure is remembered.
const FAILED_FOR: Duration = Duration::from_secs(30);

/// What the ranges that a node leads have kept for longer than a coordinator needs.
#[derive(Debug, Default)]
pub struct Abandoned {
    /// Attempts, with the keys of their undecided intents in one range.
    pub undecided: Vec<(Attempt, Vec<Key>)>,
    /// Committed records: first key, attempt, position, and the keys in other ranges.
    pub committed: Vec<(Key, AttemptId, Position, Vec<Key>)>,
    /// Aborted records that are probably past their time limit: first key and attempt.
    pub aborted: Vec<(Key, AttemptId)>,
}

enum Job {
    Decide(Attempt, Vec<Key>),
    Complete(Key, AttemptId, Position, Vec<Key>),
}

/// An attempt can have a job in each of its ranges, which a key tells apart.
type JobName = (AttemptId, Option<Key>);

impl Job {
    fn name(&self) -> JobName {
        match self {
            Self::Decide(attempt, keys) => (attempt.id, keys.first().cloned()),
            Self::Complete(_, attempt, ..) => (*attempt, None),
        }
    }

    /// Returns its name, and whether it succeeded.
    async fn run<R: Ranges>(self, steps: &Steps<R>, timeout: Duration) -> (JobName, bool) {
        let name = self.name();
        let done = match self {
            Self::Decide(attempt, keys) => decide(steps, attempt, keys, timeout).await,
            Self::Complete(primary, attempt, at, keys) => {
                let until = Instant::now() + timeout;
                steps.complete(&primary, attempt, at, keys, until).await.map(|()| "committed")
            }
        };
        let is_done = done.is_ok();
        let outcome = done.unwrap_or_else(|error| {
            tracing::debug!(attempt = ?name.0, %error, "abandoned transaction not finished");
            "failed"
        });
        metrics::counter!(names::RECOVERIES, "outcome" => outcome).increment(1);
        (name, is_done)
    }
}

/// The jobs that run, and when others have failed.
#[derive(Default)]
struct Schedule {
    running: HashSet<JobName>,
    failed: HashMap<JobName, Instant>,
}

impl Schedule {
    /// The jobs to start now, each with its timeout.
    fn plan(&mut self, found: Abandoned) -> Vec<(Job, Duration)> {
        let now = Instant::now();
        self.failed.retain(|_, at| now.duration_since(*at) < FAILED_FOR);
        let mut jobs = Vec::new();
        for (attempt, keys) in found.undecided {
            jobs.push(Job::Decide(attempt, keys));
        }
        for (primary, attempt, at, keys) in found.committed {
            jobs.push(Job::Complete(primary, attempt, at, keys));
        }
        // If not all fit, they take turns.
        jobs.sort_by_cached_key(|job| self.failed.get(&job.name()).copied());
        let start = |job: Job| {
            let name = job.name();
            let (jobs_max, timeout) = match self.failed.contains_key(&name) {
                true => (JOBS_MAX / 2, TIMEOUT),
                false => (JOBS_MAX, FIRST_TIMEOUT),
            };
            (self.running.len() < jobs_max && self.running.insert(name)).then_some((job, timeout))
        };
        jobs.into_iter().filter_map(start).collect()
    }

    fn end(&mut self, name: JobName, is_done: bool) {
        self.running.remove(&name);
        if !is_done {
            self.failed.insert(name, Instant::now());
        }
    }
}

pub async fn run<R: Ranges>(steps: &Steps<R>, mut find: impl FnMut() -> Abandoned + Send) {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut schedule = Schedule::default();
    let (mut jobs, mut deletions) = (FuturesUnordered::new(), FuturesUnordered::new());
    loop {
        tokio::select! {
            biased;
            _ = ticks.tick() => {
                let mut found = find();
                deletions.extend(forget_finished(steps, std::mem::take(&mut found.aborted)));
                for (job, timeout) in schedule.plan(found) {
                    jobs.push(job.run(steps, timeout));
                }
            }
            () = steps.shared.has_batch.notified(), if deletions.len() < EARLY_DELETIONS_MAX => {
                deletions.extend(forget_finished(steps, Vec::new()));
            }
            Some((name, is_done)) = jobs.next() => schedule.end(name, is_done),
            Some(()) = deletions.next() => {}
        }
    }
}

/// Has the primary range abort `attempt` unless it is committed, and passes the decision to `keys`. Returns it as a label.
async fn decide<R: Ranges>(
    steps: &Steps<R>,
    attempt: Attempt,
    keys: Vec<Key>,
    timeout: Duration,
) -> Result<&'static str, WireError> {
    let id = attempt.id;
    let abort = TxnStep::Abort { attempt, request: None, digest: 0, failure: None };
    let commit = match steps.send(abort, Instant::now() + timeout).await.reply {
        Ok(StepReply::Decided { outcome: TxnOutcome::Committed { attempt, at }, .. }) => {
            (attempt == id).then_some(at)
        }
        Ok(StepReply::Decided { .. }) => None,
        other => return Err(error_of(other)),
    };
    steps.resolve(id, commit, keys, Instant::now() + timeout).await?;
    Ok(if commit.is_some() { "committed" } else { "aborted" })
}

/// The deletions of the finished records, and of further `records`.
fn forget_finished<R: Ranges>(
    steps: &Steps<R>,
    mut records: Vec<RecordName>,
) -> Vec<impl Future<Output = ()>> {
    records.append(&mut steps.shared.take_finished());
    // Neighbours share a step.
    records.sort_by(|a, b| a.0.cmp(&b.0));
    records.chunks(FORGET_RECORDS_MAX).map(|batch| forget(steps, batch.to_vec())).collect()
}

async fn forget<R: Ranges>(steps: &Steps<R>, records: Vec<RecordName>) {
    let until = Instant::now() + TIMEOUT;
    steps
        .scatter(records, until, |part| TxnStep::Forget { records: part.to_vec() }, |_, _| {})
        .await;
}
