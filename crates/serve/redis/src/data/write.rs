//! Commands that write. Their ranges evaluate them, so they do not conflict with each other.

use super::bulk::Bulk;
use super::database::Permit;
use super::error::{error_reply, failure, is_too_large};
use super::limits::check_time;
use super::plan::Ops;
use super::watch::Watched;
use crate::resp::Reply;
use isotherm_client::{Action, ActionResult, ErrorKind, TransactOutcome};
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_types::Expiry;
use isotherm_types::limits::{TRANSACTION_KEYS_MAX, TTL_MS_MAX};
use isotherm_values::{Deadline, Presence, ValueOp, ValueResult};
use std::time::Duration;
use tokio::time::Instant;

/// Runs a command by itself.
pub async fn write_one(gateway: &Gateway, command: &Ops) -> Reply {
    let deletes = command.rows.iter().all(|(_, op)| matches!(op, ValueOp::Delete));
    if deletes && command.count() > 1 {
        return Box::pin(delete_in_parts(gateway, command)).await;
    }
    let applied = match Bulk::of(&[command]) {
        Some(bulk) => Box::pin(apply_bulk(gateway, bulk)).await,
        None => apply(gateway, &command.rows).await,
    };
    match applied {
        Ok(results) => reply(command, &mut results.into_iter()),
        Err(error) => error_reply(error, true),
    }
}

/// Runs `commands` as one transaction. `None`: a watched row has changed.
pub async fn write_all(
    gateway: &Gateway,
    commands: &[&Ops],
    watched: &Watched,
) -> Result<Option<Vec<Reply>>, GatewayError> {
    let mut actions = watched.guards()?;
    let guards = actions.len();
    for command in commands {
        for row in &command.rows {
            actions.push(action(row)?);
        }
    }
    let Some(results) = transact(gateway, actions, false).await? else { return Ok(None) };
    let mut results = results.into_iter().skip(guards);
    Ok(Some(commands.iter().map(|command| reply(command, &mut results)).collect()))
}

/// Runs `commands`, of which `bulk` was made, as one transaction.
pub async fn write_bulk(
    gateway: &Gateway,
    commands: &[&Ops],
    bulk: Bulk<'_>,
) -> Result<Vec<Reply>, GatewayError> {
    let mut results = apply_bulk(gateway, bulk).await?.into_iter();
    Ok(commands.iter().map(|command| reply(command, &mut results)).collect())
}

async fn apply_bulk(gateway: &Gateway, bulk: Bulk<'_>) -> Result<Vec<ActionResult>, GatewayError> {
    let results = transact(gateway, bulk.actions()?, bulk.knows_all_results()).await?;
    Ok(bulk.results(results.ok_or_else(unexpected_outcome)?))
}

/// `None`: a guard has failed.
pub(super) async fn transact(
    gateway: &Gateway,
    actions: Vec<Authorized<Action>>,
    skip_results: bool,
) -> Result<Option<Vec<ActionResult>>, GatewayError> {
    match gateway.transact(Authorized::join(actions, skip_results)).await? {
        TransactOutcome::Committed { results, .. } => Ok(Some(results)),
        TransactOutcome::GuardFailed(_) => Ok(None),
        _ => Err(unexpected_outcome()),
    }
}

async fn apply(
    gateway: &Gateway,
    rows: &[(Permit, ValueOp)],
) -> Result<Vec<ActionResult>, GatewayError> {
    if let [row] = rows {
        let result = gateway.execute(action(row)?).await?;
        return Ok(vec![result]);
    }
    let actions = rows.iter().map(action).collect::<Result<Vec<_>, _>>()?;
    Box::pin(transact(gateway, actions, false)).await?.ok_or_else(unexpected_outcome)
}

/// Uses one transaction if the keys fit into it. Caches delete thousands at once, and need no atomicity for that.
async fn delete_in_parts(gateway: &Gateway, command: &Ops) -> Reply {
    let (started, mut part_max) = (Instant::now(), TRANSACTION_KEYS_MAX);
    let mut results: Vec<ActionResult> = Vec::new();
    while results.len() < command.count() {
        let done = results.len();
        let part = &command.rows[done..command.count().min(done + part_max)];
        let applied = match check_time(started) {
            Ok(()) => apply(gateway, part).await,
            Err(error) => Err(error),
        };
        match applied {
            Ok(more) => results.extend(more),
            Err(error) if is_too_large(&error) && part.len() > 1 => part_max = part.len() / 2,
            Err(error) if done == 0 => return error_reply(error, true),
            Err(error) => {
                let text = format!(
                    "ERR the write was applied to the first {done} keys, and may have been applied to more: {error}"
                );
                return Reply::Unconfirmed(text.into());
            }
        }
    }
    reply(command, &mut results.into_iter())
}

/// An unconditional `SET` becomes a put, which has the fastest path through a range.
fn action((permit, op): &(Permit, ValueOp)) -> Result<Authorized<Action>, GatewayError> {
    let key = permit.key().clone();
    permit.allow(match op {
        ValueOp::Set { value, only_if: Presence::Any, deadline, get: false } => match *deadline {
            Deadline::Clear => Action::put(key, value.clone()),
            Deadline::Set(Expiry::AfterMs(ms @ 1..=TTL_MS_MAX)) => {
                Action::put(key, value.clone()).ttl(Duration::from_millis(ms))
            }
            _ => Action::value_op(key, op.clone()),
        },
        _ => Action::value_op(key, op.clone()),
    })
}

/// Takes the results of `command`, also if one of them is lost.
fn reply(command: &Ops, results: &mut impl Iterator<Item = ActionResult>) -> Reply {
    let known =
        command.rows.iter().zip(results).filter_map(|((_, op), result)| match (op, result) {
            (_, ActionResult::Value(result)) => Some(result),
            (ValueOp::Set { only_if: Presence::Any, get: false, .. }, _) => {
                Some(ValueResult::Integer(1))
            }
            _ => None,
        });
    let known: Vec<ValueResult> = known.collect();
    if known.len() < command.count() {
        return Reply::error(
            "ERR the write was applied, but this result was too large to keep: read the key",
        );
    }
    command.shape.reply(known)
}

fn unexpected_outcome() -> GatewayError {
    failure(ErrorKind::Indeterminate, "the transaction has an unexpected outcome")
}
