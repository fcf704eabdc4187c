//! The end of the segments, and the copy of the next one.

use super::open_segment::OpenSegment;
use crate::last_recovery::read_recovery;
use crate::{Result, settings_to_copy};
use isotherm_backup::{SavedSettings, Segment, Segments};
use isotherm_client::{Backlog, Client, WatchOptions};
use isotherm_task::blocking;
use isotherm_types::{KeyRange, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The meta service sends all settings with all users. If they are large, they are not read for every segment.
const SETTINGS_BYTES_PER_SECOND: usize = 100_000;
/// All later segments can need one file of settings, and no backup replaces it. Writing it again repairs any damage.
const SETTINGS_REWRITE_PAUSE: Duration = Duration::from_secs(3600);

/// After this time a pass returns to its caller, which renews the protection of the history.
const PASS_SLICE: Duration = Duration::from_secs(30);

/// The result of [`FollowPosition::advance`].
pub(super) enum Advance {
    /// It has written a segment.
    Written,
    /// It has copied a part of a backlog.
    Partly,
    /// Another follower was faster.
    Overtaken,
}

/// A backlog that is being copied into one segment.
struct Pass {
    backlog: Backlog,
    open: OpenSegment,
}

/// Where a follower stands. A backlog that it has begun is kept when a call fails or is dropped, because that can be hours
/// of work.
pub(super) struct FollowPosition {
    client: Client,
    segments: Arc<Segments>,
    /// Number of the newest segment.
    previous: Option<u64>,
    /// The next segment, as far as it is known to have no changes.
    next: Segment,
    pass: Option<Pass>,
    /// The next segment, when its objects are written.
    copied: Option<Segment>,
    /// Whether the last segment has ended early, because it was full.
    pub is_behind: bool,
    /// Whether the last call has succeeded.
    is_current: bool,
    settings_due: Instant,
    rewrite_due: Instant,
}

impl FollowPosition {
    pub fn new(
        client: Client,
        segments: Arc<Segments>,
        previous: Option<u64>,
        next: Segment,
    ) -> Self {
        let (settings_due, rewrite_due) = (Instant::now(), Instant::now());
        Self {
            client,
            segments,
            previous,
            next,
            pass: None,
            copied: None,
            is_behind: false,
            is_current: true,
            settings_due,
            rewrite_due,
        }
    }

    /// The directory has all changes up to this timestamp.
    pub fn reached(&self) -> Timestamp {
        Timestamp(self.next.until)
    }

    /// Whether it can advance. Otherwise the end of the segments has to be read again.
    pub fn is_usable(&self) -> bool {
        self.is_current || self.pass.is_some() || self.copied.is_some()
    }

    /// Advances by at most one segment.
    pub async fn advance(&mut self, interval: Duration) -> Result<Advance> {
        self.is_current = false;
        if self.copied.is_none() {
            self.copied = self.copy(interval).await?;
        }
        let Some(mut segment) = self.copied.clone() else { return Ok(Advance::Partly) };
        if let Some(recovery) = segment.recovery.as_mut().filter(|own| own.acknowledged.is_none())
            && let Some(now) = read_recovery(&self.client).await?
            && now.at == recovery.at
        {
            *recovery = now;
        }
        // Without an interval, this can be the last segment.
        if interval.is_zero() || self.settings_due <= Instant::now() {
            segment.settings.extend(self.save_settings().await?);
        }
        // If the write of the manifest fails, only the files say whether it has taken effect.
        self.copied = None;
        let is_idle = segment.objects.is_empty() && segment.settings == self.next.settings;
        if is_idle && segment.follows == segment.after {
            let (segments, idle) = (self.segments.clone(), segment.clone());
            blocking(move || segments.set_idle(&idle)).await??;
            (self.next, self.is_current) = (segment, true);
            return Ok(Advance::Written);
        }
        let (follows, next) = (segment.follows, segment.successor());
        if !append(&self.segments, segment, self.previous).await? {
            return Ok(Advance::Overtaken);
        }
        (self.previous, self.next, self.is_current) = (Some(follows), next, true);
        Ok(Advance::Written)
    }

    /// Writes the objects of the next segment: a backlog up to now if there is one, or else the changes of `interval`.
    async fn copy(&mut self, interval: Duration) -> Result<Option<Segment>> {
        if self.pass.is_some() {
            return self.continue_pass().await;
        }
        let (after, span) = (self.reached(), KeyRange::prefix(&self.next.prefix()));
        let now = self.client.timestamp().await?.max(after.next());
        let mut open = OpenSegment::new(self.segments.folder().clone(), self.next.clone());
        if std::mem::take(&mut self.is_behind) || later_by(after, interval) < now {
            let backlog = Backlog::until_now(self.client.clone(), span, after).await?;
            self.pass = Some(Pass { backlog, open });
            return self.continue_pass().await;
        }
        // A watch resolves its end in time even if nothing changes.
        let until = later_by(now, interval);
        let mut watch =
            self.client.watch(WatchOptions::new(span).after(after).until(until).with_previous());
        while let Some(message) = watch.next().await? {
            open.add(message.changes);
            open.flush().await?;
            if let Some(end) = message.resolved.filter(|end| *end < until && open.is_full()) {
                self.is_behind = true;
                return open.finish(end).await.map(Some);
            }
        }
        open.finish(until).await.map(Some)
    }

    /// Returns the segment if the pass ends within [`PASS_SLICE`].
    async fn continue_pass(&mut self) -> Result<Option<Segment>> {
        let end = Instant::now() + PASS_SLICE;
        while let Some(pass) = self.pass.as_mut().filter(|_| Instant::now() < end) {
            pass.open.flush().await?;
            let Some(changes) = pass.backlog.next_changes().await? else {
                let segment = pass.open.finish(pass.backlog.until()).await?;
                self.pass = None;
                return Ok(Some(segment));
            };
            pass.open.add(changes);
        }
        Ok(None)
    }

    /// Stores the settings if they have changed.
    async fn save_settings(&mut self) -> Result<Option<SavedSettings>> {
        let settings = settings_to_copy(&self.client).await?;
        let bytes: usize = settings.iter().map(|(name, value)| name.len() + value.len()).sum();
        let (now, folder, next) =
            (Instant::now(), self.segments.folder().clone(), self.next.clone());
        let rewrites = self.rewrite_due <= now;
        let saved =
            blocking(move || SavedSettings::write(&folder, &next, &settings, rewrites)).await??;
        self.settings_due = now + Duration::from_secs((bytes / SETTINGS_BYTES_PER_SECOND) as u64);
        if rewrites {
            self.rewrite_due = now + SETTINGS_REWRITE_PAUSE;
        }
        Ok(saved)
    }
}

pub(super) async fn append(
    segments: &Arc<Segments>,
    segment: Segment,
    previous: Option<u64>,
) -> Result<bool> {
    let segments = segments.clone();
    Ok(blocking(move || segments.append(&segment, previous)).await??)
}

pub(super) fn later_by(at: Timestamp, duration: Duration) -> Timestamp {
    Timestamp::from_physical_ms(at.physical_ms() + duration.as_millis() as u64).max(at)
}
