//! `backup prune`: the question and the report around [`Prune`].

use super::with_note;
use crate::args::Global;
use crate::command::data::confirm;
use crate::failure::{CONDITION, Failure, NOT_FOUND};
use crate::output::{self, OutputFormat};
use isotherm_backup::{BackupError, Place, Prune, PruneError};
use serde_json::json;

pub fn run(
    global: &Global,
    place: &Place,
    keep: usize,
    no_verify: bool,
    dry_run: bool,
    yes: bool,
) -> Result<(), Failure> {
    let mut prune = Prune::new(place, keep, !no_verify);
    step(&mut prune, Prune::plan)?;
    if !dry_run && (prune.segment_count() > Some(0) || !prune.backups().is_empty()) {
        let newest = prune
            .backups()
            .first()
            .map(|(_, newest)| format!(", up to the one of {}", newest.time));
        confirm(&format!("delete {}{}", counted(&prune), newest.unwrap_or_default()), yes)?;
        step(&mut prune, Prune::run)?;
    }
    let places: Vec<_> = prune.backups().iter().map(|(place, _)| place.to_string()).collect();
    let count = counted(&prune);
    let deleted = if dry_run { 0 } else { places.len() };
    match global.plain() {
        OutputFormat::Json => {
            let mut object =
                json!({"deleted": deleted, "unneeded": places, "damaged": prune.damaged()});
            if let Some(count) = prune.segment_count() {
                object["unneeded_segments"] = count.into();
            }
            output::json(&object)
        }
        OutputFormat::Table if dry_run => {
            places.iter().try_for_each(|place| output::line(place))?;
            output::line(&format!("{count} would be deleted"))
        }
        OutputFormat::Table => output::line(&format!("{count} deleted")),
    }
}

/// Runs a step, and shows its warnings.
fn step(prune: &mut Prune, step: fn(&mut Prune) -> Result<(), PruneError>) -> Result<(), Failure> {
    let result = step(prune);
    prune.take_warnings().iter().for_each(|text| output::stderr_line(text));
    result.map_err(|error| match error {
        PruneError::NoBackup(_) => Failure::new(NOT_FOUND, error),
        PruneError::Refused(error) => refusal(error),
        PruneError::Unfinished { cause, deleted, left } => {
            let count = output::count(deleted, "backup");
            with_note(cause.into(), &format!("{count} deleted; files of {left} are left."))
        }
    })
}

fn counted(prune: &Prune) -> String {
    let backups = output::count(prune.backups().len(), "backup");
    match prune.segment_count() {
        None | Some(0) => backups,
        Some(count) => format!("{backups} and {}", output::count(count, "segment")),
    }
}

/// The failure of a check before the first deletion.
fn refusal(error: BackupError) -> Failure {
    let advice = match error {
        BackupError::Damaged { .. } => ": repair it, or move it out of the directory",
        BackupError::NewerFormat { .. } => "",
        _ => return with_note(error.into(), "Nothing was deleted."),
    };
    let why =
        format!("{error}; nothing was deleted, because it may need the other backups{advice}");
    Failure::new(CONDITION, why)
}
