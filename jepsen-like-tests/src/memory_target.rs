//! A store in memory that is correct or has one selected defect: a negative control for workloads and
//! checkers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use isotherm_types::{Key, KeyRange, Timestamp, limits};
use parking_lot::Mutex;

use crate::model::Model;
use crate::target::{CasResult, OpError, Target, Totals, TransactionTarget};
use crate::transaction::{Change, Decision, Method, Row, Sending, Snapshot, Step};

/// Defect of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Defect {
    None,
    /// Some writes are acknowledged and not applied.
    LosesWrites,
    /// Some reads and all scans return the previous values.
    ServesStaleReads,
    /// Some increments are applied twice.
    DoublesIncrements,
    /// Refused writes are applied.
    AppliesRefused,
    /// Scans return a key twice.
    DoublesRows,
    /// Scans and totals read the two halves of the keys at different times.
    ReadsPartsApart,
    /// Some transfers are applied only by half.
    TearsTransfers,
    /// Some transfers are acknowledged and not applied.
    LosesTransfers,
    /// Some transfers are applied twice.
    DoublesTransfers,
    /// Scans return two rows in the wrong order.
    DisordersRows,
    /// A split loses the last rows before the new boundary.
    LosesRowsAtSplits,
    /// Some deletes remove only the newest version, so that the one before it returns.
    ResurrectsDeleted,
    /// Reads in the past return the newest value.
    ReadsPastNow,
    /// Some batches are applied without their last row.
    TearsBatches,
    /// Large values are stored without their last byte.
    CutsValues,
}

/// Number of the operation that wrote a version, and its value; `None` after a delete.
type Version = (u64, Option<String>);

#[derive(Debug, Default)]
struct State {
    /// The versions of each key, from the oldest to the newest.
    versions: BTreeMap<String, Vec<Version>>,
    operations: u64,
    /// The rows of the workloads that see timestamps and deadlines.
    model: Model,
    /// The outcomes of transactions by request id.
    decisions: BTreeMap<u128, Decision>,
}

impl State {
    /// The timestamp for the model: each operation takes a millisecond.
    fn now(&self) -> u64 {
        Timestamp::from_physical_ms(self.operations).get()
    }

    fn get(&self, key: &str) -> Option<String> {
        self.versions.get(key)?.last()?.1.clone()
    }

    /// The value before the newest one.
    fn previous(&self, key: &str) -> Option<String> {
        self.versions.get(key)?.iter().rev().nth(1)?.1.clone()
    }

    /// The value after the operation number `at`.
    fn get_at(&self, key: &str, at: u64) -> Option<String> {
        let versions = self.versions.get(key)?;
        versions.iter().rfind(|(number, _)| *number <= at)?.1.clone()
    }

    fn set(&mut self, key: &str, value: Option<String>) {
        self.versions.entry(key.to_owned()).or_default().push((self.operations, value));
    }

    fn add(&mut self, key: &str, by: i64) -> i64 {
        let sum = self.get(key).and_then(|v| v.parse::<i64>().ok()).unwrap_or(0) + by;
        self.set(key, Some(sum.to_string()));
        sum
    }

    /// Undoes the writes of the current operation.
    fn undo(&mut self) {
        let current = self.operations;
        self.versions.values_mut().for_each(|all| all.retain(|(number, _)| *number != current));
        self.versions.retain(|_, versions| !versions.is_empty());
    }
}

/// What happens to one write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WriteOutcome {
    Acknowledged,
    Refused,
    AppliedWithoutResponse,
    NotAppliedWithoutResponse,
    /// Subject to the defect, if that is about writes.
    Broken,
}

impl WriteOutcome {
    /// The outcome of the write number `n`.
    fn of(n: u64) -> Self {
        match n {
            n if n.is_multiple_of(37) => Self::Refused,
            n if n.is_multiple_of(41) => Self::AppliedWithoutResponse,
            n if n.is_multiple_of(43) => Self::NotAppliedWithoutResponse,
            n if n.is_multiple_of(29) => Self::Broken,
            _ => Self::Acknowledged,
        }
    }
}

#[derive(Debug, Clone)]
pub(crate) struct MemoryTarget {
    state: Arc<Mutex<State>>,
    defect: Defect,
}

impl MemoryTarget {
    pub(crate) fn new(defect: Defect) -> Self {
        Self { state: Arc::default(), defect }
    }

