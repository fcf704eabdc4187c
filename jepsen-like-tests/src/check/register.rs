//! Linearizability of single keys under `read`, `write`, `delete` and `cas`, by porcupine.
//!
//! Operations with an unknown outcome could take effect until the end of the history, and the search
//! time would be exponential in their number. Every value is written at most once, so they can be
//! treated exactly:
//!
//! * If the value of an unknown write was observed, the write took effect before the end of the first
//!   operation that observed it, so it ends there.
//! * If the value of an unknown write was not observed, the write is left out: in any valid order, only
//!   operations that observe no value are between it and the next write. It stays if a refused `cas`
//!   did not record the value that it found. An unknown `cas` may then have been refused as well.
//!
//! Deletes have no value that could be observed: an unknown one can take effect until the end. Therefore a
//! workload must stop to use a key after some unknown deletes.
//!
//! A read observes the value that it returns, a successful `cas` the expected value, and a refused `cas`
//! the value that it found. An unknown `cas` whose new value was observed has observed the expected one.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use porcupine_rs::{CheckResult, Model, check_operations_timeout};
use serde_json::Value;

use super::Verdict;
use crate::history::Function;
use crate::operation::{Operation, Outcome};

/// Time limit of the search for one key.
const SEARCH_MAX: Duration = Duration::from_secs(60);

/// Number of a value of the register; `None` is the absent key.
type Seen = Option<u32>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Read(Seen),
    Write(u32),
    Delete,
    Cas {
        expected: Seen,
        new: u32,
    },
    /// A `cas` of which nothing is known: it was applied only if it found the expected value.
    UnobservedCas {
        expected: Seen,
        new: u32,
    },
    /// A refused `cas`, with the value that it found, if that was recorded.
    Refused {
        expected: Seen,
        met: Option<Seen>,
    },
}

impl Action {
    fn writes(self) -> Option<u32> {
        match self {
            Action::Write(new) | Action::Cas { new, .. } | Action::UnobservedCas { new, .. } => {
                Some(new)
            }
            Action::Read(_) | Action::Delete | Action::Refused { .. } => None,
        }
    }

    /// The value that this action observes.
    fn observes(self) -> Seen {
        match self {
            Action::Read(seen) | Action::Cas { expected: seen, .. } => seen,
            Action::Refused { met, .. } => met.flatten(),
            Action::Write(_) | Action::Delete | Action::UnobservedCas { .. } => None,
        }
    }
}

#[derive(Debug, Clone)]
struct Register;

impl Model for Register {
    type State = Seen;
    type Op = Action;
    type Metadata = ();

    fn init() -> Seen {
        None
    }

    fn step(state: &Seen, op: &Action) -> (bool, Seen) {
        match *op {
            Action::Read(seen) => (seen == *state, *state),
            Action::Write(new) => (true, Some(new)),
            Action::Delete => (true, None),
            Action::Cas { expected, new } => (expected == *state, Some(new)),
            Action::UnobservedCas { expected, new } => {
                (true, if expected == *state { Some(new) } else { *state })
            }
            Action::Refused { expected, met } => {
                (expected != *state && met.is_none_or(|met| met == *state), *state)
            }
        }
    }
}

/// One operation on one key.
#[derive(Debug, Clone, Copy)]
struct Step {
    client: u32,
    invoked: u64,
    /// `u64::MAX` if the end is not known.
    completed: u64,
    known: bool,
    action: Action,
}

pub(super) fn check(operations: &[Operation]) -> Verdict {
    let mut numbers = Numbers::default();
    let mut keys: BTreeMap<&str, Vec<Step>> = BTreeMap::new();
    for operation in operations {
        match step(operation, &mut numbers) {
            Ok(Some(step)) => keys.entry(&operation.key).or_default().push(step),
            Ok(None) => {}
            Err(reason) => return Verdict::Invalid(reason),
        }
    }
    if !keys.values().flatten().any(|s| s.known && matches!(s.action, Action::Read(Some(_)))) {
        return Verdict::Invalid("no read returned a value".to_owned());
    }
    for (key, steps) in keys {
        let verdict = check_key(key, steps, &numbers);
        if !verdict.is_valid() {
            return verdict;
        }
    }
    Verdict::Valid
}

