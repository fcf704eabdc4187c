//! Write skew. Each commit raises the sum of its pair by one, so no two may have read the same sum, and the sums rise in
//! real time. In the end each number counts the commits that raised it.

use std::collections::BTreeMap;

use super::Verdict;
use super::reading::{COMMITS_MIN, describe, final_read, parse, require, results};
use super::timeline::Timeline;
use crate::history::Function;
use crate::operation::{Operation, Outcome};
use crate::transaction::{Change, amount};

pub(super) fn check(operations: &[Operation]) -> Result<(), Verdict> {
    let last: BTreeMap<String, u64> = parse(&final_read(operations, Function::Scan)?.output)?;
    // By the keys of the pair: the commits, with the sums that they produced.
    let mut pairs: BTreeMap<Vec<String>, Vec<(&Operation, u64)>> = BTreeMap::new();
    // The least and the largest final value of each key.
    let mut bounds: BTreeMap<String, (u64, u64)> =
        last.keys().map(|key| (key.clone(), (0, 0))).collect();
    for operation in operations.iter().filter(|o| o.f == Function::Update) {
        let changes: Vec<(String, Change)> = parse(&operation.input)?;
        for (key, _) in changes.iter().filter(|(_, change)| *change == Change::Raise) {
            let (least, most) = bounds.entry(key.clone()).or_default();
            *least += u64::from(operation.outcome == Outcome::Ok);
            *most += u64::from(operation.outcome != Outcome::Fail);
        }
        if operation.outcome == Outcome::Ok {
            let read: Vec<Option<String>> = results(operation)?;
            let sum: u64 = read.iter().map(|value| amount(value.as_deref()).unsigned_abs()).sum();
            let mut keys: Vec<String> = changes.into_iter().map(|(key, _)| key).collect();
            keys.sort();
            pairs.entry(keys).or_default().push((operation, sum + 1));
        }
    }
    for (keys, commits) in &pairs {
        check_pair(commits, keys.iter().filter_map(|key| last.get(key)).sum())?;
    }
    for (key, (least, most)) in bounds {
        let found = last.get(&key).copied().unwrap_or(0);
        if !(least..=most).contains(&found) {
            return Err(format!("{key:?} ends as {found} after {least} to {most} commits").into());
        }
    }
    require(pairs.values().map(Vec::len).sum(), COMMITS_MIN, "commits")?;
    let neighbours = pairs.values().flat_map(|commits| commits.windows(2));
    let concurrent = neighbours.filter(|two| two[1].0.invoked < two[0].0.completed).count();
    require(concurrent, 1, "concurrent transactions on one pair")
}

fn check_pair(commits: &[(&Operation, u64)], final_sum: u64) -> Result<(), String> {
    let timeline = Timeline::new(commits);
    let mut by_sum = BTreeMap::new();
    for &(operation, sum) in commits {
        let why = if let Some(other) = by_sum.insert(sum, operation) {
            format!("read the same sum as {}: write skew or a lost update", describe(other))
        } else if sum < timeline.floor(operation) {
            "missed a commit that had ended before it began".to_owned()
        } else if sum > final_sum {
            format!("made the sum {sum}, but the pair ends with {final_sum}")
        } else {
            continue;
        };
        return Err(format!("{} {why}", describe(operation)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid, assert_too_little};
    use crate::workload::Workload;

    fn read(a: u64, b: u64) -> End {
        End::Result(json!([a.to_string(), b.to_string()]))
    }

    /// One transaction raises `a` from time 1 to 4, and another raises `b` from `start` to 6.
    fn verdict(first: End, start: u64, second: End, [a, b]: [u64; 2]) -> Verdict {
        HistoryBuilder::default()
            .op(Function::Update, "", json!([["a", "raise"], ["b", "keep"]]), (1, 4), first)
            .op(Function::Update, "", json!([["a", "keep"], ["b", "raise"]]), (start, 6), second)
            .op(Function::Scan, "", Value::Null, (7, 8), End::Scan(json!({"a": a, "b": b}), 2))
            .verdict(Workload::Skew)
    }

    #[test]
    fn two_commits_on_the_same_state_are_rejected() {
        assert_too_little(verdict(read(0, 0), 2, read(1, 0), [1, 1]));
        assert_invalid(verdict(read(0, 0), 2, read(0, 0), [1, 1]), "write skew");
    }

    #[test]
    fn serial_order_must_respect_real_time() {
        assert_too_little(verdict(read(0, 1), 2, read(0, 0), [1, 1]));
        assert_invalid(verdict(read(0, 1), 5, read(0, 0), [1, 1]), "missed a commit");
    }

    #[test]
    fn final_values_count_the_commits() {
        assert_too_little(verdict(End::Info, 2, read(1, 0), [1, 1]));
        assert_invalid(verdict(End::Fail, 2, read(1, 0), [1, 1]), "ends as 1");
        assert_invalid(verdict(End::Info, 2, read(1, 0), [0, 1]), "ends with 1");
    }
}
