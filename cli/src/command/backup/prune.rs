//! `backup prune`: deletes old backups that no other one needs.

use super::backups;
use crate::args::Global;
use crate::command::data::confirm;
use crate::failure::{CONDITION, Failure};
use crate::output::{self, Format};
use isotherm_backup::{BackupError, Manifest, Place};
use serde_json::json;
use std::collections::HashMap;

pub fn run(global: &Global, place: &Place, keep: usize, yes: bool) -> Result<(), Failure> {
    let mut old = unneeded(place, keep)?;
    if let Some((_, newest)) = old.first() {
        let count = output::count(old.len(), "backup");
        confirm(&format!("delete {count}, up to the one of {}", newest.time), yes)?;
        // A backup can have begun while the user was asked.
        spare_bases(place, &mut old)?;
    }
    old.iter().try_for_each(|(place, _)| place.delete())?;
    match global.plain() {
        Format::Json => output::json(&json!({"deleted": old.len()})),
        Format::Table => output::line(&format!("{} deleted", output::count(old.len(), "backup"))),
    }
}

/// The backups to delete, newest first. Fails if a backup has a newer format, because its base is unknown.
fn unneeded(place: &Place, keep: usize) -> Result<Vec<(Place, Manifest)>, Failure> {
    for backup in place.backups()? {
        if let Err(error @ BackupError::NewerFormat { .. }) = backup {
            let why =
                format!("{error}; nothing was deleted, because it may need the other backups");
            return Err(Failure::new(CONDITION, why));
        }
    }
    let mut old = backups(place)?;
    old.reverse();
    // Of each cluster and span, the newest ones stay.
    let mut newer: HashMap<_, usize> = HashMap::new();
    old.retain(|(_, manifest)| {
        let count = newer
            .entry((manifest.cluster.clone(), manifest.start.clone(), manifest.end.clone()))
            .or_default();
        *count += 1;
        *count > keep
    });
    spare_bases(place, &mut old)?;
    Ok(old)
}

/// Removes from `old` what the other backups in `place` are based on, complete ones or not.
fn spare_bases(place: &Place, old: &mut Vec<(Place, Manifest)>) -> Result<(), Failure> {
    let bases = place.bases()?;
    let position = |old: &[(Place, Manifest)], name: &str| {
        old.iter().position(|(place, _)| place.name() == name)
    };
    loop {
        let mut staying = bases.iter().filter(|(name, _)| position(old, name).is_none());
        let Some(needed) = staying.find_map(|(_, base)| position(old, &base.name)) else {
            return Ok(());
        };
        old.remove(needed);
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
        let mut old = unneeded(&place, 1).unwrap();
        assert_eq!(old.len(), 1);
        write("wednesday", json!({"format": 99, "bases": ["monday"]}));
        assert_eq!(unneeded(&place, 1).unwrap_err().code, CONDITION);
        assert!(spare_bases(&place, &mut old).is_err(), "also after the confirmation");
    }
}
