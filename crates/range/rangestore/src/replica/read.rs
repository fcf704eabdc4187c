//! Reads by the leader.
//!
//! Order of steps (ARCHITECTURE.md, "Reads"): wait for pending writes, ensure leadership and wait for apply,
//! take a RocksDB snapshot, and only then check the span against the gate of a proposed split and the
//! applied descriptor. Another range may write the keys only after a split. Either the split was not proposed yet
//! when the snapshot was taken (then the snapshot is current), or the check sees it. Reads at a timestamp
//! check the safe point before and after (`context/safe_point.rs`).

use super::intents::WAIT_MAX;
use super::{BatchNumber, Replica};
use crate::context::{RangeError, Wait, run_slice};
use crate::load::ScannedRows;
use crate::stage_timer::{Stage, StageTimer};
use isotherm_pacer::Class;
use isotherm_query::SliceBudget;
use isotherm_storage::{DataSnapshot, Row, Scanned};
use isotherm_types::{Fault, Key, KeyRange, Timestamp, limits};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// Point reads end after this many bytes of values.
const RESPONSE_BYTES: usize = 1 << 20;
/// Most point reads per call. They run on the async threads.
const RESPONSE_ROWS: usize = 512;

/// A read of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PointRead {
    /// Key to read.
    pub key: Key,
    /// Timestamp to read at; `None`: the newest value.
    pub at: Option<Timestamp>,
}

/// A read of one page of a span.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PageRead {
    /// Span that is still to be read. The page covers only the part inside the range.
    pub span: KeyRange,
    /// Timestamp to read at; `None`: a timestamp is requested and returned.
    pub at: Option<Timestamp>,
    /// Most rows (0: the limit of [`limits`]).
    pub max_keys: u32,
    /// Most bytes of keys and values (0: the limit of [`limits`]).
    pub max_bytes: u32,
    /// Read from the end of the span downwards.
    pub reverse: bool,
    /// Leave the values out.
    pub keys_only: bool,
}

/// One page of a span, at one timestamp.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// Timestamp of the state that the page shows.
    pub at: Timestamp,
    /// Part of the span that the page covers completely.
    pub covered: KeyRange,
    /// Rows in key order, or in reverse order.
    pub rows: Vec<(Key, Row)>,
}

/// What point reads found, before any wait for transactions or for a timestamp (`read_points.rs`).
pub struct FirstLook {
    /// The rows of the first reads.
    pub rows: Vec<Option<Row>>,
    /// Positions of the reads whose row an intent may still change, ascending.
    pub written: Vec<usize>,
    /// Whether a read of the newest value found a deadline.
    has_deadlines: bool,
}

impl FirstLook {
    /// Whether the rows are the results.
    pub fn is_final(&self) -> bool {
        self.written.is_empty() && !self.has_deadlines
    }
}

/// What a read does to a sleeping range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhenAsleep {
    /// It wakes the range, because further requests are likely.
    Wake,
    /// The range sleeps on, or may fall asleep: aggregates and watches read many ranges that have no other use.
    SleepOn,
}

