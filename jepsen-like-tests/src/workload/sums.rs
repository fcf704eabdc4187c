//! Transfers inside a range, increments of tallies in all ranges, and totals and joins at one timestamp.
//!
//! A transfer does not change any total, and its amount is less than [`TALLY_UNIT`]; increments of
//! tallies are multiples of that. So a total shows both: the remainder of the division by the unit comes
//! from partly visible transfers, the quotient from the increments.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use isotherm_types::KeyRange;
use serde_json::json;

use super::client::{Completion, WorkloadClient};
use super::joins;
use super::keys::spread;
use crate::history::Function;
use crate::sql_joins;
use crate::target::Target;

/// Increments of tallies are multiples of this. It is large, so that the parts of several partly visible
/// transfers do not cancel each other out by chance.
pub(crate) const TALLY_UNIT: i64 = 1 << 20;
/// Length of the key prefix that is the name of a group. Only tally number n and the accounts of group
/// number n have the same prefix.
pub(crate) const SUM_GROUP_BYTES: usize = 2;
/// Largest multiple of one increment; eight million of them fit into 64 bits.
const MULTIPLE_MAX: i64 = 1 << 20;
/// Number of groups of accounts, more than there are ranges.
const GROUPS: u64 = 48;
/// Number of accounts of a group.
const ACCOUNTS: u64 = 3;
/// Number of tallies: enough for every range, and few enough that clients conflict.
const TALLIES: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct Sums {
    /// The group of the latest transfer. A join of any other would hardly ever see a change between its stages.
    changing: AtomicU64,
}

impl Sums {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        if client.is_reader() && client.rng.u8(0..8) == 0 {
            joins::step(client, &branch(self.changing.load(Ordering::Relaxed))).await;
        } else if client.is_reader() {
            let span = span(client);
            let group_bytes = client.rng.bool().then_some(SUM_GROUP_BYTES);
            if client.rng.u8(0..4) == 0 {
                client.sql_sum(&span, group_bytes).await;
            } else {
                client.sum(&span, group_bytes).await;
            }
        } else if client.rng.bool() {
            let group = client.rng.u64(0..GROUPS);
            self.changing.store(group, Ordering::Relaxed);
            transfer(client, group).await;
        } else {
            increment(client).await;
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        client.sum_until(SUM_GROUP_BYTES, deadline).await?;
        client.sql_sum_until(Some(SUM_GROUP_BYTES), deadline).await?;
        joins::finish(client, &branch(self.changing.load(Ordering::Relaxed)), deadline).await?;
        client.scan_until(deadline).await
    }
}

/// Mostly all keys; sometimes the keys of one group of accounts, or the span between two groups.
fn span<T>(client: &mut WorkloadClient<T>) -> KeyRange {
    let group = client.rng.u64(0..GROUPS);
    match client.rng.u8(0..8) {
        0 => KeyRange::prefix(prefix(group).as_bytes()),
        1 => {
            let mut ends = [prefix(group), prefix(group + GROUPS / 3)];
            ends.sort();
            let [from, to] = ends;
            KeyRange::new(from, to).unwrap_or_else(|_| KeyRange::all())
        }
        _ => KeyRange::all(),
    }
}

async fn transfer<T: Target>(client: &mut WorkloadClient<T>, group: u64) {
    let number = client.rng.u64(0..ACCOUNTS);
    let from = account(group, number);
    let to = account(group, (number + client.rng.u64(1..ACCOUNTS)) % ACCOUNTS);
    let by = client.rng.i64(1..TALLY_UNIT);
    let target = client.target.clone();
    let work = async { target.transfer(&from, &to, by).await.map(|()| Completion::default()) };
    let moves = json!([["incr", from, -by], ["incr", to, by]]);
    client.perform(Function::Txn, prefix(group), moves, work).await;
}

async fn increment<T: Target>(client: &mut WorkloadClient<T>) {
    let key = spread("tally", client.rng.u64(0..TALLIES));
    let by = client.rng.i64(1..=MULTIPLE_MAX) * TALLY_UNIT;
    let target = client.target.clone();
    let work = async {
        let sum = target.incr(&key, by).await?;
        Ok(Completion { result: Some(json!(sum)), ..Completion::default() })
    };
    client.perform(Function::Incr, key.as_str(), json!(by), work).await;
}

/// Key of an account. The accounts of a group share their first two characters, and ranges start and are
/// split only at keys of two characters, so a transfer is always a batch on one range. With splits at other
/// keys, transfers could rightly be visible in part.
fn account(group: u64, number: u64) -> String {
    sql_joins::account(&branch(group), number)
}

/// First part of the keys of the accounts of a group.
fn branch(group: u64) -> String {
    format!("{}/", spread("account", group))
}

/// The first two characters of the keys of a group.
fn prefix(group: u64) -> String {
    spread("account", group).chars().take(SUM_GROUP_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn accounts_of_a_group_are_never_separated_by_a_split() {
        let prefixes: BTreeSet<String> = (0..GROUPS).map(prefix).collect();
        assert_eq!(prefixes.len() as u64, GROUPS, "two groups share a prefix");
        let tallies: BTreeSet<String> = (0..TALLIES).map(prefix).collect();
        assert_eq!(tallies.len() as u64, TALLIES, "two tallies share a prefix");
        assert!((0..TALLIES).all(|n| spread("tally", n).starts_with(&prefix(n))));
        for group in 0..GROUPS {
            for number in 0..ACCOUNTS {
                let account = account(group, number);
                assert!(account.starts_with(&prefix(group)) && prefix(group).len() == 2);
                assert!(KeyRange::prefix(prefix(group).as_bytes()).contains(account.as_bytes()));
            }
        }
    }
}
