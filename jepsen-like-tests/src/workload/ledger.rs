//! A bank across ranges: transfers that must leave a minimum balance, most of them with one hot account.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use fastrand::Rng;

use super::client::WorkloadClient;
use super::keys::spread;
use crate::target::Target;
use crate::transaction::{Effect, Step};

const ACCOUNTS: u64 = 6;
const HOT: u64 = 0;
const OPENING_BALANCE: i64 = 1000;
/// The sum of all balances.
pub(crate) const OPENING_SUM: i64 = OPENING_BALANCE * ACCOUNTS as i64;
const BALANCE_MIN: i64 = 100;
/// Largest usual amount. Balances are often near the minimum, where debits must wait for each other.
const AMOUNT_MAX: i64 = 600;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    is_open: AtomicBool,
    steps: AtomicU64,
}

impl Ledger {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let number = self.steps.fetch_add(1, Ordering::Relaxed);
        if !self.is_open.load(Ordering::Relaxed) {
            let mut steps = opening();
            steps.push(client.receipt(&account(HOT), number));
            // A failed guard means that another client has opened the accounts.
            if client.transact(steps).await {
                self.is_open.store(true, Ordering::Relaxed);
            }
            return;
        }
        // The kinds take turns, so that a short run has all of them.
        match number % 10 {
            0 | 5 => client.snapshot(None).await,
            1 => {
                let key = account(client.rng.u64(..ACCOUNTS));
                client.entry(key, None).await;
            }
            7 => {
                let make = |client: &mut WorkloadClient<T>, place: usize| {
                    let amount = client.rng.i64(1..=AMOUNT_MAX);
                    let mut steps = transfer(&mut client.rng, amount);
                    steps.push(client.receipt(&steps[0].0, number + ((place as u64) << 48)));
                    steps
                };
                client.transact_batch(make).await;
            }
            turn => {
                let amount = if turn == 2 { OPENING_SUM } else { client.rng.i64(1..=AMOUNT_MAX) };
                let mut steps = transfer(&mut client.rng, amount);
                let receipt = client.receipt(&steps[0].0, number);
                steps.push(receipt);
                if number.is_multiple_of(3) {
                    client.transact_twice(steps).await;
                } else {
                    client.transact(steps).await;
                }
            }
        }
    }
}

fn account(number: u64) -> String {
    spread("ledger", number)
}

fn opening() -> Vec<Step> {
    let mut steps = vec![(account(HOT), Effect::Check(None))];
    steps.extend(
        (0..ACCOUNTS).map(|n| (account(n), Effect::Put(OPENING_BALANCE.to_string(), None))),
    );
    steps
}

/// Either account can be the first key. Some transfers also read an account.
fn transfer(rng: &mut Rng, amount: i64) -> Vec<Step> {
    let one = if rng.bool() { HOT } else { rng.u64(..ACCOUNTS) };
    let other = (one + rng.u64(1..ACCOUNTS)) % ACCOUNTS;
    let (from, to) = if rng.bool() { (one, other) } else { (other, one) };
    let credit = if rng.bool() { Effect::Add(amount, None) } else { Effect::Incr(amount, None) };
    let mut steps =
        vec![(account(from), Effect::Add(-amount, Some(BALANCE_MIN))), (account(to), credit)];
    if rng.u8(..8) == 0 {
        steps.push((account(rng.u64(..ACCOUNTS)), Effect::Get));
    }
    rng.shuffle(&mut steps);
    steps
}
