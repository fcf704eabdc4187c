//! The exit codes of `restore`, and its advice in terms of flags.

use super::segments::instant;
use super::{FOLLOWS_LOSS, with_note};
use crate::command::at::time;
use crate::failure::{CONDITION, Failure, INTERRUPTED, NOT_FOUND, UNEXPECTED, UNHEALTHY};
use crate::output;
use isotherm_backup::{BackupError, Place};
use isotherm_copier::bulk::DeleteError;
use isotherm_copier::restore::{RestoreError, RestoreStage, RunError};

impl From<RestoreError> for Failure {
    fn from(error: RestoreError) -> Self {
        match error {
            RestoreError::Backup(error) => error.into(),
            RestoreError::Client(error) => error.into(),
            RestoreError::Digest(error) => error.into(),
            RestoreError::SeveralSources(_) => {
                let why = format!("{error}: name one of those in `isotherm backup list`");
                let note = "If that lists segments, restore them with --at and their end: a named backup lacks their changes.";
                with_note(Self::new(CONDITION, why), note)
            }
            RestoreError::NoBackupUntil(place, at) => {
                let at = time(at.physical_ms());
                Self::new(NOT_FOUND, format!("{place} has no backup as of {at} or earlier"))
            }
            RestoreError::Gap { before, after, ref damage } => {
                let mut failure = match damage {
                    Some(why) => Self::new(UNHEALTHY, why),
                    None => Self::new(NOT_FOUND, &error),
                };
                for (which, at) in [("earlier", before), ("later", after)] {
                    if let Some(at) = at.map(instant) {
                        failure = with_note(
                            failure,
                            &format!("The nearest {which} time that can be restored is {at}."),
                        );
                    }
                }
                if before.or(after).is_some() {
                    failure = with_note(
                        failure,
                        "Give the timestamp to --at, because the time is rounded.",
                    );
                }
                failure
            }
            RestoreError::FollowsLoss { before, latest } => {
                let [then, now] = [before, latest].map(|at| time(at.physical_ms()));
                let why = format!(
                    "{error}. Choose an instant:\n  \
                     --at {before} has the last rows before the recovery, as of {then}\n  \
                     --at {latest} has the latest rows, as of {now}"
                );
                Self::new(CONDITION, why)
            }
            RestoreError::OutsideBackup => {
                Self::usage(format!("{error}: compare --from and --to with `isotherm backup show`"))
            }
            RestoreError::KeyLength(_) => Self::usage(format!("with --into {error}")),
            RestoreError::NotEmpty => {
                let why = format!(
                    "{error}: remove them with --overwrite, choose another place with --into, or complete an interrupted \
                     restore with --resume"
                );
                Self::new(CONDITION, why)
            }
            RestoreError::EmptyPrefix => Self::usage(
                "with an empty --into, --overwrite would remove all rows of the cluster: name a prefix, leave out --into, \
                 or run `isotherm delete --all` first",
            ),
            RestoreError::UnreadableSettings(error) => with_note(
                Self::from(*error),
                "To restore only the rows, add --no-tables and --no-revocations, and leave out --settings.",
            ),
            RestoreError::NeedsAdmin { has_tables, has_revocations } => {
                let flags = [(has_tables, " --no-tables"), (has_revocations, " --no-revocations")];
                let flags: String = flags
                    .iter()
                    .filter_map(|(is_needed, flag)| is_needed.then_some(*flag))
                    .collect();
                Self::new(
                    CONDITION,
                    format!("{error}: ask an administrator, or leave them out with{flags}"),
                )
            }
            RestoreError::RowNeedsAdmin(_) => {
                Self::new(CONDITION, format!("{error}: ask an administrator"))
            }
            RestoreError::OtherTables(_) => with_note(
                Self::new(CONDITION, error),
                "--no-tables keeps those of the cluster. For those of the backup, run `isotherm table drop` first, or add --settings.",
            ),
            RestoreError::MovedTables(_) => with_note(
                Self::new(CONDITION, error),
                "Leave out --into, or add --no-tables and declare the new keys with `isotherm table create`.",
            ),
            RestoreError::NewerTables(_) => with_note(
                Self::new(CONDITION, error),
                "Upgrade the cluster and this command, and run `isotherm upgrade finalize`, or add --no-tables.",
            ),
            RestoreError::TooManyTables => {
                Self::new(CONDITION, format!("{error}: drop some, or add --no-tables"))
            }
            RestoreError::RevokesItself(_) => Self::new(
                CONDITION,
                format!("{error}: use a certificate with another name, or add --no-revocations"),
            ),
            RestoreError::RevokesInUse(_) => with_note(
                Self::new(CONDITION, error),
                "`isotherm backup show` lists them. Revoke them with `isotherm cert revoke`, or add --no-revocations.",
            ),
            RestoreError::SettingsTooLarge { .. } => {
                let why = format!(
                    "{error}: remove entries from the cluster, or restore with --no-revocations and without --settings"
                );
                Self::new(CONDITION, why)
            }
            RestoreError::PolicyRefused => Self::new(CONDITION, error),
            RestoreError::UnreadableSpan | RestoreError::Differs { .. } => {
                Self::new(UNHEALTHY, error)
            }
            RestoreError::Interrupted => Self::new(INTERRUPTED, error),
            RestoreError::Panicked(_) => Self::new(UNEXPECTED, error),
        }
    }
}

