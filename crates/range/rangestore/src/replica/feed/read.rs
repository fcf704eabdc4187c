//! Reads the changes of a span between two timestamps.
//!
//! A read at a timestamp waits for the pending writes and the intents up to it, so the rows up to it are final afterwards. That is
//! all that a watch needs: a live one and one that catches up differ only in how the changed keys are found.

use super::quiet::Quiet;
use super::recent::FeedBatch;
use crate::context::{RangeError, run_slice};
use crate::metrics as names;
use crate::replica::read::WhenAsleep;
use crate::replica::{Phase, Replica};
use isotherm_pacer::Class;
use isotherm_query::SliceBudget;
use isotherm_storage::{Change, ChangeWindow, Changes, DataSnapshot, StorageError};
use isotherm_types::limits::CHANGE_PAGE_BYTES;
use isotherm_types::{Key, KeyRange, Timestamp, fault};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::ControlFlow;
use std::sync::Arc;

/// Most candidate keys that are read on an async thread, as point reads are.
const INLINE_KEYS_MAX: usize = 256;
/// With more deadlines in the window the rows are scanned, because apply waits while the deadlines are copied.
const DEADLINES_MAX: usize = 20_000;

/// A read of the changes of a span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRead {
    /// The page covers only the part inside the range.
    pub span: KeyRange,
    /// Its end must have been issued.
    pub window: ChangeWindow,
}

/// All changes of a part of a span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangePage {
    /// The part.
    pub covered: KeyRange,
    /// Set if the last key has too many changes for a page: they are complete only up to this timestamp.
    pub cut_at: Option<Timestamp>,
    /// In the order of their keys, and then of their timestamps.
    pub changes: Vec<Change>,
    /// Set if the range sleeps.
    pub quiet: Option<Quiet>,
}

/// Keys among which all changed ones are.
struct Candidates {
    written: Vec<Arc<FeedBatch>>,
    /// Ascending.
    expired: Vec<Key>,
    /// No change is below this timestamp.
    from: Timestamp,
}

/// A snapshot in which the changes of a span are final within a window.
pub struct Taken {
    candidates: Option<Candidates>,
    snapshot: DataSnapshot,
    window: ChangeWindow,
    /// The history from this timestamp on is needed.
    oldest: Timestamp,
}

impl Taken {
    /// Whether any key may have changed.
    pub fn needs_scan(&self) -> bool {
        self.candidates.is_none()
    }
}

impl Candidates {
    fn count(&self) -> usize {
        self.expired.len() + self.written.iter().map(|batch| batch.count()).sum::<usize>()
    }

    /// The first ones of `span` in ascending order, and whether others follow.
    fn first<'a>(&'a self, span: &'a KeyRange, keys_max: usize) -> (Vec<&'a [u8]>, bool) {
        let mut batches: Vec<_> = self.written.iter().map(|batch| batch.keys_in(span)).collect();
        let passed = self.expired.partition_point(|key| key < span.start());
        let expired = self.expired[passed..].iter().map(|key| &key[..]);
        let mut expired = expired.take_while(|key| span.is_before_end(key));
        let sources = batches.len() + 1;
        let mut next = |source: usize| {
            let key = batches.get_mut(source).map_or_else(|| expired.next(), Iterator::next)?;
            Some(Reverse((key, source)))
        };
        // A merge, so that a page of a long backlog costs its own keys, and not all that follow.
        let mut heads: BinaryHeap<_> = (0..sources).filter_map(&mut next).collect();
        let mut keys = Vec::new();
        while let Some(Reverse((key, source))) = heads.pop() {
            if keys.last() != Some(&key) {
                if keys.len() == keys_max {
                    return (keys, true);
                }
                keys.push(key);
            }
            heads.extend(next(source));
        }
        (keys, false)
    }
}

impl Replica {
    /// Reads the first changes of a span. A sleeping range sleeps on.
    pub async fn read_changes(
        self: &Arc<Self>,
        version: u64,
        ChangeRead { span, window }: ChangeRead,
    ) -> Result<ChangePage, RangeError> {
        let span = self.descriptor().span.intersect(&span).ok_or_else(|| self.epoch_mismatch())?;
        self.note_watched();
        // First, and under the lock of the phase: whatever happens afterwards is noted as a wake.
        let is_asleep = self.hibernation.phase() == Phase::Leading;
        let Some(taken) = self.take_changes(version, &span, window).await? else {
            let quiet = if is_asleep { self.quiet(&span, window.after).await } else { None };
            return Ok(ChangePage { covered: span, cut_at: None, changes: Vec::new(), quiet });
        };
        let source = if taken.needs_scan() { "scan" } else { "recent" };
        metrics::counter!(names::WATCH_READS, "source" => source).increment(1);
        Ok(self.read_taken(taken, span, Class::Scans).await?.0)
    }

