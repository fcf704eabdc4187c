//! A workload of random transactions and plain writes on a few small counters and hashes, which often expire.
//!
//! Only the replay can check it. Guards, deadlines and plain writes meet in one queue, as in no other workload.

use super::replay::{Replay, Snapshot};
use anyhow::ensure;
use fastrand::Rng;
use isotherm_client::{
    Action, ActionResult, Client, ClientError, TransactOptions, TransactOutcome, WriteResult,
};
use isotherm_rangestate::ops::OpResult;
use isotherm_types::{Expiry, Key, Timestamp};
use isotherm_values::{Deadline, Presence, ValueOp};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Spread over the key space, so that most splits separate some.
const KEYS: [&str; 6] = ["+mixed", "9mixed", "Hmixed", "Wmixed", "gmixed", "wmixed"];
/// Mostly hashes. On the other keys, these would make most guards fail.
const TYPED_KEYS: [&str; 3] = ["5typed", "Ptyped", "ptyped"];

/// What a client was told.
pub enum Seen {
    Rows(Snapshot),
    /// The result of an operation on a key, and its timestamp if the client learns that.
    Returned(Key, Option<Timestamp>, ActionResult),
    /// Whether the only transaction that reads this key has committed; `None`: unknown.
    Ended(Key, Option<bool>),
}

impl Seen {
    /// Fails unless the replay agrees.
    pub fn check(&self, replay: &Replay) -> anyhow::Result<()> {
        match self {
            Self::Rows(snapshot) => replay.compare(snapshot)?,
            Self::Returned(key, at, returned) => {
                let all = replay.results(key);
                let is_found = all
                    .iter()
                    .any(|(ts, result)| at.is_none_or(|at| at == *ts) && agree(returned, result));
                ensure!(
                    is_found,
                    "a client got {returned:?} for {key:?} at {at:?}, but the replay {all:?}"
                );
            }
            Self::Ended(marker, has_committed) => {
                let times = replay.results(marker).len();
                let agrees = has_committed.map_or(times <= 1, |has| times == usize::from(has));
                ensure!(
                    agrees,
                    "{marker:?} has committed {times} times, but its client got {has_committed:?}"
                );
            }
        }
        Ok(())
    }
}

fn agree(returned: &ActionResult, replayed: &OpResult) -> bool {
    match returned {
        ActionResult::Written(WriteResult::Put { .. }) => *replayed == OpResult::Put,
        ActionResult::Written(WriteResult::Deleted(deleted)) => {
            *replayed == OpResult::Deleted { existed: deleted.existed }
        }
        ActionResult::Written(WriteResult::Incremented(sum)) => {
            *replayed == OpResult::Incr { value: sum.value }
        }
        ActionResult::Got(got) => matches!(replayed, OpResult::Got { value, .. } if value == got),
        ActionResult::Value(got) => matches!(replayed, OpResult::Value(result) if **result == *got),
        ActionResult::Checked => *replayed == OpResult::Checked,
        ActionResult::ExpirySet { existed, had_expiry, .. } => {
            *replayed == OpResult::ExpirySet { existed: *existed, had_expiry: *had_expiry }
        }
        other => *other == ActionResult::Forgotten,
    }
}

/// Performs one random request.
pub async fn step(client: &Client, rng: &mut Rng) -> Vec<Seen> {
    let key = any_key(rng);
    match rng.u8(..14) {
        0 => Snapshot::read(client).await.into_iter().map(Seen::Rows).collect(),
        1..=3 => {
            let Ok(result) = client.execute(write(key, rng), None).await else { return Vec::new() };
            let ts = match &result {
                ActionResult::Written(WriteResult::Put { ts })
                | ActionResult::ExpirySet { ts, .. } => *ts,
                ActionResult::Written(WriteResult::Deleted(deleted)) => deleted.ts,
                ActionResult::Written(WriteResult::Incremented(sum)) => sum.ts,
                _ => return Vec::new(),
            };
            vec![Seen::Returned(key.into(), Some(ts), result)]
        }
        10..=12 => typed_step(client, key, rng).await,
        4 => race_for_a_balance(client, key, rng).await,
        13 => batch(client, rng).await,
        _ => transact(client, key, actions(client, key, rng).await, rng).await,
    }
}

/// The actions of a random transaction whose first key is `primary`.
async fn actions(client: &Client, primary: &'static str, rng: &mut Rng) -> Vec<Action> {
    let mut actions = vec![action(client, primary, rng).await];
    for _ in 0..rng.usize(1..=2) {
        let key = any_key(rng);
        actions.push(action(client, key, rng).await);
    }
    actions
}

/// Transactions of one call, which meet on their keys. Some have a single key, and so need no coordinator. They have only two
/// first keys, so that most of those without a get share a part.
async fn batch(client: &Client, rng: &mut Rng) -> Vec<Seen> {
    let (primaries, mut all) = ([any_key(rng), any_key(rng)], Vec::new());
    for _ in 0..rng.usize(2..=6) {
        let primary = primaries[usize::from(rng.u8(..4) == 0)];
        let actions = match rng.bool() {
            true => vec![action(client, primary, rng).await, action(client, primary, rng).await],
            false => actions(client, primary, rng).await,
        };
        all.push(marked(primary, actions, Action::check_absent, rng));
    }
    let outcomes = client.transact_many(all.clone()).await.expect("it is within the limits");
    all.iter().zip(outcomes).flat_map(|((actions, _), outcome)| told(actions, outcome)).collect()
}

