//! Deletes old backups that no other one needs, and the segments before all remaining backups.
//!
//! A backup counts as kept only after all files of its chain were read and found intact. Nothing is deleted while it is
//! unknown what a remaining backup needs. A backup that follows an unacknowledged loss replaces none from before that loss.

use crate::{BackupError, Manifest, Place, Segments};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::mem;
use thiserror::Error;

type Backup = (Place, Manifest);

/// Why a prune has ended early.
#[derive(Debug, Error)]
pub enum PruneError {
    /// There is nothing to prune in this directory.
    #[error("there is no complete backup in {0}")]
    NoBackup(String),
    /// A check has failed, and nothing was deleted.
    #[error(transparent)]
    Refused(#[from] BackupError),
    /// A deletion has failed.
    #[error("{cause}")]
    Unfinished {
        /// The failure.
        cause: BackupError,
        /// Number of backups that were deleted before it.
        deleted: usize,
        /// The address at which files are left.
        left: String,
    },
}

/// One prune of a directory: [`Self::plan`], and then [`Self::run`]. Both block the thread.
pub struct Prune {
    place: Place,
    keep: usize,
    checks: Checks,
    old: Vec<Backup>,
    /// The segments, if there are any, and the timestamp after which they are needed.
    segments: Option<(Segments, u64)>,
}

impl Prune {
    /// Keeps `keep` backups of each cluster and span. Unless it `verifies` them, it reads only their manifests.
    pub fn new(place: &Place, keep: usize, verifies: bool) -> Self {
        let checks = Checks { no_verify: !verifies, ..Checks::default() };
        Self { place: place.clone(), keep, checks, old: Vec::new(), segments: None }
    }

    /// Chooses what to delete. Fails if that is uncertain, or if a part of it may not be deleted.
    pub fn plan(&mut self) -> Result<(), PruneError> {
        let mut old = self.surplus()?;
        spare_bases(&self.place, &mut old)?;
        old.iter().try_for_each(|(place, _)| place.check_deletion())?;
        let segments = self.place.segments()?;
        let needed = first_needed(&self.place, &segments, &old)?;
        if segments.count_before(needed) > 0 {
            segments.folder().check_deletion()?;
        }
        self.old = old;
        self.segments = (!segments.numbers().is_empty()).then_some((segments, needed));
        Ok(())
    }

    /// Deletes what was planned and is still unneeded: backups can have begun or vanished since.
    pub fn run(&mut self) -> Result<(), PruneError> {
        let (planned, mut old) = (ids(&self.old), self.surplus()?);
        old.retain(|(place, _)| planned.contains(&place.id()));
        spare_bases(&self.place, &mut old)?;
        if let Some((segments, needed)) = &mut self.segments {
            *needed = first_needed(&self.place, segments, &old)?.min(*needed);
        }
        self.old = old;
        let unfinished = |cause, deleted, left: &Place| PruneError::Unfinished {
            cause,
            deleted,
            left: left.to_string(),
        };
        for (done, (place, _)) in self.old.iter().enumerate() {
            place.delete().map_err(|cause| unfinished(cause, done, place))?;
        }
        match &self.segments {
            Some((segments, needed)) if segments.count_before(*needed) > 0 => segments
                .delete_before(*needed)
                .map_err(|cause| unfinished(cause, self.old.len(), segments.folder())),
            _ => Ok(()),
        }
    }

    /// The backups that it deletes, newest first.
    pub fn backups(&self) -> &[(Place, Manifest)] {
        &self.old
    }

    /// Number of segments that it deletes; `None` if the directory has none.
    pub fn segment_count(&self) -> Option<usize> {
        self.segments.as_ref().map(|(segments, needed)| segments.count_before(*needed))
    }

    /// Addresses of the backups that did not count, because they are damaged.
    pub fn damaged(&self) -> &BTreeSet<String> {
        &self.checks.damaged
    }

    /// The warnings since the last call, also after a failure.
    pub fn take_warnings(&mut self) -> Vec<String> {
        mem::take(&mut self.checks.unreported)
    }

    /// The backups that newer ones replace, newest first.
    fn surplus(&mut self) -> Result<Vec<Backup>, PruneError> {
        let mut sources: BTreeMap<_, Vec<Backup>> = BTreeMap::new();
        for backup in self.place.backups()?.into_iter().rev() {
            match backup {
                Err(error @ BackupError::Incomplete(_)) => self.checks.warn(error.to_string()),
                backup => {
                    let (place, own) = backup?;
                    let source = (own.cluster.clone(), own.start.clone(), own.end.clone());
                    sources.entry(source).or_default().push((place, own));
                }
            }
        }
        if sources.is_empty() {
            return Err(PruneError::NoBackup(self.place.to_string()));
        }
        let (mut old, keep) = (Vec::new(), self.keep);
        for backups in sources.into_values().filter(|backups| backups.len() > keep) {
            old.extend(self.surplus_of(backups)?);
        }
        // The directory itself can be the base of backups beside it, which are not seen here.
        old.retain(|(backup, _)| backup.id() != self.place.id());
        old.sort_by_key(age);
        Ok(old)
    }

