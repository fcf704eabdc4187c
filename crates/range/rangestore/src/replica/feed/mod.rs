//! What a replica does for watches (ADR 0043), and for kept totals. It keeps no position of any watcher.
//!
//! | file | what |
//! |---|---|
//! | `recent.rs` | the keys that have changed lately |
//! | `read.rs` | reads the changes between two timestamps |
//! | `quiet.rs` | lets a watch skip a sleeping range |

mod quiet;
mod read;
mod recent;

pub use quiet::Quiet;
pub use read::{ChangePage, ChangeRead};

use super::Replica;
use isotherm_rangestate::state::{ChangeConsumer, ReplicaState};
use isotherm_types::{KeyRange, RowChange, Timestamp, fault};
use parking_lot::Mutex;
use recent::{FeedBatch, Recent};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Most deadlines that are examined to find the next one of a span.
const DEADLINES_MAX: usize = 64;

/// Most batches that are examined for a hint, because apply waits meanwhile.
const BATCHES_MAX: usize = 256;

/// Longer than an idle watch waits between two reads.
const WATCHED_MS: u64 = 30_000;
/// A watch that pauses for up to this time, or whose program is restarted, needs no scan.
const RECORDED: Duration = Duration::from_secs(300);

/// The state of one replica for watches.
pub struct Feed {
    /// A watch waits for changes until this time of the store's clock.
    watched_until_ms: AtomicU64,
    /// Changes are recorded until this time.
    recorded_until_ms: AtomicU64,
    recent: Mutex<Recent>,
}

impl Feed {
    pub fn new(state: &ReplicaState) -> Self {
        let recent = Mutex::new(Recent::new(state.applied.last_ts));
        Self { watched_until_ms: 0.into(), recorded_until_ms: 0.into(), recent }
    }
}

/// The changes that a replica had recorded when it was split.
#[derive(Clone)]
pub struct RecordedChanges {
    until_ms: u64,
    recent: Recent,
}

/// Follows one apply.
pub struct Recorder<'a> {
    replica: &'a Replica,
    is_recording: bool,
}

impl Recorder<'_> {
    /// What apply has to call, if anything. Collecting the changes slows every write.
    pub fn consumer(&mut self) -> Option<&mut dyn ChangeConsumer> {
        if self.is_recording { Some(self) } else { None }
    }

    /// Ends the apply that has led to `state`.
    pub fn end(self, state: &ReplicaState) {
        if !self.is_recording {
            self.replica.note_gap(state);
        }
    }
}

impl ChangeConsumer for Recorder<'_> {
    fn consume(&mut self, changes: &[RowChange]) {
        let watchers = &self.replica.ctx.watchers;
        if let Some(batch) = FeedBatch::of(changes, &self.replica.ctx.changed_keys) {
            let batch = self.replica.feed.recent.lock().push(batch);
            watchers.notify(batch.upto, |span| batch.concerns(span));
        }
    }
}

impl Replica {
    /// Begins an apply, under the lock of the state. `gains_rows`: the range gets rows whose changes it has not seen.
    pub(super) fn record_changes(&self, gains_rows: bool) -> Recorder<'_> {
        let gains_rows = gains_rows && !fault!(WatchIgnoresMerges);
        let is_recording = !gains_rows && self.is_recording();
        if !is_recording {
            // Before the apply, because a read goes on as soon as an intent or a deadline is gone.
            *self.feed.recent.lock() = Recent::new(Timestamp::MAX);
        }
        Recorder { replica: self, is_recording }
    }

    /// Notes that the rows have become those of `state` by changes that were not recorded.
    pub(super) fn note_gap(&self, state: &ReplicaState) {
        let last_ts = state.applied.last_ts;
        *self.feed.recent.lock() = Recent::new(last_ts);
        self.ctx.watchers.notify(last_ts, |span| span.overlaps(&state.descriptor.span));
    }

    /// Whether a watch has asked for its changes lately.
    pub(super) fn is_watched(&self) -> bool {
        let until = self.feed.watched_until_ms.load(Ordering::Relaxed);
        until > 0 && self.ctx.clock.now_ms() < until
    }

    /// Whether a watch or a total has needed its changes lately.
    pub(crate) fn is_recording(&self) -> bool {
        let until = self.feed.recorded_until_ms.load(Ordering::Relaxed);
        until > 0 && self.ctx.clock.now_ms() < until
    }

    /// Has the replica record its changes for a while.
    pub(crate) fn note_watched(&self) {
        let now = self.ctx.clock.now_ms();
        self.feed.watched_until_ms.store(now + WATCHED_MS, Ordering::Relaxed);
        self.record_for(RECORDED);
    }

    /// Has the replica record its changes for at least this `time`. Unlike a watch, that does not hasten the end of transactions.
    pub(super) fn record_for(&self, time: Duration) {
        let until = self.ctx.clock.now_ms() + time.as_millis() as u64;
        self.feed.recorded_until_ms.fetch_max(until, Ordering::Relaxed);
    }

    /// Whether it has recorded all changes above `after`.
    pub(super) fn has_recorded(&self, after: Timestamp) -> bool {
        self.feed.recent.lock().after(after).is_some()
    }

    /// Has a replica that starts record its changes until the watches of its range can have found it.
    pub(crate) fn expect_watches(&self) {
        self.record_for(Duration::from_millis(WATCHED_MS));
    }

    /// For the children of a split that was just applied, under the lock of the state.
    pub(super) fn recorded_changes(&self) -> RecordedChanges {
        let until_ms = self.feed.recorded_until_ms.load(Ordering::Relaxed);
        RecordedChanges { until_ms, recent: self.feed.recent.lock().clone() }
    }

    /// Takes the changes of the parent, before this child of a split applies anything.
    pub(crate) fn inherit_changes(&self, RecordedChanges { until_ms, recent }: RecordedChanges) {
        *self.feed.recent.lock() = recent;
        self.feed.recorded_until_ms.fetch_max(until_ms, Ordering::Relaxed);
    }

    /// Frees the recorded changes up to `upto`, or all if no watch needs them. Returns the end of the oldest batch that is left,
    /// and that of the newest.
    pub(crate) fn trim_recent_changes(&self, upto: Timestamp) -> Option<(Timestamp, Timestamp)> {
        let mut recent = self.feed.recent.lock();
        recent.trim(if self.is_recording() { upto } else { Timestamp::MAX });
        Some((recent.oldest()?, recent.newest()))
    }

    /// An issued timestamp up to which `span` may have changed after `after`. A running apply reports its changes itself.
    pub(crate) fn changed_after(&self, span: &KeyRange, after: Timestamp) -> Option<Timestamp> {
        let recent = self.feed.recent.lock();
        let newest = Some(recent.newest()).filter(|newest| *newest != Timestamp::MAX);
        let Some(batches) = recent.after(after) else { return newest };
        let mut batches = batches.rev().enumerate();
        batches
            .any(|(examined, batch)| examined == BATCHES_MAX || batch.concerns(span))
            .then_some(newest)?
    }

    /// No row of `span` expires above `after` and below the result. `None`: unknown.
    pub(crate) fn next_deadline(&self, span: &KeyRange, after: Timestamp) -> Option<Timestamp> {
        let (mut next, mut examined) = (Timestamp::MAX, 0);
        let horizon = self.deadlines().visit_after(after, |deadline, key| {
            examined += 1;
            if !span.contains(key) && examined < DEADLINES_MAX {
                return ControlFlow::Continue(());
            }
            next = deadline;
            ControlFlow::Break(())
        });
        (horizon > after).then(|| next.min(horizon))
    }
}
