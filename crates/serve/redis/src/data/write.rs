//! Commands that write. Their ranges evaluate them, so they do not conflict with each other.

use super::bulk::Bulk;
use super::database::Permit;
use super::error::{error_reply, failure, is_too_large};
use super::limits::check_time;
use super::plan::Ops;
use super::watch::Watched;
use crate::command::refusal;
use crate::resp::Reply;
use isotherm_client::{Action, ActionResult, ErrorKind, GuardReason, TransactOutcome, WriteResult};
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_types::Expiry;
use isotherm_types::limits::{TRANSACTION_KEYS_MAX, TTL_MS_MAX};
use isotherm_values::{Deadline, Presence, ValueError, ValueOp, ValueResult};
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

/// How commands have ended that were sent together.
pub enum Written {
    /// With the reply of each.
    All(Vec<Reply>),
    /// A watched row has changed, and nothing was written.
    Changed,
    /// The guard at this position among the commands was refused with this error, and nothing was written.
    Cancelled(usize, Reply),
}

/// Runs the `commands` of one block as one transaction.
pub async fn write_block(
    gateway: &Gateway,
    commands: &[&Ops],
    watched: &Watched,
) -> Result<Written, GatewayError> {
    let mut actions = watched.guards()?;
    let guards = actions.len();
    for command in commands {
        add_actions(&mut actions, command, true)?;
    }
    written(gateway.transact(Authorized::join(actions, false)).await?, guards, commands)
}

/// Runs the `commands` of a pipeline together. Each comes with whether it is inside of a block.
pub async fn write_group(
    gateway: &Gateway,
    commands: &[(&Ops, bool)],
) -> Result<Written, GatewayError> {
    let mut actions = Vec::with_capacity(commands.len());
    for (command, is_in_block) in commands {
        add_actions(&mut actions, command, *is_in_block)?;
    }
    let outcome = gateway.apply_together(Authorized::join(actions, false)).await?;
    written(outcome, 0, &commands.iter().map(|(command, _)| *command).collect::<Vec<_>>())
}

fn add_actions(
    actions: &mut Vec<Authorized<Action>>,
    command: &Ops,
    is_in_block: bool,
) -> Result<(), GatewayError> {
    for row in &command.rows {
        actions.push(if is_in_block && command.is_guard() { guard(row)? } else { action(row)? });
    }
    Ok(())
}

/// Interprets the `outcome` of the checks of the `watched` rows, followed by the actions of `commands`.
fn written(
    outcome: TransactOutcome,
    watched: usize,
    commands: &[&Ops],
) -> Result<Written, GatewayError> {
    let failed = match outcome {
        TransactOutcome::Committed { results, .. } => {
            let mut results = results.into_iter().skip(watched);
            return Ok(Written::All(
                commands.iter().map(|command| reply(command, &mut results)).collect(),
            ));
        }
        TransactOutcome::GuardFailed(failed) if failed.position < watched => {
            return Ok(Written::Changed);
        }
        TransactOutcome::GuardFailed(failed) => failed,
        _ => return Err(unexpected_outcome()),
    };
    let mut end = watched;
    let position = commands.iter().position(|command| {
        end += command.count();
        failed.position < end
    });
    let error = match failed.reason {
        GuardReason::BelowMin => ValueError::BelowMin,
        GuardReason::AboveMax => ValueError::AboveMax,
        GuardReason::Overflow => ValueError::Overflow,
        _ => ValueError::NotAnInteger,
    };
    Ok(Written::Cancelled(position.ok_or_else(unexpected_outcome)?, refusal(error)))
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
async fn transact(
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
        return Ok(vec![gateway.execute(action(row)?).await?]);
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

/// A bounded increment as the add of a transaction, which cancels that if it fails.
fn guard(row @ (permit, op): &(Permit, ValueOp)) -> Result<Authorized<Action>, GatewayError> {
    let &ValueOp::Add { by, min, max, expiry } = op else { return action(row) };
    let add = Action::add(permit.key().clone(), by);
    let add = max.into_iter().fold(min.into_iter().fold(add, Action::min), Action::max);
    permit.allow(match expiry {
        Some(Expiry::AfterMs(ms)) => add.ttl(Duration::from_millis(ms)),
        Some(Expiry::At(at)) => add.expires_at(at),
        None => add,
    })
}

/// Takes the results of `command`, also if one of them is lost.
fn reply(command: &Ops, results: &mut impl Iterator<Item = ActionResult>) -> Reply {
    let known =
        command.rows.iter().zip(results).filter_map(|((_, op), result)| match (op, result) {
            (_, ActionResult::Value(result)) => Some(result),
            (_, ActionResult::Written(WriteResult::Incremented(sum))) => {
                Some(ValueResult::Integer(sum.value))
            }
            (ValueOp::Set { only_if: Presence::Any, get: false, .. }, _) => {
                Some(ValueResult::Integer(1))
            }
            _ => None,
        });
    let known: Vec<ValueResult> = known.collect();
    if known.len() < command.count() {
        return Reply::error(match command.writes() {
            true => {
                "ERR the write was applied, but this result was too large to keep: read the key"
            }
            false => "ERR this result was too large to keep: read the key again",
        });
    }
    command.shape.reply(known)
}

pub(super) fn unexpected_outcome() -> GatewayError {
    failure(ErrorKind::Indeterminate, "the transaction has an unexpected outcome")
}
