//! `backup prune`: deletes old backups that no other one needs, and the segments before all remaining backups.
//!
//! A backup counts as kept only after all files of its chain were read and found intact. Nothing is deleted while it is
//! unknown what a remaining backup needs.

use super::with_note;
use crate::args::Global;
use crate::command::data::confirm;
use crate::failure::{CONDITION, Failure, NOT_FOUND};
use crate::output::{self, Format};
use isotherm_backup::{BackupError, Manifest, Place, Segments};
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};

type Backup = (Place, Manifest);

pub fn run(
    global: &Global,
    place: &Place,
    keep: usize,
    no_verify: bool,
    dry_run: bool,
    yes: bool,
) -> Result<(), Failure> {
    let mut checks = Checks { no_verify, ..Checks::default() };
    let mut old = unneeded(place, keep, &mut checks)?;
    let segments = place.segments().map_err(refusal)?;
    let mut needed = first_needed(place, &segments, &old)?;
    let has_old_segments = segments.count_before(needed) > 0;
    if has_old_segments {
        segments.folder().check_deletion().map_err(refusal)?;
    }
    let counted = |backups: usize, needed: u64| match segments.count_before(needed) {
        0 => output::count(backups, "backup"),
        count => {
            format!("{} and {}", output::count(backups, "backup"), output::count(count, "segment"))
        }
    };
    if !dry_run && (has_old_segments || !old.is_empty()) {
        let newest = old.first().map(|(_, newest)| format!(", up to the one of {}", newest.time));
        confirm(
            &format!("delete {}{}", counted(old.len(), needed), newest.unwrap_or_default()),
            yes,
        )?;
        // Backups can have begun or vanished while files were read and the user was asked.
        let confirmed = ids(&old);
        old = surplus(place, keep, &mut checks)?;
        old.retain(|(place, _)| confirmed.contains(&place.id()));
        spare_bases(place, &mut old)?;
        needed = needed.min(first_needed(place, &segments, &old)?);
        for (done, (place, _)) in old.iter().enumerate() {
            place.delete().map_err(|error| {
                let count = output::count(done, "backup");
                with_note(error.into(), &format!("{count} deleted; files of {place} are left."))
            })?;
        }
        if has_old_segments {
            segments.delete_before(needed)?;
        }
    }
    let places: Vec<_> = old.iter().map(|(place, _)| place.to_string()).collect();
    let count = counted(old.len(), needed);
    let deleted = if dry_run { 0 } else { old.len() };
    match global.plain() {
        Format::Json => {
            let mut object =
                json!({"deleted": deleted, "unneeded": places, "damaged": checks.damaged});
            if !segments.numbers().is_empty() {
                object["unneeded_segments"] = segments.count_before(needed).into();
            }
            output::json(&object)
        }
        Format::Table if dry_run => {
            places.iter().try_for_each(|place| output::line(place))?;
            output::line(&format!("{count} would be deleted"))
        }
        Format::Table => output::line(&format!("{count} deleted")),
    }
}

/// The timestamp after which segments are needed when the backups `old` are gone: that of the oldest one that remains,
/// complete or not.
fn first_needed(place: &Place, segments: &Segments, old: &[Backup]) -> Result<u64, Failure> {
    let Some(newest) = segments.newest().map_err(refusal)? else { return Ok(0) };
    // First, so that a backup that is completed meanwhile is in one of the lists.
    let begun = place.unfinished_timestamps().map_err(refusal)?;
    let (leaving, mut backups) = (ids(old), place.readable_backups().map_err(refusal)?);
    backups
        .retain(|(place, manifest)| newest.belongs_to(manifest) && !leaving.contains(&place.id()));
    let oldest = backups.iter().map(|(_, manifest)| manifest.timestamp().get()).min().unwrap_or(0);
    Ok(begun.into_iter().fold(oldest, |oldest, at| oldest.min(at.get())))
}

/// The backups to delete, newest first. Fails if that is uncertain, or if one of them may not be deleted.
fn unneeded(place: &Place, keep: usize, checks: &mut Checks) -> Result<Vec<Backup>, Failure> {
    let mut old = surplus(place, keep, checks)?;
    spare_bases(place, &mut old)?;
    old.iter().try_for_each(|(place, _)| place.check_deletion()).map_err(refusal)?;
    Ok(old)
}

