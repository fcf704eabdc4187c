//! Balances of accounts, as the rows of a scan, against the increments and transfers of the history.
//!
//! All balances are those of one time during the scan. At any time, a balance contains every change that was
//! acknowledged before. What it has beyond that must be the sum of some changes that were in progress or have an
//! unknown outcome, each counted once. So a transfer that was lost, doubled or made to the wrong account is
//! found, though it does not change any total.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use isotherm_types::KeyRange;
use serde_json::Value;

use super::Verdict;
use super::subset::{Search, search};
use crate::history::Function;
use crate::operation::{Operation, Outcome};

/// A change of one account.
#[derive(Debug, Clone, Copy)]
struct Change {
    by: i64,
    invoked: u64,
    /// `u64::MAX` if its outcome is unknown.
    completed: u64,
}

/// The changes of one account.
#[derive(Debug, Default)]
struct Account {
    /// Acknowledged changes by completion, each with the sum of the changes up to it.
    known: Vec<(Change, i64)>,
    /// Changes with an unknown outcome.
    unknown: Vec<Change>,
    /// Times at which changes started, in order.
    invocations: Vec<u64>,
    /// Duration of the longest acknowledged change.
    longest: u64,
}

/// The changes of all accounts, by key.
pub(super) struct Balances<'a>(BTreeMap<&'a str, Account>);

impl<'a> Balances<'a> {
    pub(super) fn of(operations: &'a [Operation]) -> Result<Self, String> {
        let mut accounts: BTreeMap<&str, Account> = BTreeMap::new();
        for write in operations.iter().filter(|o| o.outcome != Outcome::Fail) {
            let Operation { invoked, completed, .. } = *write;
            for (key, by) in changes(write)? {
                let account = accounts.entry(key).or_default();
                let change = Change { by, invoked, completed };
                account.invocations.push(invoked);
                if write.outcome == Outcome::Ok {
                    account.known.push((change, 0));
                    account.longest = account.longest.max(completed - invoked);
                } else {
                    account.unknown.push(change);
                }
            }
        }
        for account in accounts.values_mut() {
            account.invocations.sort_unstable();
            account.known.sort_by_key(|(change, _)| change.completed);
            let mut sum = 0;
            for (change, up_to) in &mut account.known {
                sum += change.by;
                *up_to = sum;
            }
        }
        Ok(Self(accounts))
    }

    /// The least and the largest number of accounts that `read` can see.
    pub(super) fn count(&self, read: &Operation) -> RangeInclusive<u64> {
        let (mut least, mut most) = (0, 0);
        for account in self.0.values() {
            least += u64::from(
                account.known.first().is_some_and(|(first, _)| first.completed < read.invoked),
            );
            most += u64::from(
                account.invocations.first().is_some_and(|first| *first <= read.completed),
            );
        }
        least..=most
    }

    /// Checks the rows of `scan`, which has read `span`, or only the keys that its input lists.
    pub(super) fn check(&self, scan: &Operation, span: &KeyRange) -> Result<(), Verdict> {
        let rows = scan.output.as_object().ok_or("a scan has no map of rows")?;
        if scan.rows.is_some_and(|count| count != rows.len() as u64) {
            let reason = format!("{:?} rows hold {} different keys", scan.rows, rows.len());
            return Err(Verdict::Invalid(reason));
        }
        if let Some(key) = rows.keys().find(|key| !self.0.contains_key(key.as_str())) {
            return Err(Verdict::Invalid(format!("{key:?} was never written")));
        }
        let accounts: Vec<(&str, &Account)> = self
            .0
            .iter()
            .map(|(key, account)| (*key, account))
            .filter(|(key, _)| span.contains(key.as_bytes()))
            .filter(|(key, _)| {
                scan.input.as_array().is_none_or(|keys| keys.contains(&Value::from(*key)))
            })
            .collect();
        let at = |time: u64| {
            accounts.iter().try_for_each(|(key, account)| {
                let checked = account.check(rows.get(*key), time);
                checked.map_err(|verdict| verdict.map(|reason| format!("{key:?}: {reason}")))
            })
        };
        // It is enough to check the start and each invocation: until the next invocation, changes can only
        // complete, and a change that was in progress may count already.
        let mut invocations: BTreeSet<u64> = BTreeSet::new();
        for (_, account) in &accounts {
            let during = account.invocations.partition_point(|time| *time <= scan.invoked);
            let during = account.invocations[during..].iter();
            invocations.extend(during.take_while(|time| **time <= scan.completed));
        }
        let Err(mut failure) = at(scan.invoked) else { return Ok(()) };
        for time in invocations {
            match at(time) {
                Ok(()) => return Ok(()),
                Err(undecided @ Verdict::Undecided(_)) => failure = undecided,
                Err(_) => {}
            }
        }
        Err(failure)
    }
}

impl Account {
    /// Checks that `row` can be the balance at `time`.
    fn check(&self, row: Option<&Value>, time: u64) -> Result<(), Verdict> {
        let before = self.known.partition_point(|(change, _)| change.completed < time);
        let certain = before.checked_sub(1).map_or(0, |last| self.known[last].1);
        let balance = match row {
            None if before > 0 => {
                let reason = format!("the account is missing after {before} acknowledged changes");
                return Err(Verdict::Invalid(reason));
            }
            None => 0,
            Some(value) => value.as_i64().ok_or_else(|| format!("{value} is no balance"))?,
        };
        let latest = time.saturating_add(self.longest);
        let in_progress = self.known[before..].iter().map(|(change, _)| change);
        let in_progress = in_progress.take_while(|change| change.completed <= latest);
        let mut possible: Vec<&Change> =
            in_progress.chain(&self.unknown).filter(|change| change.invoked <= time).collect();
        // Most changes take effect soon after their invocation.
        possible.sort_by_key(|change| std::cmp::Reverse(change.invoked));
        let amounts: Vec<i64> = possible.iter().map(|change| change.by).collect();
        let differs = || {
            format!(
                "the balance is {balance}; the acknowledged changes add up to {certain}, and the {} others \
                 that are possible",
                amounts.len()
            )
        };
        match search(&amounts, balance - certain) {
            Search::Found(_) => Ok(()),
            Search::Impossible => {
                Err(Verdict::Invalid(format!("{} do not explain the difference", differs())))
            }
            Search::Undecided => {
                Err(Verdict::Undecided(format!("{} are too many to decide", differs())))
            }
        }
    }
}

/// The accounts that `write` changes, each with the amount.
fn changes(write: &Operation) -> Result<Vec<(&str, i64)>, String> {
    match write.f {
        Function::Incr => {
            let by = write.input.as_i64();
            let by = by.ok_or_else(|| format!("an increment has no amount: {write:?}"))?;
            Ok(vec![(&write.key, by)])
        }
        Function::Txn => Ok(transfer(write)?.to_vec()),
        _ => Ok(Vec::new()),
    }
}

/// The two accounts of a transfer, each with the amount that it gains.
pub(super) fn transfer(write: &Operation) -> Result<[(&str, i64); 2], String> {
    let malformed = || format!("not a transfer: {write:?}");
    let part = |at: usize| -> Option<(&str, i64)> {
        let [incr, key, by] = write.input.get(at)?.as_array()?.as_slice() else { return None };
        (incr == "incr").then_some((key.as_str()?, by.as_i64()?))
    };
    let (from, to) = part(0).zip(part(1)).ok_or_else(malformed)?;
    if from.0 == to.0 || from.1 != -to.1 || to.1 <= 0 {
        return Err(malformed());
    }
    Ok([from, to])
}
