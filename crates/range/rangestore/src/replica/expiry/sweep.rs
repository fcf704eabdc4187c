//! Sweeps, which delete expired rows, and the reads that need them.
//!
//! A scan leaves out expired rows by itself. Indexes and the number of rows include them until they are swept.
//! While disk space is short, a row is swept only after the safe point has passed its deadline: then it needs no history.

use crate::context::{Floor, FreeSpace, Purpose, RangeError, Reservation};
use crate::metrics as names;
use crate::replica::Replica;
use crate::replica::read::WhenAsleep;
use crate::replica::write_cost::Footprint;
use isotherm_pacer::Class;
use isotherm_query::{Part, ScanReason};
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::{STEP_KEYS_MAX, TxnStep};
use isotherm_types::{Fault, Key, KeyRange, Timestamp};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Most keys of one sweep …
const KEYS_MAX: usize = STEP_KEYS_MAX;
/// … and the size of the keys after which it takes no further one.
const KEY_BYTES_MAX: usize = 128 << 10;
/// Most deadlines that are examined for one sweep: more than can wait for the intents of a range.
const EXAMINED_MAX: usize = 20_000;
/// Most sweeps that a read waits for before it scans.
const SWEEPS_PER_READ: usize = 4;
/// Time limit of a sweep, of the wait for an earlier one, and of all sweeps of a read.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Least ratio of freed to used space at which a sweep may use the last reserve.
const GAIN_MIN: u64 = 8;
/// An estimate of the CPU time of a sweep, which shares its threads and its log entry with other writes.
const TIME_PER_KEY: Duration = Duration::from_micros(5);

const NOT_SWEPT: ScanReason = "expired rows are being deleted";

impl Replica {
    /// The number of rows of `span` that have expired at `at` and are not swept. `None`: unknown, or too many to wait for.
    pub(crate) fn unswept(&self, span: &KeyRange, at: Timestamp) -> Option<usize> {
        if at < self.deadlines().earliest() {
            return Some(0);
        }
        let (mut examined, mut rows) = (0, 0);
        let is_complete = self.deadlines().visit_due(at, |_, key| {
            examined += 1;
            rows += usize::from(span.contains(key));
            break_if(examined > EXAMINED_MAX || rows > KEYS_MAX * SWEEPS_PER_READ)
        });
        is_complete.then_some(rows)
    }

    /// The keys of `span` for the next sweep.
    fn due_keys(&self, span: &KeyRange, now: Timestamp) -> Vec<Key> {
        let wanted = if self.locks().has_intents() { EXAMINED_MAX } else { KEYS_MAX };
        let (mut due, mut examined) = (Vec::new(), 0);
        self.deadlines().visit_due(now, |deadline, key| {
            examined += 1;
            if span.contains(key) {
                due.push((deadline, key.clone()));
            }
            break_if(examined >= EXAMINED_MAX || due.len() >= wanted)
        });
        let (mut keys, mut bytes) = (Vec::new(), 0);
        for (deadline, key) in due {
            if keys.len() >= KEYS_MAX || bytes >= KEY_BYTES_MAX {
                break;
            }
            // Apply would skip a key that waits for a transaction, and the keys behind it would never get their turn.
            if !self.locks().has_intent_before(&key, deadline)
                || self.ctx.faults.is_on(Fault::SweepIgnoresIntents)
            {
                bytes += key.len();
                keys.push(key);
            }
        }
        keys
    }

