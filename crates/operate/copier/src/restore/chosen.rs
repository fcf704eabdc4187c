//! Finds the backup to restore, and the segments after it.

use super::contents::{Backup, Covered, DirectoryContents};
use super::error::RestoreError;
use super::instant::chain_at;
use super::notice::Notice;
use isotherm_backup::{
    BackupError, BackupReader, Manifest, Place, Replay, SavedSettings, Segments,
};
use isotherm_task::blocking;
use isotherm_types::{KeyRange, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A complete backup whose bases exist, or an instant after one. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ChosenBackup {
    /// The chosen backup or instant, and what it is based on.
    pub(super) chain: Arc<[Backup]>,
    /// The index of the backup in the chain. The changes up to an instant come before it.
    backup: usize,
    /// The settings of an instant, and their folder.
    settings: Option<(SavedSettings, Place)>,
    /// The time of the settings, if they are older than the rows.
    pub(super) older_settings: Option<Timestamp>,
    notices: Vec<Notice>,
}

impl ChosenBackup {
    /// The backup in `place`. With `at`, the newest one as of that time or earlier: of those in the directory `place`, or of
    /// the chain of the backup `place`. If the directory has segments, exactly the instant `at`.
    pub async fn find(place: &Place, at: Option<Timestamp>) -> Result<Self, RestoreError> {
        let place = place.clone();
        let find = move || -> Result<Self, RestoreError> {
            let Some(at) = at else { return Ok(Self::of(&place)?.with_recovery(None)) };
            let contents = DirectoryContents::read(&place)?;
            if contents.segments.is_some() {
                return Self::exactly(contents, at);
            }
            match contents.backup_as_of(at).map(|(_, named)| named.timestamp()) {
                Some(at) => Self::exactly(contents, at),
                None => Self::last_until(contents, at),
            }
        };
        blocking(find).await?
    }

    /// The newest state in `place`: the end of its segments, or its newest backup.
    pub async fn latest(place: &Place) -> Result<Self, RestoreError> {
        match Self::before(place, Timestamp::MAX).await {
            Err(RestoreError::NoBackupUntil(place, _)) => {
                Err(BackupError::Incomplete(place).into())
            }
            chosen => chosen,
        }
    }

    /// The newest state in `place` that is older than `end`.
    pub async fn before(place: &Place, end: Timestamp) -> Result<Self, RestoreError> {
        let (place, limit) = (place.clone(), Timestamp(end.get().saturating_sub(1)));
        blocking(move || Self::last_until(DirectoryContents::read(&place)?, limit)).await?
    }

    /// Where the backup is. For an instant, where the backup before it is.
    pub fn place(&self) -> &Place {
        &self.chain[0].0
    }

    /// What the backup contains.
    pub fn manifest(&self) -> &Manifest {
        &self.chain[0].1
    }

    /// Whether it needs segments, so that [`Self::place`] alone has other rows.
    pub fn is_instant(&self) -> bool {
        self.backup > 0
    }

    /// What the user should know about this choice.
    pub fn notices(&self) -> &[Notice] {
        &self.notices
    }

    /// Its rows. Reading them blocks the thread.
    pub fn rows(&self) -> Result<BackupReader, BackupError> {
        BackupReader::new(&self.chain, &KeyRange::all())
    }

    /// Bounds of the ranges that the backup was made from, except for the first.
    pub(super) fn range_bounds(&self) -> Vec<Vec<u8>> {
        self.chain[self.backup].1.range_bounds()
    }

    /// The settings of the instant if its segment has them, or else those of the backup.
    pub(super) async fn settings(&self) -> Result<BTreeMap<String, String>, RestoreError> {
        match self.settings.clone() {
            Some((saved, folder)) => Ok(blocking(move || saved.read(&folder)).await??),
            None => Ok(self.manifest().settings.clone()),
        }
    }

    fn of(backup: &Place) -> Result<Self, BackupError> {
        Ok(Self {
            chain: backup.chain()?.into(),
            backup: 0,
            settings: None,
            older_settings: None,
            notices: Vec::new(),
        })
    }

    /// Refuses to choose across an unacknowledged loss: the state before it lacks the later writes, and the state after it may
    /// lack any rows.
    fn last_until(contents: DirectoryContents, limit: Timestamp) -> Result<Self, RestoreError> {
        let Covered { at, recovery } = match contents.last_until(limit) {
            Ok(Some(last)) => last,
            Ok(None) if contents.damage().is_none() => {
                return Err(RestoreError::NoBackupUntil(contents.place.to_string(), limit));
            }
            failed => return Err(contents.gap(limit, failed.err())),
        };
        if contents.rivals.iter().any(|rival| (at..=limit).contains(rival)) {
            return Err(RestoreError::SeveralSources(contents.place.to_string()));
        }
        if let Some(recovery) = recovery.filter(|recovery| recovery.is_open_at(at))
            && let Some(before) = contents.last_before(recovery)?
        {
            return Err(RestoreError::FollowsLoss { before, latest: at });
        }
        // The time of a backup with a damaged manifest is unknown, so it may be the last one.
        if let damage @ Some(_) = contents.damage().filter(|_| at < limit) {
            return Err(RestoreError::Gap { before: Some(at), after: None, damage });
        }
        Self::exactly(contents, at)
    }

    /// The instant `at`, from the newest intact backup that leads to it.
    fn exactly(mut contents: DirectoryContents, at: Timestamp) -> Result<Self, RestoreError> {
        let mut chosen = loop {
            let last = contents.last_until(at).map_err(|error| contents.gap(at, Some(error)))?;
            let before = last.map(|last| last.at);
            let Some(index) = contents.backup_until(at).filter(|_| before == Some(at)) else {
                let after =
                    contents.backups.iter().map(|(_, own)| own.timestamp()).find(|own| *own > at);
                return Err(RestoreError::Gap { before, after, damage: contents.damage() });
            };
            let (backup, manifest) = &contents.backups[index];
            let Some(segments) = &contents.segments else { break Self::of(backup)? };
            let chosen = if manifest.timestamp() == at {
                Self::verified(backup)
            } else {
                match Replay::new(segments, manifest, at) {
                    Ok(Some(replay)) => Self::replayed(backup, segments, &replay, at),
                    failed => return Err(contents.gap(at, failed.err())),
                }
            };
            match chosen {
                Err(error) if error.is_damage() => {
                    contents.notices.push(Notice::Damaged(format!("in {backup}, {error}")));
                    contents.backups.remove(index);
                }
                chosen => break chosen?,
            }
        };
        let before = chosen.manifest().recovery.map(|own| contents.last_before(own)).transpose()?;
        chosen.notices = contents.notices;
        Ok(chosen.with_recovery(before.flatten()))
    }

    fn verified(backup: &Place) -> Result<Self, BackupError> {
        let chosen = Self::of(backup)?;
        chosen.chain.iter().try_for_each(|(place, own)| place.check_objects(&own.objects))?;
        Ok(chosen)
    }

    fn replayed(
        backup: &Place,
        segments: &Segments,
        replay: &Replay,
        at: Timestamp,
    ) -> Result<Self, BackupError> {
        let (chain, settings) = (backup.chain()?, replay.last.settings_at(at));
        let start = chain[0].1.timestamp();
        // Of outdated settings, those of the backup can be the newer ones.
        let settings = settings.filter(|(_, until)| until.is_none_or(|until| until > start));
        Ok(Self {
            chain: chain_at(chain, replay, at)?.into(),
            backup: 1 + replay.layers.len(),
            settings: settings.map(|(saved, _)| (saved.clone(), segments.folder().clone())),
            older_settings: settings.map_or(Some(start), |(_, until)| until),
            notices: Vec::new(),
        })
    }

    /// Adds the notice about a recovery. An operator can acknowledge a loss before the rows are back, so the notice stays as
    /// long as there is an instant `before` it.
    fn with_recovery(mut self, before: Option<Timestamp>) -> Self {
        let is_acknowledged = !self.manifest().follows_loss();
        if !is_acknowledged || before.is_some() {
            self.notices.push(Notice::AfterRecovery { is_acknowledged, before });
        }
        self
    }
}