    /// Like [`Self::surplus`] for the backups of one cluster and span.
    fn surplus_of(&mut self, mut backups: Vec<Backup>) -> Result<Vec<Backup>, BackupError> {
        backups.sort_by_key(age);
        // The numbers of kept backups that follow no open loss, and of those that follow each one.
        let (mut whole, mut after_loss) = (0, HashMap::<u64, usize>::new());
        let mut old = Vec::new();
        for (backup, manifest) in backups {
            let loss = manifest.recovery.filter(|_| manifest.follows_loss()).map(|own| own.at);
            let alike = loss.and_then(|loss| after_loss.get(&loss)).copied().unwrap_or(0);
            if whole + alike >= self.keep {
                old.push((backup, manifest));
                continue;
            }
            if whole + after_loss.values().sum::<usize>() >= self.keep {
                self.checks.warn(format!(
                    "{backup} is kept, because newer backups may lack rows that a recovery has lost: only those made after \
                     `isotherm recover acknowledge` replace it"
                ));
            }
            if self.checks.is_restorable(&backup)? {
                *loss.map_or(&mut whole, |loss| after_loss.entry(loss).or_default()) += 1;
            }
        }
        Ok(old)
    }
}

fn age((_, manifest): &Backup) -> Reverse<u64> {
    Reverse(manifest.at.parse().unwrap_or_default())
}

/// The timestamp after which segments are needed when the backups `old` are gone: that of the oldest one that remains,
/// complete or not.
fn first_needed(place: &Place, segments: &Segments, old: &[Backup]) -> Result<u64, BackupError> {
    let Some(newest) = segments.newest()? else { return Ok(0) };
    // First, so that a backup that is completed meanwhile is in one of the lists.
    let begun = place.unfinished_timestamps()?;
    let (leaving, mut backups) = (ids(old), place.readable_backups()?);
    backups
        .retain(|(place, manifest)| newest.belongs_to(manifest) && !leaving.contains(&place.id()));
    let oldest = backups.iter().map(|(_, manifest)| manifest.timestamp().get()).min().unwrap_or(0);
    Ok(begun.into_iter().fold(oldest, |oldest, at| oldest.min(at.get())))
}

/// Removes from `old` what the other backups in `place` are based on, complete ones or not. Every backup with the content
/// of a base stays, whatever its name is.
fn spare_bases(place: &Place, old: &mut Vec<Backup>) -> Result<(), BackupError> {
    let bases = place.bases()?;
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
    unreported: Vec<String>,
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
        let damage = match place.check_objects(&manifest.objects) {
            Ok(()) => None,
            Err(error) if error.is_damage() => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        self.damage.insert(key, damage.clone());
        Ok(damage)
    }

    fn warn(&mut self, text: String) {
        if self.warnings.insert(text.clone()) {
            self.unreported.push(text);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Recovery;
    use isotherm_types::{KeyRange, Timestamp};
    use std::fs;
    use tempfile::TempDir;

    /// A directory with a backup as of each timestamp, which is also its name.
    fn directory(backups: &[(u64, Option<Recovery>)]) -> (TempDir, Place) {
        let dir = tempfile::tempdir().unwrap();
        let place = Place::parse(dir.path().to_str().unwrap()).unwrap();
        for &(at, recovery) in backups {
            let manifest = Manifest { digest: "0".to_owned(), recovery, ..Manifest::default() };
            let backup = Place::parse(&format!("{place}/{at}")).unwrap();
            backup.create().unwrap();
            backup.complete(&manifest.of(Timestamp(at), &KeyRange::all(), b"")).unwrap();
        }
        (dir, place)
    }

    #[test]
    fn prune_is_refused_beside_a_backup_of_a_newer_format() {
        let (dir, place) = directory(&[(1, None), (2, None)]);
        let mut prune = Prune::new(&place, 1, true);
        prune.plan().unwrap();
        assert_eq!(prune.backups().len(), 1);
        fs::create_dir(dir.path().join("3")).unwrap();
        fs::write(dir.path().join("3/manifest.json"), r#"{"format": 99, "bases": ["1"]}"#).unwrap();
        for result in [Prune::new(&place, 1, true).plan(), prune.run()] {
            assert!(matches!(result, Err(PruneError::Refused(BackupError::NewerFormat { .. }))));
        }
    }

    #[test]
    fn last_backup_before_each_loss_stays_until_one_follows_the_acknowledgement() {
        let left = |backups: &[_]| {
            let (_dir, place) = directory(backups);
            let mut prune = Prune::new(&place, 1, true);
            prune.plan().and_then(|()| prune.run()).unwrap();
            place.names().unwrap().join(" ")
        };
        let open = |at| Some(Recovery { at, acknowledged: None });
        let closed = Some(Recovery { at: 30, acknowledged: Some(40) });
        let mut backups = vec![(11, None), (12, None), (21, open(20)), (22, open(20))];
        assert_eq!(left(&backups), "12 22");
        // The second one was begun before the acknowledgement, and completed after it.
        backups.extend([(31, open(30)), (32, closed)]);
        assert_eq!(left(&backups), "12 22 32");
        backups.push((41, closed));
        assert_eq!(left(&backups), "41");
    }
}