    /// The rows of `span` at one point in time, except with [`Defect::ReadsPartsApart`].
    async fn rows(&self, span: &KeyRange) -> Vec<(String, String)> {
        let of = |part: &KeyRange| -> Vec<(String, String)> {
            let state = self.state.lock();
            let is_stale = self.defect == Defect::ServesStaleReads;
            let keys = state.versions.keys().filter(|key| part.contains(key.as_bytes()));
            let value = |key: &str| if is_stale { state.previous(key) } else { state.get(key) };
            keys.filter_map(|key| Some((key.clone(), value(key)?))).collect()
        };
        let halves = span.split_at(&[Key::from_static(b"P")]);
        let Some(halves) = halves.filter(|_| self.defect == Defect::ReadsPartsApart) else {
            return of(span);
        };
        let mut rows = Vec::new();
        for half in &halves {
            rows.extend(of(half));
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        rows
    }

    /// Runs `apply` for a write, with the outcome that its number determines.
    async fn write<A>(&self, apply: impl Fn(&mut State) -> A + Send) -> Result<A, OpError> {
        tokio::time::sleep(Duration::from_micros(100)).await;
        let mut state = self.state.lock();
        state.operations += 1;
        let unknown = || OpError::Unknown("response lost".to_owned());
        let refused = || OpError::Definite("refused".to_owned());
        match (WriteOutcome::of(state.operations), self.defect) {
            (WriteOutcome::Refused, Defect::AppliesRefused) => {
                apply(&mut state);
                Err(refused())
            }
            (WriteOutcome::Refused, _) => Err(refused()),
            (WriteOutcome::AppliedWithoutResponse, _) => {
                apply(&mut state);
                Err(unknown())
            }
            (WriteOutcome::NotAppliedWithoutResponse, _) => Err(unknown()),
            (WriteOutcome::Broken, Defect::LosesWrites) => {
                let answer = apply(&mut state);
                state.undo();
                Ok(answer)
            }
            _ => Ok(apply(&mut state)),
        }
    }
}

/// The same limits as those of the real store.
fn check_sizes<'a>(rows: impl Iterator<Item = (&'a str, &'a str)>) -> Result<(), OpError> {
    let (mut count, mut bytes) = (0, 0);
    for (key, value) in rows {
        count += 1;
        bytes += key.len() + value.len();
        if !(1..=limits::KEY_BYTES_MAX).contains(&key.len())
            || value.len() > limits::VALUE_BYTES_MAX
        {
            return Err(OpError::Rejected("a key or a value out of bounds".to_owned()));
        }
    }
    if count > limits::BATCH_OPS_MAX || bytes > limits::REQUEST_BYTES_MAX {
        return Err(OpError::Rejected("too large a batch".to_owned()));
    }
    Ok(())
}

impl Target for MemoryTarget {
    fn another(&self) -> Result<Self, OpError> {
        Ok(self.clone())
    }

    async fn get(&self, key: &str) -> Result<Option<String>, OpError> {
        tokio::time::sleep(Duration::from_micros(100)).await;
        let mut state = self.state.lock();
        state.operations += 1;
        let is_stale =
            self.defect == Defect::ServesStaleReads && state.operations.is_multiple_of(7);
        Ok(if is_stale { state.previous(key) } else { state.get(key) })
    }

    async fn timestamp(&self) -> Result<u64, OpError> {
        Ok(self.state.lock().operations)
    }

    async fn get_at(&self, key: &str, at: u64) -> Result<Option<String>, OpError> {
        tokio::time::sleep(Duration::from_micros(100)).await;
        let state = self.state.lock();
        Ok(if self.defect == Defect::ReadsPastNow { state.get(key) } else { state.get_at(key, at) })
    }

    async fn put(&self, key: &str, value: &str) -> Result<(), OpError> {
        check_sizes([(key, value)].into_iter())?;
        let is_cut = self.defect == Defect::CutsValues && value.len() == limits::VALUE_BYTES_MAX;
        let value = if is_cut { &value[1..] } else { value };
        self.write(|state| state.set(key, Some(value.to_owned()))).await
    }

    async fn put_all(&self, rows: Vec<(String, String)>) -> Result<(), OpError> {
        check_sizes(rows.iter().map(|(key, value)| (key.as_str(), value.as_str())))?;
        let apply = |state: &mut State| {
            let is_torn = self.defect == Defect::TearsBatches && state.operations.is_multiple_of(7);
            let count = rows.len() - usize::from(is_torn);
            rows[..count].iter().for_each(|(key, value)| state.set(key, Some(value.clone())));
        };
        self.write(apply).await
    }

    async fn delete(&self, key: &str) -> Result<(), OpError> {
        let apply = |state: &mut State| {
            let returns =
                self.defect == Defect::ResurrectsDeleted && state.operations.is_multiple_of(7);
            let value = if returns { state.previous(key) } else { None };
            state.set(key, value);
        };
        self.write(apply).await
    }

    async fn cas(
        &self,
        key: &str,
        expected: Option<&str>,
        new: &str,
    ) -> Result<CasResult, OpError> {
        let apply = |state: &mut State| {
            let current = state.get(key);
            let applied = current.as_deref() == expected;
            if applied {
                state.set(key, Some(new.to_owned()));
            }
            CasResult { applied, is_current_known: true, current }
        };
        self.write(apply).await
    }

