//! `undo`: returns the keys of a prefix to a past time.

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
use isotherm_copier::undo::{Undo, UndoError, Undone};
use report::Report;

pub async fn run(global: &Global, args: args::Undo) -> Result<(), Failure> {
    let prefix = global.encoding().parse(&args.prefix)?;
    if prefix.is_empty() {
        return Err(Failure::usage("an empty prefix matches every key: undo one prefix at a time"));
    }
    let client = client(global)?;
    let now = client.timestamp().await?;
    let to = timestamp_of(&args.to, now);
    let until = args.until.as_ref().map(|until| timestamp_of(until, now));
    let command = Command { global, args: &args, to, now };
    let undo = Undo::prepare(&client, KeyRange::prefix(&prefix), to, until).await;
    let undo = undo.map_err(|error| command.failure(error))?;
    let result = command.run(&undo).await;
    undo.release().await;
    result
}

/// The flags, and the timestamps that they stand for.
struct Command<'a> {
    global: &'a Global,
    args: &'a args::Undo,
    to: Timestamp,
    now: Timestamp,
}

impl Command<'_> {
    async fn run(&self, undo: &Undo) -> Result<(), Failure> {
        let (args, to, until) = (self.args, self.to, undo.until());
        let progress = bar(None, "keys compared");
        let tally = undo.survey(|keys| progress.inc(keys)).await;
        progress.finish_and_clear();
        let tally = tally.map_err(|error| self.failure(error))?;
        let done = if args.dry_run || tally.writes() == 0 {
            Undone { tally, ..Undone::default() }
        } else {
            let restored = output::count(tally.restored.count as usize, "key");
            let (deleted, prefix) = (tally.deleted.count, &args.prefix);
            let what = format!("restore {restored} and delete {deleted} under {prefix:?}");
            confirm(&what, args.yes)?;
            // Not earlier, so that Ctrl-C ends the question.
            let stop = stop_signal()?;
            let progress = bar(None, "keys done");
            let done = undo.run(&stop, |keys| progress.inc(keys)).await;
            progress.finish_and_clear();
            done
        };
        let report = Report { done: &done, to, until, is_dry_run: args.dry_run };
        // A closed pipe must not hide that keys are left.
        let printed = report.print(self.global);
        if let Some(error) = done.failure {
            let mut failure = self.failure(error);
            // An age would mean another time by then.
            failure.message += &format!(
                "\nThe command can be repeated, with --to {to} --until {until}: it skips what is done."
            );
            return Err(failure);
        }
        if done.tally.changed.count > 0 && !args.dry_run {
            let keys = output::count(done.tally.changed.count as usize, "key");
            let why = format!(
                "not undone: {keys} that changed again after timestamp {until}\nIf you repeat the command, give --until {until}, or it undoes those changes too."
            );
            return Err(Failure::new(CONDITION, why));
        }
        printed
    }

    fn failure(&self, error: UndoError) -> Failure {
        match error {
            UndoError::Future(ts) => {
                let flag = if ts == self.to { "--to" } else { "--until" };
                Failure::new(REFUSED, format!("{flag} is in the future: give a past time"))
            }
            UndoError::Reversed => Failure::usage("--until is before --to: give a later time"),
            UndoError::Interrupted => Failure::new(INTERRUPTED, error),
            UndoError::Client(error) if error.kind == ErrorKind::SnapshotTooOld => {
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