impl Replica {
    /// Reads several keys, each at its newest value or at its own timestamp. Returns only the first results,
    /// at least one, if all of them would be more than `RESPONSE_BYTES` or `RESPONSE_ROWS`.
    pub(crate) async fn read_many(
        self: &Arc<Self>,
        version: u64,
        reads: &[PointRead],
        timer: Option<&StageTimer>,
    ) -> Result<FirstLook, RangeError> {
        let reads = &reads[..reads.len().min(RESPONSE_ROWS)];
        // The group waits once. Later writes are concurrent with all of its reads, and a hot key always has some.
        let newest = reads.iter().filter(|read| read.at.is_none());
        let last_write = self.pending.last_write_of(newest.map(|read| &read.key[..]));
        let latest = reads.iter().filter_map(|read| read.at).max();
        if let Some(at) = latest {
            self.ctx.oracle.check_issued(at).await?;
            reads.iter().filter_map(|r| r.at).try_for_each(|at| self.ctx.safe_point.check(at))?;
            // After the timestamp was issued: a batch that begins later gets a higher one.
            self.pending.wait_for_all_pending(self.first_batch_above(at), at).await;
        }
        if let Some(last) = last_write {
            self.pending.wait_through(last).await;
        }
        if let Some(timer) = timer {
            timer.end(Stage::PendingWrites);
        }
        let found = self.read_checked(
            version,
            latest.filter(|_| reads.iter().all(|read| read.at.is_some())),
            WhenAsleep::Wake,
            |span| reads.iter().all(|r| span.contains(&r.key)),
            || reads.iter().map(|r| KeyRange::point(&r.key)).collect(),
            // Intents first: one that is gone by then has written its row.
            || {
                (
                    self.written_by_intents(reads),
                    self.rows.read(reads.iter().map(|r| (&r.key[..], r.at))),
                )
            },
        );
        let (written, found) = found.await?;
        let mut found = found.map_err(|error| self.rows_failed(error))?;
        if let Some(timer) = timer {
            timer.end(Stage::Leadership);
        }
        let (mut rows, mut bytes, mut has_deadlines) = (Vec::new(), 0, false);
        for (position, read) in reads.iter().enumerate() {
            let row = found.get(position, &read.key, read.at).map_err(|e| self.read_failed(e))?;
            bytes += row.as_ref().map_or(0, |row: &Row| row.value.len());
            has_deadlines |=
                read.at.is_none() && row.as_ref().is_some_and(|row| row.expires_at.is_some());
            rows.push(row);
            if bytes >= RESPONSE_BYTES {
                break;
            }
        }
        let reads = &reads[..rows.len()];
        reads.iter().filter_map(|r| r.at).try_for_each(|at| self.ctx.safe_point.check(at))?;
        self.load.note_reads(reads.iter().map(|read| &read.key), bytes);
        Ok(FirstLook { rows, written, has_deadlines })
    }

    /// Positions of the `reads` whose row an intent may still change.
    fn written_by_intents(&self, reads: &[PointRead]) -> Vec<usize> {
        if !self.reads_meet_intents() {
            return Vec::new();
        }
        let is_written =
            |read: &PointRead| self.may_be_written(&read.key, read.at.unwrap_or(Timestamp::MAX));
        (0..reads.len()).filter(|position| is_written(&reads[*position])).collect()
    }

    /// Reads one page.
    pub async fn read_page(
        self: &Arc<Self>,
        version: u64,
        read: PageRead,
    ) -> Result<Page, RangeError> {
        let (snapshot, span, at) =
            self.span_snapshot(version, &read.span, read.at, WhenAsleep::Wake).await?;
        let page = self.read_snapshot(Class::Scans, at, move |budget| {
            page_of(&snapshot, span, at, &read, budget)
        });
        let (page, examined) = page.await?;
        let bytes: usize = page.rows.iter().map(|(key, row)| key.len() + row.value.len()).sum();
        let mut seen = ScannedRows::default();
        page.rows.iter().for_each(|(key, _)| seen.see(key));
        self.load.note_scan(examined, bytes as u64, &seen);
        Ok(page)
    }

