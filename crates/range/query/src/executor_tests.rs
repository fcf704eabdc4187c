//! The executor over rows in memory.
#![allow(clippy::unwrap_used)]

use crate::Repeatable;
use crate::limits::{ACTIVE_MAX, BRIEF_SLICES_MAX, SEND_EVERY, WAITING_MAX};
use crate::{
    Executor, Part, Query, QueryError, ResultSink, Results, RowSource, Slice, SliceBudget,
    SliceResult,
};
use crate::{Indexed, ScanReason};
use isotherm_aggregate::{Job, JobPartial, QueryText};
use isotherm_columns::{Miss, RowSnapshot, RowVersion, SnapshotRow};
use isotherm_memory::ByteBudget;
use isotherm_totals::{FoundTotal, KeptAnswer, MissReason};
use isotherm_types::{Key, KeyRange, RangeId, Timestamp};
use std::cell::Cell;
use std::ops::{ControlFlow, Range};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::coop::unconstrained;

const RANGE: RangeId = RangeId(7);
/// Ranges with the same rows, which have an index or cached columns.
const INDEXED: RangeId = RangeId(100);
const CACHED: RangeId = RangeId(101);
const CACHED_AND_GATED: RangeId = RangeId(102);
const SOON: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the range has moved away")]
struct Moved;

/// One range with the rows 0, 1, 2, …
struct Memory {
    rows: u32,
    is_visible: fn(u32) -> bool,
    slice_time: Duration,
    /// The number of slices after which the range is on another node.
    slices_max: usize,
    /// The slice with this number fails after it has read its rows.
    failing_slice: Option<usize>,
    /// One permit per slice that may begin.
    gate: Semaphore,
    begun: AtomicUsize,
    /// Number of examined rows of each slice that has ended.
    ended: mpsc::UnboundedSender<u32>,
}

impl Memory {
    /// Rows that are all visible, in slices that end when the clock is checked first.
    fn new(rows: u32) -> (Self, mpsc::UnboundedReceiver<u32>) {
        let (ended, slices) = mpsc::unbounded_channel();
        let memory = Self {
            rows,
            is_visible: |_| true,
            slice_time: Duration::ZERO,
            slices_max: usize::MAX,
            failing_slice: None,
            gate: Semaphore::new(Semaphore::MAX_PERMITS),
            begun: AtomicUsize::new(0),
            ended,
        };
        (memory, slices)
    }
}

fn key(row: u32) -> Key {
    format!("{row:010}").into()
}

struct Numbered {
    rows: Range<u32>,
    is_visible: fn(u32) -> bool,
    examined: Cell<u64>,
}

impl RowSnapshot for Numbered {
    type Error = Moved;

    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        mut see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, Moved> {
        let last = self
            .rows
            .clone()
            .map(|row| (row, key(row)))
            .filter(|(_, key)| span.contains(key))
            .find(|(row, key)| {
                self.examined.update(|examined| examined + 1);
                let visible = (self.is_visible)(*row).then_some(RowVersion {
                    value: b"1",
                    kind: Default::default(),
                    expires_at: None,
                    written_at: at,
                });
                see(SnapshotRow { key, visible, newest: visible, changed_at: at, cost: 64 })
                    .is_break()
            });
        Ok(last.map(|(_, key)| key))
    }
}

impl RowSource for Memory {
    type Error = Moved;

    fn threads(&self) -> usize {
        2
    }

    async fn divide(
        &self,
        _: Option<crate::ColumnRead<'_>>,
        span: KeyRange,
        _part_bytes: u64,
    ) -> Vec<KeyRange> {
        vec![span]
    }

    fn begins_in_columns(&self, read: crate::ColumnRead<'_>, _: usize, _: &KeyRange) -> bool {
        [CACHED, CACHED_AND_GATED].contains(&read.range)
    }

    async fn read_index(
        &self,
        part: &Part,
        _at: Timestamp,
        aggregate: &isotherm_aggregate::Query,
        _timeout: Duration,
    ) -> Result<Result<Indexed, ScanReason>, Moved> {
        if part.range == INDEXED {
            let total = isotherm_aggregate::Partial::of_rows(self.rows.into(), aggregate).unwrap();
            let known = vec![(part.span.clone(), total)];
            return Ok(Ok(Indexed { known, rest: Vec::new(), why: None }));
        }
        Ok(Err("there is no index"))
    }

