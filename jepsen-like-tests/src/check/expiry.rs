//! Expiry. The replay shows that gets, scans, counts, indexes and guards see a row exactly until its deadline.

use super::Verdict;
use super::reading::{COMMITS_MIN, require};
use super::replay::{Replay, snapshots};
use crate::history::Function;
use crate::operation::{Operation, Outcome};

pub(super) fn check(operations: &[Operation]) -> Result<(), Verdict> {
    let snapshots = snapshots(operations)?;
    let replay = Replay::check(operations, &snapshots)?;
    require(replay.count(|r| r.ts.is_some()), COMMITS_MIN, "writes")?;
    let renewals = replay.count(|r| r.ts.is_some() && r.operation.f == Function::Transact);
    require(renewals, 1, "renewals in transactions")?;
    let gets = operations.iter().filter(|o| o.f == Function::Entry && o.outcome == Outcome::Ok);
    require(gets.count(), 1, "gets")?;
    let (mut alive, mut expired) = (0, 0);
    for (_, snapshot) in &snapshots {
        for key in replay.model.keys() {
            match replay.model.versions(key, snapshot.at).last().and_then(|row| row.deadline) {
                Some(deadline) if snapshot.at < deadline => alive += 1,
                Some(_) => expired += 1,
                None => {}
            }
        }
    }
    require(alive, 1, "scans before a deadline")?;
    require(expired, 1, "scans after a deadline")
}

#[cfg(test)]
mod tests {
    use isotherm_types::Timestamp;
    use serde_json::{Value, json};

    use crate::check::Verdict;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid, assert_too_little};
    use crate::history::Function;
    use crate::workload::Workload;

    fn ms(ms: u64) -> u64 {
        Timestamp::from_physical_ms(ms).get()
    }

    fn row(deadline_ms: u64) -> Value {
        json!({"value": "7", "ts": ms(10), "deadline": ms(deadline_ms)})
    }

    /// `k` is 7 from 10 ms until 20 ms.
    fn written() -> HistoryBuilder {
        let end = End::Result(json!([{"committed": [ms(10), [null]]}]));
        HistoryBuilder::default().op(
            Function::Execute,
            "",
            json!([["k", {"put": ["7", 10]}]]),
            (1, 2),
            end,
        )
    }

    /// The same, renewed for 10 ms at `at_ms`.
    fn renewed(at_ms: u64) -> HistoryBuilder {
        let steps = json!([["k", {"check": "7"}], ["k", {"expire": 10}]]);
        let end = End::Result(json!([{"committed": [ms(at_ms), [null, "true"]]}]));
        written().op(Function::Transact, "", steps, (3, 6), end)
    }

    /// Ends with a snapshot whose scan has `found`, and whose total has `count` and `sum`.
    fn ending(
        history: HistoryBuilder,
        at: u64,
        found: Option<Value>,
        count: u64,
        sum: i64,
    ) -> Verdict {
        let rows: Vec<Value> = found.iter().map(|row| json!(["k", row])).collect();
        let last = json!({"at": at, "rows": rows, "count": count, "sum": sum, "indexed": true});
        history
            .op(Function::Snapshot, "index", Value::Null, (8, 9), End::Ok(last))
            .verdict(Workload::Expiry)
    }

    #[test]
    fn scan_has_a_row_exactly_until_its_deadline() {
        assert_too_little(ending(written(), ms(20) - 1, Some(row(20)), 1, 7));
        assert_too_little(ending(written(), ms(20), None, 0, 0));
        assert_invalid(ending(written(), ms(20) - 1, None, 0, 0), "the scan has");
        assert_invalid(ending(written(), ms(20), Some(row(20)), 1, 7), "the scan has");
        assert_invalid(ending(written(), ms(15), Some(row(21)), 1, 7), "the scan has");
    }

    #[test]
    fn total_that_counts_an_expired_row_or_subtracts_it_twice_is_rejected() {
        assert_invalid(ending(written(), ms(20), None, 1, 0), "the total has");
        assert_invalid(ending(written(), ms(20), None, 0, -7), "the total has");
    }

    #[test]
    fn renewal_takes_effect_only_before_the_deadline() {
        assert_too_little(ending(renewed(19), ms(25), Some(row(29)), 1, 7));
        assert_invalid(ending(renewed(19), ms(25), None, 0, 0), "the scan has");
        assert_invalid(ending(renewed(20), ms(25), Some(row(30)), 1, 7), "does not hold");
    }

    #[test]
    fn get_misses_a_row_only_if_it_has_expired() {
        let get = |history: HistoryBuilder, at: Value, found: Value| {
            history.op(Function::Entry, "k", at, (4, 5), End::Ok(found))
        };
        assert_too_little(ending(get(written(), Value::Null, Value::Null), ms(25), None, 0, 0));
        let during_renewal = get(renewed(19), Value::Null, Value::Null);
        assert_invalid(ending(during_renewal, ms(25), Some(row(29)), 1, 7), "found None");
        let at_deadline = get(written(), json!(ms(20)), row(20));
        assert_invalid(ending(at_deadline, ms(25), None, 0, 0), "found Some");
    }

    #[test]
    fn totals_must_agree_with_the_scan_after_a_write_with_an_unknown_outcome() {
        let unknown = || {
            written().op(Function::Execute, "", json!([["k", {"expire": 50}]]), (3, 4), End::Info)
        };
        assert_too_little(ending(unknown(), ms(25), Some(row(65)), 1, 7));
        assert_invalid(ending(unknown(), ms(25), Some(row(65)), 0, 0), "the total has");
    }
}
