//! Builds histories for the tests of the checkers.
#![allow(clippy::unwrap_used)]

use crate::check::{Verdict, check};
use crate::history::{Event, EventType, Function, REJECTED};
use crate::workload::Workload;
use serde_json::Value;

/// Parses events from JSON lines.
pub(crate) fn history(lines: &str) -> Vec<Event> {
    lines.lines().map(|line| serde_json::from_str(line.trim()).unwrap()).collect()
}

/// Builds a history out of operations with given times.
#[derive(Default)]
pub(crate) struct HistoryBuilder {
    events: Vec<Event>,
    processes: u64,
}

impl HistoryBuilder {
    /// Adds an operation of a new process, from `times.0` to `times.1`.
    pub(crate) fn op(
        mut self,
        f: Function,
        key: impl Into<Value>,
        input: Value,
        times: (u64, u64),
        end: End,
    ) -> Self {
        self.processes += 1;
        let invoke = Event {
            process: self.processes,
            kind: EventType::Invoke,
            f,
            key: key.into(),
            value: input,
            time: times.0,
            result: None,
            current: None,
            rows: None,
            groups: None,
            issued: None,
            error: None,
        };
        let mut done = Event { time: times.1, ..invoke.clone() };
        match end {
            End::Ok(value) => (done.kind, done.value) = (EventType::Ok, value),
            End::Result(result) => (done.kind, done.result) = (EventType::Ok, Some(result)),
            End::Refused(current) => {
                done.kind = EventType::Ok;
                (done.result, done.current) = (Some(false.into()), Some(current));
            }
            End::Scan(value, rows) => {
                (done.kind, done.value, done.rows) = (EventType::Ok, value, Some(rows));
            }
            End::Sum(total, rows, groups) => {
                (done.kind, done.value) = (EventType::Ok, total.into());
                (done.rows, done.groups) = (Some(rows), groups);
            }
            End::Fail => done.kind = EventType::Fail,
            End::Rejected => (done.kind, done.result) = (EventType::Fail, Some(REJECTED.into())),
            End::Info => done.kind = EventType::Info,
        }
        self.events.extend([invoke, done]);
        self
    }

    /// Makes the last operation a read in the past, whose timestamp was issued between `times`.
    pub(crate) fn issued(mut self, times: (u64, u64)) -> Self {
        self.events.iter_mut().rev().take(2).for_each(|event| event.issued = Some(times));
        self
    }

    pub(crate) fn verdict(self, workload: Workload) -> Verdict {
        let mut events = self.events;
        events.sort_by_key(|event| event.time);
        check(workload, &events)
    }
}

/// Completion of an operation of a [`HistoryBuilder`].
pub(crate) enum End {
    Ok(Value),
    Result(Value),
    Refused(Value),
    Scan(Value, u64),
    /// Total, rows, groups.
    Sum(i64, u64, Option<Value>),
    Fail,
    /// Refused for the size of the request.
    Rejected,
    Info,
}

#[track_caller]
pub(crate) fn assert_invalid(verdict: Verdict, because: &str) {
    assert!(matches!(&verdict, Verdict::Invalid(why) if why.contains(because)), "{verdict:?}");
}

/// Asserts that a history has no violation, and does not pass because it is too short.
#[track_caller]
pub(crate) fn assert_too_little(verdict: Verdict) {
    assert!(matches!(&verdict, Verdict::Undecided(why) if why.contains("too few")), "{verdict:?}");
}
