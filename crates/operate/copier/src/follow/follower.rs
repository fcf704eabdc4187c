//! Finds the end of the segments, and appends to it.

use super::position::{Advance, FollowPosition, append, later_by};
use crate::completion::{note_last_backup, time_of};
use crate::{CopyError, Result};
use isotherm_backup::{Manifest, Place, Segment};
use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ErrorKind};
use isotherm_task::blocking;
use isotherm_types::{HistoryProtection, KeyRange, Timestamp, limits};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Least pause between two announcements, because each is a write to the meta service.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(60);
/// A backup that has just begun is older than the moment at which the follower finds that it needs one.
const BACKUP_HEAD_START_MS: u64 = 60_000;

/// The result of [`Follower::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowStep {
    /// All changes up to this timestamp are in the directory.
    Reached(Timestamp),
    /// It has found where to continue, or has written a part of the changes. The caller can announce that before the next
    /// step, which copies more.
    Behind,
    /// Another follower has written the segment. The next step continues after it.
    Overtaken,
    /// The cluster no longer knows the changes after this timestamp, so there will be a gap.
    Lost(Timestamp),
    /// The directory needs a backup that is newer than this timestamp.
    NeedsBackup(Timestamp),
    /// The directory has the segments of another cluster or prefix, or only such backups.
    OtherSource,
}

/// Appends the changes of all keys with a prefix to a directory of backups. Needs the role admin.
pub struct Follower {
    client: Client,
    place: Place,
    /// The start of the span is the prefix.
    span: KeyRange,
    /// How long an announcement protects the history.
    keep: Duration,
    position: Option<FollowPosition>,
    /// A watch cannot begin at this timestamp or before it.
    lost: Timestamp,
    /// The history after this timestamp is needed.
    needed: Timestamp,
    /// Whether `needed` is for a backup that is not complete yet.
    awaits_backup: bool,
    announced: Option<Instant>,
    /// The timestamp that it has protected last.
    protected: Timestamp,
    has_caught_up: bool,
    reached: Option<Timestamp>,
    is_damaged: bool,
}

impl Follower {
    /// The address of `place` must not depend on the working directory, because it identifies the protected timestamp.
    pub fn new(client: Client, place: Place, prefix: &[u8], keep: Duration) -> Self {
        Self {
            client,
            place,
            span: KeyRange::prefix(prefix),
            keep,
            position: None,
            lost: Timestamp::ZERO,
            needed: Timestamp::ZERO,
            awaits_backup: false,
            announced: None,
            protected: Timestamp::ZERO,
            has_caught_up: false,
            reached: None,
            is_damaged: false,
        }
    }

    /// Writes at most one segment of the changes up to `interval` from now. It can be called again after any result, and
    /// after it was dropped.
    pub async fn step(&mut self, interval: Duration) -> Result<FollowStep> {
        let Some(position) = self.position.as_mut().filter(|position| position.is_usable()) else {
            let position = match self.find_position().await? {
                Ok(position) => position,
                Err(step) => return Ok(step),
            };
            if self.awaits_backup {
                // The protection can have expired while the backup was made.
                self.announced = None;
            }
            // A follower that is always overtaken must not hold old history.
            (self.needed, self.awaits_backup) = (position.reached(), false);
            self.reached = Some(self.needed);
            self.position = Some(position);
            return Ok(FollowStep::Behind);
        };
        let before = position.reached();
        match position.advance(interval).await {
            Ok(Advance::Written) => {
                let (reached, is_behind) = (position.reached(), position.is_behind);
                (self.needed, self.reached) = (reached, Some(reached));
                if is_behind {
                    return Ok(FollowStep::Behind);
                }
                if !self.has_caught_up {
                    // The caller may exit now, and has announced only where it began.
                    (self.has_caught_up, self.announced) = (true, None);
                }
                Ok(FollowStep::Reached(reached))
            }
            Ok(Advance::Partly) => {
                // This is progress too, so the next announcement renews the protection.
                self.protected = Timestamp::ZERO;
                Ok(FollowStep::Behind)
            }
            Ok(Advance::Overtaken) => Ok(FollowStep::Overtaken),
            Err(CopyError::Client(error)) if error.kind == ErrorKind::SnapshotTooOld => {
                // Backups before the oldest readable timestamp cannot be continued either.
                let oldest = error.safe_point.unwrap_or_default();
                self.lost = before.max(Timestamp(oldest.get().saturating_sub(1)));
                self.position = None;
                Ok(FollowStep::Lost(before))
            }
            Err(error) => Err(error),
        }
    }

    /// The end of the changes in the directory, as far as it knows.
    pub fn reached(&self) -> Option<Timestamp> {
        self.reached
    }

    /// Tells it whether a file is damaged that its segments build on. Until a backup repairs that, it does not advance `backup.last`.
    pub fn set_damaged(&mut self, is_damaged: bool) {
        self.is_damaged = is_damaged;
    }

