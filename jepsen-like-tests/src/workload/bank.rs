//! Transfers between the accounts of one range, scans of the accounts, and their total and joins through SQL.
//!
//! The balances begin at zero and may be negative, so that they always add up to zero.

use std::time::Instant;

use isotherm_types::KeyRange;
use serde_json::json;

use super::client::{Completion, WorkloadClient};
use super::generations::Generations;
use super::joins;
use super::keys::spread;
use crate::history::Function;
use crate::sql_joins::account;
use crate::target::Target;

/// Number of accounts of a branch. All transfers are inside of a branch, and one branch is in use at a time.
pub(super) const ACCOUNTS: u64 = 6;
/// Largest amount of a transfer. Amounts from so wide an interval can be identified by their sums.
pub(super) const BY_MAX: i64 = 1 << 42;

#[derive(Debug)]
pub(super) struct Bank {
    branches: Generations,
}

impl Default for Bank {
    fn default() -> Self {
        Self { branches: Generations::new(1) }
    }
}

impl Bank {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let number = self.branches.current(0);
        if client.is_reader() {
            if client.rng.u8(0..4) == 0 {
                client.sql_sum(&KeyRange::all(), None).await;
            } else if client.rng.bool() {
                joins::step(client, &branch(number)).await;
            } else {
                client.scan(&KeyRange::prefix(branch(number).as_bytes())).await;
            }
            return;
        }
        let from = client.rng.u64(0..ACCOUNTS);
        let to = (from + client.rng.u64(1..ACCOUNTS)) % ACCOUNTS;
        let [from, to] = [from, to].map(|own| account(&branch(number), own));
        let by = client.rng.i64(1..=BY_MAX);
        let target = client.target.clone();
        let work = async { target.transfer(&from, &to, by).await.map(|()| Completion::default()) };
        let moves = json!([["incr", from, -by], ["incr", to, by]]);
        client.perform(Function::Txn, branch(number), moves, work).await;
        if client.is_unknown() {
            self.branches.note_unknown(number);
        }
    }

    pub(super) async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        client.sql_sum_until(None, deadline).await?;
        joins::finish(client, &branch(0), deadline).await?;
        client.scan_until(deadline).await
    }
}

/// First part of the keys of a branch. All branches share their first two characters, and ranges start and are
/// split only at keys of two characters, so all accounts are in one range.
fn branch(number: u64) -> String {
    format!("{}/{number}/", spread("bank", 1))
}
