//! Transfers between accounts, and scans of the accounts at one timestamp.
//!
//! * The balances of a scan add up to zero: no transfer is visible in part.
//! * Each balance passes [`super::balances`]: no transfer is lost, doubled or made to another account.
//! * A sum, which is of all accounts, is zero and counts each of them once.
//! * The joins pass [`super::joins`].
//!
//! One scan of all keys must have started after the end of the last transfer.

use super::Verdict;
use super::balances::{Balances, transfer};
use super::totals::{self, EVERYTHING, span_of};
use crate::history::Function;
use crate::operation::{Operation, Outcome};

pub(super) fn check(operations: &[Operation]) -> Verdict {
    check_all(operations).err().unwrap_or(Verdict::Valid)
}

fn check_all(operations: &[Operation]) -> Result<(), Verdict> {
    let transfers = || operations.iter().filter(|o| o.f == Function::Txn);
    if !transfers().any(|o| o.outcome == Outcome::Ok) {
        return Err("no transfer was acknowledged".into());
    }
    transfers().try_for_each(|o| transfer(o).map(drop))?;
    let balances = Balances::of(operations)?;
    super::joins::check(operations, &balances)?;
    let mut is_finished = false;
    for scan in operations.iter().filter(|o| o.f == Function::Scan && o.outcome == Outcome::Ok) {
        let at = |reason: String| format!("scan started at {} ns: {reason}", scan.invoked);
        let rows = scan.output.as_object().ok_or("a scan has no map of rows")?;
        let total: i64 = rows.values().filter_map(serde_json::Value::as_i64).sum();
        if total != 0 {
            return Err(at(format!("the balances add up to {total} instead of 0")).into());
        }
        balances.check(scan, &span_of(scan)?).map_err(|verdict| verdict.map(at))?;
        is_finished |=
            scan.key == EVERYTHING && scan.input.is_null() && totals::is_final(scan, operations);
    }
    for sum in operations.iter().filter(|o| o.f == Function::Sum && o.outcome == Outcome::Ok) {
        let (rows, possible) = (sum.rows.unwrap_or(0), balances.count(sum));
        if sum.output.as_i64() != Some(0) || !possible.contains(&rows) {
            let found = format!("{} in {rows} rows instead of 0 in {possible:?}", sum.output);
            return Err(format!("sum started at {} ns: {found}", sum.invoked).into());
        }
    }
    if is_finished { Ok(()) } else { Err("no scan of everything after the last transfer".into()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder};
    use crate::workload::Workload::Bank;
    use serde_json::{Value, json};

    fn moved(
        builder: HistoryBuilder,
        (from, to): (&str, &str),
        by: i64,
        times: (u64, u64),
        end: End,
    ) -> HistoryBuilder {
        let parts = json!([["incr", from, -by], ["incr", to, by]]);
        builder.op(Function::Txn, "b", parts, times, end)
    }

    fn scan(builder: HistoryBuilder, rows: Value, times: (u64, u64)) -> HistoryBuilder {
        let count = rows.as_object().map_or(0, serde_json::Map::len) as u64;
        builder.op(Function::Scan, "", Value::Null, times, End::Scan(rows, count))
    }

    /// Transfers of 10 from a to b and of 3 from b to c, an unknown one of 100 from a to c, and a refused one
    /// of 1000 from a to b.
    fn some() -> HistoryBuilder {
        let ok = || End::Ok(Value::Null);
        let builder = moved(HistoryBuilder::default(), ("a", "b"), 10, (10, 20), ok());
        let builder = moved(builder, ("b", "c"), 3, (30, 40), ok());
        let builder = moved(builder, ("a", "c"), 100, (42, 44), End::Info);
        moved(builder, ("a", "b"), 1000, (46, 48), End::Fail)
    }

    #[track_caller]
    fn valid(rows: Value) {
        assert_eq!(scan(some(), rows, (900, 910)).verdict(Bank), Verdict::Valid);
    }

    #[track_caller]
    fn invalid(builder: HistoryBuilder, because: &str) {
        let verdict = builder.verdict(Bank);
        assert!(matches!(&verdict, Verdict::Invalid(r) if r.contains(because)), "{verdict:?}");
    }

    #[test]
    fn an_unknown_transfer_counts_once_or_not() {
        valid(json!({"a": -10, "b": 7, "c": 3}));
        valid(json!({"a": -110, "b": 7, "c": 103}));
    }

    #[test]
    fn a_wrong_balance_is_rejected_though_the_total_is_right() {
        let end = |rows| scan(some(), rows, (900, 910));
        // The transfer from a to b was lost, doubled, or made to c.
        invalid(end(json!({"a": 0, "b": -3, "c": 3})), "\"a\": the balance is 0");
        invalid(end(json!({"a": -20, "b": 17, "c": 3})), "\"a\": the balance is -20");
        invalid(end(json!({"a": -10, "b": -3, "c": 13})), "\"b\": the balance is -3");
        // The refused transfer was applied, and the unknown one twice.
        invalid(end(json!({"a": -1010, "b": 1007, "c": 3})), "\"a\": the balance is -1010");
        invalid(end(json!({"a": -210, "b": 7, "c": 203})), "\"a\": the balance is -210");
        invalid(end(json!({"a": -10, "b": 10})), "\"b\": the balance is 10");
        invalid(end(json!({"a": -7, "b": 7})), "\"a\": the balance is -7");
        invalid(end(json!({"a": -10, "b": 7, "c": 3, "d": 0})), "\"d\" was never written");
    }

    #[test]
    fn a_sum_with_a_wrong_total_or_number_of_accounts_is_rejected() {
        let summed = |total, rows| {
            let builder =
                some().op(Function::Sum, "", Value::Null, (22, 25), End::Sum(total, rows, None));
            scan(builder, json!({"a": -10, "b": 7, "c": 3}), (900, 910))
        };
        assert_eq!(summed(0, 2).verdict(Bank), Verdict::Valid);
        invalid(summed(-10, 2), "-10 in 2 rows");
        invalid(summed(0, 0), "0 in 0 rows");
        invalid(summed(0, 3), "0 in 3 rows");
    }

    #[test]
    fn a_read_of_listed_accounts_must_have_those_and_is_not_final() {
        let empty =
            |key: &str| some().op(Function::Scan, "", json!([key]), (900, 910), End::Ok(json!({})));
        invalid(empty("c"), "\"c\": the account is missing");
        invalid(empty("d"), "no scan of everything");
    }

    #[test]
    fn a_partly_visible_transfer_is_rejected() {
        invalid(scan(some(), json!({"a": -10}), (12, 18)), "add up to -10");
    }

    #[test]
    fn a_scan_during_the_run_has_what_was_acknowledged_before_it() {
        let seen = |rows: Value, times| {
            scan(scan(some(), rows, times), json!({"a": -10, "b": 7, "c": 3}), (900, 910))
        };
        for rows in [json!({"a": -10, "b": 10}), json!({"a": -10, "b": 7, "c": 3})] {
            assert_eq!(seen(rows, (25, 35)).verdict(Bank), Verdict::Valid);
        }
        invalid(seen(json!({}), (25, 35)), "\"a\": the account is missing");
        invalid(seen(json!({"a": -10, "b": 7, "c": 3}), (22, 25)), "\"b\": the balance is 7");
    }

    #[test]
    fn balances_with_too_many_unknown_transfers_are_undecided() {
        let mut builder = some();
        for n in 0..60 {
            builder = moved(builder, ("a", "b"), 1 << 20, (100 + n, 200 + n), End::Info);
        }
        let verdict = scan(builder, json!({"a": -11, "b": 8, "c": 3}), (900, 910)).verdict(Bank);
        assert!(matches!(&verdict, Verdict::Undecided(_)), "{verdict:?}");
    }

    #[test]
    fn history_without_a_final_scan_or_transfers_does_not_pass() {
        invalid(some(), "no scan of everything");
        invalid(scan(HistoryBuilder::default(), json!({}), (1, 2)), "no transfer");
    }
}
