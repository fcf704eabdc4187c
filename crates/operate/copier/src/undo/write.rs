//! Writes one batch, except for the keys that others write meanwhile.

use super::batches::compare;
use super::error::UndoError;
use super::step::{UndoStep, Verdict};
use super::undone::Undone;
use isotherm_client::{Client, ClientError, ErrorKind, TransactOptions, TransactOutcome};
use isotherm_schema::Tables;
use isotherm_table_writer::{Commit, Refusal, TableWriter};
use isotherm_types::Timestamp;

/// Writes the steps that need it, and counts all of them in `done`.
///
/// Unless the undo `may_be_partial`, a conflict before its first write ends it. A later one does not, because that would leave
/// more transactions undone in part.
pub(super) async fn write(
    client: &Client,
    tables: &Tables,
    steps: Vec<UndoStep>,
    may_be_partial: bool,
    done: &mut Undone,
) -> Result<(), UndoError> {
    let (counted, plain) = steps.into_iter().partition(|step| tables.is_counted(step.key()));
    // Keys that need no write come first, because a conflict among them ends it.
    let mut groups: Vec<Vec<UndoStep>> = vec![counted, plain];
    for group in &mut groups {
        group.extract_if(.., |step| !step.is_write()).for_each(|step| done.tally.add(&step));
    }
    while let Some(group) = groups.pop() {
        let (mut writes, others): (Vec<UndoStep>, Vec<UndoStep>) =
            group.into_iter().partition(UndoStep::is_write);
        for step in &others {
            done.tally.add(step);
        }
        if writes.is_empty() {
            continue;
        }
        let conflicts = done.tally.changed.count + done.tally.reverted.count;
        if conflicts > 0 && !may_be_partial && done.last_write.is_none() {
            return Err(UndoError::Conflict);
        }
        match send(client, tables, &writes).await? {
            Ok(ts) => {
                done.last_write = done.last_write.max(Some(ts));
                for step in &writes {
                    done.tally.add(step);
                }
            }
            Err(position) => {
                let failed = writes.remove(position);
                // A transaction names only one failed guard. With halves, many of them do not cost quadratic work.
                let second_half = writes.split_off(writes.len() / 2);
                groups.extend([second_half, writes, look_again(client, failed).await?]);
            }
        }
    }
    Ok(())
}

/// Writes `steps`, of which all or none are counted, in one transaction. The inner error is the position of one whose key has changed.
async fn send(
    client: &Client,
    tables: &Tables,
    steps: &[UndoStep],
) -> Result<Result<Timestamp, usize>, ClientError> {
    let changes = Vec::from_iter(steps.iter().filter_map(|step| step.by_table(tables)));
    if !changes.is_empty() {
        // The rows were within their bounds then, and a quota may come back only after the rows that need it.
        let commit = Commit { changes, ignores_bounds: true, ..Commit::default() };
        return match TableWriter::new(client.clone()).commit(tables, &commit).await? {
            Ok(ts) => Ok(Ok(ts)),
            Err(Refusal::Duplicate(position) | Refusal::Changed(position)) => Ok(Err(position)),
            Err(refusal) => {
                Err(ClientError::new(ErrorKind::Condition, refusal.error(tables, &commit).message))
            }
        };
    }
    let actions = steps.iter().flat_map(UndoStep::actions).collect();
    match client.transact_with(actions, TransactOptions::default().without_results()).await? {
        TransactOutcome::Committed { ts, .. } => Ok(Ok(ts)),
        // Each step has two actions.
        TransactOutcome::GuardFailed(guard) => Ok(Err(guard.position / 2)),
        _ => {
            let why = "a transaction has an outcome that this program does not know";
            Err(ClientError::new(ErrorKind::Indeterminate, why))
        }
    }
}

/// What a key needs after its guard has failed.
async fn look_again(client: &Client, failed: UndoStep) -> Result<Vec<UndoStep>, ClientError> {
    let mut steps = Box::pin(compare(client, vec![failed.change])).await?;
    for step in &mut steps {
        // Only an expiry earns another attempt. A key that is absent again has come and gone, and could do so for ever.
        let has_just_expired = failed.version.is_some() && step.version.is_none();
        if step.is_write() && !has_just_expired {
            step.verdict = Verdict::Changed;
        }
    }
    Ok(steps)
}
