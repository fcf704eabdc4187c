//! The bank across ranges. Every total equals the opening sum. The replay shows that every returned balance is exact,
//! that no debit passes the minimum, and that each request is applied at most once.

use super::Verdict;
use super::reading::{COMMITS_MIN, describe, require};
use super::replay::{Replay, snapshots};
use crate::operation::Operation;
use crate::transaction::{Decision, Effect};
use crate::workload::OPENING_SUM;

/// One more than the final reads.
const SNAPSHOTS_MIN: usize = 4;

pub(super) fn check(operations: &[Operation]) -> Result<(), Verdict> {
    let snapshots = snapshots(operations)?;
    for (operation, snapshot) in &snapshots {
        let mut sums = snapshot.sum.into_iter().chain([snapshot.sum_of_rows()]);
        if let Some(sum) = sums.find(|sum| *sum != OPENING_SUM) {
            let what = describe(operation);
            let why = format!("{what} has {sum}, not the opening sum {OPENING_SUM}: {snapshot:?}");
            return Err(why.into());
        }
    }
    let replay = Replay::check(operations, &snapshots)?;
    require(replay.count(|r| !r.returned().is_empty()), COMMITS_MIN, "transfers with balances")?;
    require(replay.count(|r| r.decisions.len() > 1), 1, "repetitions")?;
    let refused = replay.count(|r| match r.decisions.first() {
        Some(Decision::GuardFailed(at)) => matches!(r.steps[*at].1, Effect::Add(..)),
        _ => false,
    });
    require(refused, 1, "refused debits")?;
    require(snapshots.len(), SNAPSHOTS_MIN, "snapshots")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::check::Verdict;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid, assert_too_little};
    use crate::history::Function;
    use crate::workload::Workload;

    /// An amount that moves from `a` to `b`, and how that ends.
    type Transfer = (i64, End);

    fn committed(ts: u64, a: i64) -> Value {
        json!({"committed": [ts, [a.to_string(), (6000 - a).to_string(), null]]})
    }

    fn ok(amount: i64, ts: u64, a: i64) -> Transfer {
        (amount, End::Result(json!([committed(ts, a)])))
    }

    /// Opens `a` and `b` with 3000 each at timestamp 5, runs `transfers` concurrently, and finds the balances, their
    /// sum by the index, and the receipts of the first `receipts` transfers from timestamp 20.
    fn verdict(transfers: Vec<Transfer>, [a, b, sum]: [i64; 3], receipts: usize) -> Verdict {
        let opening = json!([["a", {"put": ["3000", null]}], ["b", {"put": ["3000", null]}]]);
        let opened = End::Result(json!([{"committed": [5, [null, null]]}]));
        let mut history =
            HistoryBuilder::default().op(Function::Transact, "", opening, (1, 2), opened);
        let row = |key: &str, value: String| json!([key, {"value": value, "ts": 20}]);
        let mut rows = vec![row("a", a.to_string()), row("b", b.to_string())];
        for (n, (amount, end)) in transfers.into_iter().enumerate() {
            let (key, receipt) = (format!("r{n}"), format!("receipt-{n}"));
            let steps = json!([
                ["a", {"add": [-amount, 100]}], ["b", {"add": [amount, null]}], [key, {"put": [receipt, null]}]
            ]);
            history = history.op(Function::Transact, "", steps, (3, 4), end);
            if n < receipts {
                rows.push(row(&key, receipt));
            }
        }
        let last =
            json!({"at": 99, "count": rows.len(), "rows": rows, "sum": sum, "indexed": true});
        history
            .op(Function::Snapshot, "index", Value::Null, (5, 6), End::Ok(last))
            .verdict(Workload::Ledger)
    }

    #[test]
    fn commits_of_one_timestamp_may_have_any_order_but_need_exact_balances() {
        let with = |a| verdict(vec![ok(1, 20, a), ok(2, 20, 2998)], [2997, 3003, 6000], 2);
        assert_too_little(with(2997));
        assert_invalid(with(2999), "results must be");
    }

    #[test]
    fn totals_by_scan_and_by_index_must_equal_the_opening_sum() {
        assert_invalid(verdict(vec![ok(1, 20, 2999)], [2999, 3000, 6000], 1), "opening sum");
        assert_invalid(verdict(vec![ok(1, 20, 2999)], [2999, 3001, 5999], 1), "opening sum");
    }

    #[test]
    fn debit_is_refused_exactly_if_it_passes_the_minimum() {
        assert_invalid(verdict(vec![ok(2901, 20, 99)], [99, 5901, 6000], 1), "does not hold");
        let refused = |amount| vec![(amount, End::Result(json!([{"guard_failed": 0}])))];
        assert_too_little(verdict(refused(2901), [3000, 3000, 6000], 0));
        assert_invalid(verdict(refused(2900), [3000, 3000, 6000], 0), "without cause");
    }

    #[test]
    fn repetition_must_have_the_first_outcome() {
        for second in [committed(21, 2998), json!({"guard_failed": 0})] {
            let twice = (1, End::Result(json!([committed(20, 2999), second])));
            assert_invalid(verdict(vec![twice], [2999, 3001, 6000], 1), "two outcomes");
        }
    }

    #[test]
    fn transfer_with_an_unknown_outcome_counts_once_if_it_has_a_receipt() {
        assert_too_little(verdict(vec![(1, End::Info)], [2999, 3001, 6000], 1));
        assert_too_little(verdict(vec![(1, End::Info)], [3000, 3000, 6000], 0));
        assert_invalid(verdict(vec![(1, End::Info)], [2998, 3002, 6000], 1), "the scan has");
        assert_invalid(verdict(vec![(1, End::Info)], [2999, 3001, 6000], 0), "the scan has");
    }

    #[test]
    fn lost_transfer_and_applied_failure_are_rejected() {
        assert_invalid(verdict(vec![ok(1, 20, 2999)], [3000, 3000, 6000], 0), "the scan has");
        assert_invalid(verdict(vec![(1, End::Fail)], [2999, 3001, 6000], 1), "the scan has");
    }

    #[test]
    fn commit_timestamps_must_respect_real_time() {
        assert_invalid(verdict(vec![ok(1, 4, 2999)], [2999, 3001, 6000], 1), "began after");
    }
}
