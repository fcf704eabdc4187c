//! The end of the segments, and the copy of the next one.

use super::open_segment::OpenSegment;
use crate::last_recovery::last_recovery;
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
/// All later segments can need one file of settings, and no backup replaces it. Writing it again mends any damage.
const SETTINGS_REWRITE_PAUSE: Duration = Duration::from_secs(3600);

/// A backlog that is being copied into one segment.
struct Pass {
    backlog: Backlog,
    open: OpenSegment,
    until: Timestamp,
}

/// It stays valid after an error of the cluster, but not after one of the files, or after a dropped call.
pub(super) struct Position {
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
    settings_due: Instant,
    rewrite_due: Instant,
}

impl Position {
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
            settings_due,
            rewrite_due,
        }
    }

    /// The directory has all changes up to this timestamp.
    pub fn reached(&self) -> Timestamp {
        Timestamp(self.next.until)
    }

    /// Whether a new position would have to read and write changes again.
    pub fn has_begun(&self) -> bool {
        self.pass.is_some() || self.copied.is_some()
    }

    /// Advances by one segment. Returns `false` if another follower was faster.
    pub async fn advance(&mut self, interval: Duration) -> Result<bool> {
        let segment = match self.copied.take() {
            Some(segment) => segment,
            None => self.copy(interval).await?,
        };
        let mut segment = self.copied.insert(segment).clone();
        if let Some(recovery) = segment.recovery.as_mut().filter(|own| own.acknowledged.is_none())
            && let Some(now) = last_recovery(&self.client, Timestamp(segment.until)).await?
        {
            *recovery = now;
        }
        // Without an interval, this can be the last segment.
        if interval.is_zero() || self.settings_due <= Instant::now() {
            segment.settings.extend(self.save_settings().await?);
        }
        self.copied = None;
        let is_idle = segment.objects.is_empty() && segment.settings == self.next.settings;
        if is_idle && segment.follows == segment.after {
            let (segments, idle) = (self.segments.clone(), segment.clone());
            blocking(move || segments.set_idle(&idle)).await??;
            self.next = segment;
            return Ok(true);
        }
        let (follows, next) = (segment.follows, segment.successor());
        let is_appended = append(&self.segments, segment, self.previous).await?;
        (self.previous, self.next) = (Some(follows), next);
        Ok(is_appended)
    }

    /// Writes the objects of the next segment: a backlog up to now if there is one, or else the changes of `interval`.
    async fn copy(&mut self, interval: Duration) -> Result<Segment> {
        if let Some(pass) = self.pass.take() {
            return self.complete(pass).await;
        }
        let (after, span) = (self.reached(), KeyRange::prefix(&self.next.prefix()));
        let now = self.client.timestamp().await?.max(after.next());
        let mut open = OpenSegment::new(self.segments.folder().clone(), self.next.clone());
        if std::mem::take(&mut self.is_behind) || later_by(after, interval) < now {
            let backlog = Backlog::new(self.client.clone(), span, after, now);
            return self.complete(Pass { backlog, open, until: now }).await;
        }
        // A watch resolves its end in time even if nothing changes.
        let until = later_by(now, interval);
        let mut watch =
            self.client.watch(WatchOptions::new(span).after(after).until(until).with_previous());
        while let Some(message) = watch.next().await? {
            open.add(message.changes).await?;
            if let Some(end) = message.resolved.filter(|end| *end < until && open.is_full()) {
                self.is_behind = true;
                return open.finish(end).await;
            }
        }
        open.finish(until).await
    }

    async fn complete(&mut self, mut pass: Pass) -> Result<Segment> {
        loop {
            match pass.backlog.next_changes().await {
                Ok(Some(changes)) => pass.open.add(changes).await?,
                Ok(None) => return pass.open.finish(pass.until).await,
                Err(error) => {
                    // Otherwise every attempt would write the changes of the other ranges again while one is unavailable.
                    self.pass = Some(pass);
                    return Err(error.into());
                }
            }
        }
    }

    /// Stores the settings if they have changed.
    async fn save_settings(&mut self) -> Result<Option<SavedSettings>> {
        let settings = settings_to_copy(&self.client).await?;
        let bytes: usize = settings.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.settings_due =
            Instant::now() + Duration::from_secs((bytes / SETTINGS_BYTES_PER_SECOND) as u64);
        let rewrites = self.rewrite_due <= Instant::now();
        if rewrites {
            self.rewrite_due = Instant::now() + SETTINGS_REWRITE_PAUSE;
        }
        let (folder, next) = (self.segments.folder().clone(), self.next.clone());
        Ok(blocking(move || SavedSettings::write(&folder, &next, &settings, rewrites)).await??)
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