/// The failure to find a backup in `place`. If that is a directory of backups, it names the newest.
pub fn of_find(error: RestoreError, place: &Place) -> Failure {
    if matches!(error, RestoreError::Backup(BackupError::Incomplete(_)))
        && let Some(note) = directory_note(place)
    {
        return with_note(error.into(), &note);
    }
    error.into()
}

fn directory_note(place: &Place) -> Option<String> {
    let mut all = place.backups().ok()?;
    all.retain(|backup| !matches!(backup, Err(BackupError::Incomplete(_))));
    let source = place.segments().and_then(|segments| segments.source()).ok().flatten();
    let readable = all
        .iter()
        .flatten()
        .filter(|(_, own)| source.as_ref().is_none_or(|source| source.belongs_to(own)));
    let (newest, manifest) =
        readable.max_by_key(|(_, manifest)| manifest.at.parse::<u64>().unwrap_or_default())?;
    let which = if all.iter().all(Result::is_ok) { "newest" } else { "newest readable one" };
    let loss = if manifest.follows_loss() {
        format!(" The newest {FOLLOWS_LOSS}.")
    } else {
        String::new()
    };
    let instants =
        if source.is_some() { " For an instant after it, add --at or --latest." } else { "" };
    Some(format!(
        "It is a directory of {}. The {which} is {newest}, as of {}: name it, or another one in `isotherm backup list`.{instants}{loss}",
        output::count(all.len(), "backup"),
        manifest.time
    ))
}

/// The failure of a restore of `chosen` that has begun. It says in which state the cluster is.
pub fn of_run(error: RunError, chosen: &Place, with_settings: bool) -> Failure {
    let RunError { cause, stage } = error;
    let mut failure = match (cause, stage) {
        // The message and the exit code of an interrupted `delete`.
        (RestoreError::Interrupted, RestoreStage::Removing { .. }) => {
            Failure::from(DeleteError::Interrupted)
        }
        (cause, _) => Failure::from(cause),
    };
    let note = match stage {
        RestoreStage::Splitting => "No row was changed.".to_owned(),
        RestoreStage::Removing { removed } => {
            format!("{removed} rows were removed and none restored: run the same command again.")
        }
        RestoreStage::Writing { removed } => {
            let removed =
                removed.map_or_else(String::new, |rows| format!("{rows} rows were removed. "));
            format!(
                "{removed}The restore of {chosen} is not complete: complete it with --resume, and without --overwrite."
            )
        }
        RestoreStage::Comparing => {
            if with_settings {
                failure.message.push_str("; no setting but the revocations was restored");
            }
            return failure;
        }
        RestoreStage::Counters => {
            "All rows are restored, but some counters cannot be read: build each with `isotherm table check NAME --repair`.".to_owned()
        }
        RestoreStage::Settings => {
            let (what, flag) =
                if with_settings { ("settings", " --settings") } else { ("tables", "") };
            format!(
                "All rows are restored, but not all {what}: repeat it for {chosen} with --resume{flag} before any client \
                 writes these keys."
            )
        }
    };
    with_note(failure, &note)
}