fn check_key(key: &str, mut steps: Vec<Step>, numbers: &Numbers) -> Verdict {
    if let Some(value) = written_twice(&steps) {
        let value = numbers.name(value);
        return Verdict::Invalid(format!(
            "key {key:?}: {value} is written twice: malformed history"
        ));
    }
    let written: HashMap<u32, u64> =
        steps.iter().filter_map(|s| s.action.writes().map(|value| (value, s.invoked))).collect();
    for step in steps.iter().filter(|s| s.known) {
        let Some(seen) = step.action.observes() else { continue };
        let name = || numbers.name(seen);
        match written.get(&seen) {
            None => return Verdict::Invalid(format!("key {key:?}: {} was never written", name())),
            Some(invoked_at) if *invoked_at > step.completed => {
                let reason = format!("key {key:?}: {} was read before it was written", name());
                return Verdict::Invalid(reason);
            }
            Some(_) => {}
        }
    }
    bound_unknown(&mut steps);
    let history: Vec<porcupine_rs::Operation<Register>> = steps.iter().map(for_porcupine).collect();
    match check_operations_timeout(&history, SEARCH_MAX) {
        CheckResult::Ok => Verdict::Valid,
        CheckResult::Illegal => Verdict::Invalid(format!(
            "key {key:?}: no order of its {} operations explains the results",
            history.len()
        )),
        CheckResult::Unknown => Verdict::Undecided(format!("key {key:?}: search took too long")),
    }
}

/// Sets the latest possible end of every unknown operation whose value was observed, and removes the other
/// unknown writes (see the documentation of this module).
fn bound_unknown(steps: &mut Vec<Step>) {
    loop {
        // The end of the first operation that observed each value.
        let mut first_observed: HashMap<u32, u64> = HashMap::new();
        for step in steps.iter().filter(|s| s.known || s.completed != u64::MAX) {
            if let Some(seen) = step.action.observes() {
                let end = first_observed.entry(seen).or_insert(u64::MAX);
                *end = step.completed.min(*end);
            }
        }
        let mut changed = false;
        for step in steps.iter_mut().filter(|s| !s.known) {
            let end = step.action.writes().and_then(|value| first_observed.get(&value).copied());
            if let Some(end) = end.filter(|end| *end < step.completed) {
                step.completed = end;
                changed = true;
            }
        }
        if !changed {
            break;
        }
    }
    // A refused cas without a recorded value may have found any value.
    let any_unrecorded =
        steps.iter().any(|s| matches!(s.action, Action::Refused { met: None, .. }));
    if !any_unrecorded {
        steps.retain(|step| {
            step.known || step.completed != u64::MAX || step.action == Action::Delete
        });
    }
    for step in steps.iter_mut().filter(|step| !step.known && step.completed == u64::MAX) {
        if let Action::Cas { expected, new } = step.action {
            step.action = Action::UnobservedCas { expected, new };
        }
    }
}

fn for_porcupine(step: &Step) -> porcupine_rs::Operation<Register> {
    let time = |ns: u64| i64::try_from(ns).unwrap_or(i64::MAX);
    porcupine_rs::Operation {
        client_id: Some(step.client),
        call_time: time(step.invoked),
        return_time: time(step.completed.max(step.invoked)),
        op: step.action,
        metadata: None,
    }
}

fn written_twice(steps: &[Step]) -> Option<u32> {
    let mut seen = std::collections::HashSet::new();
    steps.iter().filter_map(|s| s.action.writes()).find(|value| !seen.insert(*value))
}

/// The step of an operation; `None` if the operation gives no information about the register.
fn step(operation: &Operation, numbers: &mut Numbers) -> Result<Option<Step>, String> {
    let known = match operation.outcome {
        Outcome::Fail => return Ok(None),
        Outcome::Info if operation.f == Function::Read => return Ok(None),
        Outcome::Info => false,
        Outcome::Ok => true,
    };
    let action = action(operation, known, numbers)
        .ok_or_else(|| format!("not an operation on a register: {operation:?}"))?;
    let client = u32::try_from(operation.process).unwrap_or(u32::MAX);
    let Operation { invoked, completed, .. } = *operation;
    Ok(Some(Step { client, invoked, completed, known, action }))
}