    /// A snapshot, the part of `span` inside the range, and a timestamp. The snapshot has all rows of that part up to the
    /// timestamp, which is `at` or is requested now.
    pub(super) async fn span_snapshot(
        self: &Arc<Self>,
        version: u64,
        span: &KeyRange,
        at: Option<Timestamp>,
        when_asleep: WhenAsleep,
    ) -> Result<(DataSnapshot, KeyRange, Timestamp), RangeError> {
        let at = match at {
            Some(at) => {
                self.ctx.oracle.check_issued(at).await?;
                at
            }
            None => self.ctx.oracle.timestamp().await?,
        };
        // After the timestamp was issued: a batch that begins later gets a higher one.
        let before = self.first_batch_above(at);
        self.ctx.safe_point.check(at)?;
        let span = self.descriptor().span.intersect(span);
        let Some(span) = span else { return Err(self.epoch_mismatch()) };
        self.wait_for_pending_until(before, at).await?;
        let snapshot = self.read_resolved(
            version,
            when_asleep,
            &span,
            at,
            |owned| owned.covers(&span),
            || self.rows.snapshot(),
        );
        let snapshot = snapshot.await?.map_err(|error| self.rows_failed(error))?;
        Ok((snapshot, span, at))
    }

    /// The error of a read of a span that got no snapshot in time.
    pub(crate) fn span_timed_out(&self) -> RangeError {
        if self.has_waiting_reads() {
            Wait::Transaction.error()
        } else {
            RangeError::unconfirmed_read()
        }
    }

    /// Runs a slice that reads a [`Self::span_snapshot`] at its timestamp. `class` applies if the caller has no account.
    pub(super) async fn read_snapshot<T: Send + 'static>(
        self: &Arc<Self>,
        class: Class,
        at: Timestamp,
        read: impl FnOnce(&mut SliceBudget<'_>) -> isotherm_storage::Result<T> + Send + 'static,
    ) -> Result<T, RangeError> {
        let read = run_slice(&self.ctx.pacer.current_or(class), read).await?;
        let read = read.map_err(|error| self.read_failed(error))?;
        self.ctx.safe_point.check(at)?;
        Ok(read)
    }

    /// Waits for the pending batches before number `before` that may have a timestamp up to `at`: those that requested
    /// one before the read arrived.
    async fn wait_for_pending_until(
        &self,
        before: BatchNumber,
        at: Timestamp,
    ) -> Result<(), RangeError> {
        let pending = self.pending.wait_for_all_pending(before, at);
        tokio::time::timeout(self.ctx.tuning.oracle_timeout * 2, pending)
            .await
            .map_err(|_| RangeError::NotLeader { leader: None })
    }

    /// Checks that the state at `at` can be read, and waits for the writes up to then that are pending.
    pub(super) async fn wait_for_writes_until(&self, at: Timestamp) -> Result<(), RangeError> {
        self.ctx.oracle.check_issued(at).await?;
        self.ctx.safe_point.check(at)?;
        // After the timestamp was issued: a batch that begins later gets a higher one.
        self.wait_for_pending_until(self.first_batch_above(at), at).await
    }

    /// Like [`Self::read_checked`], but calls `take` only when no intent can change `span` at or below `at`. The caller
    /// has waited for the pending writes up to `at`, so no further intent can get such a position.
    pub(super) async fn read_resolved<T>(
        self: &Arc<Self>,
        version: u64,
        when_asleep: WhenAsleep,
        span: &KeyRange,
        at: Timestamp,
        covers: impl Fn(&KeyRange) -> bool,
        take: impl Fn() -> T,
    ) -> Result<T, RangeError> {
        let mut until = None;
        loop {
            // Only after the leadership is confirmed: a new leader may not have applied the intents before.
            let look = || {
                let written = if self.reads_meet_intents() {
                    self.locks().first_writer_until(span, at)
                } else {
                    None
                };
                match written {
                    Some(key) => Err(key),
                    None => Ok(take()),
                }
            };
            let spans = || vec![span.clone()];
            let key: Key = match self
                .read_checked(version, Some(at), when_asleep, &covers, spans, look)
                .await?
            {
                Ok(taken) => return Ok(taken),
                Err(key) => key,
            };
            let until = *until.get_or_insert_with(|| Instant::now() + WAIT_MAX);
            self.wait_for_writers(&key, at, until).await?;
        }
    }