    fn find_total(&self, _: &Part, _: &Repeatable) -> Result<FoundTotal, MissReason> {
        Err(MissReason::NotRepeated)
    }

    async fn read_total(
        &self,
        _: &Part,
        _: (FoundTotal, Timestamp),
        _: Duration,
    ) -> Result<Result<KeptAnswer, MissReason>, Moved> {
        unreachable!("it finds no total")
    }

    fn note_scanned(&self, _: &Part, _: &Repeatable, _: u64) {}

    async fn read_slice(&self, slice: Slice, _timeout: Duration) -> Result<SliceResult, Moved> {
        if slice.part.range != CACHED {
            self.gate.acquire().await.unwrap().forget();
        }
        let number = self.begun.fetch_add(1, Ordering::SeqCst);
        if number >= self.slices_max {
            return Err(Moved);
        }
        let (rows, is_visible, time) = (0..self.rows, self.is_visible, self.slice_time);
        let (done, result) = oneshot::channel();
        let ended = self.ended.clone();
        isotherm_task::blocking(move || {
            let is_abandoned = || done.is_closed();
            let mut budget = SliceBudget::new(time, &is_abandoned);
            let stored = Numbered { rows, is_visible, examined: Cell::new(0) };
            let (read, _) = slice.read(&stored, Err(Miss::Off), false, &mut budget).unwrap();
            let _ = ended.send(stored.examined.get() as _);
            let _ = done.send(read);
        });
        let read = result.await.unwrap();
        if self.failing_slice == Some(number) { Err(Moved) } else { Ok(read) }
    }
}

/// A caller that keeps all results.
struct Caller {
    results: Mutex<Vec<Results<Moved>>>,
    errors: Mutex<Vec<QueryError<Moved>>>,
    is_gone: watch::Sender<bool>,
}

impl Caller {
    fn new() -> Self {
        let is_gone = watch::Sender::new(false);
        Self { results: Mutex::default(), errors: Mutex::default(), is_gone }
    }

    /// Number of rows in all results.
    fn rows(&self) -> u64 {
        let results = self.results.lock().unwrap();
        results
            .iter()
            .flat_map(|results| &results.partial)
            .map(|partial| if let JobPartial::Totals(totals) = partial { totals.rows() } else { 0 })
            .sum()
    }

    /// The covered spans in key order.
    fn covered(&self) -> Vec<KeyRange> {
        let results = self.results.lock().unwrap();
        let mut covered: Vec<_> = results.iter().flat_map(|r| r.covered.clone()).collect();
        covered.sort_by(|a, b| a.start().cmp(b.start()));
        covered
    }
}

impl ResultSink<Moved> for Caller {
    async fn send(&self, results: Results<Moved>) -> bool {
        self.results.lock().unwrap().push(results);
        true
    }

    async fn fail(&self, error: QueryError<Moved>) {
        self.errors.lock().unwrap().push(error);
    }

    fn keep_alive(&self, _is_waiting: bool) {}

    async fn closed(&self) {
        let _ = self.is_gone.subscribe().wait_for(|is_gone| *is_gone).await;
    }

    fn refusal_bytes(&self, _error: &QueryError<Moved>) -> usize {
        0
    }
}

/// Counts all rows of the range.
fn count() -> Query {
    let text = QueryText { functions: "count".to_owned(), ..QueryText::default() };
    let aggregate = Arc::new(Job::Totals(isotherm_aggregate::Query::parse(&text).unwrap().into()));
    let part = Part { range: RANGE, version: 1, span: KeyRange::all() };
    Query { aggregate, at: Timestamp(1), no_index: false, parts: vec![part], share: None }
}

