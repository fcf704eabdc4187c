//! Joins of the two tables of accounts of a branch.
//!
//! * A join has each pair of its accounts once, and one balance for each account.
//! * The balances of both tables add up to zero, and together pass [`super::balances`]: they are those of one time.
//! * A join has no rows only while one of the tables can be empty.

use std::collections::{BTreeMap, BTreeSet};

use isotherm_types::KeyRange;
use serde_json::json;

use super::Verdict;
use super::balances::Balances;
use crate::history::Function;
use crate::operation::{Operation, Outcome};
use crate::sql_joins::TABLES;

pub(super) fn check(operations: &[Operation], balances: &Balances<'_>) -> Result<(), Verdict> {
    for join in operations.iter().filter(|o| o.f == Function::Join && o.outcome == Outcome::Ok) {
        let at = |reason| format!("{} join started at {} ns: {reason}", join.input, join.invoked);
        check_one(join, balances).map_err(|verdict| verdict.map(at))?;
    }
    Ok(())
}

fn check_one(join: &Operation, balances: &Balances<'_>) -> Result<(), Verdict> {
    let rows: Vec<(String, i64, String, i64)> = serde_json::from_value(join.output.clone())
        .map_err(|_| format!("{} are no pairs of accounts", join.output))?;
    let tables = TABLES.map(|table| KeyRange::prefix(format!("{}{table}", join.key).as_bytes()));
    let mut accounts = BTreeMap::new();
    for row in &rows {
        for (table, (key, balance)) in tables.iter().zip([(&row.0, row.1), (&row.2, row.3)]) {
            if !table.contains(key.as_bytes()) {
                return Err(format!("{key:?} is of another table").into());
            }
            if *accounts.entry(key).or_insert(balance) != balance {
                return Err(format!("{key:?} has two balances").into());
            }
        }
    }
    let first = accounts.keys().filter(|key| tables[0].contains(key.as_bytes())).count();
    let pairs = first * (accounts.len() - first);
    if rows.len() != pairs || BTreeSet::from_iter(&rows).len() != pairs {
        return Err(format!("it does not have each of {pairs} pairs once: {rows:?}").into());
    }
    let total: i64 = accounts.values().sum();
    if total != 0 {
        return Err(format!("the balances add up to {total} instead of 0").into());
    }
    let scan = Operation { output: json!(accounts), ..join.clone() };
    if rows.is_empty() {
        return balances.check(&scan, &tables[0]).or_else(|_| balances.check(&scan, &tables[1]));
    }
    balances.check(&scan, &KeyRange::prefix(join.key.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid};
    use crate::workload::Workload::Bank;
    use serde_json::Value;

    const A: &str = "b/checking/0";
    const B: &str = "b/checking/2";
    const S: &str = "b/savings/1";
    /// The time around the last transfer.
    const DURING: (u64, u64) = (45, 65);

    /// A join beside transfers of 10 from A to B, 3 from B to S, and 100 from A to S.
    fn joined(rows: Value, times: (u64, u64)) -> Verdict {
        let mut history = HistoryBuilder::default();
        for (from, to, by, at) in [(A, B, 10, 10), (B, S, 3, 30), (A, S, 100, 50)] {
            let parts = json!([["incr", from, -by], ["incr", to, by]]);
            history = history.op(Function::Txn, "b/", parts, (at, at + 10), End::Ok(Value::Null));
        }
        let last = End::Scan(json!({A: -110, B: 7, S: 103}), 3);
        history
            .op(Function::Join, "b/", json!("lookup"), times, End::Ok(rows))
            .op(Function::Scan, "", Value::Null, (90, 95), last)
            .verdict(Bank)
    }

    #[test]
    fn both_tables_must_be_of_one_time_during_the_join() {
        let rows = |a: i64, s: i64| json!([[A, a, S, s], [B, 7, S, s]]);
        assert_eq!(joined(rows(-10, 3), DURING), Verdict::Valid);
        assert_eq!(joined(rows(-110, 103), DURING), Verdict::Valid);
        assert_invalid(joined(rows(-110, 3), DURING), "add up to -100");
        assert_invalid(joined(rows(-10, 103), DURING), "add up to 100");
        assert_invalid(joined(rows(-10, 3), (70, 80)), "the balance is -10");
    }

    #[test]
    fn wrong_pairs_are_rejected() {
        for (rows, because) in [
            (json!([[A, -10, S, 3], [B, 7, S, 3], [B, 7, S, 3]]), "pairs once"),
            (json!([[A, -10, S, 3], [B, 7, S, 103]]), "two balances"),
            (json!([[A, -10, B, 10]]), "another table"),
            (json!([[A, -10, S, "NULL"]]), "no pairs of accounts"),
        ] {
            assert_invalid(joined(rows, DURING), because);
        }
    }

    #[test]
    fn a_join_is_empty_only_while_a_table_is() {
        assert_eq!(joined(json!([]), (22, 25)), Verdict::Valid);
        assert_invalid(joined(json!([]), DURING), "the account is missing");
    }
}
