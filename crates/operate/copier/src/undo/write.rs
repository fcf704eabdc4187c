//! Writes one batch, except for the keys that others write meanwhile.

use super::batches::compare;
use super::error::UndoError;
use super::step::{UndoStep, Verdict};
use super::undone::Undone;
use isotherm_client::{Client, ClientError, ErrorKind, TransactOptions, TransactOutcome};

/// Writes the steps that need it, and counts all of them in `done`.
///
/// Unless the undo `may_be_partial`, a conflict before its first write ends it. A later one does not, because that would leave
/// more transactions undone in part.
pub(super) async fn write(
    client: &Client,
    steps: Vec<UndoStep>,
    may_be_partial: bool,
    done: &mut Undone,
) -> Result<(), UndoError> {
    let mut groups = vec![steps];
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
        let actions = writes.iter().flat_map(UndoStep::actions).collect();
        let options = TransactOptions::default().without_results();
        match client.transact_with(actions, options).await? {
            TransactOutcome::Committed { ts, .. } => {
                done.last_write = done.last_write.max(Some(ts));
                for step in &writes {
                    done.tally.add(step);
                }
            }
            TransactOutcome::GuardFailed(guard) => {
                // Each step has two actions.
                let failed = writes.remove(guard.position / 2);
                // A transaction names only one failed guard. With halves, many of them do not cost quadratic work.
                let second_half = writes.split_off(writes.len() / 2);
                groups.extend([second_half, writes, look_again(client, failed).await?]);
            }
            _ => {
                let why = "a transaction has an outcome that this program does not know";
                return Err(ClientError::new(ErrorKind::Indeterminate, why).into());
            }
        }
    }
    Ok(())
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