#[tokio::test]
async fn part_that_moves_away_is_refused_after_the_span_that_was_read() {
    let (memory, mut slices) = Memory::new(5_000);
    let executor =
        Executor::new(Arc::new(Memory { slices_max: 3, ..memory }), ByteBudget::new(1 << 30));
    let caller = Caller::new();
    executor.run(count(), &caller).await;
    let mut examined = 0;
    while let Ok(rows) = slices.try_recv() {
        examined += rows;
    }
    assert!((1..5_000).contains(&examined), "{examined} rows");
    assert_eq!(caller.rows(), u64::from(examined));
    let end = KeyRange::point(&key(examined - 1)).end().clone();
    assert_eq!(caller.covered(), [KeyRange::new(Key::new(), end).unwrap()]);
    let results = caller.results.lock().unwrap();
    let refusals: Vec<_> = results.iter().flat_map(|results| &results.refusals).collect();
    assert_eq!(refusals, [(&RANGE, &QueryError::Read(Moved))]);
    assert!(caller.errors.lock().unwrap().is_empty());
}

/// Ranges share a fold, so a slice that fails late takes the rows of others with it.
#[tokio::test]
async fn results_have_exactly_the_rows_of_their_spans_whichever_slice_fails() {
    for failing_slice in (0..20).map(Some).chain([None]) {
        let (memory, _slices) = Memory::new(4_000);
        let executor =
            Executor::new(Arc::new(Memory { failing_slice, ..memory }), ByteBudget::new(1 << 30));
        let part = |at: u32| Part {
            range: RangeId(at.into()),
            version: 1,
            span: KeyRange::new(key(400 * at), key(400 * at + 400)).unwrap(),
        };
        let caller = Caller::new();
        executor.run(Query { parts: (0..10).map(part).collect(), ..count() }, &caller).await;
        let covered = caller.covered();
        let rows = covered
            .iter()
            .map(|span| (0..4_000).filter(|row| span.contains(&key(*row))).count() as u64);
        assert_eq!(caller.rows(), rows.sum::<u64>(), "{failing_slice:?}");
        assert!(covered.is_sorted_by(|a, b| a.end() <= b.start()), "{covered:?}");
        assert_eq!(caller.rows() == 4_000, failing_slice.is_none());
    }
}

#[tokio::test]
async fn slow_fold_with_many_groups_reports_progress_and_counts_each_row_once() {
    const ROWS: u32 = 140_000;
    let (memory, _slices) = Memory::new(ROWS);
    let memory = Arc::new(Memory { slice_time: SOON, gate: Semaphore::new(1), ..memory });
    let text = QueryText {
        // These groups take about 30 MiB, which several slices must share.
        functions: "count,sum,min,max".into(),
        group_by: "prefix:10".into(),
        groups_max: ROWS,
        ..QueryText::default()
    };
    let aggregate = Arc::new(Job::Totals(isotherm_aggregate::Query::parse(&text).unwrap().into()));
    let (executor, caller) =
        (Executor::new(memory.clone(), ByteBudget::new(80 << 20)), Caller::new());
    let pace = async {
        while caller.rows() == 0 {
            tokio::time::sleep(SEND_EVERY / 2).await;
            memory.gate.add_permits(1);
        }
        memory.gate.add_permits(1000);
        caller.rows()
    };
    let ((), first) = tokio::join!(executor.run(Query { aggregate, ..count() }, &caller), pace);
    assert!(first < ROWS.into(), "nothing was sent before the end");
    let covered = caller.covered();
    assert!(covered.is_sorted_by(|a, b| a.end() == b.start()), "{covered:?}");
    assert_eq!(caller.rows(), u64::from(ROWS));
}

#[tokio::test]
async fn range_that_hangs_holds_back_no_finished_one() {
    // With two parts a partial fold stays idle, and with four each is lent to a slice that waits.
    for (parts, finished) in [(2, 1), (4, 2)] {
        let (memory, _slices) = Memory::new(40);
        let executor = Executor::new(
            Arc::new(Memory { gate: Semaphore::new(finished), ..memory }),
            ByteBudget::new(1 << 30),
        );
        let part = |at: u32| Part {
            range: RangeId(at.into()),
            version: 1,
            span: KeyRange::new(key(10 * at), key(10 * at + 10)).unwrap(),
        };
        let caller = Caller::new();
        let leave = async {
            while caller.rows() < 10 * finished as u64 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            caller.is_gone.send_replace(true);
        };
        let run = async {
            tokio::join!(
                executor.run(Query { parts: (0..parts).map(part).collect(), ..count() }, &caller),
                leave
            )
        };
        tokio::time::timeout(SOON, run).await.unwrap();
        assert_eq!(caller.covered().len(), finished);
    }
}

