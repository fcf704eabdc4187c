//! Executes the committed requests of a history on the model, in the order of their timestamps.

use std::collections::BTreeSet;

use super::Verdict;
use super::reading::{describe, parse, results};
use crate::model::Model;
use crate::operation::{Operation, Outcome};
use crate::transaction::{Decision, Effect, RECEIPT, Snapshot, Step};

/// Limit on the search for the order of the commits of one timestamp.
const DEAD_ENDS_MAX: usize = 100_000;

/// A transaction or a plain write.
pub(super) struct Request<'a> {
    pub(super) operation: &'a Operation,
    pub(super) steps: Vec<Step>,
    /// The responses; two if it was repeated.
    pub(super) decisions: Vec<Decision>,
    /// The commit timestamp, from a response or from the receipt.
    pub(super) ts: Option<u64>,
}

impl<'a> Request<'a> {
    /// `last` is the final snapshot.
    pub(super) fn of(operation: &'a Operation, last: &Snapshot) -> Result<Self, String> {
        let steps: Vec<Step> = parse(&operation.input)?;
        let decisions: Vec<Decision> = results(operation)?;
        let mut ts = decisions.first().and_then(Decision::ts);
        if decisions.iter().any(|decision| decision.ts() != ts) {
            return Err(format!("one request id has two outcomes: {}", describe(operation)));
        }
        if operation.outcome == Outcome::Info {
            ts = steps.iter().find_map(|(_, effect)| match effect {
                Effect::Put(value, _) if value.starts_with(RECEIPT) => {
                    last.rows.iter().find(|(_, row)| row.value == *value).map(|(_, row)| row.ts)
                }
                _ => None,
            });
        }
        Ok(Self { operation, steps, decisions, ts })
    }

    /// All results that were returned, with the positions of their steps.
    pub(super) fn returned(&self) -> Vec<(usize, &String)> {
        let mut returned = Vec::new();
        for decision in &self.decisions {
            if let Decision::Committed(_, results) = decision {
                let numbered = results.iter().enumerate();
                returned.extend(numbered.filter_map(|(at, result)| Some((at, result.as_ref()?))));
            }
        }
        returned
    }

    /// How this committed request contradicts the decision of the model.
    fn contradiction(&self, expected: &Decision) -> Option<String> {
        match expected {
            Decision::GuardFailed(at) => Some(format!("its guard {at} does not hold")),
            Decision::Committed(_, results) => {
                let expected_at = |at: usize| results.get(at).and_then(Option::as_ref);
                let differs =
                    self.returned().iter().any(|(at, got)| expected_at(*at) != Some(*got));
                differs.then(|| format!("its results must be {results:?}"))
            }
        }
    }
}

/// The model after all commits. Fails unless their guards hold and their results are exact.
pub(super) fn execute(requests: &[Request<'_>]) -> Result<Model, Verdict> {
    let mut commits: Vec<(u64, &Request<'_>)> =
        requests.iter().filter_map(|request| Some((request.ts?, request))).collect();
    // Commits with results fit in few places, so they are tried first.
    commits.sort_by_cached_key(|(ts, request)| (*ts, request.returned().is_empty()));
    let mut model = Model::default();
    for group in commits.chunk_by(|a, b| a.0 == b.0) {
        let mut dead_ends = BTreeSet::new();
        if !apply_in_some_order(&mut model, group, (0..group.len()).collect(), &mut dead_ends) {
            let why = explain(&mut model, group);
            let is_exhaustive = dead_ends.len() < DEAD_ENDS_MAX;
            return Err(if is_exhaustive {
                Verdict::Invalid(why)
            } else {
                Verdict::Undecided(why)
            });
        }
    }
    Ok(model)
}

/// Clients do not learn the order within a timestamp. In the workloads only additions can share both a key and a
/// timestamp, so the state depends only on which commits are `left`.
fn apply_in_some_order(
    model: &mut Model,
    group: &[(u64, &Request<'_>)],
    left: Vec<usize>,
    dead_ends: &mut BTreeSet<Vec<usize>>,
) -> bool {
    if left.is_empty() {
        return true;
    }
    if dead_ends.len() >= DEAD_ENDS_MAX || dead_ends.contains(&left) {
        return false;
    }
    for next in &left {
        let (ts, request) = group[*next];
        let (expected, written) = model.apply(&request.steps, ts);
        let rest = left.iter().copied().filter(|other| other != next).collect();
        if request.contradiction(&expected).is_none()
            && apply_in_some_order(model, group, rest, dead_ends)
        {
            return true;
        }
        model.undo(&written);
    }
    dead_ends.insert(left);
    false
}

fn explain(model: &mut Model, group: &[(u64, &Request<'_>)]) -> String {
    let mut parts = Vec::new();
    for (ts, request) in group {
        let before: Vec<_> =
            request.steps.iter().map(|(key, _)| model.versions(key, *ts).last().cloned()).collect();
        let (expected, _) = model.apply(&request.steps, *ts);
        let why = request.contradiction(&expected).unwrap_or_else(|| "it fits".to_owned());
        parts.push(format!("{} at {ts} after {before:?}: {why}", describe(request.operation)));
    }
    format!("no order explains the commits of one timestamp: {}", parts.join("; "))
}
