//! Usage events as a load, and the account of their outcomes.
//!
//! An event whose tries were all refused as busy is forgotten, so the check fails if it was stored. Any other event that was given
//! up is looked up at the timestamp of the check. That keeps the check exact, even if a try takes effect later still.

use crate::{CallError, Links, Recipe, Tries, Work};
use isotherm_client::{BoxFuture, Client, ClientError, Timestamp};
use isotherm_sample_events::{Ledger, Mix, Sender};
use parking_lot::Mutex;
use std::collections::VecDeque;

/// Bounds the memory, at about 300 bytes each. Beyond it, the load repeats these events instead of making new ones.
const UNKNOWN_MAX: usize = 250_000;
const LOOKUPS_AT_ONCE: usize = 500;

/// Records events by the [`Recipe`].
pub struct Metering {
    recipe: Recipe,
    links: Links,
    mix: Mix,
    seed: u64,
    account: Mutex<Account>,
}

#[derive(Default)]
struct Account {
    ledger: Ledger,
    /// Senders whose last event has an answer.
    idle: Vec<Sender>,
    /// Senders whose last event may or may not be stored.
    unknown: VecDeque<Sender>,
    senders_made: usize,
}

impl Metering {
    /// The `ledger` has what the tables contain before the load.
    pub fn new(recipe: Recipe, links: Links, mix: Mix, seed: u64, ledger: Ledger) -> Self {
        Self {
            recipe,
            links,
            mix,
            seed,
            account: Mutex::new(Account { ledger, ..Account::default() }),
        }
    }

    fn next_sender(&self) -> Sender {
        let mut account = self.account.lock();
        let is_full = account.unknown.len() >= UNKNOWN_MAX;
        let known = if is_full { account.unknown.pop_front() } else { account.idle.pop() };
        known.unwrap_or_else(|| {
            account.senders_made += 1;
            Sender::new(self.mix, self.seed, account.senders_made)
        })
    }

    /// Ends the account, and returns what the tables must contain `at` a timestamp after the end of all operations.
    pub fn settle<'a>(
        &'a self,
        client: &'a Client,
        at: Timestamp,
    ) -> BoxFuture<'a, Result<Ledger, ClientError>> {
        let Account { mut ledger, mut unknown, .. } = std::mem::take(&mut *self.account.lock());
        Box::pin(async move {
            for senders in unknown.make_contiguous().chunks_mut(LOOKUPS_AT_ONCE) {
                let keys: Vec<_> = senders
                    .iter_mut()
                    .map(|sender| self.recipe.event_key(sender.begin()))
                    .collect();
                let rows = client.get_many(keys, Some(at)).await?;
                for (sender, row) in senders.iter_mut().zip(rows) {
                    if let Some(row) = row {
                        let outcome = Recipe::outcome(sender.begin(), &row.value);
                        sender.acknowledge(outcome, &mut ledger);
                    }
                }
            }
            Ok(ledger)
        })
    }
}

impl Work for Metering {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        Box::pin(async move {
            let mut sender = self.next_sender();
            let (was_unknown, event, id) =
                (sender.is_waiting(), sender.begin(), self.links.request_id());
            let answer = tries.run(|turn| self.recipe.record(self.links.at(turn), event, id)).await;
            let mut account = self.account.lock();
            match &answer {
                Ok(outcome) => {
                    sender.acknowledge(*outcome, &mut account.ledger);
                    account.idle.push(sender);
                }
                Err(error) if was_unknown || error.may_have_written => {
                    account.unknown.push_back(sender)
                }
                Err(_) => {}
            }
            answer.map(drop)
        })
    }
}
