//! `backup prune`: deletes old backups that no other one needs.

use super::backups;
use crate::args::Global;
use crate::command::data::confirm;
use crate::failure::Failure;
use crate::output::{self, Format};
use isotherm_backup::{Manifest, Place};
use serde_json::json;
use std::collections::HashMap;

pub fn run(global: &Global, place: &Place, keep: usize, yes: bool) -> Result<(), Failure> {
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
