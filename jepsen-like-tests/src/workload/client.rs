//! One client of a workload: performs operations and records them.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use fastrand::Rng;
use isotherm_types::KeyRange;
use serde_json::{Map, Value, json};

use crate::history::{Event, EventType, Function, REJECTED, Recorder};
use crate::target::{OpError, Target, Totals};

/// Longest pause between two operations of a client. It keeps histories small enough for the
/// checkers; eight clients still perform thousands of operations per second.
const THINK_MICROS_MAX: u64 = 3000;
/// Pause between two attempts at a final read.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A timestamp to read at, and the times between which it was issued.
#[derive(Debug, Clone, Copy)]
pub(super) struct PastTime {
    at: u64,
    issued: (u64, u64),
}

/// Fields for the completion event of a successful operation.
#[derive(Debug, Default)]
pub(super) struct Completion {
    pub(super) value: Value,
    pub(super) result: Option<Value>,
    pub(super) current: Option<Value>,
    pub(super) rows: Option<u64>,
    pub(super) groups: Option<Value>,
}

impl Completion {
    pub(super) fn value(value: Value) -> Self {
        Self { value, ..Self::default() }
    }
}

#[derive(Debug)]
pub(super) struct WorkloadClient<T> {
    pub(super) number: usize,
    pub(super) target: T,
    pub(super) rng: Rng,
    recorder: Arc<Recorder>,
    process: u64,
    processes: Arc<AtomicU64>,
    /// Further ids, for the other operations of a batch.
    companions: Vec<u64>,
    is_unknown: bool,
    /// A client that is idle until the given time.
    away: Option<(T, Instant)>,
}

impl<T> WorkloadClient<T> {
    /// Id of the client in the history. It changes after every unknown outcome.
    pub(super) fn process(&self) -> u64 {
        self.process
    }

    /// Whether the outcome of the last operation is unknown.
    pub(super) fn is_unknown(&self) -> bool {
        self.is_unknown
    }

    /// Whether this client only reads, in workloads that have readers and writers. Three of eight
    /// clients do, with short and long timeouts.
    pub(super) fn is_reader(&self) -> bool {
        matches!(self.number % 8, 1 | 4 | 6)
    }
}

impl<T: Target> WorkloadClient<T> {
    pub(super) fn new(
        number: usize,
        target: T,
        recorder: Arc<Recorder>,
        processes: Arc<AtomicU64>,
        rng: Rng,
    ) -> Self {
        let process = processes.fetch_add(1, Ordering::Relaxed);
        let (companions, is_unknown, away) = (Vec::new(), false, None);
        Self { number, target, rng, recorder, process, processes, companions, is_unknown, away }
    }

    /// Performs `work` and records it in the history. `None` if it did not end `ok`.
    pub(super) async fn perform(
        &mut self,
        f: Function,
        key: impl Into<Value>,
        input: Value,
        work: impl Future<Output = Result<Completion, OpError>> + Send,
    ) -> Option<Completion> {
        let event = self.invocation(f, key.into(), input);
        self.run(event, work).await
    }

    fn invocation(&self, f: Function, key: Value, value: Value) -> Event {
        Event {
            process: self.process,
            kind: EventType::Invoke,
            f,
            key,
            value,
            time: 0,
            result: None,
            current: None,
            rows: None,
            groups: None,
            issued: None,
            error: None,
        }
    }

    async fn run(
        &mut self,
        event: Event,
        work: impl Future<Output = Result<Completion, OpError>> + Send,
    ) -> Option<Completion> {
        self.is_unknown = false;
        self.recorder.record(event.clone());
        let outcome = work.await;
        self.complete(event, outcome)
    }

