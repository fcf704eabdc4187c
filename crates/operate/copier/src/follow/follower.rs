//! Finds the end of the segments, and appends to it.

use super::open_segment::OpenSegment;
use crate::completion::{note_last_backup, time_of};
use crate::{CopyError, Result};
use isotherm_backup::{Manifest, Place, Segment, Segments};
use isotherm_client::aggregate::Digest;
use isotherm_client::{Client, ErrorKind, WatchOptions};
use isotherm_task::blocking;
use isotherm_types::{HistoryProtection, KeyRange, Timestamp, limits};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Each announcement is a write to the meta service.
const ANNOUNCE_PAUSE: Duration = Duration::from_secs(60);
/// A backup that has just begun is older than the moment at which the follower finds that it needs one.
const BACKUP_HEAD_START_MS: u64 = 60_000;

/// The result of [`Follower::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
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
    /// The directory has backups or segments of another cluster or prefix.
    OtherSource,
}

/// The end of the segments.
struct Position {
    segments: Arc<Segments>,
    /// Number of the newest segment.
    previous: Option<u64>,
    /// The next segment, as far as it is known to have no changes.
    next: Segment,
    /// Where the copy that has begun ends. It stays fixed, so that new writes cannot keep the follower from reaching it.
    target: Option<Timestamp>,
}

/// Appends the changes of all keys with a prefix to a directory of backups. Needs the role admin.
pub struct Follower {
    client: Client,
    place: Place,
    /// The start of the span is the prefix.
    span: KeyRange,
    /// How long an announcement protects the history.
    keep: Duration,
    position: Option<Position>,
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
        }
    }

    /// Writes at most one segment of the changes up to `interval` from now. It can be called again after any result, and
    /// after it was dropped.
    pub async fn step(&mut self, interval: Duration) -> Result<Step> {
        let Some(mut position) = self.position.take() else {
            let position = match self.find_position().await? {
                Ok(position) => position,
                Err(step) => return Ok(step),
            };
            if self.awaits_backup {
                // The protection can have expired while the backup was made.
                self.announced = None;
            }
            // A follower that is always overtaken must not hold old history.
            (self.needed, self.awaits_backup) = (Timestamp(position.next.until), false);
            self.position = Some(position);
            return Ok(Step::Behind);
        };
        let copied = self.copy(&mut position, interval).await;
        let reached = Timestamp(position.next.until);
        match copied {
            Ok(true) => {
                position.target = position.target.filter(|target| *target > reached);
                let is_behind = position.target.is_some();
                (self.position, self.needed) = (Some(position), reached);
                if is_behind {
                    return Ok(Step::Behind);
                }
                if !self.has_caught_up {
                    // The caller may exit now, and has announced only where it began.
                    (self.has_caught_up, self.announced) = (true, None);
                }
                Ok(Step::Reached(reached))
            }
            Ok(false) => Ok(Step::Overtaken),
            Err(CopyError::Client(error)) if error.kind == ErrorKind::SnapshotTooOld => {
                self.lost = reached;
                Ok(Step::Lost(reached))
            }
            Err(error) => Err(error),
        }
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
        let mut owner = format!("the follower of {}", self.place);
        let mut id = Digest::default();
        id.add(owner.as_bytes(), b"", &mut Vec::new());
        limits::cut_to(&mut owner, HistoryProtection::OWNER_BYTES_MAX);
        let name = format!("{}follow-{:08x}", HistoryProtection::SETTING, id.0 as u32);
        let value = HistoryProtection { at: self.needed, until, owner }.to_string();
        let protected = self.client.admin().set_setting(&name, &value).await;
        if protected.is_ok() {
            self.protected = self.needed;
        }
        if !self.awaits_backup && self.span == KeyRange::all() {
            note_last_backup(&self.client, &time_of(self.needed)).await?;
        }
        Ok(protected?)
    }

    /// Reads where to continue; the inner error says why that is not possible.
    async fn find_position(&mut self) -> Result<std::result::Result<Position, Step>> {
        let cluster = self.client.admin().status().await?.cluster_id.get().to_string();
        let place = self.place.clone();
        let read = move || {
            let segments = place.segments()?;
            // An append reads it too, but only after the objects are written.
            let last = segments.last()?;
            let newest = segments.idle().cloned().or(last);
            Result::Ok((Arc::new(segments), newest, place.readable_backups()?))
        };
        let (segments, newest, backups) = blocking(read).await??;
        let is_own = |id: &str, prefix: &[u8]| id == cluster && *prefix == self.span.start()[..];
        if newest.iter().any(|segment| !is_own(&segment.cluster, &segment.prefix()))
            || backups.iter().any(|(_, backup)| !is_own(&backup.cluster, &backup.prefix()))
        {
            return Ok(Err(Step::OtherSource));
        }
        let backup = backups.into_iter().map(|(_, own)| own).max_by_key(Manifest::timestamp);
        let end = newest.as_ref().map_or(0, |segment| segment.until);
        let mut previous = segments.numbers().last().copied();
        if let Some(newest) = newest.filter(|_| end > self.lost.get() && backup.is_some()) {
            let next = if segments.idle().is_some() { newest } else { newest.successor() };
            return Ok(Ok(Position { segments, previous, next, target: None }));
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
            return Ok(Err(Step::NeedsBackup(too_old)));
        };
        // No later segment will cover the idle time before the gap.
        if let Some(idle) = segments.idle().cloned() {
            let follows = idle.follows;
            if !append(&segments, idle, previous).await? {
                return Ok(Err(Step::Overtaken));
            }
            previous = Some(follows);
        }
        let next = Segment::after_backup(&backup, end);
        Ok(Ok(Position { segments, previous, next, target: None }))
    }

    /// Advances `position` by one segment. Returns `false` if another follower was faster.
    async fn copy(&self, position: &mut Position, interval: Duration) -> Result<bool> {
        let after = Timestamp(position.next.until);
        // A watch resolves its end in time even if nothing changes.
        let until = match position.target {
            Some(target) => target,
            None => later_by(self.client.timestamp().await?, interval).max(after.next()),
        };
        position.target = Some(until);
        let options = WatchOptions::new(self.span.clone()).after(after).until(until);
        let mut watch = self.client.watch(options.with_previous());
        let folder = position.segments.folder().clone();
        let mut open = OpenSegment::new(folder, position.next.clone());
        while let Some(message) = watch.next().await? {
            open.add(message.changes).await?;
            let Some(end) = message.resolved.filter(|end| *end >= until || open.is_full()) else {
                continue;
            };
            let segment = open.finish(end).await?;
            if segment.objects.is_empty() && segment.follows == segment.after {
                let (segments, idle) = (position.segments.clone(), segment.clone());
                blocking(move || segments.set_idle(&idle)).await??;
                position.next = segment;
            } else {
                let (follows, next) = (segment.follows, segment.successor());
                if !append(&position.segments, segment, position.previous).await? {
                    return Ok(false);
                }
                (position.previous, position.next) = (Some(follows), next);
            }
            return Ok(true);
        }
        Ok(true)
    }
}

async fn append(segments: &Arc<Segments>, segment: Segment, previous: Option<u64>) -> Result<bool> {
    let segments = segments.clone();
    Ok(blocking(move || segments.append(&segment, previous)).await??)
}

fn later_by(at: Timestamp, duration: Duration) -> Timestamp {
    Timestamp::from_physical_ms(at.physical_ms() + duration.as_millis() as u64).max(at)
}
