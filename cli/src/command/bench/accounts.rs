//! The accounts of `bench transfer`, and the check of their balances.

use crate::args::Transfer;
use crate::failure::{CONDITION, Failure, UNEXPECTED};
use isotherm_client::{Action, Client, ClientError, ScanOptions, TransactOutcome};
use isotherm_types::{Key, KeyRange};
use std::sync::atomic::{AtomicI64, Ordering};

/// Accounts that one transaction opens. They fit into it even with the longest keys.
const OPENED_AT_ONCE: usize = 200;

/// Accounts, which are numbered in the order of their keys.
pub struct Accounts {
    pub keys: Vec<Key>,
    span: KeyRange,
    opening_balance: i64,
    /// The balances according to the acknowledged transfers.
    expected: Vec<AtomicI64>,
}

impl Accounts {
    pub fn new(args: &Transfer) -> Self {
        Self {
            keys: (0..args.accounts).map(|n| format!("{}{n:06}", args.prefix).into()).collect(),
            span: KeyRange::prefix(args.prefix.as_bytes()),
            opening_balance: args.balance,
            expected: (0..args.accounts).map(|_| AtomicI64::new(args.balance)).collect(),
        }
    }

    /// Writes the opening balances. Without `overwrite` no key may have the prefix.
    pub async fn open(&self, client: &Client, overwrite: bool) -> Result<(), Failure> {
        let exists = |key: &Key| {
            let why = format!(
                "the key {} exists: choose an unused --prefix, or let --overwrite replace the accounts",
                key.escape_ascii()
            );
            Failure::new(CONDITION, why)
        };
        if !overwrite {
            let first = ScanOptions { limit: Some(1), keys_only: true, ..self.scan_options() };
            if let Some((key, _)) = client.scan(first).collect().await?.first() {
                return Err(exists(key));
            }
        }
        for keys in self.keys.chunks(OPENED_AT_ONCE) {
            let mut actions = Vec::new();
            for key in keys {
                if !overwrite {
                    // The key may have been written since the scan.
                    actions.push(Action::check_absent(key.clone()));
                }
                actions.push(Action::put(key.clone(), self.opening_balance.to_string()));
            }
            if let TransactOutcome::GuardFailed(guard) = client.transact(actions).await? {
                return Err(exists(&guard.key));
            }
        }
        Ok(())
    }

    fn scan_options(&self) -> ScanOptions {
        ScanOptions { span: self.span.clone(), ..ScanOptions::default() }
    }

    /// The first account of each range, ascending.
    pub async fn range_starts(&self, client: &Client) -> Result<Vec<usize>, ClientError> {
        let ranges = client.admin().ranges(&self.span).await?;
        let starts = ranges.iter().map(|range| range.descriptor.span.start());
        Ok(starts.map(|start| self.keys.partition_point(|key| key < start)).collect())
    }

    /// Moves an amount unless that overdraws `from`. Returns whether it was moved.
    pub async fn transfer(
        &self,
        client: &Client,
        from: usize,
        to: usize,
        amount: i64,
    ) -> Result<bool, ClientError> {
        let debit = Action::add(self.keys[from].clone(), -amount).min(0);
        let credit = Action::add(self.keys[to].clone(), amount);
        let outcome = client.transact(vec![debit, credit]).await?;
        let is_committed = matches!(outcome, TransactOutcome::Committed { .. });
        if is_committed {
            self.expected[from].fetch_sub(amount, Ordering::Relaxed);
            self.expected[to].fetch_add(amount, Ordering::Relaxed);
        }
        Ok(is_committed)
    }

    /// Reads all balances at one timestamp, checks them, and returns their total.
    pub async fn verify(&self, client: &Client, are_outcomes_known: bool) -> Result<i64, Failure> {
        let mut balances: Vec<Option<i64>> = vec![None; self.keys.len()];
        let mut scan = client.scan(self.scan_options());
        while let Some(page) = scan.next_page().await? {
            for (key, row) in page.rows {
                if let Ok(account) = self.keys.binary_search(&key) {
                    balances[account] = String::from_utf8_lossy(&row.value).parse().ok();
                }
            }
        }
        self.check(&balances, are_outcomes_known).map_err(|wrong| {
            let why =
                format!("{wrong}; unless another client wrote to the accounts, this is a bug");
            Failure::new(UNEXPECTED, why)
        })
    }

    /// A transfer that is lost or applied twice keeps the total, so each balance is compared too if it is known.
    fn check(&self, balances: &[Option<i64>], are_outcomes_known: bool) -> Result<i64, String> {
        let mut total = 0_i64;
        for ((key, balance), expected) in self.keys.iter().zip(balances).zip(&self.expected) {
            let (key, expected) = (key.escape_ascii(), expected.load(Ordering::Relaxed));
            match *balance {
                None => return Err(format!("{key} has no balance")),
                Some(found) if found < 0 => return Err(format!("{key} is overdrawn: {found}")),
                Some(found) if are_outcomes_known && found != expected => {
                    return Err(format!("{key} has {found} instead of {expected}"));
                }
                Some(found) => total = total.saturating_add(found),
            }
        }
        let opening = self.opening_balance * self.keys.len() as i64;
        if total != opening {
            return Err(format!("the total is {total} instead of {opening}"));
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_finds_every_kind_of_wrong_balance() {
        let accounts = Accounts {
            keys: vec!["a".into(), "b".into()],
            span: KeyRange::all(),
            opening_balance: 10,
            expected: vec![AtomicI64::new(7), AtomicI64::new(13)],
        };
        for (balances, are_outcomes_known, result) in [
            ([Some(7), Some(13)], true, Ok(20)),
            ([Some(4), Some(16)], false, Ok(20)),
            ([Some(4), Some(16)], true, Err("a has 4 instead of 7")),
            ([Some(7), Some(10)], false, Err("the total is 17 instead of 20")),
            ([Some(-1), Some(21)], false, Err("a is overdrawn: -1")),
            ([Some(20), None], false, Err("b has no balance")),
        ] {
            let checked = accounts.check(&balances, are_outcomes_known);
            assert_eq!(checked, result.map_err(str::to_owned));
        }
    }
}
