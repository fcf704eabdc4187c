//! The backups and segments that a restore can choose from. Everything here blocks the thread.

use super::error::RestoreError;
use super::notice::Notice;
use isotherm_backup::{BackupError, Coverage, Manifest, Place, Recovery, Segments};
use isotherm_types::Timestamp;
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

pub(super) type Backup = (Place, Manifest);

/// What a directory has of one cluster and prefix, or the chain of a backup.
pub(super) struct DirectoryContents {
    pub place: Place,
    /// Oldest first.
    pub backups: Vec<Backup>,
    pub segments: Option<Segments>,
    pub notices: Vec<Notice>,
    /// The timestamps of ignored backups that may have succeeded the segments: those of another cluster, or of more keys.
    pub rivals: Vec<Timestamp>,
}

/// An instant that a backup or a segment has.
#[derive(Clone, Copy)]
pub(super) struct Covered {
    pub at: Timestamp,
    pub recovery: Option<Recovery>,
}

impl DirectoryContents {
    pub fn read(place: &Place) -> Result<Self, RestoreError> {
        let mut found = Self {
            place: place.clone(),
            backups: Vec::new(),
            segments: None,
            notices: Vec::new(),
            rivals: Vec::new(),
        };
        match place.manifest() {
            Ok(manifest) => {
                found.backups = place.chain()?;
                found.notices.extend(segments_beside(place, &manifest));
            }
            Err(_) => found.read_directory()?,
        }
        let sources: BTreeSet<_> =
            found.backups.iter().map(|(_, own)| (&own.cluster, &own.prefix)).collect();
        if sources.len() > 1 {
            return Err(RestoreError::SeveralSources(place.to_string()));
        }
        found.backups.sort_by_key(|(_, own)| own.timestamp());
        Ok(found)
    }

    fn read_directory(&mut self) -> Result<(), BackupError> {
        let (all, segments) = (self.place.backups()?, self.place.segments()?);
        let source = segments.source()?;
        for backup in all {
            match (backup, &source) {
                (Ok((_, own)), Some(source)) if !source.belongs_to(&own) => {
                    if own.cluster != source.cluster || source.prefix.starts_with(&own.prefix) {
                        self.rivals.push(own.timestamp());
                    }
                }
                (Err(BackupError::Incomplete(_)), _) => {}
                // It may be the wanted one, and only segments let an older backup take its place.
                (Err(error), Some(_)) if error.is_damage() => {
                    self.notices.push(Notice::Damaged(error.to_string()));
                }
                (backup, _) => self.backups.push(backup?),
            }
        }
        self.segments = Some(segments).filter(|segments| !segments.numbers().is_empty());
        Ok(())
    }

    /// The index of the newest backup as of `at` or earlier.
    pub fn backup_until(&self, at: Timestamp) -> Option<usize> {
        self.backups.iter().rposition(|(_, own)| own.timestamp() <= at)
    }

    /// The backup that `at` names by its timestamp or its listed time.
    pub fn backup_as_of(&self, at: Timestamp) -> Option<&Backup> {
        self.backups.iter().rfind(|(_, own)| own.timestamp() == at || is_listed_as(own, at))
    }

    /// The last instant up to `limit`. It reads at most two segments, so others that are needed can be damaged.
    pub fn last_until(&self, limit: Timestamp) -> Result<Option<Covered>, BackupError> {
        let Some(index) = self.backup_until(limit) else { return Ok(None) };
        let backup = &self.backups[index].1;
        let mut last = Covered { at: backup.timestamp(), recovery: backup.recovery };
        if let Some(segments) = self.segments.as_ref().filter(|_| last.at < limit)
            && let Some(segment) = segments.despite_merges(|listed| listed.newest_before(limit))?
            && segment.until > last.at.get()
        {
            last.at = Timestamp(segment.until).min(limit);
            last.recovery = segment.recovery.or(last.recovery);
        }
        Ok(Some(last))
    }

    /// The last instant before `recovery`.
    pub fn last_before(&self, recovery: Recovery) -> Result<Option<Timestamp>, BackupError> {
        let first_after = match recovery.at {
            0 => self
                .backups
                .iter()
                .find(|(_, own)| own.recovery.is_some())
                .map_or(0, |(_, own)| own.timestamp().get()),
            at => at,
        };
        let limit = Timestamp(first_after.saturating_sub(1));
        match self.last_until(limit) {
            Err(error) if error.is_damage() => {
                Ok(self.backup_until(limit).map(|index| self.backups[index].1.timestamp()))
            }
            last => Ok(last?.map(|last| last.at)),
        }
    }

    /// The damage of the backups that were passed over, if there is any.
    pub fn damage(&self) -> Option<String> {
        let texts = self.notices.iter().filter_map(|notice| match notice {
            Notice::Damaged(why) => Some(why.clone()),
            _ => None,
        });
        texts.reduce(|all, why| format!("{all}; {why}"))
    }

    /// The error for an instant that the segments do not reach. `cause` is what has ended their reading, if anything.
    pub fn gap(&self, at: Timestamp, cause: Option<BackupError>) -> RestoreError {
        let damage = match cause {
            Some(error) if !error.is_damage() => return error.into(),
            cause => cause.map(|error| error.to_string()),
        };
        let coverage = |segments| Coverage::new(segments, &self.backups, damage.is_some());
        let periods = match self.segments.as_ref().map(coverage).transpose() {
            Ok(coverage) => coverage.unwrap_or_default().periods,
            Err(error) => return error.into(),
        };
        let before = periods.iter().map(|(_, last)| *last).filter(|last| *last < at).max();
        let after = periods.iter().map(|(first, _)| *first).find(|first| *first > at);
        RestoreError::Gap { before, after, damage: damage.or_else(|| self.damage()) }
    }
}

/// The notice that segments continue a backup. The user may have no right to read the directory around a backup, so errors
/// only prevent the notice.
fn segments_beside(backup: &Place, manifest: &Manifest) -> Option<Notice> {
    let parent = backup.parent().ok()?;
    let newest = parent.segments().ok()?.source().ok()??;
    let continues = newest.belongs_to(manifest) && newest.until > manifest.timestamp().get();
    continues.then(|| Notice::SegmentsBeside(parent.to_string()))
}

/// Whether `at` is the time that `backup list` shows for a backup. That has whole seconds, and has to find its backup.
fn is_listed_as(manifest: &Manifest, at: Timestamp) -> bool {
    let time = UNIX_EPOCH + Duration::from_millis(at.physical_ms());
    at == Timestamp::from_physical_ms(at.physical_ms() / 1000 * 1000)
        && humantime::parse_rfc3339(&manifest.time).is_ok_and(|shown| shown == time)
}