    /// Waits until the changes of `span` within `window` are final. `None` if there are none.
    pub(in crate::replica) async fn take_changes(
        self: &Arc<Self>,
        version: u64,
        span: &KeyRange,
        window: ChangeWindow,
    ) -> Result<Option<Taken>, RangeError> {
        if !fault!(WatchIgnoresPending) {
            self.wait_for_writes_until(window.until).await?;
        }
        let take = || {
            let candidates = self.candidates(span, window);
            let is_unchanged = candidates.as_ref().is_some_and(|known| known.count() == 0);
            (!is_unchanged).then(|| (candidates, self.rows.snapshot()))
        };
        let covers = |owned: &KeyRange| owned.covers(span);
        let resolved = if fault!(WatchIgnoresIntents) { Timestamp::ZERO } else { window.until };
        let taken = match fault!(WatchTrustsLeader) {
            false => {
                self.read_resolved(version, WhenAsleep::SleepOn, span, resolved, covers, take)
                    .await?
            }
            true => take(),
        };
        let Some((candidates, snapshot)) = taken else { return Ok(None) };
        let snapshot = snapshot.map_err(|error| self.rows_failed(error))?;
        // A watch that was idle for longer than history is kept needs none from before the first change.
        let oldest = candidates.as_ref().map_or(0, |known| known.from.get().saturating_sub(1));
        let oldest = window.after.max(Timestamp(oldest));
        self.ctx.safe_point.check(oldest)?;
        Ok(Some(Taken { candidates, snapshot, window, oldest }))
    }

    /// Reads the first changes of a part of what was `taken`, and gives that back. `class` applies if the caller has no account.
    pub(in crate::replica) async fn read_taken(
        self: &Arc<Self>,
        taken: Taken,
        span: KeyRange,
        class: Class,
    ) -> Result<(ChangePage, Taken), RangeError> {
        let keys_max = self.ctx.tuning.change_page_keys.max(1);
        let is_short = |known: &Candidates| known.count() <= INLINE_KEYS_MAX;
        let (page, taken) = if taken.candidates.as_ref().is_some_and(is_short) {
            (page_of(&taken, span, keys_max, |_| ControlFlow::Continue(())), taken)
        } else {
            let read = move |budget: &mut SliceBudget<'_>| {
                (page_of(&taken, span, keys_max, |cost| budget.spend(cost)), taken)
            };
            run_slice(&self.ctx.pacer.current_or(class), read).await?
        };
        let page = page.map_err(|error| self.read_failed(error))?;
        if !fault!(WatchChecksSafePointOnce) {
            self.ctx.safe_point.check(taken.oldest)?;
        }
        Ok((page, taken))
    }

    /// `None`: any key may have changed.
    fn candidates(&self, span: &KeyRange, window: ChangeWindow) -> Option<Candidates> {
        let mut found =
            Candidates { written: Vec::new(), expired: Vec::new(), from: Timestamp::MAX };
        if window.until <= window.after {
            return Some(found);
        }
        // Deadlines first: one vanishes only after its key is among the recent changes.
        if self.deadlines().earliest() <= window.until && !fault!(WatchIgnoresDeadlines) {
            let mut examined = 0;
            let horizon = self.deadlines().visit_after(window.after, |deadline, key| {
                if deadline > window.until || examined == DEADLINES_MAX {
                    return ControlFlow::Break(());
                }
                examined += 1;
                if span.contains(key) {
                    found.from = found.from.min(deadline);
                    found.expired.push(key.clone());
                }
                ControlFlow::Continue(())
            });
            if horizon <= window.until || examined == DEADLINES_MAX {
                return None;
            }
            found.expired.sort_unstable();
        }
        // Copied first, because apply waits for the lock.
        found.written = self.feed.recent.lock().after(window.after)?.cloned().collect();
        found.written.retain(|batch| batch.from <= window.until && batch.concerns(span));
        found.from = found.written.iter().map(|batch| batch.from).fold(found.from, Timestamp::min);
        Some(found)
    }
}