    async fn incr(&self, key: &str, by: i64) -> Result<i64, OpError> {
        let apply = |state: &mut State| {
            let is_broken = WriteOutcome::of(state.operations) == WriteOutcome::Broken;
            if is_broken && self.defect == Defect::DoublesIncrements {
                state.add(key, by);
            }
            state.add(key, by)
        };
        self.write(apply).await
    }

    async fn transfer(&self, from: &str, to: &str, by: i64) -> Result<(), OpError> {
        let apply = |state: &mut State| {
            let is_broken = WriteOutcome::of(state.operations) == WriteOutcome::Broken;
            let times = match self.defect {
                Defect::LosesTransfers if is_broken => 0,
                Defect::DoublesTransfers if is_broken => 2,
                _ => 1,
            };
            for _ in 0..times {
                state.add(from, -by);
                if self.defect != Defect::TearsTransfers || !state.operations.is_multiple_of(7) {
                    state.add(to, by);
                }
            }
        };
        self.write(apply).await
    }

    async fn totals(&self, span: &KeyRange, group_bytes: Option<usize>) -> Result<Totals, OpError> {
        let mut totals =
            Totals { groups: group_bytes.map(|_| BTreeMap::new()), ..Totals::default() };
        let mut rows = self.rows(span).await;
        if self.defect == Defect::DoublesRows {
            rows.extend(rows.first().cloned());
        }
        for (key, value) in rows {
            let number: i64 = value.parse().expect("workloads with totals write numbers");
            totals.rows += 1;
            totals.total += number;
            if let Some((groups, bytes)) = totals.groups.as_mut().zip(group_bytes) {
                let group = groups.entry(key[..bytes].to_owned()).or_default();
                *group = (group.0 + 1, group.1 + number);
            }
        }
        Ok(totals)
    }

    async fn scan(&self, span: &KeyRange) -> Result<Vec<(String, String)>, OpError> {
        let mut rows = self.rows(span).await;
        if self.defect == Defect::DoublesRows {
            rows.extend(rows.first().cloned());
        }
        if self.defect == Defect::DisordersRows && rows.len() > 1 {
            rows.swap(0, 1);
        }
        Ok(rows)
    }

    async fn split(&self, key: &str) {
        let mut state = self.state.lock();
        if self.defect == Defect::LosesRowsAtSplits {
            let before = state.versions.range(..key.to_owned()).rev().take(3);
            let lost: Vec<String> = before.map(|(key, _)| key.clone()).collect();
            lost.iter().for_each(|key| drop(state.versions.remove(key)));
        }
    }
}

impl TransactionTarget for MemoryTarget {
    async fn transact(&self, steps: Vec<Step>, sending: Sending) -> Result<Decision, OpError> {
        let apply = |state: &mut State| {
            let id = sending.request.map(|(id, _)| id);
            if let Some(known) = id.and_then(|id| state.decisions.get(&id)) {
                return known.clone();
            }
            let now = state.now();
            let (decision, written) = state.model.apply(&steps, now);
            let is_broken = WriteOutcome::of(state.operations) == WriteOutcome::Broken;
            if is_broken && self.defect == Defect::LosesWrites {
                state.model.undo(&written);
            }
            state.decisions.extend(id.map(|id| (id, decision.clone())));
            decision
        };
        self.write(apply).await
    }

    async fn execute(&self, step: Step) -> Result<Decision, OpError> {
        self.transact(vec![step], Sending::default()).await
    }

    async fn update(&self, changes: Vec<(String, Change)>) -> Result<Vec<Option<String>>, OpError> {
        let apply = |state: &mut State| {
            let mut values = Vec::new();
            for (key, change) in &changes {
                let old = state.get(key);
                if let Some(new) = change.apply(old.as_deref()) {
                    state.set(key, Some(new));
                }
                values.push(old);
            }
            values
        };
        self.write(apply).await
    }

    async fn entry(&self, key: String, at: Option<u64>) -> Result<Option<Row>, OpError> {
        let state = self.state.lock();
        Ok(state.model.get(&key, at.unwrap_or(state.now())).cloned())
    }

    async fn snapshot(&self, _: Method, at: Option<u64>) -> Result<Snapshot, OpError> {
        let state = self.state.lock();
        let (model, at) = (&state.model, at.unwrap_or(state.now()));
        let rows: Vec<(String, Row)> = model
            .keys()
            .filter_map(|key| Some((key.clone(), model.get(key, at)?.clone())))
            .collect();
        Ok(Snapshot { at, count: rows.len() as u64, rows, sum: None, indexed: true })
    }
}
