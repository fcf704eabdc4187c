//! Clients send hundreds of `APPEND` and `HSET` over several ranges as one transaction, as the Redis port does with a
//! pipeline. They share no key and there is no fault, so all must commit without the help of a resolver.

use crate::operator::Operator;
use crate::{journal, timely_reads};
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use futures::future::try_join_all;
use isotherm_client::{Action, ActionResult, Client, TransactOutcome};
use isotherm_values::{ValueOp, ValueResult};

/// Each begins a range.
const PREFIXES: [&str; 4] = ["a", "b", "c", "d"];
const ROUNDS: u8 = 2;
/// Every so many commands are an `HSET`.
const HASH_EVERY: usize = 5;

/// Returns the number of commands.
pub async fn run(operator: &Operator, reader: &Client, rng: &mut Rng) -> anyhow::Result<usize> {
    operator.split_at(&PREFIXES).await?;
    let clients = rng.usize(8..=12);
    let pipelines: Vec<_> = (0..clients).map(|client| keys_of(client, rng)).collect();
    let watched: Vec<_> = pipelines.iter().map(|keys| keys[1].clone()).collect();
    let load = try_join_all(pipelines.iter().map(|keys| send(&operator.client, keys)));
    timely_reads::during(reader, &watched, load).await?;
    let aborts = journal::with(|journal| journal.counts.get("abort by a resolver").copied());
    if let Some(aborts) = aborts {
        bail!("pipelines without a shared key have waited for {aborts} aborts by resolvers");
    }
    Ok(pipelines.iter().map(Vec::len).sum::<usize>() * usize::from(ROUNDS))
}

fn keys_of(client: usize, rng: &mut Rng) -> Vec<String> {
    let commands = 0..rng.usize(200..=400);
    commands.map(|at| format!("{}/{client}/{at}", PREFIXES[rng.usize(..PREFIXES.len())])).collect()
}

async fn send(client: &Client, keys: &[String]) -> anyhow::Result<()> {
    for round in 1..=ROUNDS {
        let (actions, replies): (Vec<_>, Vec<_>) =
            keys.iter().enumerate().map(|(at, key)| command(at, key, round)).unzip();
        let outcome = client.transact(actions).await.context("a pipeline fails without a fault")?;
        let TransactOutcome::Committed { results, .. } = outcome else {
            bail!("a pipeline ends with {outcome:?}")
        };
        for ((key, result), reply) in keys.iter().zip(results).zip(replies) {
            let is_right = result == ActionResult::Value(ValueResult::Integer(reply));
            ensure!(is_right, "in round {round} the reply for {key:?} is {result:?}");
        }
    }
    Ok(())
}

/// A command, and its reply if every round is applied once.
fn command(position: usize, key: &str, round: u8) -> (Action, i64) {
    let (op, reply) = if position.is_multiple_of(HASH_EVERY) {
        let fields = (1..=round).map(|field| (field.to_string().into(), "x".into())).collect();
        (ValueOp::HashSet { fields, only_new: false }, 1)
    } else {
        (ValueOp::Append("x".into()), round.into())
    };
    (Action::value_op(key.to_owned(), op), reply)
}
