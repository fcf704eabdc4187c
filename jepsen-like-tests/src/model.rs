//! A sequential store with versions and deadlines: the specification of transactions and expiry.

use std::collections::BTreeMap;

use isotherm_types::Timestamp;

use crate::transaction::{ABSENT, Decision, Effect, Row, Step, amount};

/// The versions of each key, from the oldest to the newest.
#[derive(Debug, Default)]
pub(crate) struct Model(BTreeMap<String, Vec<Row>>);

/// The deadline that a write at `ts` sets.
pub(crate) fn deadline(ts: u64, ttl_ms: u64) -> u64 {
    Timestamp::from_physical_ms(Timestamp(ts).physical_ms() + ttl_ms).get()
}

/// Whether `effect` is no guard, or one that `row` satisfies.
pub(crate) fn holds(effect: &Effect, row: Option<&Row>) -> bool {
    let value = row.map(|row| row.value.as_str());
    match effect {
        Effect::Check(expected) => expected.as_deref() == value,
        Effect::Add(by, Some(min)) => amount(value) + by >= *min,
        _ => true,
    }
}

/// The version that `effect` writes over `old` at `ts`, and its result.
fn evaluate(effect: &Effect, old: Option<&Row>, ts: u64) -> (Option<Row>, Option<String>) {
    let value = old.map(|row| row.value.as_str());
    let after = |ttl: Option<u64>| ttl.map(|ms| deadline(ts, ms));
    let add = |by: i64, ttl: Option<u64>| {
        let sum = (amount(value) + by).to_string();
        let deadline = old.and_then(|row| row.deadline).or(after(ttl));
        (Some(Row { value: sum.clone(), ts, deadline }), Some(sum))
    };
    match effect {
        Effect::Get => (None, Some(value.unwrap_or(ABSENT).to_owned())),
        Effect::Check(_) => (None, None),
        Effect::Put(new, ttl) => {
            (Some(Row { value: new.clone(), ts, deadline: after(*ttl) }), None)
        }
        Effect::Add(by, _) => add(*by, None),
        Effect::Incr(by, ttl) => add(*by, *ttl),
        Effect::Expire(ttl) => {
            let new = old.map(|row| Row { value: row.value.clone(), ts, deadline: after(*ttl) });
            (new, Some(old.is_some().to_string()))
        }
    }
}

impl Model {
    /// The versions of `key` that were written up to `at`.
    pub(crate) fn versions(&self, key: &str, at: u64) -> &[Row] {
        let all = self.0.get(key).map(Vec::as_slice).unwrap_or_default();
        &all[..all.partition_point(|row| row.ts <= at)]
    }

    pub(crate) fn get(&self, key: &str, at: u64) -> Option<&Row> {
        self.versions(key, at).last().filter(|row| row.deadline.is_none_or(|end| at < end))
    }

    /// Every key that was ever written, in order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Every state that a read of `key` finds at some timestamp from `from` to `to`.
    pub(crate) fn states(&self, key: &str, from: u64, to: u64) -> Vec<Option<&Row>> {
        let first = self.versions(key, from).len().saturating_sub(1);
        let rows = self.versions(key, to).iter().skip(first);
        let changes = rows.flat_map(|row| [Some(row.ts), row.deadline]).flatten();
        let times = changes.filter(|at| (from..=to).contains(at)).chain([from]);
        times.map(|at| self.get(key, at)).collect()
    }

    /// Applies all `steps` or none; no version may be later than `ts`. Also returns the key of each new version.
    pub(crate) fn apply(&mut self, steps: &[Step], ts: u64) -> (Decision, Vec<String>) {
        let (mut results, mut written) = (Vec::new(), Vec::<String>::new());
        for (position, (key, effect)) in steps.iter().enumerate() {
            let old = self.get(key, ts);
            if !holds(effect, old) {
                self.undo(&written);
                return (Decision::GuardFailed(position), Vec::new());
            }
            let (new, result) = evaluate(effect, old, ts);
            results.push(result);
            if let Some(new) = new {
                self.0.entry(key.clone()).or_default().push(new);
                written.push(key.clone());
            }
        }
        (Decision::Committed(ts, results), written)
    }

    /// Removes the versions that the last [`Self::apply`] has `written`.
    pub(crate) fn undo(&mut self, written: &[String]) {
        for key in written {
            if let Some(versions) = self.0.get_mut(key) {
                versions.pop();
            }
        }
    }
}
