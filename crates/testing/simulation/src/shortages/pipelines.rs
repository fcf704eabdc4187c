//! Clients send hundreds of `APPEND` and `HSET` over several ranges as one transaction, as the Redis port does with a
//! pipeline. They share no key and there is no fault, so all must commit without the help of a resolver.

use crate::operator::Operator;
use crate::{journal, timely_reads};
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use futures::future::try_join_all;
use isotherm_client::{Action, ActionResult, Client, TransactOutcome};
use isotherm_types::limits::TRANSACTION_OPS_MAX;
use isotherm_values::{ValueOp, ValueResult};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// Each begins a range.
const PREFIXES: [&str; 4] = ["a", "b", "c", "d"];
/// The default of a client.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A key is a hash if its number is a multiple of this.
const HASH_EVERY: usize = 5;

/// The range and the number of the key of each command.
type Pipeline = Vec<(&'static str, usize)>;

/// Returns the number of commands.
pub async fn run(operator: &Operator, reader: &Client, rng: &mut Rng) -> anyhow::Result<usize> {
    operator.split_at(&PREFIXES).await?;
    let clients: Vec<Vec<Pipeline>> = if rng.u8(..4) == 0 {
        (0..24).map(|_| vec![flood(rng)]).collect()
    } else {
        (0..12).map(|_| vec![spread(rng), spread(rng)]).collect()
    };
    let watched: Vec<_> = clients.iter().enumerate().map(|(at, own)| key(at, own[0][1])).collect();
    let load = clients.iter().enumerate().map(|(at, own)| send(operator, at, own, rng.fork()));
    timely_reads::during(reader, &watched, try_join_all(load)).await?;
    let aborts = journal::with(|journal| journal.counts.get("abort by a resolver").copied());
    if let Some(aborts) = aborts {
        bail!("pipelines without a shared key have waited for {aborts} aborts by resolvers");
    }
    Ok(clients.iter().flatten().map(Vec::len).sum())
}

/// One command for each of many keys in all ranges.
fn spread(rng: &mut Rng) -> Pipeline {
    (0..rng.usize(400..=900)).map(|at| (PREFIXES[rng.usize(..PREFIXES.len())], at)).collect()
}

/// The most commands of a transaction, in two ranges beside the primary range. Together, the clients exceed the capacity of both.
/// All keys are hashes, because a range takes at most 256 `APPEND` at once.
fn flood(rng: &mut Rng) -> Pipeline {
    let primary = (PREFIXES[rng.usize(..2)], 0);
    let others = (1..TRANSACTION_OPS_MAX).map(|at| (PREFIXES[2 + at % 2], at % 200 * HASH_EVERY));
    std::iter::once(primary).chain(others).collect()
}

fn key(client: usize, (prefix, number): (&str, usize)) -> String {
    format!("{prefix}/{client}/{number}")
}

async fn send(
    operator: &Operator,
    number: usize,
    pipelines: &[Pipeline],
    mut rng: Rng,
) -> anyhow::Result<()> {
    // With shared connections, all ranges would get the pipelines in the same order.
    let client = operator.new_client(TIMEOUT)?;
    let mut writes = BTreeMap::new();
    for pipeline in pipelines {
        sleep(Duration::from_millis(rng.u64(..5))).await;
        let commands = pipeline.iter().map(|&place| {
            let count = *writes.entry(place).and_modify(|count| *count += 1).or_insert(1);
            let (op, reply) = command(place.1, count);
            (Action::value_op(key(number, place), op), reply)
        });
        let (actions, replies): (Vec<_>, Vec<_>) = commands.unzip();
        let outcome = client.transact(actions).await.context("a pipeline fails without a fault")?;
        let TransactOutcome::Committed { results, .. } = outcome else {
            bail!("a pipeline ends with {outcome:?}")
        };
        for ((place, result), reply) in pipeline.iter().zip(results).zip(replies) {
            let is_right = result == ActionResult::Value(ValueResult::Integer(reply));
            ensure!(is_right, "the reply for {} is {result:?}, not {reply}", key(number, *place));
        }
    }
    Ok(())
}

/// The write number `count` of a key, and its reply if the earlier ones were applied once.
fn command(key_number: usize, count: i64) -> (ValueOp, i64) {
    if key_number.is_multiple_of(HASH_EVERY) {
        let fields = vec![("count".into(), count.to_string().into())];
        (ValueOp::HashSet { fields, only_new: false }, i64::from(count == 1))
    } else {
        (ValueOp::Append("x".into()), count)
    }
}