    /// Does `work` as the process with this `place` in a batch. A process has one operation at a time.
    pub(super) fn as_companion<R>(&mut self, place: usize, work: impl FnOnce(&mut Self) -> R) -> R {
        while self.companions.len() <= place {
            self.companions.push(self.processes.fetch_add(1, Ordering::Relaxed));
        }
        std::mem::swap(&mut self.process, &mut self.companions[place]);
        let done = work(self);
        std::mem::swap(&mut self.process, &mut self.companions[place]);
        done
    }

    /// Records the start of an operation, which [`Self::complete`] ends.
    pub(super) fn begin(&self, f: Function, key: impl Into<Value>, input: Value) -> Event {
        let event = self.invocation(f, key.into(), input);
        self.recorder.record(event.clone());
        event
    }

    /// Records the `outcome` of the operation that has begun with `event`.
    pub(super) fn complete(
        &mut self,
        event: Event,
        outcome: Result<Completion, OpError>,
    ) -> Option<Completion> {
        match outcome {
            Ok(completion) => {
                let value = if event.f.is_read() { &completion.value } else { &event.value };
                self.recorder.record(Event {
                    kind: EventType::Ok,
                    value: value.clone(),
                    result: completion.result.clone(),
                    current: completion.current.clone(),
                    rows: completion.rows,
                    groups: completion.groups.clone(),
                    ..event
                });
                Some(completion)
            }
            Err(error) => {
                self.failed(event, &error);
                None
            }
        }
    }

    fn failed(&mut self, event: Event, error: &OpError) {
        // A read changes nothing, so a read without a response counts as not applied.
        let kind = match error {
            OpError::Unknown(_) if !event.f.is_read() => EventType::Info,
            _ => EventType::Fail,
        };
        if kind == EventType::Info {
            self.is_unknown = true;
            // The operation stays open in the history, so this client continues as a new process.
            self.process = self.processes.fetch_add(1, Ordering::Relaxed);
        }
        let result = matches!(error, OpError::Rejected(_)).then(|| REJECTED.into());
        self.recorder.record(Event { kind, result, error: Some(error.to_string()), ..event });
    }

    pub(super) async fn think(&mut self) {
        tokio::time::sleep(Duration::from_micros(self.rng.u64(0..THINK_MICROS_MAX))).await;
    }

