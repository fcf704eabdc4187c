//! One transaction: its attempts, the response, and what follows it.

use crate::attempt::{AttemptEnd, Attempting, Setback, TxnDeadlines};
use crate::metrics as names;
use crate::ranges::{Ranges, busy};
use crate::results::Results;
use crate::steps::Steps;
use crate::transaction::{Finished, Transaction};
use futures::future::join;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{Age, Attempt, AttemptId, Position};
use isotherm_types::{Backoff, Key, Timestamp};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// Time after which an attempt cannot commit any more, so that its aborted record can be deleted.
const TIME_LIMIT_MS: u64 = 10_000;
/// Time for steps that the response does not wait for. Afterwards the resolvers take over.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(2);
/// A larger transaction has its Resolves sent at once, because it keeps its memory until they are done.
const DEFERRED_BYTES_MAX: usize = 8 << 10;
/// Pauses between attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(64));

pub fn reused_id() -> WireError {
    let why = "the request id was used for a transaction with other operations, so this attempt wrote nothing. \
               Use a new id for each transaction. If this is an unchanged retry during an upgrade, the first attempt \
               may have been applied: read the keys before you send it with a new id";
    WireError::new(Code::Invalid, why)
}

pub type Responder = oneshot::Sender<Result<Finished, WireError>>;

/// A transaction in progress. It has at least one operation.
pub struct Run<R> {
    pub steps: Steps<R>,
    pub transaction: Transaction,
    pub began: Instant,
    pub deadlines: TxnDeadlines,
}

/// The error to report: every code but `Indeterminate` promises that nothing was written.
fn with_doubt(error: WireError, is_in_doubt: bool) -> WireError {
    let why = &error.0.message;
    if is_in_doubt {
        let why = format!("the outcome of the transaction is unknown: {why}");
        WireError::new(Code::Indeterminate, why)
    } else if error.code() == Code::Indeterminate {
        let why = "a range of the transaction did not respond in time: nothing was written";
        WireError::new(Code::Unavailable, why)
    } else {
        error
    }
}

impl<R: Ranges> Run<R> {
    /// Makes attempts until one has an outcome, the time is up, or the `caller` has left.
    pub async fn execute(&self, caller: Responder) {
        let (mut age, mut backoff, mut is_in_doubt) = (None, BACKOFF, false);
        let error = loop {
            let now = match self.steps.shared.now(self.deadlines.commit).await {
                Ok(now) => now,
                Err(error) => break error,
            };
            let mut attempting = self.begin(now, *age.get_or_insert(Age(now, rand::random())));
            let verdict = attempting.decide().await;
            is_in_doubt |= attempting.is_in_doubt;
            let (id, prepared) = (attempting.attempt.id, attempting.prepared);
            let response = match verdict {
                AttemptEnd::Committed { by, at, results } if by == id => {
                    return self.finish(caller, by, at, results, prepared).await;
                }
                AttemptEnd::Committed { by, at, results } => {
                    // At the same time, because the results can be queued behind the intents of this attempt.
                    let finished = self.finish(caller, by, at, results, Vec::new());
                    Box::pin(join(self.release(id, prepared), finished)).await;
                    return;
                }
                AttemptEnd::GuardFailed(failure, seen) => Ok(Finished::GuardFailed(failure, seen)),
                AttemptEnd::Mismatch => Err(reused_id()),
                AttemptEnd::Error(error) => Err(with_doubt(error, is_in_doubt)),
                AttemptEnd::Again(setback) => {
                    let until = self.deadlines.response;
                    let _ = self.steps.resolve(id, None, prepared, until).await;
                    let why = self.note(setback);
                    let jittered = Backoff::jitter(backoff.next_pause(), 0.5, fastrand::f64());
                    if caller.is_closed() || Instant::now() + jittered * 2 >= self.deadlines.commit
                    {
                        break busy(why);
                    }
                    sleep(jittered).await;
                    continue;
                }
            };
            self.respond(caller, response);
            return self.release(id, prepared).await;
        };
        self.respond(caller, Err(with_doubt(error, is_in_doubt)));
    }

