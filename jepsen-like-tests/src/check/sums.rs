//! Totals under transfers inside ranges and increments in all ranges.
//!
//! * No transfer is visible in part: every total, of a span or a group, is a multiple of
//!   [`TALLY_UNIT`]. (The accounts of a transfer are in one group, and no span separates them.)
//! * The totals pass [`super::totals`], where a transfer adds only its two rows.
//! * Each group has one tally, so [`super::tallies`] knows which increments a snapshot has. A snapshot
//!   with an increment must have every one that was acknowledged before that increment started.
//! * The rows of the final scan pass [`super::balances`]: a lost or doubled transfer changes no total.
//! * The joins pass [`super::joins`].
//!
//! One sum and one scan of all keys must have started after the end of the last write.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use isotherm_types::KeyRange;

use super::Verdict;
use super::balances::{Balances, transfer};
use super::tallies::Tallies;
use super::totals::{self, Addition, EVERYTHING, Snapshot, span_of};
use crate::history::Function;
use crate::operation::{Operation, Outcome};
use crate::workload::{SUM_GROUP_BYTES, TALLY_UNIT};

pub(super) fn check(operations: &[Operation]) -> Verdict {
    check_all(operations).err().unwrap_or(Verdict::Valid)
}

fn check_all(operations: &[Operation]) -> Result<(), Verdict> {
    let mut additions = Vec::new();
    for write in operations.iter().filter(|o| o.outcome != Outcome::Fail) {
        match write.f {
            Function::Incr => additions.push(increment(write)?),
            Function::Txn => additions.extend(moved(write)?),
            _ => {}
        }
    }
    for f in [Function::Incr, Function::Txn] {
        if !operations.iter().any(|o| o.f == f && o.outcome == Outcome::Ok) {
            return Err(format!("no {} was acknowledged", f.name()).into());
        }
    }
    check_sums(operations, &additions)?;
    for f in [Function::Sum, Function::Scan] {
        let of_all = |o: &&Operation| o.f == f && o.key == EVERYTHING;
        if !operations.iter().filter(of_all).any(|read| totals::is_final(read, operations)) {
            return Err(format!("no {} of everything after the last write", f.name()).into());
        }
    }
    let balances = Balances::of(operations)?;
    super::joins::check(operations, &balances)?;
    let is_scan = |o: &&Operation| o.f == Function::Scan && o.outcome == Outcome::Ok;
    for scan in operations.iter().filter(is_scan) {
        let at = |reason| format!("scan started at {} ns: {reason}", scan.invoked);
        balances.check(scan, &span_of(scan)?).map_err(|verdict| verdict.map(at))?;
    }
    Ok(())
}

fn check_sums(operations: &[Operation], additions: &[Addition<'_>]) -> Result<(), String> {
    let tallies = Tallies::of(operations, SUM_GROUP_BYTES)?;
    let mut spans: BTreeMap<&str, (KeyRange, Vec<Snapshot>)> = BTreeMap::new();
    for sum in operations.iter().filter(|o| o.f == Function::Sum && o.outcome == Outcome::Ok) {
        let snapshot = Snapshot::of_sum(sum)?;
        check_transfers(&snapshot).map_err(|reason| {
            format!("sum of [{}] started at {} ns: {reason}", sum.key, sum.invoked)
        })?;
        let (_, snapshots) = match spans.entry(&sum.key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert((span_of(sum)?, Vec::new())),
        };
        snapshots.push(snapshot);
    }
    for (name, (span, snapshots)) in spans {
        let inside = additions.iter().filter(|a| span.contains(a.key.as_bytes()));
        let inside: Vec<Addition<'_>> = inside.copied().collect();
        let at = |reason| format!("span [{name}]: {reason}");
        for snapshot in &snapshots {
            let checked = snapshot.groups.as_ref().map(|groups| tallies.check(&span, groups));
            checked.unwrap_or(Ok(())).map_err(|reason| at(snapshot.at(&reason)))?;
        }
        totals::check(&inside, &snapshots, SUM_GROUP_BYTES).map_err(at)?;
    }
    Ok(())
}

fn increment(write: &Operation) -> Result<Addition<'_>, String> {
    let Operation { key, invoked, completed, .. } = write;
    let amount = write.input.as_i64().filter(|by| *by > 0 && by % TALLY_UNIT == 0);
    let amount = amount.ok_or_else(|| format!("not an increment of a tally: {write:?}"))?;
    Ok(Addition { key, amount, invoked: *invoked, completed: *completed })
}

/// The two rows of a transfer, with the amount 0, because it does not change the total.
fn moved(write: &Operation) -> Result<[Addition<'_>; 2], String> {
    let [from, to] = transfer(write)?;
    if to.1 >= TALLY_UNIT {
        return Err(format!("not a transfer of less than a unit: {write:?}"));
    }
    let Operation { invoked, completed, .. } = *write;
    Ok([from, to].map(|(key, _)| Addition { key, amount: 0, invoked, completed }))
}