#[tokio::test]
async fn query_whose_caller_is_gone_ends_within_its_slice() {
    let (memory, mut slices) = Memory::new(u32::MAX);
    // Only the absence of the caller ends such a slice.
    let memory = Arc::new(Memory { slice_time: Duration::from_secs(3600), ..memory });
    let executor = Executor::new(memory.clone(), ByteBudget::new(1 << 30));
    let caller = Caller::new();
    let leave = async {
        while memory.begun.load(Ordering::SeqCst) == 0 {
            tokio::task::yield_now().await;
        }
        caller.is_gone.send_replace(true);
    };
    let run = async { tokio::join!(executor.run(count(), &caller), leave) };
    tokio::time::timeout(SOON, run).await.unwrap();
    let examined = tokio::time::timeout(SOON, slices.recv()).await.unwrap().unwrap();
    assert!(examined < u32::MAX);
    assert_eq!(memory.begun.load(Ordering::SeqCst), 1);
    assert!(caller.results.lock().unwrap().is_empty());
}

#[tokio::test]
async fn query_beyond_the_queue_is_refused() {
    let (memory, _slices) = Memory::new(10);
    let memory = Arc::new(Memory { gate: Semaphore::new(0), ..memory });
    let executor = Executor::new(memory.clone(), ByteBudget::new(1 << 30));
    let callers: Vec<_> = (0..ACTIVE_MAX + WAITING_MAX).map(|_| Caller::new()).collect();
    let (refused, next) = (Caller::new(), Caller::new());
    let mut running = Vec::new();
    for caller in &callers {
        let mut run = Box::pin(unconstrained(executor.run(count(), caller)));
        assert!(futures::poll!(&mut run).is_pending());
        running.push(run);
    }
    executor.run(count(), &refused).await;
    assert!(matches!(refused.errors.lock().unwrap()[..], [QueryError::Busy { .. }]));
    let rows_of = async |range: RangeId| {
        let (caller, parts) =
            (Caller::new(), vec![Part { range, version: 1, span: KeyRange::all() }]);
        let run = executor.run(Query { parts, ..count() }, &caller);
        tokio::time::timeout(SOON, run).await.expect("it waits for no scan");
        caller.rows()
    };
    assert_eq!(rows_of(INDEXED).await, 10);
    // Neither the full queue nor brief slices that hang keep out cached columns.
    let (waiting, mut hanging) = (Caller::new(), Vec::new());
    for _ in 0..BRIEF_SLICES_MAX {
        let parts = vec![Part { range: CACHED_AND_GATED, version: 1, span: KeyRange::all() }];
        hanging.push(unconstrained(executor.run(Query { parts, ..count() }, &waiting)));
    }
    tokio::select! {
        biased;
        _ = futures::future::join_all(hanging) => panic!("they were refused"),
        rows = rows_of(CACHED) => assert_eq!(rows, 10),
    }
    // A caller that leaves the queue makes room for another one.
    drop(running.pop());
    let mut run = Box::pin(unconstrained(executor.run(count(), &next)));
    assert!(futures::poll!(&mut run).is_pending());
    running.push(run);
    memory.gate.add_permits(running.len());
    tokio::time::timeout(SOON, futures::future::join_all(running)).await.unwrap();
    let admitted = callers[..callers.len() - 1].iter().chain([&next]);
    assert!(admitted.map(Caller::rows).all(|rows| rows == 10));
    assert_eq!(refused.rows(), 0);
}

/// A query at a time before nearly all rows were written.
#[tokio::test]
async fn budget_ends_slices_over_rows_that_are_not_visible() {
    let (memory, mut slices) = Memory::new(5_000);
    let executor = Executor::new(
        Arc::new(Memory { is_visible: |row| row == 3_000, ..memory }),
        ByteBudget::new(1 << 30),
    );
    let caller = Caller::new();
    executor.run(count(), &caller).await;
    assert_eq!((caller.rows(), caller.covered()), (1, vec![KeyRange::all()]));
    let (mut count, mut all) = (0, 0);
    while let Ok(examined) = slices.try_recv() {
        assert!(examined < 300, "slice {count} has examined {examined} rows");
        (count, all) = (count + 1, all + examined);
    }
    assert!(count > 15 && all == 5_000, "{count} slices over {all} rows");
}
