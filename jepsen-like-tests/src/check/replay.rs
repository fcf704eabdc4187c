//! Compares every response of a history with the model: results, failed guards, gets, scans and totals. Timestamps
//! must respect real time, so a history that passes is strictly serializable.

use std::collections::BTreeMap;

use super::Verdict;
use super::commits::{Request, execute};
use super::reading::{describe, final_read, parse};
use super::timeline::Timeline;
use crate::history::Function;
use crate::model::{Model, holds};
use crate::operation::{Operation, Outcome};
use crate::transaction::{Decision, Row, Snapshot};

/// A history that agrees with the model.
pub(super) struct Replay<'a> {
    pub(super) requests: Vec<Request<'a>>,
    pub(super) model: Model,
    timeline: Timeline,
    /// Keys whose state is unknown after a timestamp: a plain write has no receipt.
    unknown: BTreeMap<String, u64>,
}

fn successes(operations: &[Operation], f: Function) -> impl Iterator<Item = &Operation> {
    operations.iter().filter(move |o| o.f == f && o.outcome == Outcome::Ok)
}

/// The snapshots of a history.
pub(super) fn snapshots(operations: &[Operation]) -> Result<Vec<(&Operation, Snapshot)>, String> {
    let taken = successes(operations, Function::Snapshot);
    taken.map(|o| parse(&o.output).map(|snapshot| (o, snapshot))).collect()
}

/// Without the timestamp, because a write that changes nothing need not make a version.
fn content(row: Option<&Row>) -> Option<(&str, Option<u64>)> {
    row.map(|row| (row.value.as_str(), row.deadline))
}

fn timeline(
    requests: &[Request<'_>],
    snapshots: &[(&Operation, Snapshot)],
) -> Result<Timeline, String> {
    let mut stamped: Vec<(&Operation, u64)> = Vec::new();
    stamped.extend(requests.iter().filter_map(|r| Some((r.operation, r.ts?))));
    stamped.extend(snapshots.iter().filter(|(o, _)| o.input.is_null()).map(|(o, s)| (*o, s.at)));
    let timeline = Timeline::new(&stamped);
    for (operation, ts) in stamped {
        let floor = timeline.floor(operation);
        if ts < floor || (ts == floor && !operation.f.is_read()) {
            let what = describe(operation);
            return Err(format!("{what} has timestamp {ts}, but began after one with {floor}"));
        }
    }
    Ok(timeline)
}

impl<'a> Replay<'a> {
    pub(super) fn check(
        operations: &'a [Operation],
        snapshots: &[(&Operation, Snapshot)],
    ) -> Result<Self, Verdict> {
        let last: Snapshot = parse(&final_read(operations, Function::Snapshot)?.output)?;
        let writes = operations.iter().filter(|o| !o.f.is_read());
        let requests = writes.map(|o| Request::of(o, &last)).collect::<Result<Vec<_>, _>>()?;
        let timeline = timeline(&requests, snapshots)?;
        let mut unknown = BTreeMap::new();
        for Request { operation, steps, .. } in &requests {
            if operation.f == Function::Execute && operation.outcome == Outcome::Info {
                unknown
                    .extend(steps.iter().map(|(key, _)| (key.clone(), timeline.floor(operation))));
            }
        }
        let replay = Self { model: execute(&requests)?, requests, timeline, unknown };
        for (operation, snapshot) in snapshots {
            let named = |why: String| format!("{} at {}: {why}", describe(operation), snapshot.at);
            replay.check_snapshot(snapshot).map_err(named)?;
        }
        successes(operations, Function::Entry).try_for_each(|get| replay.check_get(get))?;
        replay.requests.iter().try_for_each(|request| replay.check_failed_guard(request))?;
        Ok(replay)
    }

    /// The number of requests for which `counts` is true.
    pub(super) fn count(&self, counts: impl Fn(&Request<'_>) -> bool) -> usize {
        self.requests.iter().filter(|request| counts(request)).count()
    }

    fn is_known(&self, key: &str, at: u64) -> bool {
        self.unknown.get(key).is_none_or(|after| at <= *after)
    }

    /// The timestamps between which an operation without a timestamp took effect.
    fn window(&self, operation: &Operation) -> (u64, u64) {
        (self.timeline.floor(operation), self.timeline.ceiling(operation))
    }

    fn check_snapshot(&self, snapshot: &Snapshot) -> Result<(), String> {
        let Snapshot { at, rows, count, sum, indexed } = snapshot;
        if !rows.is_sorted_by(|a, b| a.0 < b.0) {
            return Err("the scan has keys twice or out of order".to_owned());
        }
        for key in self.model.keys().chain(rows.iter().map(|(key, _)| key)) {
            let found = rows.binary_search_by(|row| row.0.cmp(key)).ok().map(|n| &rows[n].1);
            if self.is_known(key, *at) && content(found) != content(self.model.get(key, *at)) {
                let written = self.model.versions(key, *at).last();
                return Err(format!("the scan has {found:?} for {key:?}, written as {written:?}"));
            }
        }
        let (scanned, expected) = (rows.len() as u64, snapshot.sum_of_rows());
        if *count != scanned || sum.is_some_and(|sum| sum != expected) {
            return Err(format!(
                "the total has {count} rows with the sum {sum:?} (indexed: {indexed}), \
                 instead of {scanned} with {expected}"
            ));
        }
        Ok(())
    }

    fn check_get(&self, get: &Operation) -> Result<(), String> {
        let found: Option<Row> = parse(&get.output)?;
        let (from, to) = get.input.as_u64().map_or_else(|| self.window(get), |at| (at, at));
        let states = self.model.states(&get.key, from, to);
        let is_possible = states.iter().any(|state| content(*state) == content(found.as_ref()));
        if is_possible || !self.is_known(&get.key, to) {
            return Ok(());
        }
        let what = describe(get);
        Err(format!("{what} found {found:?}, but from {from} to {to} the key had {states:?}"))
    }

    /// The workloads put no guard after a write of its key, so the stored versions decide.
    fn check_failed_guard(&self, request: &Request<'_>) -> Result<(), String> {
        let Some(Decision::GuardFailed(position)) = request.decisions.first() else {
            return Ok(());
        };
        let (key, guard) =
            request.steps.get(*position).ok_or("a guard failed that was not sent")?;
        let (from, to) = self.window(request.operation);
        let states = self.model.states(key, from, to);
        // A guard can also see the states between the commits of one timestamp, whose order is not always known.
        let recent = self.model.versions(key, to).windows(2).rev();
        let has_tie = recent.take_while(|two| two[0].ts > from).any(|two| two[0].ts == two[1].ts);
        if has_tie || states.iter().any(|state| !holds(guard, *state)) {
            return Ok(());
        }
        let what = describe(request.operation);
        Err(format!("{what} failed without cause: from {from} to {to} the key had {states:?}"))
    }
}