fn check_transfers(snapshot: &Snapshot) -> Result<(), String> {
    let torn = |total: i64| total.rem_euclid(TALLY_UNIT) != 0;
    if torn(snapshot.all.total) {
        return Err(format!("{} shows a part of a transfer", snapshot.all.total));
    }
    let mut groups = snapshot.groups.iter().flatten();
    match groups.find(|(_, figures)| torn(figures.total)) {
        Some((name, f)) => {
            Err(format!("{} in the group {name:?} shows a part of a transfer", f.total))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{End, HistoryBuilder};
    use crate::workload::Workload::Sums;
    use serde_json::{Value, json};

    const UNIT: i64 = TALLY_UNIT;

    /// Adds an increment of `key`.
    fn incr(
        builder: HistoryBuilder,
        key: &str,
        by: i64,
        times: (u64, u64),
        end: End,
    ) -> HistoryBuilder {
        builder.op(Function::Incr, key, json!(by), times, end)
    }

    fn moved(builder: HistoryBuilder, by: i64, times: (u64, u64), end: End) -> HistoryBuilder {
        let parts = json!([["incr", "ma-1", -by], ["incr", "ma-2", by]]);
        builder.op(Function::Txn, "ma", parts, times, end)
    }

    fn sum(builder: HistoryBuilder, figures: (u64, i64), times: (u64, u64)) -> HistoryBuilder {
        grouped(builder, "".into(), figures, None, times)
    }

    fn grouped(
        builder: HistoryBuilder,
        key: Value,
        (rows, total): (u64, i64),
        groups: Option<Value>,
        times: (u64, u64),
    ) -> HistoryBuilder {
        builder.op(Function::Sum, key, Value::Null, times, End::Sum(total, rows, groups))
    }

    fn ok() -> End {
        End::Ok(Value::Null)
    }

    /// A transfer, increments of b and c by 1, an increment of d by 4 with an unknown outcome, and a refused
    /// one of e by 8.
    fn some() -> HistoryBuilder {
        let builder = moved(HistoryBuilder::default(), 7, (10, 20), ok());
        let builder = incr(builder, "bb-1", UNIT, (30, 40), End::Result(json!(UNIT)));
        let builder = incr(builder, "cc-1", UNIT, (50, 60), End::Result(json!(UNIT)));
        let builder = incr(builder, "dd-1", 4 * UNIT, (62, 64), End::Info);
        incr(builder, "ee-1", 8 * UNIT, (66, 68), End::Fail)
    }

    fn finished(builder: HistoryBuilder, has_unknown: bool) -> HistoryBuilder {
        let figures = if has_unknown { (5, 6 * UNIT) } else { (4, 2 * UNIT) };
        let mut rows = json!({"ma-1": -7, "ma-2": 7, "bb-1": UNIT, "cc-1": UNIT});
        if has_unknown {
            rows["dd-1"] = json!(4 * UNIT);
        }
        scanned(sum(builder, figures, (900, 910)), rows)
    }

    /// Adds the final scan.
    fn scanned(builder: HistoryBuilder, rows: Value) -> HistoryBuilder {
        let count = rows.as_object().map_or(0, serde_json::Map::len) as u64;
        builder.op(Function::Scan, "", Value::Null, (920, 930), End::Scan(rows, count))
    }

    #[track_caller]
    fn valid(builder: HistoryBuilder) {
        assert_eq!(builder.verdict(Sums), Verdict::Valid);
    }

    #[track_caller]
    fn invalid(builder: HistoryBuilder, because: &str) {
        let verdict = builder.verdict(Sums);
        assert!(matches!(&verdict, Verdict::Invalid(r) if r.contains(because)), "{verdict:?}");
    }

    #[test]
    fn an_unknown_increment_counts_once_or_not_or_late() {
        valid(finished(some(), true));
        valid(finished(some(), false));
        valid(finished(sum(some(), (4, 2 * UNIT), (100, 110)), true));
        invalid(finished(sum(some(), (5, 6 * UNIT), (100, 110)), false), "earlier snapshots");
        invalid(sum(some(), (5, 10 * UNIT), (900, 910)), "more than");
    }

    #[test]
    fn a_partly_visible_transfer_is_rejected_in_totals_and_groups() {
        invalid(finished(sum(some(), (4, 2 * UNIT + 7), (100, 110)), true), "part of a transfer");
        invalid(finished(sum(some(), (4, 2 * UNIT - 7), (100, 110)), true), "part of a transfer");
        // Also during the transfer, and in a group if another group has the opposite error.
        invalid(finished(sum(some(), (1, -7), (12, 14)), true), "part of a transfer");
        let groups = json!({"bb": [1, UNIT - 7], "cc": [1, UNIT], "ma": [2, 7]});
        let builder = grouped(some(), "".into(), (4, 2 * UNIT), Some(groups), (100, 110));
        invalid(finished(builder, true), "in the group \"bb\"");
        let builder = grouped(some(), json!({"from": "ma", "to": "mb"}), (2, 7), None, (100, 110));
        invalid(finished(builder, true), "part of a transfer");
    }

    #[test]
    fn totals_outside_of_the_possible_increments_are_rejected() {
        invalid(finished(sum(some(), (4, UNIT), (100, 110)), true), "less than");
        invalid(finished(sum(some(), (3, 2 * UNIT), (100, 110)), true), "less than");
        invalid(finished(sum(some(), (4, 2 * UNIT), (42, 45)), true), "more than");
        // A refused increment does not explain the total.
        invalid(sum(some(), (5, 10 * UNIT), (900, 910)), "more than");
    }

    #[test]
    fn sums_of_spans_are_checked_against_the_writes_in_them() {
        let part = |from: &str, to: &str, figures| {
            let key = json!({"from": from, "to": to});
            finished(grouped(some(), key, figures, None, (100, 110)), true)
        };
        valid(part("ma", "mb", (2, 0)));
        valid(part("bb", "cc", (1, UNIT)));
        valid(part("bb", "", (4, 2 * UNIT)));
        invalid(part("ma", "mb", (1, 0)), "less than");
        invalid(part("bb", "cc", (1, 2 * UNIT)), "more than");
        invalid(part("cc", "bb", (0, 0)), "no span");
    }

    #[test]
    fn an_increment_without_one_acknowledged_before_it_began_is_rejected() {
        // The read starts before b is acknowledged, and ends after c is.
        let see = |b: i64, c: i64| {
            let groups = json!({"bb": [1, b], "cc": [1, c], "ma": [2, 0]});
            let mut builder = incr(some(), "bb-1", UNIT, (200, 210), End::Result(json!(2 * UNIT)));
            builder = incr(builder, "cc-1", UNIT, (220, 230), End::Result(json!(2 * UNIT)));
            let figures = (4, b + c);
            builder = grouped(builder, "".into(), figures, Some(groups), (205, 240));
            let rows = json!({"ma-1": -7, "ma-2": 7, "bb-1": 2 * UNIT, "cc-1": 2 * UNIT});
            scanned(sum(builder, (4, 4 * UNIT), (900, 910)), rows)
        };
        valid(see(UNIT, UNIT));
        valid(see(2 * UNIT, UNIT));
        valid(see(2 * UNIT, 2 * UNIT));
        invalid(see(UNIT, 2 * UNIT), "but lacks one of \"bb-1\"");
    }

    #[test]
    fn snapshots_that_each_have_what_the_other_lacks_are_rejected() {
        // Two concurrent increments, of b and c. Each of two reads has one of them.
        let both = |first: Value, second: Value| {
            let builder = moved(HistoryBuilder::default(), 7, (10, 20), ok());
            let builder = incr(builder, "bb-1", UNIT, (30, 60), End::Result(json!(UNIT)));
            let builder = incr(builder, "cc-1", UNIT, (30, 60), End::Result(json!(UNIT)));
            let builder = grouped(builder, "".into(), (3, UNIT), Some(first), (40, 50));
            let builder = grouped(builder, "".into(), (3, UNIT), Some(second), (40, 50));
            let rows = json!({"ma-1": -7, "ma-2": 7, "bb-1": UNIT, "cc-1": UNIT});
            scanned(sum(builder, (4, 2 * UNIT), (900, 910)), rows)
        };
        let b = json!({"bb": [1, UNIT], "ma": [2, 0]});
        let c = json!({"cc": [1, UNIT], "ma": [2, 0]});
        valid(both(b.clone(), b.clone()));
        invalid(both(b, c), "each have what the other lacks");
    }

    #[test]
    fn a_wrong_final_balance_is_rejected_though_the_totals_are_right() {
        let end = |from: i64, to: i64, tally: i64| {
            let rows = json!({"ma-1": from, "ma-2": to, "bb-1": tally, "cc-1": UNIT});
            scanned(sum(some(), (4, 2 * UNIT), (900, 910)), rows)
        };
        valid(end(-7, 7, UNIT));
        invalid(end(0, 0, UNIT), "\"ma-1\": the balance is 0");
        invalid(end(-14, 14, UNIT), "\"ma-1\": the balance is -14");
        invalid(end(-7, 7, 2 * UNIT), "\"bb-1\": the balance is");
        invalid(sum(some(), (4, 2 * UNIT), (900, 910)), "no scan of everything");
    }

    #[test]
    fn history_without_a_final_sum_or_without_writes_does_not_pass() {
        invalid(some(), "no sum of everything");
        invalid(sum(some(), (4, 2 * UNIT), (65, 67)), "no sum of everything");
        let part = json!({"from": "bb", "to": ""});
        invalid(grouped(some(), part, (4, 2 * UNIT), None, (900, 910)), "no sum of everything");
        invalid(sum(HistoryBuilder::default(), (0, 0), (1, 2)), "no incr");
        let builder =
            incr(HistoryBuilder::default(), "bb-1", UNIT, (1, 2), End::Result(json!(UNIT)));
        invalid(sum(builder, (1, UNIT), (5, 6)), "no txn");
        let odd = incr(some(), "bb-1", 3, (70, 80), ok());
        invalid(finished(odd, true), "not an increment");
        let odd = incr(some(), "bb-1", UNIT, (70, 80), ok());
        invalid(finished(odd, true), "without a result");
        let odd = incr(some(), "bb-2", UNIT, (70, 80), End::Result(json!(UNIT)));
        invalid(finished(odd, true), "share a group");
    }
}
