//! List append. The final lists give the order of the writes of each key, and every read must be a prefix of them. That
//! yields all dependencies between transactions, without trusting any timestamp of the store.

use std::collections::{BTreeMap, BTreeSet};

use super::Verdict;
use super::dependencies::Dependencies;
use super::reading::{COMMITS_MIN, describe, final_read, parse, require, results};
use crate::history::Function;
use crate::operation::{Operation, Outcome};
use crate::transaction::Change;

type Changes = Vec<(String, Change)>;

pub(super) fn check(operations: &[Operation]) -> Result<(), Verdict> {
    let lists: BTreeMap<String, String> = parse(&final_read(operations, Function::Scan)?.output)?;
    let mut changes: Vec<Changes> = Vec::new();
    for operation in operations {
        changes.push(parse::<Option<Changes>>(&operation.input)?.unwrap_or_default());
    }
    let writers = writers(operations, &changes, &lists)?;
    let mut graph = Dependencies::new(operations);
    for two in writers.values().flat_map(|writers| writers.windows(2)) {
        graph.add(two[0], two[1], "write-write");
    }
    let (mut commits, mut reads) = (0, 0);
    for (n, operation) in operations.iter().enumerate().filter(|(_, o)| o.f != Function::Scan) {
        let values: Vec<Option<String>> = results(operation)?;
        commits += usize::from(operation.f == Function::Update && values.len() > 1);
        for ((key, _), read) in changes[n].iter().zip(values) {
            let (read, list) =
                (read.unwrap_or_default(), lists.get(key).map_or("", String::as_str));
            if !list.starts_with(&read) {
                let what = describe(operation);
                return Err(format!("{what} read no prefix of {key:?}, which is {list:?}").into());
            }
            let Some(writers) = writers.get(key) else { continue };
            let (seen, missed) = writers.split_at(read.split_terminator(',').count());
            if let Some(writer) = seen.last() {
                graph.add(*writer, n, "write-read");
                reads += 1;
            }
            if let Some(writer) = missed.first() {
                graph.add(n, *writer, "read-write");
            }
        }
    }
    graph.check()?;
    require(commits, COMMITS_MIN, "commits with several keys")?;
    require(reads, COMMITS_MIN, "reads of lists with elements")
}

/// For each list, the numbers of the operations that appended its elements. Fails unless each transaction is there
/// once and completely, or not at all, as its outcome allows.
fn writers(
    operations: &[Operation],
    changes: &[Changes],
    lists: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, Vec<usize>>, String> {
    let mut unseen: BTreeMap<(&str, u64), usize> = BTreeMap::new();
    for (n, changes) in changes.iter().enumerate() {
        for (key, change) in changes {
            if let Change::Append(element) = change {
                unseen.insert((key.as_str(), *element), n);
            }
        }
    }
    let mut writers: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (key, list) in lists {
        for element in list.split_terminator(',') {
            let writer =
                element.parse::<u64>().ok().and_then(|e| unseen.remove(&(key.as_str(), e)));
            let n = writer.ok_or_else(|| format!("{element} in {key:?} is doubled or unknown"))?;
            if operations[n].outcome == Outcome::Fail {
                return Err(format!("{} failed, but is in {key:?}", describe(&operations[n])));
            }
            writers.entry(key.clone()).or_default().push(n);
        }
    }
    let applied: BTreeSet<usize> = writers.values().flatten().copied().collect();
    for ((key, _), n) in unseen {
        if operations[n].outcome == Outcome::Ok || applied.contains(&n) {
            return Err(format!(
                "{} committed, but is missing in {key:?}",
                describe(&operations[n])
            ));
        }
    }
    Ok(writers)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::check::testing::{End, HistoryBuilder, assert_invalid, assert_too_little};
    use crate::workload::Workload;

    fn read(a: &str, b: &str) -> End {
        End::Result(json!([a, b]))
    }

    /// Each transaction reads `a` and `b`, and appends its number, from 1, to the lists that it names. It starts at the
    /// given time and lasts for 5.
    fn verdict(transactions: Vec<(&str, u64, End)>, a: &str, b: &str) -> Verdict {
        let mut history = HistoryBuilder::default();
        for (number, (appends, start, end)) in (1..).zip(transactions) {
            let change = |key: &str| {
                if appends.contains(key) { Change::Append(number) } else { Change::Keep }
            };
            let changes = json!([["a", change("a")], ["b", change("b")]]);
            history = history.op(Function::Update, "", changes, (start, start + 5), end);
        }
        let last = End::Scan(json!({"a": a, "b": b}), 2);
        history.op(Function::Scan, "", Value::Null, (98, 99), last).verdict(Workload::Lists)
    }

    #[test]
    fn write_skew_and_circular_reads_are_cycles() {
        let both = |first, second| verdict(vec![("a", 1, first), ("b", 1, second)], "1,", "2,");
        assert_too_little(both(read("", ""), read("1,", "")));
        assert_invalid(both(read("", ""), read("", "")), "read-write");
        assert_invalid(both(read("", "2,"), read("1,", "")), "write-read");
    }

    #[test]
    fn opposite_orders_of_writes_are_a_cycle() {
        let writes = vec![("ab", 1, End::Info), ("ab", 1, End::Info)];
        assert_invalid(verdict(writes, "1,2,", "2,1,"), "write-write");
    }

    #[test]
    fn read_of_half_a_transaction_is_a_cycle() {
        let torn = vec![("ab", 1, read("", "")), ("", 1, read("1,", ""))];
        assert_invalid(verdict(torn, "1,", "1,"), "a cycle");
    }

    #[test]
    fn stale_read_is_a_cycle_only_after_an_acknowledgement() {
        let stale = |write, start| {
            verdict(vec![("a", 1, write), ("", 2, End::Fail), ("", start, read("", ""))], "1,", "")
        };
        assert_too_little(stale(read("", ""), 3));
        assert_too_little(stale(End::Info, 10));
        assert_invalid(stale(read("", ""), 10), "real time");
    }

    #[test]
    fn lost_torn_doubled_and_aborted_appends_are_rejected() {
        assert_invalid(verdict(vec![("a", 1, read("", ""))], "", ""), "missing");
        assert_invalid(verdict(vec![("ab", 1, End::Info)], "1,", ""), "missing");
        assert_invalid(verdict(vec![("a", 1, End::Info)], "1,1,", ""), "doubled");
        assert_invalid(verdict(vec![("a", 1, End::Fail)], "1,", ""), "failed");
        let dirty = vec![("a", 1, End::Info), ("", 1, read("1,", ""))];
        assert_invalid(verdict(dirty, "", ""), "no prefix");
    }
}