    fn primary(&self) -> &Key {
        self.transaction.ops[0].key()
    }

    /// A new attempt. All have the same `age`, so that the transaction becomes the oldest one in the end.
    fn begin(&self, now: Timestamp, age: Age) -> Attempting<'_, R> {
        let attempt = Attempt {
            // Not `fastrand`, whose state is too small for ids that must be unique in a cluster.
            id: AttemptId(rand::random(), rand::random()),
            age,
            primary: self.primary().clone(),
            time_limit: Timestamp::from_physical_ms(now.physical_ms() + TIME_LIMIT_MS),
        };
        Attempting {
            steps: &self.steps,
            transaction: &self.transaction,
            deadlines: self.deadlines,
            attempt,
            prepared: Vec::new(),
            is_in_doubt: false,
        }
    }

    /// Counts a setback. Returns what to tell the caller if it is the last one.
    fn note(&self, setback: Setback) -> &'static str {
        let (reason, why) = match setback {
            Setback::Conflict => (
                "conflict",
                "older transactions hold some of the keys, or fill their range: try again",
            ),
            Setback::Split => ("split", "a range of the transaction was split: try again"),
            Setback::Declarations => {
                // The next timestamp brings the new ones.
                self.steps.shared.reset_clock();
                ("declarations", "the declared tables have changed meanwhile: try again")
            }
            Setback::Aborted => {
                self.steps.shared.reset_clock();
                ("aborted", "the transaction was too slow and was aborted: try again")
            }
        };
        metrics::counter!(names::RETRIES, "reason" => reason).increment(1);
        why
    }

    /// Removes the intents of an attempt that cannot commit.
    async fn release(&self, attempt: AttemptId, keys: Vec<Key>) {
        let _ = self.steps.resolve(attempt, None, keys, Instant::now() + CLEANUP_TIMEOUT).await;
    }

    /// Responds with the results of the committed `attempt`, and resolves its intents on the `undecided` keys. If there
    /// are no such keys, the attempt has no record, or another coordinator completes it.
    async fn finish(
        &self,
        caller: Responder,
        attempt: AttemptId,
        at: Position,
        known: Vec<(u32, OpResult)>,
        mut undecided: Vec<Key>,
    ) {
        let has_record = !undecided.is_empty();
        let Transaction { ops, wants_results, .. } = &self.transaction;
        let mut results = Results::new(ops, *wants_results);
        results.add(known);
        let mut fetched = Ok(());
        if !results.is_complete() {
            let until = self.deadlines.response;
            fetched = results.fetch(&self.steps, attempt, at, &undecided, until).await;
            if fetched.is_ok() {
                undecided.clear();
            }
        }
        let response = match fetched {
            // With this code the client repeats the request, which gets the recorded results.
            Err(error) if !results.is_complete() => {
                let why = &error.0.message;
                let why = format!("the transaction is committed, but results are missing: {why}");
                Err(WireError::new(Code::Indeterminate, why))
            }
            _ => Ok(Finished::Committed { at, results: results.finish() }),
        };
        self.respond(caller, response);
        if has_record {
            let until = Instant::now() + CLEANUP_TIMEOUT;
            if ops.iter().map(Op::size_bytes).sum::<usize>() > DEFERRED_BYTES_MAX {
                let mut unused = Results::new(ops, false);
                if unused.fetch(&self.steps, attempt, at, &undecided, until).await.is_ok() {
                    undecided.clear();
                }
            }
            let _ = self.steps.complete(self.primary(), attempt, at, undecided, until).await;
        }
    }

    fn respond(&self, caller: Responder, response: Result<Finished, WireError>) {
        if self.steps.has_stopped() {
            return;
        }
        self.steps.shared.count(&response, self.began.elapsed());
        let _ = caller.send(response);
    }
}
