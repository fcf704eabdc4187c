//! `undo`: returns the keys of a prefix to a past time.

mod notes;
mod report;

use super::at::{timestamp_of, too_old};
use super::client;
use super::data::confirm;
use super::import::bar;
use super::signals::stop_signal;
use crate::args::{self, Global};
use crate::failure::{CONDITION, Failure, INTERRUPTED, REFUSED};
use crate::output;
use isotherm_client::{ErrorKind, KeyRange, Timestamp};
use isotherm_copier::undo::{Undo, UndoError, UndoTally, Undone};
use report::UndoReport;

pub async fn run(global: &Global, args: args::Undo) -> Result<(), Failure> {
    let prefix = global.encoding().parse(&args.prefix)?;
    if prefix.is_empty() {
        return Err(Failure::usage("an empty prefix matches every key: undo one prefix at a time"));
    }
    let client = client(global)?;
    let now = client.timestamp().await?;
    let to = timestamp_of(&args.to, now);
    let until = args.until.as_ref().map(|until| timestamp_of(until, now));
    let mut command = UndoCommand { global, args: &args, to, now, needs_history: true };
    let undo = Undo::prepare(&client, KeyRange::prefix(&prefix), to, until).await;
    let undo = undo.map_err(|error| command.failure(error))?;
    let undo = undo.keep_renewed(args.keep_renewed).allow_partial(args.partial);
    let mut result = command.run(&undo).await;
    if !command.needs_history {
        undo.release().await;
        return result;
    }
    let until = undo.until();
    let note = notes::kept_history(&undo.suspend().await, to, until);
    match &mut result {
        Err(failure) if !failure.message.is_empty() => failure.message += &format!("\n{note}"),
        _ => output::stderr_line(&note),
    }
    result
}

/// The flags, and the timestamps that they stand for.
struct UndoCommand<'a> {
    global: &'a Global,
    args: &'a args::Undo,
    to: Timestamp,
    now: Timestamp,
    /// Whether a repetition of the command may have keys to write.
    needs_history: bool,
}

impl UndoCommand<'_> {
    async fn run(&mut self, undo: &Undo) -> Result<(), Failure> {
        let (args, to, until) = (self.args, self.to, undo.until());
        let mut tally = self.preview(undo).await?;
        if !args.dry_run && tally.writes() > 0 && notes::refusal(&tally, args, until).is_none() {
            confirm(&notes::question(&tally, &args.prefix), args.yes)?;
            if !args.yes {
                // Other clients may have written while the question was open.
                tally = self.preview(undo).await?;
            }
        }
        let refusal = notes::refusal(&tally, args, until);
        let is_dry_run = args.dry_run || refusal.is_some();
        self.needs_history = tally.writes() > 0 || (is_dry_run && tally.conflicts() > 0);
        let done = if is_dry_run || tally.writes() == 0 {
            Undone { tally, ..Undone::default() }
        } else {
            // Not earlier, so that Ctrl-C ends the question.
            let stop = stop_signal()?;
            let progress = bar(None, "keys done");
            let done = undo.run(&stop, |keys| progress.inc(keys)).await;
            progress.finish_and_clear();
            self.needs_history = done.failure.is_some();
            done
        };
        let report =
            UndoReport { done: &done, to, until, is_dry_run, keeps_renewed: args.keep_renewed };
        // A closed pipe must not hide that keys are left.
        let printed = report.print(self.global);
        if matches!(done.failure, Some(UndoError::Conflict)) {
            let keys = done.tally.changed.count + done.tally.reverted.count;
            return Err(Failure::new(CONDITION, notes::conflict(keys, until)));
        }
        if let Some(error) = done.failure {
            let mut failure = self.failure(error);
            // An age would mean another time by then.
            failure.message += &format!(
                "\nThe command can be repeated, with --to {to} --until {until}: it skips what is done."
            );
            if !args.partial && done.began.is_some() {
                failure.message +=
                    " Add --partial then, because the writes of this run count as later changes.";
            }
            return Err(failure);
        }
        if let Some(why) = refusal {
            return Err(Failure::new(CONDITION, why));
        }
        // With --partial, the keys that an interrupted undo has written are no failure.
        let left = if args.partial { done.tally.changed.count } else { done.tally.conflicts() };
        if left > 0 && !args.dry_run {
            let keys = output::count(left as usize, "key");
            let why = format!(
                "not undone: {keys} that changed again after timestamp {until}\nIf you repeat the command, give --until {until}, or it undoes those changes too."
            );
            return Err(Failure::new(CONDITION, why));
        }
        printed
    }

    async fn preview(&mut self, undo: &Undo) -> Result<UndoTally, Failure> {
        let progress = bar(None, "keys compared");
        let tally = undo.preview(|keys| progress.inc(keys)).await;
        progress.finish_and_clear();
        tally.map_err(|error| self.failure(error))
    }

    fn failure(&mut self, error: UndoError) -> Failure {
        match error {
            UndoError::Future(ts) => {
                let flag = if ts == self.to { "--to" } else { "--until" };
                Failure::new(REFUSED, format!("{flag} is in the future: give a past time"))
            }
            UndoError::Reversed => Failure::usage("--until is before --to: give a later time"),
            UndoError::Misfit(..) => Failure::new(
                CONDITION,
                format!("{error}. Change the table first, or undo a narrower prefix"),
            ),
            UndoError::Conflict | UndoError::NeedsAdmin(_) => Failure::new(CONDITION, error),
            UndoError::Interrupted => Failure::new(INTERRUPTED, error),
            UndoError::Client(error) if error.kind == ErrorKind::SnapshotTooOld => {
                self.needs_history = false;
                let name = format!("--to {}", self.args.to.typed);
                let why = match error.safe_point {
                    Some(oldest) => too_old(&name, oldest, self.now),
                    None => format!(
                        "{name} is too long ago. Keep more with the setting history.retention"
                    ),
                };
                let remedy = "The history also begins anew when a cluster is founded or recovered. \
                              Older rows are only in backups: `isotherm restore BACKUP --into PREFIX` \
                              writes them beside the current ones.";
                Failure::new(REFUSED, format!("{why}\n{remedy}"))
            }
            UndoError::Client(error) => error.into(),
        }
    }
}