fn action(operation: &Operation, known: bool, numbers: &mut Numbers) -> Option<Action> {
    Some(match operation.f {
        Function::Read => Action::Read(numbers.seen(&operation.output)),
        Function::Write => Action::Write(numbers.seen(&operation.input)?),
        Function::Delete => Action::Delete,
        Function::Cas => {
            let [expected, new] = operation.input.as_array()?.as_slice() else { return None };
            let (expected, new) = (numbers.seen(expected), numbers.seen(new)?);
            if !known || operation.result.as_ref()?.as_bool()? {
                Action::Cas { expected, new }
            } else {
                let met = operation.current.as_ref().map(|current| numbers.seen(current));
                Action::Refused { expected, met }
            }
        }
        Function::Incr
        | Function::Scan
        | Function::Sum
        | Function::Join
        | Function::Txn
        | Function::Transact
        | Function::Execute
        | Function::Update
        | Function::View
        | Function::Entry
        | Function::Snapshot
        | Function::Compare
        | Function::Operate
        | Function::Pipeline => return None,
    })
}

/// Assigns numbers to the values, so that states are small.
#[derive(Debug, Default)]
struct Numbers {
    numbers: HashMap<String, u32>,
    names: Vec<String>,
}

impl Numbers {
    fn seen(&mut self, value: &Value) -> Seen {
        if value.is_null() {
            return None;
        }
        let name = value.to_string();
        if let Some(number) = self.numbers.get(&name) {
            return Some(*number);
        }
        let number = u32::try_from(self.names.len()).expect("a history has fewer than 2^32 values");
        self.names.push(name.clone());
        self.numbers.insert(name, number);
        Some(number)
    }

