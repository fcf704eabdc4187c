//! Which commands of a pipeline run together.
//!
//! Consecutive reads share a snapshot, and consecutive writes a transaction. One group runs at a time, so no client sees
//! the effect of a command without those before it. A group that is refused is divided; one that times out fails as a whole.

use crate::command::Command;
use crate::data::{
    Database, Ops, Watched, error_reply, is_not_applied, is_too_large, read_group, read_one,
    write_all, write_one,
};
use crate::resp::Reply;
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Most writes in a group that return a value. A transaction drops the results that do not fit into its response.
const LARGE_RESULTS_MAX: usize = 3;
/// A later failure leaves no time for another attempt before the client gives up and sends its commands again.
const REFUSAL_TIME_MAX: Duration = Duration::from_millis(500);

/// A checked request that waits for its turn.
pub(super) enum Step {
    Done(Reply),
    /// Can be a part of a group.
    Ops(Ops),
    /// Can change the meaning of later requests, which are therefore checked after it has run.
    Barrier(Command),
}

/// Runs the groups of steps that were checked together.
#[derive(Default)]
pub(super) struct Groups {
    /// Half the size of the last group that was refused.
    commands_max: Option<usize>,
}

impl Groups {
    /// Runs `first` and maybe further [`Step::Ops`] of `steps`, which begin with it. Returns their replies.
    pub async fn run(
        &mut self,
        database: &Database,
        first: &Ops,
        steps: &VecDeque<Step>,
    ) -> Vec<Reply> {
        if steps.len() > 1 {
            let mut commands = members(steps, first.writes(), self.commands_max);
            while commands.len() > 1 {
                let replies = Box::pin(run_together(database, &commands, first.writes())).await;
                if !replies.is_empty() {
                    return replies;
                }
                // Of reads, it is the first one that has failed.
                if !first.writes() {
                    break;
                }
                commands.truncate(commands.len() / 2);
                self.commands_max = Some(commands.len());
            }
        }
        let reply = match first.writes() {
            true => write_one(&database.gateway, first).await,
            false => read_one(database, first).await,
        };
        vec![reply]
    }
}

fn members(steps: &VecDeque<Step>, writes: bool, commands_max: Option<usize>) -> Vec<&Ops> {
    let (mut commands, mut count, mut bytes, mut large) = (Vec::new(), 0, 0, 0);
    for step in steps {
        let command = match step {
            Step::Done(_) => continue,
            Step::Ops(command) if command.writes() == writes => command,
            _ => break,
        };
        count += command.count();
        bytes += command.size_bytes();
        large += command.large_results();
        if commands_max == Some(commands.len())
            || count > TRANSACTION_KEYS_MAX
            || bytes > TRANSACTION_BYTES_MAX
            || (writes && large > LARGE_RESULTS_MAX)
        {
            break;
        }
        commands.push(command);
    }
    commands
}

/// Commands without a reply had no effect.
async fn run_together(database: &Database, commands: &[&Ops], writes: bool) -> Vec<Reply> {
    if !writes {
        return read_group(database, commands).await;
    }
    let started = Instant::now();
    match write_all(&database.gateway, commands, &Watched::default()).await {
        Ok(replies) => replies.unwrap_or_default(),
        Err(error) if is_too_large(&error) => Vec::new(),
        Err(error) if is_not_applied(&error) && started.elapsed() < REFUSAL_TIME_MAX => Vec::new(),
        Err(error) => vec![error_reply(error, true); commands.len()],
    }
}