    /// Deletes the first expired rows of `span` with one entry, unless all up to `at` are gone when its turn comes. `at`
    /// was issued. Returns whether it has proposed the entry. Apply can leave some of the rows for the next sweep.
    pub(crate) async fn sweep(
        self: &Arc<Self>,
        version: u64,
        span: &KeyRange,
        at: Timestamp,
    ) -> Result<bool, RangeError> {
        let guard = tokio::time::timeout(TIMEOUT, self.expiry.sweeping.lock()).await;
        let _guard = guard.map_err(|_| RangeError::Busy { retry_after: TIMEOUT })?;
        if self.unswept(span, at) == Some(0) {
            return Ok(false);
        }
        if self.ctx.oracle.is_down() {
            return Ok(false);
        }
        // Beyond `at`, so that one entry serves all reads that wait for their turn.
        let now = at.max(self.ctx.oracle.newest());
        for (upto, writes_history) in [(now, true), (self.ctx.safe_point.get(), false)] {
            let keys = self.due_keys(span, upto);
            if keys.is_empty() {
                break;
            }
            let (count, step) = (keys.len() as u64, TxnStep::Sweep { keys });
            let Some(_reserved) = self.admit_sweep(&step, writes_history).await else { continue };
            self.ctx.pacer.account(Class::Expiry).charge(TIME_PER_KEY * count as u32);
            self.write_step(version, step, TIMEOUT).await?;
            metrics::counter!(names::EXPIRY_SWEEPS).increment(1);
            metrics::counter!(names::EXPIRY_SWEPT_KEYS).increment(count);
            return Ok(true);
        }
        Ok(false)
    }

    /// Calls `take` when indexes and the number of rows have every change of `part` up to `at`: pending writes,
    /// transactions and expiry. `covers` checks the span of the range.
    pub(in crate::replica) async fn read_swept<T>(
        self: &Arc<Self>,
        part: &Part,
        at: Timestamp,
        covers: impl Fn(&KeyRange) -> bool,
        take: impl Fn() -> T,
    ) -> Result<Result<T, ScanReason>, RangeError> {
        self.wait_for_writes_until(at).await?;
        let (version, span) = (part.version, &part.span);
        let (mut sweeps_left, until) = (SWEEPS_PER_READ, tokio::time::Instant::now() + TIMEOUT);
        loop {
            // Deadlines first: one vanishes only after the indexes have lost its row.
            let take_if_swept = || match self.unswept(span, at) {
                Some(0) => Ok(take()),
                unswept => Err(unswept),
            };
            let read =
                self.read_resolved(version, WhenAsleep::SleepOn, span, at, &covers, take_if_swept);
            let read = read.await?;
            // It may have waited for a transaction that a recovery has aborted meanwhile.
            self.ctx.safe_point.check(at)?;
            match read {
                Ok(taken) => return Ok(Ok(taken)),
                Err(Some(_)) if sweeps_left > 0 => {}
                Err(_) => return Ok(Err(NOT_SWEPT)),
            }
            // A failed sweep does not fail the read, because a scan needs none.
            let sweep = Box::pin(self.sweep(version, span, at));
            let swept = tokio::time::timeout_at(until, sweep).await;
            sweeps_left = if matches!(swept, Ok(Ok(true))) { sweeps_left - 1 } else { 0 };
        }
    }

    /// Reserves the space for a sweep. One that writes history needs ample space, because it can wait until it writes none.
    async fn admit_sweep(
        self: &Arc<Self>,
        sweep: &TxnStep,
        writes_history: bool,
    ) -> Option<Reservation<'_>> {
        let (disk, quorum) = (&self.ctx.disk, self.quorum_free_space());
        let is_short = quorum.max(self.ctx.free_space()) != FreeSpace::Enough;
        if writes_history && is_short {
            return None;
        }
        let request = WriteRequest::step(sweep.clone());
        if let Some(reserved) = self.reserve_bound([&request].into_iter(), Purpose::Proposal) {
            return Some(reserved);
        }
        // The sweeper asks ten times a second, so the rows are read only if the answer can depend on them.
        let (lowest, known_bytes) = match writes_history {
            true => (Floor::Ample, self.expiry.postponed_sweep.load(Ordering::Relaxed)),
            false => (Floor::Margin, 0),
        };
        if disk.above(lowest) <= known_bytes {
            return None;
        }
        let cost = self.cost(vec![Footprint::of(&request)], Timestamp::MAX).await;
        let gains_little = !writes_history && cost.replaced < GAIN_MIN * cost.bytes;
        let floor = if gains_little { Floor::Removal } else { lowest };
        let reserved = disk.reserve(cost.bytes, floor, Purpose::Proposal).ok();
        let is_postponed = writes_history && reserved.is_none();
        let postponed = if is_postponed { cost.bytes } else { 0 };
        self.expiry.postponed_sweep.store(postponed, Ordering::Relaxed);
        reserved
    }
}

fn break_if(is_over: bool) -> ControlFlow<()> {
    if is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}