    /// Waits between two attempts at an operation that must succeed in the end.
    pub(super) async fn pause_before_retry(&self) {
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    /// Reads the number at `key`; an absent key gives `null`.
    pub(super) async fn read(&mut self, key: &str) -> Option<Completion> {
        let target = self.target.clone();
        let work = async { target.get(key).await.map(|value| Completion::value(number(value))) };
        self.perform(Function::Read, key, Value::Null, work).await
    }

    /// Requests a timestamp to read at later.
    pub(super) async fn past_time(&self) -> Option<PastTime> {
        let from = self.recorder.now();
        let at = self.target.timestamp().await.ok()?;
        Some(PastTime { at, issued: (from, self.recorder.now()) })
    }

    /// Reads the number that `key` had at `time`.
    pub(super) async fn read_at(&mut self, key: &str, time: PastTime) -> Option<Completion> {
        let target = self.target.clone();
        let work = async {
            target.get_at(key, time.at).await.map(|value| Completion::value(number(value)))
        };
        let event = self.invocation(Function::Read, key.into(), Value::Null);
        self.run(Event { issued: Some(time.issued), ..event }, work).await
    }

    /// Continues with a new client of the store.
    pub(super) fn replace(&mut self) {
        if let Ok(another) = self.target.another() {
            self.target = another;
        }
    }

    /// Continues with a new client of the store, and returns to the present one after `absence`. If one is away
    /// already, it returns if its time has come.
    pub(super) fn leave_for(&mut self, absence: Duration) {
        match self.away.take() {
            Some((target, until)) if Instant::now() >= until => self.target = target,
            Some(away) => self.away = Some(away),
            None => {
                self.away = Some((self.target.clone(), Instant::now() + absence));
                self.replace();
            }
        }
    }

    /// Scans the rows of `span`.
    pub(super) async fn scan(&mut self, span: &KeyRange) -> Option<Completion> {
        let target = self.target.clone();
        let work = async {
            let rows = target.scan(span).await?;
            let count = rows.len() as u64;
            let map: Map<String, Value> =
                rows.into_iter().map(|(key, value)| (key, number(Some(value)))).collect();
            Ok(Completion { value: map.into(), rows: Some(count), ..Completion::default() })
        };
        self.perform(Function::Scan, span_key(span), Value::Null, work).await
    }

    /// Counts and sums the rows of `span`; with `group_bytes`, also by that many first bytes of the key.
    pub(super) async fn sum(
        &mut self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> Option<Completion> {
        let target = self.target.clone();
        self.record_sum(span, target.totals(span, group_bytes)).await
    }

    /// As [`Self::sum`], through SQL.
    pub(super) async fn sql_sum(
        &mut self,
        span: &KeyRange,
        group_bytes: Option<usize>,
    ) -> Option<Completion> {
        let target = self.target.clone();
        self.record_sum(span, target.sql_totals(span, group_bytes)).await
    }

    async fn record_sum(
        &mut self,
        span: &KeyRange,
        totals: impl Future<Output = Result<Totals, OpError>> + Send,
    ) -> Option<Completion> {
        let work = async {
            let totals = totals.await?;
            Ok(Completion {
                value: json!(totals.total),
                rows: Some(totals.rows),
                groups: totals.groups.map(|groups| json!(groups)),
                ..Completion::default()
            })
        };
        self.perform(Function::Sum, span_key(span), Value::Null, work).await
    }

    /// Reads `key`, and repeats that until it succeeds.
    pub(super) async fn read_until(&mut self, key: &str, deadline: Instant) -> Result<(), String> {
        while self.read(key).await.is_none() {
            if Instant::now() >= deadline {
                return Err(format!("final read of {key:?} does not succeed"));
            }
            self.pause_before_retry().await;
        }
        Ok(())
    }

    /// Counts and sums all rows, also by groups, and repeats that until it succeeds.
    pub(super) async fn sum_until(
        &mut self,
        group_bytes: usize,
        deadline: Instant,
    ) -> Result<(), String> {
        while self.sum(&KeyRange::all(), Some(group_bytes)).await.is_none() {
            if Instant::now() >= deadline {
                return Err("the final sum does not succeed".to_owned());
            }
            self.pause_before_retry().await;
        }
        Ok(())
    }

    /// Sums all rows through SQL until that succeeds. Checkers ignore failed reads, so they would miss that SQL always fails.
    pub(super) async fn sql_sum_until(
        &mut self,
        group_bytes: Option<usize>,
        deadline: Instant,
    ) -> Result<(), String> {
        while self.sql_sum(&KeyRange::all(), group_bytes).await.is_none() {
            if Instant::now() >= deadline {
                return Err("the final sum through SQL does not succeed".to_owned());
            }
            self.pause_before_retry().await;
        }
        Ok(())
    }

    /// Scans all keys, and repeats that until it succeeds.
    pub(super) async fn scan_until(&mut self, deadline: Instant) -> Result<(), String> {
        while self.scan(&KeyRange::all()).await.is_none() {
            if Instant::now() >= deadline {
                return Err("the final scan does not succeed".to_owned());
            }
            self.pause_before_retry().await;
        }
        Ok(())
    }
}

/// The span as the key of an event.
fn span_key(span: &KeyRange) -> Value {
    if *span == KeyRange::all() {
        return Value::from("");
    }
    let text = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
    json!({"from": text(span.start()), "to": text(span.end())})
}

/// Values are decimal numbers in the store and numbers in the history.
fn number(value: Option<String>) -> Value {
    value.map_or(Value::Null, |text| text.parse::<i64>().map_or(Value::String(text), Value::from))
}

/// The value that a refused compare-and-set found, for the history.
pub(super) fn found(current: Option<String>) -> Value {
    number(current)
}
