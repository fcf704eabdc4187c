//! Totals from indexes are those of a scan at the same timestamp, whatever happens to the ranges.

use super::merge::{R, halves};
use crate::context::{RangeError, StoreTuning, TimestampSource};
use crate::replica::PageRead;
use crate::store::Store;
use crate::testing::{Cluster, put};
use fastrand::Rng;
use isotherm_aggregate::{Fold, Partial, Query, QueryText};
use isotherm_index::{IndexDefinition, IndexState};
use isotherm_query::{Indexed, Part, RowSource};
use isotherm_types::request::Write;
use isotherm_types::{Key, KeyRange, RangeDescriptor, Timestamp};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(5);

fn query(functions: &str) -> Query {
    let (functions, value) = (functions.to_owned(), "i64".to_owned());
    Query::parse(&QueryText { functions, value, ..QueryText::default() }).unwrap()
}

/// Has every node build an index of all keys.
fn create_index(cluster: &Cluster) {
    let definition = IndexDefinition::new(KeyRange::all(), "sum,min,max", "i64", "").unwrap();
    let definition = Arc::new(definition);
    cluster.stores().for_each(|(_, store)| store.set_indexes(vec![definition.clone()]));
}

/// The store that leads the range, which may not exist any more.
fn leader<'a>(cluster: &'a Cluster, range: &RangeDescriptor) -> Result<&'a Arc<Store>, RangeError> {
    let leads = |store: &Store| store.replica(range.id).is_some_and(|r| r.status().is_leader);
    let found = cluster.stores().find(|(_, store)| leads(store)).map(|(_, store)| store);
    found.ok_or(RangeError::NotLeader { leader: None })
}

async fn scan(
    cluster: &Cluster,
    range: &RangeDescriptor,
    span: KeyRange,
    at: Timestamp,
    query: &Query,
) -> Result<Partial, RangeError> {
    let store = leader(cluster, range)?;
    let (mut fold, mut rest) = (Fold::new(query), Some(span));
    while let Some(span) = rest.take() {
        let read = PageRead {
            span: span.clone(),
            at: Some(at),
            max_keys: 0,
            max_bytes: 0,
            reverse: false,
            keys_only: false,
        };
        let page = store.scan(range.id, range.epoch.version, read, TIMEOUT).await?;
        page.rows.iter().for_each(|(key, row)| fold.add(key, &row.value).unwrap());
        if page.covered.end() != span.end() {
            rest = Some(KeyRange::new(page.covered.end().clone(), span.end().clone()).unwrap());
        }
    }
    Ok(fold.finish())
}

/// Compares all totals of a range from its index and from a scan. Returns the number of rows that the index knew; an error
/// if the range cannot be read now.
async fn compare(cluster: &Cluster, range: &RangeDescriptor) -> Result<u64, RangeError> {
    compare_totals(cluster, range, &query("count,sum,min,max")).await
}

/// Compares the result of `query`. Returns the number of rows that the index knew; an error if the range cannot be read
/// now.
async fn compare_totals(
    cluster: &Cluster,
    range: &RangeDescriptor,
    query: &Query,
) -> Result<u64, RangeError> {
    let at = cluster.oracle.timestamp().await.unwrap();
    let store = leader(cluster, range)?;
    let span = range.span.clone();
    let part = Part { range: range.id, version: range.epoch.version, span: span.clone() };
    let Ok(Indexed { known, rest, .. }) = store.read_index(&part, at, query, TIMEOUT).await? else {
        return Ok(0);
    };
    let mut total = Partial::new();
    for (_, partial) in known {
        total.merge(partial, query).unwrap();
    }
    let rows = total.rows();
    for span in rest {
        total.merge(scan(cluster, range, span, at, query).await?, query).unwrap();
    }
    let expected = scan(cluster, range, span, at, query).await?;
    assert_eq!(total.finish(query), expected.finish(query), "{range:?} at {at}");
    Ok(rows)
}

/// Compares all ranges. Returns the number of rows that their indexes knew.
async fn compare_all(cluster: &Cluster, query: &Query) -> u64 {
    let (mut from, mut rows) = (Key::new(), 0);
    loop {
        let range = cluster.locate(&from);
        // The range may be changing: it is compared in the next round.
        rows += compare_totals(cluster, &range, query).await.unwrap_or(0);
        from = range.span.end().clone();
        if from.is_empty() {
            return rows;
        }
    }
}

