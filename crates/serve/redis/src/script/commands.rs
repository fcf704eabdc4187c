//! Executes the commands that a script calls, with the rights of its sender.

use super::task::Task;
use crate::command::{Command, Data, SessionCommand, Span, lookup, pattern};
use crate::data::{Database, Draft, Plan};
use crate::resp::Reply;
use crate::span::keys_at;
use bytes::Bytes;
use std::collections::BTreeSet;
use tokio::time::timeout_at;

const NOT_ALLOWED: &str = "ERR This Redis command is not allowed from script";
/// Most bytes of a name that an error repeats.
const NAME_BYTES_MAX: usize = 128;

/// Returns the reply that the script sees. `Err`: a row is unavailable or a limit is reached, and the caller has to
/// roll the script back. Redis has no such errors, so scripts are not written to be committed halfway after one.
pub(super) async fn execute(
    draft: &mut Draft,
    task: &Task,
    words: &[Bytes],
) -> Result<Reply, String> {
    let command = match parse(words, task.call.read_only) {
        Ok(command) => command,
        Err(error) => return Ok(error),
    };
    match timeout_at(task.deadline.into(), run(draft, &task.database, command)).await {
        Ok(Err(Reply::Error(text) | Reply::NotApplied(text) | Reply::Unconfirmed(text)))
            if !text.starts_with(b"NOPERM") =>
        {
            let text = String::from_utf8_lossy(&text);
            Err(text
                .trim_start_matches("ERR ")
                .trim_start_matches("the write was not applied: ")
                .to_owned())
        }
        Ok(Ok(reply) | Err(reply)) => Ok(reply),
        Err(_) => Err("its keys could not be read in time".to_owned()),
    }
}

/// Whether a command needs the row of `key`, and no other.
pub(super) fn uses_only(words: &[Bytes], key: &Bytes) -> bool {
    let Ok(Command::Data(Data::Ops { ops, .. })) = parse(words, false) else { return false };
    ops.iter().all(|(used, _)| used == key)
}

fn parse(words: &[Bytes], read_only: bool) -> Result<Command, Reply> {
    if words.is_empty() {
        return Err(Reply::error(
            "ERR Please specify at least one argument for this redis lib call",
        ));
    }
    let spec = lookup(words).map_err(|error| match error {
        Reply::Error(text) if text.starts_with(b"ERR wrong number") => {
            Reply::error("ERR Wrong number of args calling Redis command from script")
        }
        Reply::Error(text) if text.starts_with(b"ERR unknown subcommand") => {
            unsupported(&words[..2].join(&b' '))
        }
        _ => unsupported(&words[0]),
    })?;
    if !spec.in_script {
        return Err(Reply::error(NOT_ALLOWED));
    }
    if read_only && spec.writes {
        return Err(Reply::error("ERR Write commands are not allowed from read-only scripts."));
    }
    spec.parse(words)
}

fn unsupported(name: &[u8]) -> Reply {
    let name = name[..name.len().min(NAME_BYTES_MAX)].escape_ascii();
    Reply::error(format!(
        "ERR Unknown Redis command called from script: '{name}' (Isotherm does not support it)"
    ))
}

async fn run(draft: &mut Draft, database: &Database, command: Command) -> Result<Reply, Reply> {
    match command {
        Command::Reply(reply) => Ok(reply),
        Command::Data(data) => {
            let plan = Plan::new(database, data)?;
            draft.run_plan(&plan).await
        }
        Command::Span(Span::Keys(wanted)) => {
            let mut keys = BTreeSet::from_iter(keys_at(database, &wanted, draft.at()).await?);
            for (key, exists) in draft.buffered(&database.prefix) {
                if !exists {
                    keys.remove(&key);
                } else if may_read(database, &key) && pattern::matches(&wanted, &key) {
                    keys.insert(key);
                }
            }
            Ok(Reply::Array(keys.into_iter().map(Reply::Bulk).collect()))
        }
        // The time of the snapshot, which agrees with the times to live that the script sees.
        Command::Session(SessionCommand::Time) => {
            let ms = draft.at().physical_ms();
            let parts = [ms / 1000, ms % 1000 * 1000];
            Ok(Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).into()))
        }
        _ => Ok(Reply::error(NOT_ALLOWED)),
    }
}

/// The draft of a group also has the keys that other users have written.
fn may_read(database: &Database, key: &[u8]) -> bool {
    database.row_key(key).is_ok_and(|row| database.may_read(&row))
}