/// The backups that are older than `keep` restorable ones of their cluster and span, newest first.
fn surplus(place: &Place, keep: usize, checks: &mut Checks) -> Result<Vec<Backup>, Failure> {
    let mut all = Vec::new();
    for backup in place.backups()?.into_iter().rev() {
        match backup {
            Err(error @ BackupError::Incomplete(_)) => checks.warn(error.to_string()),
            backup => all.push(backup.map_err(refusal)?),
        }
    }
    if all.is_empty() {
        return Err(Failure::new(NOT_FOUND, format!("there is no complete backup in {place}")));
    }
    let mut old = Vec::new();
    let source = |m: &Manifest| (m.cluster.clone(), m.start.clone(), m.end.clone());
    let mut sizes: HashMap<_, usize> = HashMap::new();
    all.iter().for_each(|(_, manifest)| *sizes.entry(source(manifest)).or_default() += 1);
    all.retain(|(_, manifest)| sizes[&source(manifest)] > keep);
    all.sort_by_key(|(_, manifest)| Reverse(manifest.at.parse::<u64>().unwrap_or_default()));
    let mut kept: HashMap<_, usize> = HashMap::new();
    for (backup, manifest) in all {
        let count = kept.entry(source(&manifest)).or_default();
        if *count < keep {
            *count += usize::from(checks.is_restorable(&backup).map_err(refusal)?);
        } else if backup.id() != place.id() {
            // The directory itself can be the base of backups beside it, which are not seen here.
            old.push((backup, manifest));
        }
    }
    Ok(old)
}

/// Removes from `old` what the other backups in `place` are based on, complete ones or not. Every backup with the content
/// of a base stays, whatever its name is.
fn spare_bases(place: &Place, old: &mut Vec<Backup>) -> Result<(), Failure> {
    let bases = place.bases().map_err(refusal)?;
    loop {
        let (leaving, before) = (ids(old), old.len());
        let staying = bases.iter().filter(|(place, _)| !leaving.contains(&place.id()));
        let needed: HashSet<_> =
            staying.map(|(_, base)| (base.at.clone(), base.digest.clone())).collect();
        old.retain(|(_, manifest)| {
            !needed.contains(&(manifest.at.clone(), manifest.digest.clone()))
        });
        if old.len() == before {
            return Ok(());
        }
    }
}

fn ids(backups: &[Backup]) -> HashSet<String> {
    backups.iter().map(|(place, _)| place.id()).collect()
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

/// What was found out about backups, so that nothing is read or reported twice.
#[derive(Default)]
struct Checks {
    /// Only manifests are read.
    no_verify: bool,
    /// The first damaged file of each backup that was read, by the id of its place and its timestamp.
    damage: HashMap<(String, String), Option<String>>,
    /// Addresses of the backups that did not count.
    damaged: BTreeSet<String>,
    warnings: HashSet<String>,
}

impl Checks {
    /// Whether all files of a backup and of its bases are intact. Fails if a base is missing, or a file is out of reach.
    fn is_restorable(&mut self, backup: &Place) -> Result<bool, BackupError> {
        for (place, manifest) in backup.chain()? {
            if !self.no_verify
                && let Some(why) = self.damage_of(&place, &manifest)?
            {
                self.warn(format!(
                    "{backup} cannot be restored, and does not count: in {place}, {why}"
                ));
                self.damaged.insert(backup.to_string());
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn damage_of(
        &mut self,
        place: &Place,
        manifest: &Manifest,
    ) -> Result<Option<String>, BackupError> {
        let key = (place.canonical()?.id(), manifest.at.clone());
        if let Some(known) = self.damage.get(&key) {
            return Ok(known.clone());
        }
        let damage = match manifest.objects.iter().try_for_each(|object| place.check_object(object))
        {
            Ok(()) => None,
            Err(error) if error.is_damage() => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        self.damage.insert(key, damage.clone());
        Ok(damage)
    }

    fn warn(&mut self, text: String) {
        if self.warnings.insert(text.clone()) {
            output::stderr_line(&text);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::{KeyRange, Timestamp};
    use std::fs;

    #[test]
    fn prune_is_refused_beside_a_backup_of_a_newer_format() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, manifest: serde_json::Value| {
            let folder = dir.path().join(name);
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("manifest.json"), manifest.to_string()).unwrap();
        };
        for (name, at) in [("monday", 1), ("tuesday", 2)] {
            let manifest = Manifest { digest: "0".to_owned(), ..Manifest::default() };
            write(name, json!(manifest.of(Timestamp(at), &KeyRange::all(), b"")));
        }
        let place = Place::parse(dir.path().to_str().unwrap()).unwrap();
        let mut old = unneeded(&place, 1, &mut Checks::default()).unwrap();
        assert_eq!(old.len(), 1);
        write("wednesday", json!({"format": 99, "bases": ["monday"]}));
        assert_eq!(unneeded(&place, 1, &mut Checks::default()).unwrap_err().code, CONDITION);
        assert!(spare_bases(&place, &mut old).is_err(), "also after the confirmation");
    }
}