/// Compares the results of `query` with scans while rows, ranges and leaders change, and then on every replica: each can
/// lead.
async fn compare_under_changes(cluster: &Cluster, query: &Query) {
    let is_over = Cell::new(false);
    let write = async {
        for n in 0_u64.. {
            if is_over.get() {
                return;
            }
            let key = format!("{:03}", n * 37 % 500);
            let write = match n % 5 {
                4 => Write::Delete { key: key.into() },
                _ => put(&key, &(n * 7 % 1_000).to_string()),
            };
            cluster.write(vec![write]).await;
        }
    };
    let change = async {
        for round in 0..3 {
            let range = cluster.locate(b"0").id;
            cluster.split("250", 100 + round).await;
            tokio::time::sleep(Duration::from_millis(500)).await;
            cluster.lead(range, 1 + round % 3).await;
            tokio::time::sleep(Duration::from_millis(300)).await;
            cluster.merge("0").await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        is_over.set(true);
    };
    let check = async {
        let mut rows = 0;
        while !is_over.get() {
            rows += compare_all(cluster, query).await;
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        rows
    };
    let ((), (), rows) = tokio::join!(write, change, check);
    assert!(rows > 1_000, "the indexes were hardly used: {rows} rows");
    let range = cluster.locate(b"0").id;
    for node in 1..=3 {
        cluster.lead(range, node).await;
        let rows = loop {
            match compare_all(cluster, query).await {
                0 => tokio::time::sleep(Duration::from_millis(20)).await,
                rows => break rows,
            }
        };
        assert!(rows > 100, "node {node}: {rows} rows");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn totals_of_indexes_equal_scans_while_ranges_and_leaders_change() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    create_index(&cluster);
    compare_under_changes(&cluster, &query("count,sum,min,max")).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn indexes_of_one_pass_take_only_their_own_keys() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write((0..500).map(|n| put(&format!("{n:03}"), &n.to_string())).collect()).await;
    let spans = [("100", "300"), ("250", ""), ("000", "110")]
        .map(|(start, end)| KeyRange::new(start, end).unwrap());
    let define =
        |span: &KeyRange| Arc::new(IndexDefinition::new(span.clone(), "sum", "i64", "").unwrap());
    cluster.store(1).set_indexes(spans.iter().map(define).collect());
    let replica = cluster.store(1).replica(range.id).unwrap();
    let ready = || {
        replica
            .indexes()
            .status()
            .into_iter()
            .filter(|index| index.state == isotherm_index::IndexState::Ready)
    };
    cluster.wait_for("three indexes", || ready().count() == 3).await;
    assert_eq!(ready().map(|index| index.rows).collect::<Vec<_>>(), [200, 250, 110]);
    for span in spans {
        assert!(
            compare_totals(&cluster, &RangeDescriptor { span, ..range.clone() }, &query("sum"))
                .await
                .unwrap()
                > 0
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn number_of_rows_is_known_without_an_index() {
    let mut cluster = Cluster::start(3, StoreTuning::default()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0).id;
    let count = query("count");
    compare_under_changes(&cluster, &count).await;
    // After a crash, the stored number and the log are sufficient.
    let rows = compare_all(&cluster, &count).await;
    cluster.crash_node(1).await;
    cluster.start_node(1).await;
    cluster.lead(range, 1).await;
    assert_eq!(compare_all(&cluster, &count).await, rows);
    let replica = cluster.store(1).replica(range).unwrap();
    // A wrong number would be stored for ever. A comparison of the replicas finds it.
    replica.rows().set_wrong_count(rows + 1);
    cluster.assert_replicas_agree("0").await;
    cluster.wait_for("another count", || replica.rows().is_counted()).await;
    assert_eq!(compare_all(&cluster, &count).await, rows);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn index_is_built_for_existing_rows_and_dropped_with_its_definition() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    let rows = (0..5_000).map(|n| put(&format!("{n:05}"), "1")).collect::<Vec<_>>();
    for some in rows.chunks(500) {
        cluster.write(some.to_vec()).await;
    }
    assert_eq!(compare(&cluster, &range).await.unwrap(), 0, "there is no index yet");
    create_index(&cluster);
    let replica = cluster.store(1).replica(range.id).unwrap();
    let is_ready = || replica.index_status().iter().any(|index| index.state == IndexState::Ready);
    cluster.wait_for("the index", is_ready).await;
    assert_eq!(compare(&cluster, &range).await.unwrap(), 5_000);
    let status = replica.index_status().remove(0);
    assert!(status.rows == 5_000 && status.bytes < 4_000, "{status:?}");
    cluster.store(1).set_indexes(Vec::new());
    cluster.wait_for("the end of the index", || replica.index_status().is_empty()).await;
    assert_eq!(compare(&cluster, &range).await.unwrap(), 0);
    cluster.stop().await;
}

/// The number of rows decides how many changes may wait for a build.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn builds_that_keep_failing_leave_time_to_count_the_rows() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    let range = cluster.seed(&[("", "")]).await.remove(0).id;
    let rows = (0..50_000).map(|n| put(&format!("{n:05}"), "1")).collect::<Vec<_>>();
    for some in rows.chunks(500) {
        cluster.write(some.to_vec()).await;
    }
    let replica = cluster.store(1).replica(range).unwrap();
    let (running, stopped) = std::sync::mpsc::channel::<()>();
    let disturbed = replica.clone();
    // As a flood of writes does.
    let flood = std::thread::spawn(move || {
        while stopped.recv_timeout(Duration::from_micros(200)) == Err(RecvTimeoutError::Timeout) {
            disturbed.indexes().abandon_builds();
        }
    });
    create_index(&cluster);
    cluster.wait_for("the definition", || !replica.index_status().is_empty()).await;
    cluster.split("4", 2).await;
    cluster.wait_for("the count", || replica.rows().is_counted()).await;
    drop(running);
    flood.join().unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn index_that_differs_from_the_rows_is_found_and_built_again() {
    let cluster =
        Cluster::start(1, StoreTuning { verify_indexes: true, ..StoreTuning::default() }).await;
    let range = cluster.seed(&[("", "")]).await.remove(0);
    cluster.write((0..100).map(|n| put(&format!("{n:05}"), "1")).collect()).await;
    create_index(&cluster);
    let store = cluster.store(1);
    let replica = store.replica(range.id).unwrap();
    let is_ready = || replica.index_status().iter().any(|index| index.state == IndexState::Ready);
    cluster.wait_for("the index", is_ready).await;
    assert_eq!(replica.verify_sample(Rng::new()).await.unwrap(), Some(true));
    replica.miscount_index("00007");
    assert_eq!(replica.verify_sample(Rng::new()).await.unwrap(), Some(false));
    cluster.wait_for("another index", is_ready).await;
    assert_eq!(replica.verify_sample(Rng::new()).await.unwrap(), Some(true));
    assert_eq!(compare(&cluster, &range).await.unwrap(), 100);
    replica.miscount_index("00007");
    assert_eq!(compare(&cluster, &range).await.unwrap(), 0, "a wrong answer was given");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn evicted_index_is_rebuilt_for_a_read_in_place_of_one_that_is_not_read() {
    // For one index of one leaf.
    let tuning = StoreTuning { index_memory_bytes: 600, ..StoreTuning::default() };
    let cluster = Cluster::start(1, tuning).await;
    let ranges = cluster.seed(&[("", "m"), ("m", "")]).await;
    for key in ["a", "z"] {
        cluster.write(vec![put(key, "1")]).await;
    }
    create_index(&cluster);
    let is = |at: usize, state| {
        cluster.store(1).index_status(ranges[at].id).iter().any(|index| index.state == state)
    };
    let evicted = || (0..2).find(|at| is(*at, IndexState::Evicted));
    cluster.wait_for("an eviction", || evicted().is_some()).await;
    let read = evicted().unwrap();
    assert_eq!(compare(&cluster, &ranges[read]).await.unwrap(), 0);
    cluster.wait_for("another build", || is(read, IndexState::Ready)).await;
    assert_eq!(compare(&cluster, &ranges[read]).await.unwrap(), 1);
    assert_eq!(evicted(), Some(1 - read));
    cluster.stop().await;
}

/// The indexer can meet an absorbed replica while the merge is being flushed. Its indexes then belong to its neighbour.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn absorbed_replica_builds_no_index() {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    cluster.seed(&halves()).await;
    cluster.write(vec![put("z", "1")]).await;
    let right = cluster.store(1).replica(R).unwrap();
    cluster.merge("a").await;
    let definition = IndexDefinition::new(KeyRange::all(), "sum", "i64", "").unwrap();
    right.set_index_definitions(&[Arc::new(definition)]);
    assert!(right.indexes().is_work_due());
    assert!(right.next_index_work().is_none());
    cluster.stop().await;
}