    /// Name of the setting that protects its history.
    pub fn protection_name(&self) -> String {
        let mut id = Digest::default();
        id.add(self.owner().as_bytes(), b"", &mut Vec::new());
        format!("{}follow-{:08x}", HistoryProtection::SETTING, id.0 as u32)
    }

    fn owner(&self) -> String {
        format!("the follower of {}", self.place)
    }

    /// Makes the cluster keep the history that the next step needs for `keep` from now on, and advances `backup.last`. Does
    /// nothing if it has done so in the last minute, or for the same timestamp: a follower that makes no progress must not
    /// fill the disks of the cluster.
    pub async fn announce(&mut self) -> Result<()> {
        let is_recent = self.announced.is_some_and(|last| last.elapsed() < ANNOUNCE_PAUSE);
        if is_recent || self.needed == self.protected {
            return Ok(());
        }
        self.announced = Some(Instant::now());
        let until = later_by(self.client.timestamp().await?, self.keep);
        let (name, mut owner) = (self.protection_name(), self.owner());
        limits::cut_to(&mut owner, HistoryProtection::OWNER_BYTES_MAX);
        let value = |at| HistoryProtection { at, until, owner: owner.clone() }.to_string();
        let mut protected = self.client.admin().set_setting(&name, &value(self.needed)).await;
        // After a recovery the history is shorter than the head start, and the backup cannot be older than it either.
        if self.awaits_backup
            && let Some(oldest) = protected.as_ref().err().and_then(|error| error.safe_point)
        {
            self.needed = oldest;
            protected = self.client.admin().set_setting(&name, &value(oldest)).await;
        }
        if protected.is_ok() {
            self.protected = self.needed;
        }
        if !self.awaits_backup && !self.is_damaged && self.span == KeyRange::all() {
            note_last_backup(&self.client, &time_of(self.needed)).await?;
        }
        Ok(protected?)
    }

    /// Reads where to continue; the inner error says why that is not possible.
    async fn find_position(&mut self) -> Result<std::result::Result<FollowPosition, FollowStep>> {
        let cluster = self.client.admin().status().await?.cluster_id.get().to_string();
        let place = self.place.clone();
        let read = move || {
            let segments = place.segments()?;
            // An append reads it too, but only after the objects are written.
            let last = segments.last()?;
            let newest = segments.idle().cloned().or(last);
            Result::Ok((Arc::new(segments), newest, place.readable_backups()?))
        };
        let (segments, newest, mut backups) = blocking(read).await??;
        let is_own = |id: &str, prefix: &[u8]| id == cluster && *prefix == self.span.start()[..];
        let has_backups = !backups.is_empty();
        backups.retain(|(_, backup)| is_own(&backup.cluster, &backup.prefix()));
        let is_foreign = match &newest {
            Some(segment) => !is_own(&segment.cluster, &segment.prefix()),
            None => has_backups && backups.is_empty(),
        };
        if is_foreign {
            return Ok(Err(FollowStep::OtherSource));
        }
        let backup = backups.into_iter().map(|(_, own)| own).max_by_key(Manifest::timestamp);
        let end = newest.as_ref().map_or(0, |segment| segment.until);
        let mut previous = segments.numbers().last().copied();
        if let Some(newest) = newest.filter(|_| end > self.lost.get() && backup.is_some()) {
            let next = if segments.idle().is_some() { newest } else { newest.successor() };
            return Ok(Ok(FollowPosition::new(self.client.clone(), segments, previous, next)));
        }
        let too_old = self.lost.max(Timestamp(end));
        let Some(backup) = backup.filter(|backup| backup.timestamp() > too_old) else {
            // The backup can take longer than the cluster keeps its history.
            if !self.awaits_backup {
                let place = self.place.clone();
                let begun = blocking(move || place.unfinished_timestamps()).await??;
                let now = self.client.timestamp().await?;
                // An unfinished backup is continued as of its own time, unless it is too old.
                let oldest = too_old.max(now.minus_ms(self.keep.as_millis() as u64));
                let usable = begun.into_iter().filter(|at| *at > oldest);
                self.needed = usable.fold(now.minus_ms(BACKUP_HEAD_START_MS), Ord::min);
                (self.awaits_backup, self.announced) = (true, None);
            }
            return Ok(Err(FollowStep::NeedsBackup(too_old)));
        };
        // No later segment will cover the idle time before the gap.
        if let Some(idle) = segments.idle().cloned() {
            let follows = idle.follows;
            if !append(&segments, idle, previous).await? {
                return Ok(Err(FollowStep::Overtaken));
            }
            previous = Some(follows);
        }
        let next = Segment::after_backup(&backup, end);
        Ok(Ok(FollowPosition::new(self.client.clone(), segments, previous, next)))
    }
}