fn page_of(
    Taken { candidates, snapshot, window, .. }: &Taken,
    span: KeyRange,
    keys_max: usize,
    spend: impl FnMut(u64) -> ControlFlow<()>,
) -> Result<ChangePage, StorageError> {
    let first = candidates.as_ref().map(|candidates| candidates.first(&span, keys_max));
    let keys = first.as_ref().map(|(keys, _)| &keys[..]);
    let Changes { changes, last, cut_at } =
        snapshot.changes(&span, keys, *window, CHANGE_PAGE_BYTES, spend)?;
    let last_candidate =
        first.as_ref().filter(|(_, has_more)| *has_more).and_then(|(keys, _)| keys.last());
    let covered = match last.as_deref().or(last_candidate.copied()) {
        Some(last) => KeyRange::new(span.start().clone(), KeyRange::point(last).end().clone())
            .expect("a key of the span lies inside it"),
        None => span.clone(),
    };
    Ok(ChangePage { covered, cut_at, changes, quiet: None })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use futures::FutureExt;
    use isotherm_rangestate::ops::{Op, Put};
    use isotherm_types::Expiry;
    use tokio::sync::RwLock;

    #[tokio::test]
    async fn pages_of_one_snapshot_have_each_expired_row_once() {
        const HOUR_MS: u64 = 3_600_000;
        let tuning = StoreTuning { change_page_keys: 3, ..StoreTuning::default() };
        let cluster = Cluster::start(1, tuning).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let replica = cluster.store(1).replica(range.id).unwrap();
        let expiry = Some(Expiry::AfterMs(HOUR_MS));
        let expiring =
            |key: &'static str| Op::Put(Put { key: key.into(), value: "v".into(), expiry });
        cluster.write_as(cluster.write_id(), vec![expiring("a"), expiring("e")]).await;
        replica.record_for(std::time::Duration::from_secs(600));
        let after = replica.ctx.oracle.timestamp().await.unwrap();
        cluster.write(["b", "c", "d", "f", "g"].map(|key| put(key, "v")).into()).await;
        cluster.oracle.skip_ms(HOUR_MS);
        let until = replica.ctx.oracle.timestamp().await.unwrap();

        let (all, mut keys) = (KeyRange::all(), Vec::new());
        let window = ChangeWindow { after, until, coalesce: true, ..ChangeWindow::default() };
        let mut taken = replica.take_changes(range.epoch.version, &all, window).await.unwrap();
        assert!(!taken.as_ref().unwrap().needs_scan());
        let mut rest = Some(all);
        while let Some((source, span)) = taken.zip(rest) {
            let read = replica.read_taken(source, span.clone(), Class::Queries);
            let (page, source) = read.await.unwrap();
            keys.extend(page.changes.into_iter().map(|change| change.key));
            (taken, rest) = (Some(source), span.beyond(&page.covered));
        }
        assert_eq!(keys, ["a", "b", "c", "d", "e", "f", "g"]);
        cluster.stop().await;
    }

    #[tokio::test]
    async fn read_of_changes_fails_if_the_safe_point_passes_it_meanwhile() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let replica = cluster.store(1).replica(range.id).unwrap();
        let (ctx, version) = (&replica.ctx, range.epoch.version);
        let after = ctx.oracle.timestamp().await.unwrap();
        cluster.write(vec![put("k", "v")]).await;
        let until = ctx.oracle.timestamp().await.unwrap();
        let window = ChangeWindow { after, until, ..ChangeWindow::default() };
        let read = || replica.read_changes(version, ChangeRead { span: KeyRange::all(), window });
        assert_eq!(read().await.unwrap().changes.len(), 1);

        // The write was not recorded, so the read needs a scan thread.
        let gate = Arc::new(RwLock::new(()));
        let closed = gate.write().await;
        let scans = ctx.pacer.account(Class::Scans);
        let mut blockers = Vec::new();
        for _ in 0..ctx.pacer.threads() * 2 {
            let gate = gate.clone();
            let mut blocker = Box::pin(scans.run(move || drop(gate.blocking_read())));
            assert!(blocker.as_mut().now_or_never().is_none());
            blockers.push(blocker);
        }
        let mut begun = Box::pin(read());
        assert!(begun.as_mut().now_or_never().is_none());
        ctx.safe_point.raise(until).unwrap();
        drop(closed);
        for result in [begun.await, read().await] {
            assert!(matches!(result, Err(RangeError::SnapshotTooOld { .. })), "{result:?}");
        }
        drop(blockers);
        cluster.stop().await;
    }
}
