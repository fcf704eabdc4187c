//! The recorded operations of the workloads about transactions and expiry.

use std::time::Instant;

use futures::future::join;
use serde_json::{Value, json};

use super::client::{Completion, WorkloadClient};
use crate::history::Function;
use crate::target::{OpError, Target};
use crate::transaction::{Change, Decision, Effect, Method, RECEIPT, Sending, Step};

/// Number of different transactions in a batch.
const BATCH: usize = 3;

fn with_result(result: Value) -> Completion {
    Completion { result: Some(result), ..Completion::default() }
}

/// The outcome of two calls with one request id. An error of one says nothing about the other.
fn of_both(
    first: Result<Decision, OpError>,
    second: Result<Decision, OpError>,
) -> Result<Completion, OpError> {
    match (first, second) {
        (Ok(first), Ok(second)) => Ok(with_result(json!([first, second]))),
        (Ok(only), Err(_)) | (Err(_), Ok(only)) => Ok(with_result(json!([only]))),
        (Err(error @ OpError::Unknown(_)), Err(_)) | (Err(_), Err(error)) => Err(error),
    }
}

impl<T: Target> WorkloadClient<T> {
    /// The step that puts the receipt `number`, which must be unique, next to `key`.
    pub(super) fn receipt(&self, key: &str, number: u64) -> Step {
        (format!("{key}/{}", self.process()), Effect::Put(format!("{RECEIPT}{number}"), None))
    }

    /// Sends a transaction. Returns whether it was decided.
    pub(super) async fn transact(&mut self, steps: Vec<Step>) -> bool {
        let (target, input) = (self.target.clone(), json!(steps));
        let sending = Sending { request: None, skip_results: self.rng.u8(..4) == 0 };
        let work = async { target.transact(steps, sending).await.map(|d| with_result(json!([d]))) };
        self.perform(Function::Transact, "", input, work).await.is_some()
    }

    /// Sends a transaction twice under one request id, at the same time or one after the other.
    pub(super) async fn transact_twice(&mut self, steps: Vec<Step>) {
        let (target, input) = (self.target.clone(), json!(steps));
        let (id, is_concurrent) = (self.rng.u128(..), self.rng.bool());
        let work = async {
            let since = target.timestamp().await.map_err(|e| OpError::Definite(e.to_string()))?;
            let sending = Sending { request: Some((id, since)), skip_results: false };
            let first = target.transact(steps.clone(), sending);
            let second = target.transact(steps, sending);
            let (first, second) =
                if is_concurrent { join(first, second).await } else { (first.await, second.await) };
            of_both(first, second)
        };
        self.perform(Function::Transact, "", input, work).await;
    }

    /// Sends transactions in one request, which `make` builds by their places. The first is in it twice, under one request id.
    pub(super) async fn transact_batch(&mut self, make: impl Fn(&mut Self, usize) -> Vec<Step>) {
        let Ok(since) = self.target.timestamp().await else { return };
        let (mut events, mut all) = (Vec::new(), Vec::new());
        for place in 0..BATCH {
            let steps = self.as_companion(place, |client| {
                let steps = make(client, place);
                events.push(client.begin(Function::Transact, "", json!(steps)));
                steps
            });
            let request = (place == 0 || self.rng.bool()).then(|| (self.rng.u128(..), since));
            all.push((
                steps,
                Sending { request, skip_results: place > 0 && self.rng.u8(..4) == 0 },
            ));
        }
        all.push(all[0].clone());
        let (target, choice) = (self.target.clone(), self.rng.usize(..));
        let mut outcomes = target.transact_all(all, choice).await;
        let mut repeated = outcomes.pop();
        for (place, (event, outcome)) in events.into_iter().zip(outcomes).enumerate() {
            let outcome = match repeated.take() {
                Some(repeated) => of_both(outcome, repeated),
                None => outcome.map(|decision| with_result(json!([decision]))),
            };
            self.as_companion(place, |client| client.complete(event, outcome));
        }
    }

    /// Writes outside of a transaction. Returns the timestamp.
    pub(super) async fn execute(&mut self, step: Step) -> Option<u64> {
        let (target, input) = (self.target.clone(), json!([step]));
        let mut ts = None;
        let work = async {
            let decision = target.execute(step).await?;
            ts = decision.ts();
            Ok(with_result(json!([decision])))
        };
        self.perform(Function::Execute, "", input, work).await;
        ts
    }

    /// Runs an interactive transaction. If it only reads one key, it is a plain get.
    pub(super) async fn update(&mut self, changes: Vec<(String, Change)>) {
        let (target, input) = (self.target.clone(), json!(changes));
        let is_read = changes.iter().all(|(_, change)| *change == Change::Keep);
        let work = async {
            let values = if is_read && changes.len() == 1 {
                let value = target.get(&changes[0].0).await?;
                vec![value]
            } else {
                target.update(changes).await?
            };
            Ok(with_result(json!(values)))
        };
        let f = if is_read { Function::View } else { Function::Update };
        self.perform(f, "", input, work).await;
    }

    /// Reads `key` with its deadline, at a timestamp or as the newest value.
    pub(super) async fn entry(&mut self, key: String, at: Option<u64>) {
        let (target, name) = (self.target.clone(), key.clone());
        let work = async { target.entry(key, at).await.map(|row| Completion::value(json!(row))) };
        self.perform(Function::Entry, name, json!(at), work).await;
    }

    /// Takes a snapshot with a total by a random method.
    pub(super) async fn snapshot(&mut self, at: Option<u64>) {
        let methods = [
            Method::Index,
            Method::Index,
            Method::Columns,
            Method::Columns,
            Method::Scan,
            Method::Count,
        ];
        let method = methods[self.rng.usize(..methods.len())];
        self.snapshot_by(method, at).await;
    }

    async fn snapshot_by(&mut self, method: Method, at: Option<u64>) -> Option<Completion> {
        let target = self.target.clone();
        let work = async { target.snapshot(method, at).await.map(|s| Completion::value(json!(s))) };
        self.perform(Function::Snapshot, json!(method), json!(at), work).await
    }

    /// Takes a snapshot by each method, and repeats that until it succeeds. The index must be used.
    pub(super) async fn snapshots_until(&mut self, deadline: Instant) -> Result<(), String> {
        for method in [Method::Scan, Method::Columns, Method::Count, Method::Index] {
            loop {
                let why = match self.snapshot_by(method, None).await {
                    None => "does not succeed",
                    Some(done) if method != Method::Index || done.value["indexed"] == true => break,
                    Some(_) => "uses no index",
                };
                if Instant::now() >= deadline {
                    return Err(format!("the final total by {method:?} {why}"));
                }
                self.pause_before_retry().await;
            }
        }
        Ok(())
    }
}