    /// Calls `take`, which takes a part of the current state. Returns its result if this replica, as the leader, may
    /// serve `spans` from it. `at` is the highest timestamp that is read; `None`: newest values are read.
    pub(super) async fn read_checked<T>(
        self: &Arc<Self>,
        version: u64,
        at: Option<Timestamp>,
        when_asleep: WhenAsleep,
        covers: impl Fn(&KeyRange) -> bool,
        spans: impl Fn() -> Vec<KeyRange>,
        take: impl FnOnce() -> T,
    ) -> Result<T, RangeError> {
        let generation = self.generation.load(Ordering::Acquire);
        let leadership = self.confirm_read(at, when_asleep).await?;
        self.wait_for_rows().await;
        let taken = take();
        if self.generation.load(Ordering::Acquire) != generation {
            // The state was loaded again meanwhile, and may be older than what was confirmed.
            return Err(RangeError::NotLeader { leader: None });
        }
        if self.stop.is_cancelled() {
            // The replica is being destroyed: the snapshot may lack rows that other replicas still serve.
            return Err(RangeError::NotLeader { leader: None });
        }
        // The gate before the descriptor, because a split publishes its descriptor and then opens the gate.
        let is_leaving = self.gate.is_closed()
            && !self.ctx.faults.is_on(Fault::NoSplitGate)
            && spans().iter().any(|span| self.gate.refuses(leadership.term, span));
        let descriptor = self.descriptor();
        if descriptor.epoch.version != version || !covers(&descriptor.span) {
            return Err(self.epoch_mismatch());
        }
        if self.is_frozen() && !self.ctx.faults.is_on(Fault::ReadWhileFrozen) {
            // The range that absorbs it may accept writes of these keys from now on.
            return Err(Self::frozen_error());
        }
        if is_leaving {
            return Err(RangeError::Busy { retry_after: std::time::Duration::from_millis(20) });
        }
        Ok(taken)
    }

    /// The error for a request that was routed by another epoch.
    pub(crate) fn epoch_mismatch(&self) -> RangeError {
        RangeError::EpochMismatch { current: vec![(*self.descriptor()).clone()] }
    }
}