/// Operations of Redis commands, alone or in a transaction.
async fn typed_step(client: &Client, counter: &'static str, rng: &mut Rng) -> Vec<Seen> {
    let first = typed_action(counter, rng);
    if first.is_read_only() || rng.u8(..3) > 0 {
        let actions = vec![first, typed_action(counter, rng), typed_action(counter, rng)];
        return transact(client, counter, actions, rng).await;
    }
    let key = first.key().clone();
    let Ok(result) = client.execute(first, None).await else { return Vec::new() };
    vec![Seen::Returned(key, None, result)]
}

fn typed_action(counter: &'static str, rng: &mut Rng) -> Action {
    let hash = TYPED_KEYS[rng.usize(..TYPED_KEYS.len())];
    let string = if rng.u8(..4) == 0 { hash } else { counter };
    let (field, ttl_ms) = (Key::from(rng.u8(..3).to_string()), rng.u64(10..=500));
    match rng.u8(..15) {
        0 => Action::value_op(string, ValueOp::Get),
        1 => Action::value_op(string, ValueOp::GetDelete),
        2 => Action::value_op(string, ValueOp::Incr(rng.i64(-4..=4))),
        3 => {
            let only_if = if rng.bool() { Presence::Any } else { Presence::Absent };
            let deadline = Deadline::Set(Expiry::AfterMs(ttl_ms));
            Action::value_op(
                string,
                ValueOp::Set { value: "5".into(), only_if, deadline, get: false },
            )
        }
        4 => Action::expire(hash, Duration::from_millis(ttl_ms)),
        5 => Action::value_op(hash, ValueOp::HashAll),
        6 => Action::value_op(hash, ValueOp::HashDelete(vec![field])),
        7..=9 => bounded_increment(string, rng),
        _ => Action::value_op(hash, ValueOp::HashIncr { field, by: rng.i64(1..=4) }),
    }
}

/// Its bounds are narrower than those of the guarded adds, so it is often refused in their queue.
fn bounded_increment(key: &'static str, rng: &mut Rng) -> Action {
    let (min, max) = (rng.bool().then_some(2), rng.bool().then_some(7));
    let expiry = (rng.u8(..4) == 0).then(|| Expiry::AfterMs(rng.u64(10..=500)));
    Action::value_op(key, ValueOp::Add { by: rng.i64(-4..=4), min, max, expiry })
}

/// A debit needs a whole balance, and a plain decrement follows its Prepare. Random operations hardly ever meet so.
async fn race_for_a_balance(client: &Client, primary: &'static str, rng: &mut Rng) -> Vec<Seen> {
    let account = Key::from(format!("{}/balance", any_key(rng)));
    let began = Instant::now();
    if client.put(account.clone(), "5").await.is_err() {
        return Vec::new();
    }
    let delay = began.elapsed().mul_f64(rng.f64());
    let debit = vec![Action::get(primary), Action::add(account.clone(), -5).min(0)];
    let decrement = async {
        sleep(delay).await;
        client.incr(account, -1).await
    };
    tokio::join!(transact(client, primary, debit, rng), decrement).0
}

async fn transact(
    client: &Client,
    primary: &'static str,
    actions: Vec<Action>,
    rng: &mut Rng,
) -> Vec<Seen> {
    let (actions, options) = marked(primary, actions, Action::get, rng);
    told(&actions, client.transact_with(actions.clone(), options).await)
}

/// Adds a last action that reads a new key, by which the replay knows the transaction, and chooses its options.
fn marked(
    primary: &str,
    mut actions: Vec<Action>,
    read: fn(String) -> Action,
    rng: &mut Rng,
) -> (Vec<Action>, TransactOptions) {
    actions.push(read(format!("{primary}/{:016x}", rng.u64(..))));
    let options = TransactOptions::default();
    (actions, if rng.u8(..4) == 0 { options.without_results() } else { options })
}

/// What the `outcome` of [`marked`] actions tells.
fn told(actions: &[Action], outcome: Result<TransactOutcome, ClientError>) -> Vec<Seen> {
    let mut seen = Vec::new();
    let has_committed = match outcome {
        Ok(TransactOutcome::Committed { ts, results }) => {
            for (action, result) in actions.iter().zip(results) {
                seen.push(Seen::Returned(action.key().clone(), Some(ts), result));
            }
            Some(true)
        }
        Ok(_) => Some(false),
        Err(error) => error.is_definite().then_some(false),
    };
    seen.extend(actions.last().map(|marker| Seen::Ended(marker.key().clone(), has_committed)));
    seen
}

fn any_key(rng: &mut Rng) -> &'static str {
    KEYS[rng.usize(..KEYS.len())]
}

async fn action(client: &Client, key: &'static str, rng: &mut Rng) -> Action {
    match rng.u8(..11) {
        0 => Action::get(key),
        1..=3 => Action::add(key, rng.i64(-3..=4)).min(0).max(9),
        4 | 5 => match client.get(key).await {
            Ok(Some(row)) if rng.bool() => Action::check_value(key, row.value),
            Ok(Some(row)) => Action::check_written_at(key, row.ts),
            _ => Action::check_absent(key),
        },
        6 => bounded_increment(key, rng),
        _ => write(key, rng),
    }
}

fn write(key: &'static str, rng: &mut Rng) -> Action {
    // About the time between two operations on a key.
    let ttl = Duration::from_millis(rng.u64(10..=500));
    match rng.u8(..12) {
        0 => Action::delete(key),
        1 => Action::persist(key),
        2 | 3 => Action::expire(key, ttl),
        4 => Action::incr(key, 1).ttl(ttl),
        5..=8 => Action::incr(key, rng.i64(-4..=4)),
        _ => Action::put(key, rng.u8(..10).to_string()).ttl(ttl),
    }
}
