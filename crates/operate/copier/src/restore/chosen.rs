//! Finds the backup to restore, and the segments after it.

use super::error::RestoreError;
use super::instant::chain_at;
use isotherm_backup::{BackupError, Manifest, Place, Replay, Segments, Survey};
use isotherm_task::blocking;
use isotherm_types::Timestamp;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

type Backup = (Place, Manifest);

/// A complete backup whose bases exist, or an instant after one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ChosenBackup {
    /// The chosen backup or instant, and what it is based on.
    pub(super) chain: Arc<[Backup]>,
    /// Owns the temporary files of an instant.
    replay: Option<Arc<Replay>>,
}

impl ChosenBackup {
    /// The backup in `place`. With `at`, the newest one as of that time or earlier: of those in the directory `place`, or of
    /// the chain of the backup `place`. If the directory has segments, exactly the instant `at`.
    pub async fn find(place: &Place, at: Option<Timestamp>) -> Result<Self, RestoreError> {
        let place = place.clone();
        let find = move || -> Result<Self, RestoreError> {
            let Some(at) = at else { return Self::of(&place) };
            let (backups, segments) = contents(&place)?;
            Self::choose(&place, &backups, segments.as_ref(), at)
        };
        blocking(find).await?
    }

    /// The newest state in `place`: the end of its segments, or its newest backup.
    pub async fn latest(place: &Place) -> Result<Self, RestoreError> {
        let place = place.clone();
        let find = move || -> Result<Self, RestoreError> {
            let (backups, segments) = contents(&place)?;
            let Some(mut at) = backups.iter().map(|(_, own)| own.timestamp()).max() else {
                return Err(BackupError::Incomplete(place.to_string()).into());
            };
            match segments.as_ref().map(|segments| (segments, segments.newest())) {
                Some((_, Ok(Some(newest)))) => at = at.max(Timestamp(newest.until)),
                Some((segments, Err(error))) => {
                    return Err(gap(segments, &backups, Timestamp::MAX, Some(error)));
                }
                _ => {}
            }
            Self::choose(&place, &backups, segments.as_ref(), at)
        };
        blocking(find).await?
    }

    /// Where it is. For an instant, where the backup before it is.
    pub fn place(&self) -> &Place {
        &self.chain[0].0
    }

    /// What it contains.
    pub fn manifest(&self) -> &Manifest {
        &self.chain[0].1
    }

    /// Whether it needs segments, so that [`Self::place`] alone has other rows.
    pub fn is_instant(&self) -> bool {
        self.replay.is_some()
    }

    /// Bounds of the ranges that the backup was made from, except for the first.
    pub(super) fn range_bounds(&self) -> Vec<Vec<u8>> {
        let index = self.replay.as_ref().map_or(0, |replay| 1 + replay.layers.len());
        self.chain[index].1.range_bounds()
    }

    fn of(backup: &Place) -> Result<Self, RestoreError> {
        Ok(Self { chain: backup.chain()?.into(), replay: None })
    }

    fn choose(
        place: &Place,
        backups: &[Backup],
        segments: Option<&Segments>,
        at: Timestamp,
    ) -> Result<Self, RestoreError> {
        let before = newest(backups, |manifest| manifest.timestamp() <= at);
        let Some(segments) = segments else {
            let listed = newest(backups, |manifest| is_listed_as(manifest, at));
            let none = || RestoreError::NoBackupUntil(place.to_string(), at);
            return Self::of(&listed.or(before).ok_or_else(none)?.0);
        };
        let replay = match before {
            Some((backup, manifest)) if manifest.timestamp() == at => return Self::of(backup),
            Some((_, manifest)) => Replay::new(segments, manifest, at),
            None => Ok(None),
        };
        match (replay, before) {
            (Ok(Some(replay)), Some((backup, _))) => {
                let chain = chain_at(backup.chain()?, &replay, at)?;
                Ok(Self { chain: chain.into(), replay: Some(Arc::new(replay)) })
            }
            (replay, _) => Err(gap(segments, backups, at, replay.err())),
        }
    }
}

/// The backups in the directory `place` with its segments, if it has any. If `place` is a backup, its chain.
fn contents(place: &Place) -> Result<(Vec<Backup>, Option<Segments>), RestoreError> {
    let (found, segments) = if place.manifest().is_ok() {
        (place.chain()?, None)
    } else {
        // A backup that cannot be read may be the wanted one: an older one must not take its place.
        let mut all = place.backups()?;
        all.retain(|backup| !matches!(backup, Err(BackupError::Incomplete(_))));
        (all.into_iter().collect::<Result<Vec<_>, _>>()?, Some(place.segments()?))
    };
    let sources: BTreeSet<_> =
        found.iter().map(|(_, manifest)| (&manifest.cluster, &manifest.prefix)).collect();
    if sources.len() > 1 {
        return Err(RestoreError::SeveralSources(place.to_string()));
    }
    Ok((found, segments.filter(|segments| !segments.numbers().is_empty())))
}

fn newest(backups: &[Backup], is_wanted: impl Fn(&Manifest) -> bool) -> Option<&Backup> {
    backups.iter().filter(|(_, own)| is_wanted(own)).max_by_key(|(_, own)| own.timestamp())
}

/// `backup list` shows whole seconds, and such a time has to find its backup.
fn is_listed_as(manifest: &Manifest, at: Timestamp) -> bool {
    let time = UNIX_EPOCH + Duration::from_millis(at.physical_ms());
    at == Timestamp::from_physical_ms(at.physical_ms() / 1000 * 1000)
        && humantime::parse_rfc3339(&manifest.time).is_ok_and(|shown| shown == time)
}

/// The error for an instant that the segments do not reach. `cause` is what has ended their reading, if anything.
fn gap(
    segments: &Segments,
    backups: &[Backup],
    at: Timestamp,
    cause: Option<BackupError>,
) -> RestoreError {
    let damage = match cause {
        Some(error) if !error.is_damage() => return error.into(),
        cause => cause.map(|error| error.to_string()),
    };
    let periods = match Survey::new(segments, backups, damage.is_some()) {
        Ok(survey) => survey.periods,
        Err(error) => return error.into(),
    };
    let before = periods.iter().map(|(_, last)| *last).filter(|last| *last < at).max();
    let after = periods.iter().map(|(first, _)| *first).find(|first| *first > at);
    RestoreError::Gap { before, after, damage }
}
