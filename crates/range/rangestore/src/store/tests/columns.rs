//! Totals from cached columns do not wait for scans.

use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::testing::{Cluster, put};
use futures::FutureExt;
use isotherm_aggregate::{Fold, Job, Partial, QueryText};
use isotherm_memory::ByteBudget;
use isotherm_query::{Executor, Part, Query, QueryError, ResultSink, Results};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::RwLock;

const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) type Rows = BTreeMap<String, String>;

/// A caller that keeps all results.
#[derive(Default)]
struct Caller(Mutex<Vec<Results<RangeError>>>);

impl ResultSink<RangeError> for Caller {
    async fn send(&self, results: Results<RangeError>) -> bool {
        self.0.lock().push(results);
        true
    }

    async fn fail(&self, error: QueryError<RangeError>) {
        panic!("{error:?}");
    }

    fn keep_alive(&self, _is_waiting: bool) {}

    async fn closed(&self) {
        std::future::pending::<()>().await;
    }

    fn refusal_bytes(&self, _error: &QueryError<RangeError>) -> usize {
        0
    }
}

fn sum() -> isotherm_aggregate::Query {
    let (functions, value) = ("count,sum".to_owned(), "i64".to_owned());
    let text = QueryText { functions, value, ..QueryText::default() };
    isotherm_aggregate::Query::parse(&text).unwrap()
}

/// Sets each of the `numbers` to its product with `factor`, in the cluster and in `rows`.
pub(super) async fn write(cluster: &Cluster, rows: &mut Rows, numbers: Range<u32>, factor: u32) {
    let new: Rows = numbers.map(|n| (format!("{n:05}"), (n * factor).to_string())).collect();
    cluster.write(new.iter().map(|(key, value)| put(key, value)).collect()).await;
    rows.extend(new);
}

/// Compares the total of `part` with that of `rows`. Returns the number of rows that came from cached columns.
async fn compare(cluster: &Cluster, part: &Part, rows: &Rows) -> u64 {
    compare_on(cluster, 1, part, rows).await.0
}

/// The same on `node`. It also returns how many of these rows came from disk.
pub(super) async fn compare_on(
    cluster: &Cluster,
    node: u64,
    part: &Part,
    rows: &Rows,
) -> (u64, u64) {
    let at = cluster.oracle.timestamp().await.unwrap();
    let aggregate = Arc::new(Job::Totals(Box::new(sum())));
    let query = Query { aggregate, at, no_index: false, parts: vec![part.clone()], share: None };
    let executor = Executor::new(cluster.store(node).clone(), ByteBudget::new(1 << 30));
    let caller = Caller::default();
    let run = tokio::time::timeout(TIMEOUT, executor.run(query, &caller));
    run.await.expect("the total waits for no blocked thread");

    let (sum, mut total, mut cached_rows, mut disk_rows) = (sum(), Partial::new(), 0, 0);
    for results in caller.0.into_inner() {
        assert!(results.refusals.is_empty(), "{:?}", results.refusals);
        cached_rows += results.work.values().map(|work| work.cached_rows).sum::<u64>();
        disk_rows += results.work.values().map(|work| work.disk_rows).sum::<u64>();
        for partial in results.partial {
            total.merge(partial.into_totals(), &sum).unwrap();
        }
    }
    let mut expected = Fold::new(&sum);
    rows.iter().for_each(|(key, value)| expected.add(key.as_bytes(), value.as_bytes()).unwrap());
    assert_eq!(total.finish(&sum), expected.finish().finish(&sum));
    (cached_rows, disk_rows)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn total_of_cached_rows_completes_while_all_scan_threads_are_blocked() {
    let tuning = StoreTuning { column_chunk_rows: 100, ..StoreTuning::default() };
    let cluster = Cluster::start(1, tuning).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let part = Part { range: range.id, version: range.epoch.version, span: range.span.clone() };
    let mut rows = Rows::new();
    write(&cluster, &mut rows, 0..300, 1).await;
    assert_eq!(compare(&cluster, &part, &rows).await, 0);

    // They hold every slot, as scans that wait for the disk do.
    let pacer = cluster.store(1).pacer();
    let scans = pacer.account(isotherm_pacer::Class::Queries);
    let gate = Arc::new(RwLock::new(()));
    let closed = gate.write().await;
    let mut blockers = Vec::new();
    for _ in 0..pacer.threads() {
        let gate = gate.clone();
        let mut blocker = Box::pin(scans.run(move || drop(gate.blocking_read())));
        assert!(blocker.as_mut().now_or_never().is_none());
        blockers.push(blocker);
    }
    assert_eq!(compare(&cluster, &part, &rows).await, 300);

    // Each round replaces 25 rows of the last chunk and adds 25. Its tail is parsed, extended, and merged before it is full.
    for round in 0..8 {
        let first = 275 + 25 * round;
        write(&cluster, &mut rows, first..first + 50, round + 2).await;
        assert_eq!(compare(&cluster, &part, &rows).await, rows.len() as u64, "round {round}");
    }
    drop(closed);
    drop(blockers);
    cluster.stop().await;
}