    fn name(&self, number: u32) -> &str {
        self.names.get(number as usize).map_or("?", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder};
    use crate::workload::Workload::Register;
    use serde_json::json;

    trait Steps {
        fn write(self, value: u64, times: (u64, u64)) -> Self;
        fn lost_write(self, value: u64, invoked: u64) -> Self;
        fn read(self, value: Value, times: (u64, u64)) -> Self;
        fn cas(self, values: (u64, u64), times: (u64, u64), end: End) -> Self;
    }

    impl Steps for HistoryBuilder {
        fn write(self, value: u64, times: (u64, u64)) -> Self {
            self.op(Function::Write, "k", json!(value), times, End::Ok(json!(value)))
        }
        fn lost_write(self, value: u64, invoked: u64) -> Self {
            self.op(Function::Write, "k", json!(value), (invoked, invoked + 1), End::Info)
        }
        fn read(self, value: Value, times: (u64, u64)) -> Self {
            self.op(Function::Read, "k", Value::Null, times, End::Ok(value))
        }
        fn cas(self, (expected, new): (u64, u64), times: (u64, u64), end: End) -> Self {
            self.op(Function::Cas, "k", json!([expected, new]), times, end)
        }
    }

    #[track_caller]
    fn valid(builder: HistoryBuilder) {
        assert_eq!(builder.verdict(Register), Verdict::Valid);
    }

    #[track_caller]
    fn invalid(builder: HistoryBuilder, because: &str) {
        let verdict = builder.verdict(Register);
        assert!(matches!(&verdict, Verdict::Invalid(r) if r.contains(because)), "{verdict:?}");
    }

    #[test]
    fn a_sequential_history_is_valid() {
        valid(
            HistoryBuilder::default()
                .read(Value::Null, (1, 2))
                .write(1, (3, 4))
                .read(json!(1), (5, 6))
                .cas((1, 2), (7, 8), End::Result(json!(true)))
                .cas((1, 3), (9, 10), End::Refused(json!(2)))
                .read(json!(2), (11, 12)),
        );
    }

    #[test]
    fn a_read_concurrent_with_a_write_may_return_either_value() {
        for seen in [1, 2] {
            valid(
                HistoryBuilder::default()
                    .write(1, (1, 2))
                    .write(2, (3, 9))
                    .read(json!(seen), (4, 5)),
            );
        }
    }

    #[test]
    fn unknown_cas_may_have_been_refused_or_may_explain_a_refusal() {
        let unknown = || HistoryBuilder::default().write(1, (1, 2)).cas((1, 2), (3, 4), End::Info);
        let refused =
            |builder: HistoryBuilder| builder.cas((1, 4), (5, 9), End::Result(json!(false)));
        valid(
            refused(unknown().cas((1, 3), (5, 9), End::Result(json!(true))))
                .read(json!(3), (10, 11)),
        );
        let explained = || refused(unknown());
        valid(explained().write(5, (10, 11)).read(json!(5), (12, 13)));
        invalid(explained().read(json!(1), (10, 11)), "no order");
    }

    #[test]
    fn a_lost_write_is_rejected() {
        invalid(
            HistoryBuilder::default().write(1, (1, 2)).write(2, (3, 4)).read(json!(1), (5, 6)),
            "no order",
        );
    }

    #[test]
    fn a_stale_read_after_a_fresh_one_is_rejected() {
        let builder = HistoryBuilder::default()
            .write(1, (1, 2))
            .write(2, (3, 20))
            .read(json!(2), (4, 6))
            .read(json!(1), (7, 9));
        invalid(builder, "no order");
    }

    #[test]
    fn a_value_that_was_never_written_is_rejected() {
        let builder = HistoryBuilder::default().write(1, (1, 2)).read(json!(7), (3, 4));
        invalid(builder, "was never written");
    }

    #[test]
    fn a_refused_write_that_is_read_is_rejected() {
        let builder = HistoryBuilder::default()
            .write(1, (1, 2))
            .op(Function::Write, "k", json!(2), (3, 4), End::Fail)
            .read(json!(2), (5, 6));
        invalid(builder, "was never written");
    }

    #[test]
    fn two_compare_and_sets_of_the_same_value_are_rejected() {
        let builder = HistoryBuilder::default()
            .write(1, (1, 2))
            .cas((1, 2), (3, 9), End::Result(json!(true)))
            .cas((1, 3), (4, 9), End::Result(json!(true)))
            .read(json!(3), (10, 11));
        invalid(builder, "no order");
    }

    #[test]
    fn value_found_by_a_refused_compare_and_set_is_checked() {
        let builder = HistoryBuilder::default()
            .write(1, (1, 2))
            .write(2, (3, 4))
            .read(json!(2), (5, 6))
            .cas((9, 3), (7, 8), End::Refused(json!(1)));
        invalid(builder, "no order");
    }

    #[test]
    fn an_unknown_write_may_be_visible_late_or_never() {
        let base =
            || HistoryBuilder::default().write(1, (1, 2)).lost_write(2, 3).read(json!(1), (5, 6));
        valid(base().read(json!(2), (100, 101)));
        valid(base().read(json!(1), (100, 101)));
    }

    #[test]
    fn an_unknown_write_cannot_return_after_it_was_overwritten() {
        let builder = HistoryBuilder::default()
            .lost_write(1, 1)
            .read(json!(1), (5, 6))
            .write(2, (7, 8))
            .read(json!(2), (9, 10))
            .read(json!(1), (11, 12));
        invalid(builder, "no order");
    }

    #[test]
    fn an_observed_unknown_compare_and_set_has_observed_its_expected_value() {
        let builder = |last: u64| {
            HistoryBuilder::default()
                .write(1, (1, 2))
                .lost_write(2, 3)
                .cas((2, 3), (5, 6), End::Info)
                .read(json!(last), (7, 8))
        };
        valid(builder(3));
        valid(builder(1));
        // Only the cas observed the value 2, which cannot be read after the cas replaced it.
        invalid(builder(3).read(json!(2), (9, 10)), "no order");
    }

    #[test]
    fn many_unknown_writes_are_decided_quickly() {
        let mut builder = HistoryBuilder::default().write(1, (1, 2));
        for i in 0..300 {
            builder =
                builder.lost_write(1000 + i, 10 + i).write(2000 + i, (400 + 10 * i, 405 + 10 * i));
        }
        invalid(builder.read(json!(1), (10_000, 10_001)), "no order");
    }

    #[test]
    fn history_without_a_read_value_does_not_pass() {
        invalid(HistoryBuilder::default().write(1, (1, 2)).read(Value::Null, (1, 3)), "no read");
    }
}