/// Reads the beginning of a span (its end, if reversed). The page ends at the limits of the read, or, when
/// the budget is spent, at the last examined row, visible or not. Also returns the number of examined rows.
fn page_of(
    snapshot: &DataSnapshot,
    span: KeyRange,
    at: Timestamp,
    read: &PageRead,
    budget: &mut SliceBudget<'_>,
) -> Result<(Page, u64), isotherm_storage::StorageError> {
    let or_max =
        |requested: usize, max: usize| if requested == 0 { max } else { requested.min(max) };
    let keys_max = or_max(read.max_keys as usize, limits::SCAN_PAGE_KEYS_MAX as usize);
    let bytes_max = or_max(read.max_bytes as usize, limits::SCAN_PAGE_BYTES_MAX);
    let (mut rows, mut bytes, mut examined) = (Vec::new(), 0, 0);
    let mut scan = snapshot.scan(&span, at, read.reverse, read.keys_only);
    let last = loop {
        let mut is_over = false;
        let scanned = scan.next_within(|cost| {
            examined += 1;
            let spent = budget.spend(cost);
            is_over = spent.is_break();
            spent
        });
        match scanned? {
            Scanned::Row(key, row) => {
                bytes += key.len() + row.value.len();
                rows.push((key.clone(), row));
                if is_over || rows.len() >= keys_max || bytes >= bytes_max {
                    break Some(key);
                }
            }
            Scanned::Stopped(key) => break Some(key),
            Scanned::End => break None,
        }
    };
    let covered = match last {
        None => span,
        // A reversed page reaches down to its last key, a forward one up to it, both included.
        Some(last) if read.reverse => {
            KeyRange::new(last, span.end().clone()).expect("a row of the span lies inside it")
        }
        Some(last) => KeyRange::new(span.start().clone(), KeyRange::point(&last).end().clone())
            .expect("a row of the span lies inside it"),
    };
    Ok((Page { at, covered, rows }, examined))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::context::StoreTuning;
    use crate::testing::{Cluster, put};
    use futures::FutureExt;
    use isotherm_storage::{DataBatch, DataEngine, DataOptions, Overlay};
    use std::time::Duration;

    #[tokio::test]
    async fn group_of_reads_waits_only_for_the_writes_that_were_pending_at_its_arrival() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        cluster.write(vec![put("k", "v")]).await;
        let replica = cluster.store(1).replica(range.id).unwrap();
        let write = || replica.pending.begin([b"k".as_slice()].into_iter());
        let reads = vec![PointRead { key: "k".into(), at: None }; RESPONSE_ROWS];
        let earlier = write();
        let mut group = Box::pin(replica.read_many(range.epoch.version, &reads, None));
        assert!(group.as_mut().now_or_never().is_none());
        let later = write();
        replica.pending.finish(earlier);
        let look = tokio::time::timeout(Duration::from_secs(10), group).await;
        assert_eq!(look.expect("no wait for the later write").unwrap().rows.len(), reads.len());
        replica.pending.finish(later);
        cluster.stop().await;
    }

    #[tokio::test]
    async fn read_at_a_confirmed_timestamp_waits_for_no_later_write() {
        let cluster = Cluster::start(3, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        let replica = cluster.store(1).replica(range.id).unwrap();
        let at = replica.ctx.oracle.timestamp().await.unwrap();
        let deadline = Instant::now() + Duration::from_secs(30);
        // The first read of a leadership takes a round of the read index, and only the next one the votes.
        let write = loop {
            cluster.lead(range.id, 1).await;
            cluster.read("k", Some(at)).await;
            let write = replica.pending.begin(std::iter::empty());
            if replica.wait_for_writes_until(at).now_or_never().is_some() {
                break write;
            }
            replica.pending.finish(write);
            assert!(Instant::now() < deadline, "each read waits for the newest write");
        };
        let later = replica.ctx.oracle.timestamp().await.unwrap();
        assert!(replica.wait_for_writes_until(later).now_or_never().is_none());
        replica.pending.finish(write);
        cluster.stop().await;
    }

    /// A split that is applied after the descriptor was read opens the gate again.
    #[tokio::test]
    async fn read_is_refused_if_the_gate_opens_after_it_has_seen_the_old_descriptor() {
        let cluster = Cluster::start(1, StoreTuning::default()).await;
        let range = cluster.seed(&[("", "")]).await.remove(0);
        cluster.write(vec![put("k", "v")]).await;
        let replica = cluster.store(1).replica(range.id).unwrap();
        replica.gate.close(replica.leadership().unwrap().term, KeyRange::all());
        let covers = |_: &KeyRange| {
            replica.gate.open();
            true
        };
        let (version, spans) = (range.epoch.version, || vec![KeyRange::all()]);
        let read =
            replica.read_checked(version, None, WhenAsleep::Wake, covers, spans, || ()).await;
        assert!(matches!(read, Err(RangeError::Busy { .. })), "{read:?}");
        cluster.stop().await;
    }

    /// A scan at a time before most rows were written makes progress, page by page, although it finds almost
    /// nothing: each page covers the examined rows.
    #[test]
    fn pages_over_invisible_rows_make_progress_and_end() {
        let tmp = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        let mut overlay = Overlay::new(&engine);
        for n in 0..2_000_u32 {
            let key = Key::from(format!("k{n:05}"));
            // Two rows are old enough to be visible.
            let ts = if matches!(n, 700 | 1_500) { 1 } else { 9 };
            overlay.set(&key, Some(Key::from_static(b"v")), Timestamp(ts), 0).unwrap();
        }
        let mut batch = DataBatch::new();
        overlay.drain_into(&mut batch);
        engine.write(batch).unwrap();
        let snapshot = engine.snapshot();
        for reverse in [false, true] {
            let at = Some(Timestamp(5));
            let span = KeyRange::all();
            let mut read =
                PageRead { span, at, max_keys: 1, max_bytes: 0, reverse, keys_only: false };
            let (mut pages, mut found, mut all) = (0, Vec::new(), 0);
            loop {
                // Without any time, a page ends at the first check of the clock.
                let is_abandoned = || false;
                let mut budget = SliceBudget::new(Duration::ZERO, &is_abandoned);
                let span = read.span.clone();
                let (page, examined) =
                    page_of(&snapshot, span.clone(), Timestamp(5), &read, &mut budget).unwrap();
                (pages, all) = (pages + 1, all + examined);
                assert!(pages < 500 && examined < 300, "page {pages}: {examined} rows");
                found.extend(page.rows.into_iter().map(|(key, _)| key));
                let (start, end) = if reverse {
                    (span.start().clone(), page.covered.start().clone())
                } else {
                    (page.covered.end().clone(), span.end().clone())
                };
                if page.covered == span || (reverse && end.is_empty()) {
                    break;
                }
                read.span = KeyRange::new(start, end).unwrap();
            }
            let mut expected = ["k00700", "k01500"].map(Key::from);
            if reverse {
                expected.reverse();
            }
            assert_eq!(found, expected);
            assert!(pages > 8 && all == 2_000, "{pages} pages of {all} rows");
        }
    }

    /// A page has at most the largest number of rows, whatever is requested, and ends with the row that
    /// reaches the limit of bytes.
    #[test]
    fn page_is_cut_at_the_limits_of_rows_and_bytes() {
        let tmp = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        let mut overlay = Overlay::new(&engine);
        let rows_max = limits::SCAN_PAGE_KEYS_MAX;
        for n in 0..=rows_max {
            let key = Key::from(format!("few{n:05}"));
            overlay.set(&key, Some(Key::from_static(b"v")), Timestamp(1), 0).unwrap();
        }
        // Three rows with one byte less than a page, and three that fill one, each followed by a small row.
        let third = limits::SCAN_PAGE_BYTES_MAX / 3 - 2;
        let last = limits::SCAN_PAGE_BYTES_MAX - 2 * (third + 2) - 2;
        let less = [("x1", third), ("x2", third), ("x3", last - 1), ("x4", 1)];
        let full = [("y1", third), ("y2", third), ("y3", last), ("y4", 1)];
        for (key, bytes) in less.into_iter().chain(full) {
            let value = Key::from(vec![b'v'; bytes]);
            overlay.set(&Key::from(key), Some(value), Timestamp(1), 0).unwrap();
        }
        let mut batch = DataBatch::new();
        overlay.drain_into(&mut batch);
        engine.write(batch).unwrap();
        let snapshot = engine.snapshot();
        let rows = |from: &str, max_keys: u32, max_bytes: u32| {
            let span = KeyRange::new(from.to_owned(), Key::new()).unwrap();
            let (reverse, keys_only) = (false, false);
            let read =
                PageRead { span: span.clone(), at: None, max_keys, max_bytes, reverse, keys_only };
            let is_abandoned = || false;
            let mut budget = SliceBudget::new(Duration::from_secs(3600), &is_abandoned);
            let page = page_of(&snapshot, span, Timestamp(1), &read, &mut budget).unwrap().0;
            page.rows.len()
        };
        for requested in [0, rows_max, rows_max + 1, u32::MAX] {
            assert_eq!(
                rows("few", requested, 0),
                rows_max as usize,
                "{requested} rows were requested"
            );
        }
        for requested in [0, limits::SCAN_PAGE_BYTES_MAX as u32, u32::MAX] {
            assert_eq!(rows("x", 0, requested), 4, "below the limit, one more row is added");
            assert_eq!(rows("y", 0, requested), 3, "the page is full");
        }
    }
}
