//! `backup verify`: reads the files of a backup, and of those that it is based on, or all files of a directory with segments.

use super::{segments, size, warn_of_loss};
use crate::args::Global;
use crate::command::import::bar;
use crate::failure::{Failure, UNHEALTHY};
use crate::output::{self, OutputFormat};
use isotherm_backup::{BackupError, BackupReader, Coverage, Manifest, Place, Replay, Segments};
use isotherm_client::KeyRange;
use isotherm_client::aggregate::Digest;
use isotherm_copier::restore::chain_at;
use isotherm_types::Timestamp;
use serde_json::json;

pub fn run(global: &Global, place: &Place, deep: bool) -> Result<(), Failure> {
    let chain = place.chain();
    if matches!(chain, Err(BackupError::Incomplete(_))) {
        let changes = place.segments()?;
        if !changes.numbers().is_empty() {
            return directory(global, place, &changes, deep);
        }
    }
    let chain = chain?;
    let manifest = &chain[0].1;
    warn_of_loss(place, manifest);
    let objects = || chain.iter().flat_map(|(_, manifest)| &manifest.objects);
    let damage = damage_of(&chain, deep);
    match global.format() {
        OutputFormat::Json => output::json(&json!({"ok": damage.is_empty(), "damage": damage}))?,
        OutputFormat::Table => damage.iter().try_for_each(|why| output::line(why))?,
    }
    if !damage.is_empty() {
        let count = output::count(damage.len(), "problem");
        return Err(Failure::new(
            UNHEALTHY,
            format!("{count}: this backup cannot be restored completely"),
        ));
    }
    match global.format() {
        OutputFormat::Json => Ok(()),
        OutputFormat::Table => {
            let bytes = chain.iter().map(|(_, manifest)| size(manifest)).sum();
            let (count, bytes) = (output::count(objects().count(), "object"), output::bytes(bytes));
            output::line(&format!("{count} with {} rows, {bytes}: no damage", manifest.rows))
        }
    }
}

/// Checks all backups and segments of a directory. A gap that the follower has left is no damage.
fn directory(
    global: &Global,
    place: &Place,
    changes: &Segments,
    deep: bool,
) -> Result<(), Failure> {
    let mut backups: Vec<(Place, Manifest)> = Vec::new();
    let mut damage: Vec<String> = Vec::new();
    for found in place.backups()? {
        match found.and_then(|backup| Ok((backup.0.chain()?, backup))) {
            Ok((chain, backup)) => {
                warn_of_loss(&backup.0, &backup.1);
                let own = damage_of(&chain, deep);
                damage.extend(own.iter().map(|why| format!("in {}, {why}", backup.0)));
                backups.extend(own.is_empty().then_some(backup));
            }
            Err(BackupError::Incomplete(_)) => {}
            Err(error) => damage.push(error.to_string()),
        }
    }
    if backups.is_empty() {
        damage.push(format!("{place} has no intact backup that its segments could be applied to"));
    }
    backups.sort_by_key(|(_, manifest)| manifest.timestamp());
    let coverage = Coverage::new(changes, &backups, true)?;
    damage.extend_from_slice(&coverage.damage);
    for (index, (backup, manifest)) in backups.iter().enumerate().filter(|_| deep) {
        let next = backups.get(index + 1).map_or(Timestamp::MAX, |(_, next)| next.timestamp());
        let end = coverage.end_after(manifest).map(|end| end.min(next));
        if let Some(end) = end.filter(|end| *end > manifest.timestamp())
            && let Some(replay) = Replay::new(changes, manifest, end)?
        {
            damage.extend(
                chain_at(backup.chain()?, &replay, end).err().map(|error| error.to_string()),
            );
        }
    }
    match global.format() {
        OutputFormat::Json => {
            let gap = |(last, next): (Timestamp, Timestamp)| json!({"after": last.to_string(), "before": next.to_string()});
            let gaps: Vec<_> = coverage.gaps().into_iter().map(gap).collect();
            let count = changes.numbers().len();
            output::json(
                &json!({"ok": damage.is_empty(), "damage": damage, "segments": count, "gaps": gaps}),
            )?;
        }
        OutputFormat::Table => {
            let lines =
                [segments::summary(changes, &coverage), segments::gaps(&coverage), damage.clone()];
            lines.iter().flatten().try_for_each(|line| output::line(line))?;
        }
    }
    if !damage.is_empty() {
        let count = output::count(damage.len(), "problem");
        return Err(Failure::new(UNHEALTHY, format!("{count}: some instants cannot be restored")));
    }
    Ok(())
}

/// What is wrong with the files of a chain of backups.
fn damage_of(chain: &[(Place, Manifest)], deep: bool) -> Vec<String> {
    let manifest = &chain[0].1;
    let objects = chain.iter().flat_map(|(_, manifest)| &manifest.objects);
    let bar = bar(Some(objects.count() as u64), "objects");
    let mut damage = Vec::new();
    for (place, manifest) in chain {
        for object in &manifest.objects {
            damage.extend(place.check_object(object).err().map(|error| error.to_string()));
            bar.inc(1);
        }
    }
    bar.finish_and_clear();
    if deep && damage.is_empty() {
        match digest_of(chain) {
            Ok(found) if found == manifest.digest => {}
            Ok(found) => damage.push(format!(
                "the rows have the digest {found}, and not {} as in the manifest",
                manifest.digest
            )),
            Err(error) => damage.push(error.to_string()),
        }
    }
    damage
}

/// Reads all rows of a chain of backups, and computes their digest.
fn digest_of(chain: &[(Place, Manifest)]) -> isotherm_backup::Result<String> {
    let (mut digest, mut buffer) = (Digest::default(), Vec::new());
    let prefix_len = chain[0].1.prefix().len();
    for row in BackupReader::new(chain, &KeyRange::all())? {
        let row = row?;
        digest.add_typed(
            row.key.get(prefix_len..).unwrap_or_default(),
            &row.value,
            row.kind,
            row.expires_at,
            &mut buffer,
        );
    }
    Ok(digest.to_string())
}
