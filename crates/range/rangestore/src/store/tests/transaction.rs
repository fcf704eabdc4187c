//! Tests of reads and writes that meet intents or deadlines. The tests take the part of the coordinator.

use crate::context::{FreeSpace, Progress, RangeError, StoreTuning, TimestampSource, Wait};
use crate::replica::{PageRead, PointRead};
use crate::testing::{Cluster, attempt, prepare, put, step_reply};
use futures::FutureExt;
use futures::future::join_all;
use isotherm_rangestate::command::{OpResult, WriteOutcome, WriteRequest};
use isotherm_rangestate::ops::{Add, Get, Op, Put, Value};
use isotherm_rangestate::txn::{Position, StepReply, TxnOp, TxnOutcome, TxnStep};
use isotherm_storage::Row;
use isotherm_types::request::Write;
use isotherm_types::{Expiry, Fault, KeyRange, RangeId, ReplicaId};
use isotherm_values::{ValueOp, ValueResult};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

const R: RangeId = RangeId(1);
const WAIT: Duration = Duration::from_secs(20);

/// One range, on the first of `nodes`, in which `k` is 10.
async fn start(nodes: u64) -> Cluster {
    let tuning = StoreTuning {
        hibernate_after: Duration::ZERO,
        flush_interval: Duration::from_millis(200),
        ..StoreTuning::default()
    };
    let cluster = Cluster::start(nodes, tuning).await;
    cluster.seed_on(&[1], &[("", "")], 1).await;
    cluster.write(vec![put("k", "10")]).await;
    cluster
}

fn debit(amount: i64) -> Op {
    Op::Add(Add { key: "k".into(), by: -amount, min: Some(0), max: None, expiry: None })
}

fn expiring(value: &'static str, ms: u64) -> Op {
    Op::Put(Put { key: "k".into(), value: value.into(), expiry: Some(Expiry::AfterMs(ms)) })
}

fn plain(cluster: &Cluster, op: impl Into<Op>) -> WriteRequest {
    let op: Op = op.into();
    WriteRequest::new(cluster.write_id(), [op])
}

async fn send(cluster: &Cluster, step: WriteRequest) -> StepReply {
    step_reply(cluster.write_as(step.id, step.ops).await)
}

/// The position of a commit that happens now, in another range.
async fn commit_now(cluster: &Cluster) -> Option<Position> {
    Some(Position { ts: cluster.oracle.timestamp().await.unwrap(), index: 0 })
}

fn resolve(number: u64, commit: Option<Position>) -> WriteRequest {
    let results = commit.iter().map(|_| 1).collect();
    WriteRequest::step(TxnStep::Resolve {
        attempt: attempt(number).id,
        commit,
        keys: vec!["k".into()],
        results,
    })
}

fn resolved(value: i64) -> StepReply {
    StepReply::Resolved { results: vec![(1, OpResult::Incr { value })] }
}

async fn start_writes(cluster: &Cluster, writes: Vec<WriteRequest>) -> Vec<Progress<WriteOutcome>> {
    let version = cluster.locate(b"k").epoch.version;
    cluster.store(1).start_writes(R, version, writes, WAIT, None).await.unwrap()
}

/// Reads `k` in a group with another key, which must not wait.
async fn start_read(cluster: &Cluster) -> Progress<Option<Row>> {
    let version = cluster.locate(b"k").epoch.version;
    let reads = ["k", "other"].map(|key| PointRead { key: key.into(), at: None });
    let mut started = cluster.store(1).start_reads(R, version, reads.to_vec(), WAIT).await.unwrap();
    assert!(matches!(started[1], Progress::Done(Ok(None))));
    started.remove(0)
}

#[tokio::test]
async fn read_waits_for_a_committed_transaction_but_not_for_later_ones() {
    let cluster = start(1).await;
    let store = cluster.store(1);
    send(&cluster, prepare(1, debit(3))).await;
    let commit = commit_now(&cluster).await;
    store.ctx.faults.set(Fault::ReadIgnoresIntents, 1);
    assert_eq!(cluster.get("k").await.unwrap(), "10", "the control misses the commit");
    store.ctx.faults.set(Fault::ReadIgnoresIntents, 0);
    let began = std::time::Instant::now();
    let read = isotherm_task::spawn(start_read(&cluster).await.finish());
    let has_waited = || store.transaction_waits()[0].waiting_reads == 1 || read.is_finished();
    cluster.wait_for("the read waits", has_waited).await;
    start_writes(&cluster, vec![prepare(2, debit(1)), resolve(1, commit)]).await;
    // The read may give up only if the Resolve came after its two seconds.
    let is_late = began.elapsed() >= Duration::from_secs(2);
    let row = match read.await.unwrap() {
        Err(RangeError::Waiting(_)) if is_late => cluster.read("k", commit.map(|at| at.ts)).await,
        row => row.unwrap(),
    };
    assert_eq!(row.unwrap().value, "7");
    cluster.stop().await;
}

#[tokio::test]
async fn stalled_transaction_is_reported_and_requests_say_that_they_waited_for_it() {
    let cluster = start(1).await;
    let (store, version) = (cluster.store(1), cluster.locate(b"k").epoch.version);
    let before = cluster.oracle.timestamp().await.unwrap();
    send(&cluster, prepare(1, debit(3))).await;
    let scan = |at| {
        let read = PageRead {
            span: KeyRange::all(),
            at,
            max_keys: 0,
            max_bytes: 0,
            reverse: false,
            keys_only: false,
        };
        store.scan(R, version, read, WAIT)
    };
    assert_eq!(scan(Some(before)).await.unwrap().rows.len(), 1);
    let read = start_read(&cluster).await.finish();
    let write = |write: Write| store.write(R, version, plain(&cluster, write), WAIT);
    let reported = cluster.wait_for("the intent is overdue", || {
        store.unfinished_transactions().undecided.iter().any(|(found, _)| found.id == attempt(1).id)
    });
    let (page, row, blocked, queued, ()) =
        tokio::join!(scan(None), read, write(put("k", "0")), write(Write::incr("k", 1)), reported);
    for error in [page.err(), row.err(), blocked.err()] {
        assert_eq!(error, Some(RangeError::Waiting(Wait::Transaction)));
    }
    assert_eq!(queued, Err(RangeError::ResultPending));
    // A nearly full disk must not keep the key locked.
    store.set_free_space(FreeSpace::Little);
    send(&cluster, resolve(1, None)).await;
    assert_eq!(cluster.get("k").await.unwrap(), "11");
    cluster.stop().await;
}

#[tokio::test]
async fn blocked_write_holds_up_later_prepares_but_not_its_group() {
    let cluster = start(1).await;
    send(&cluster, prepare(5, debit(3))).await;
    let group = vec![
        plain(&cluster, put("k", "100")),
        plain(&cluster, put("b", "1")),
        prepare(6, debit(9)),
    ];
    let mut started = start_writes(&cluster, group).await;
    assert!(matches!(
        started[..],
        [Progress::Waiting(_), Progress::Done(Ok(_)), Progress::Done(_)]
    ));
    assert!(matches!(step_reply(started.remove(2).finish().await.unwrap()), StepReply::Yield(_)));
    let held = start_writes(&cluster, vec![prepare(1, debit(1)), resolve(5, None)]).await.remove(0);
    started.remove(0).finish().await.unwrap();
    assert_eq!(step_reply(held.finish().await.unwrap()), StepReply::Prepared { before: None });
    assert_eq!(send(&cluster, resolve(1, commit_now(&cluster).await)).await, resolved(99));
    cluster.stop().await;
}

#[tokio::test]
async fn queued_operations_return_their_values_in_commit_order() {
    let cluster = start(1).await;
    start_writes(&cluster, vec![prepare(1, debit(1)), prepare(2, debit(2))]).await;
    let increment = plain(&cluster, Write::incr("k", 4));
    let queued = start_writes(&cluster, vec![increment.clone()]).await.remove(0);
    // Not a task, which would time out during slow syncs of the next entries.
    let mut queued = Box::pin(queued.finish());
    assert_eq!(queued.as_mut().now_or_never(), None);
    let (earlier, later) = (commit_now(&cluster).await, commit_now(&cluster).await);
    let last = start_writes(&cluster, vec![resolve(1, later)]).await.remove(0);
    assert_eq!(send(&cluster, resolve(2, earlier)).await, resolved(12));
    assert_eq!(step_reply(last.finish().await.unwrap()), resolved(11));
    let outcome = queued.await.unwrap();
    assert_eq!(outcome.results, [OpResult::Incr { value: 14 }]);
    assert_eq!(cluster.write_as(increment.id, increment.ops).await, outcome);
    cluster.stop().await;
}

/// Otherwise two transactions, each with an intent on the first key of the other, would wait for each other's Resolve.
#[tokio::test]
async fn commit_over_several_ranges_does_not_wait_for_its_results() {
    let cluster = start(1).await;
    let large = "v".repeat(1000);
    send(&cluster, prepare(1, put("home", &large))).await;
    let earlier = commit_now(&cluster).await;
    let commit = TxnStep::Commit {
        attempt: attempt(2),
        request: cluster.write_id(),
        digest: 0,
        ops: vec![TxnOp { number: 0, op: Op::Get(Get { key: "home".into() }) }],
        others: vec!["z".into()],
        before: None,
        wants_results: true,
        mark: Default::default(),
    };
    let reply = send(&cluster, WriteRequest::step(commit)).await;
    let StepReply::Decided { outcome: TxnOutcome::Committed { at, .. }, results } = reply.clone()
    else {
        panic!("{reply:?}")
    };
    assert!(results.is_empty(), "{reply:?}");
    let resolve = |number, commit, results| {
        WriteRequest::step(TxnStep::Resolve {
            attempt: attempt(number).id,
            commit,
            keys: vec!["home".into()],
            results,
        })
    };
    send(&cluster, resolve(1, earlier, Vec::new())).await;
    let results = vec![(0, OpResult::Got { value: Some(large.into()), expires_at: None })];
    assert_eq!(
        send(&cluster, resolve(2, Some(at), vec![0])).await,
        StepReply::Resolved { results }
    );
    cluster.stop().await;
}

#[tokio::test]
async fn hundreds_of_small_steps_share_an_entry() {
    let cluster = start(1).await;
    // The runtime has one thread, so all groups are queued before the proposer runs.
    let groups = (0..8).map(|group| {
        start_writes(&cluster, (0..32).map(|n| prepare(group * 32 + n, debit(0))).collect())
    });
    let mut timestamps = BTreeSet::new();
    for step in join_all(groups).await.into_iter().flatten() {
        timestamps.insert(step.finish().await.unwrap().ts);
    }
    assert_eq!(timestamps.len(), 1);
    cluster.stop().await;
}

#[tokio::test]
async fn range_with_an_intent_stays_awake() {
    let cluster = start(1).await;
    let may_sleep = || cluster.store(1).replica(R).unwrap().may_sleep(Duration::ZERO).is_some();
    send(&cluster, prepare(1, debit(3))).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!may_sleep());
    send(&cluster, resolve(1, None)).await;
    cluster.wait_for("the range may sleep", may_sleep).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn intent_survives_a_split_a_merge_a_restart_a_snapshot_and_a_change_of_leader() {
    let mut cluster = start(2).await;
    let assert_locked = async |cluster: &Cluster, after: &str| {
        let reply = send(cluster, prepare(2, debit(9))).await;
        assert!(matches!(reply, StepReply::Yield(_)), "after {after}: {reply:?}");
    };
    send(&cluster, prepare(1, debit(3))).await;
    let commit = commit_now(&cluster).await;
    let parked = start_writes(&cluster, vec![plain(&cluster, put("k", "0"))]).await.remove(0);
    cluster.split("j", 100).await;
    let parked = parked.finish().await;
    assert!(
        matches!(parked, Err(RangeError::EpochMismatch { .. } | RangeError::Waiting(_))),
        "{parked:?}"
    );
    assert_locked(&cluster, "a split").await;
    cluster.merge("a").await;
    assert_locked(&cluster, "a merge").await;
    cluster.stop_node(1).await;
    cluster.start_node(1).await;
    assert_locked(&cluster, "a restart").await;
    let learner = cluster.add_learner(R, 2).await;
    cluster.promote(R, learner, ReplicaId(0)).await;
    cluster.lead(R, 2).await;
    assert_locked(&cluster, "a snapshot").await;
    assert_eq!(send(&cluster, resolve(1, commit)).await, resolved(7));
    assert_eq!(cluster.read("k", commit.map(|at| at.ts)).await.unwrap().value, "7");
    cluster.assert_replicas_agree("k").await;
    cluster.stop().await;
}

#[tokio::test]
async fn only_rows_with_deadlines_need_the_oracle_to_be_read() {
    let cluster = start(1).await;
    cluster.write_as(cluster.write_id(), vec![expiring("v", 30_000)]).await;
    assert_eq!(cluster.get("k").await.unwrap(), "v");
    cluster.oracle.is_down.store(true, Ordering::SeqCst);
    assert_eq!(
        start_read(&cluster).await.finish().await,
        Err(RangeError::Waiting(Wait::Timestamp))
    );
    cluster.oracle.is_down.store(false, Ordering::SeqCst);
    cluster.oracle.skip_ms(30_000);
    assert_eq!(cluster.get("k").await, None);
    cluster.stop().await;
}

#[tokio::test]
async fn read_that_passes_a_deadline_sees_an_earlier_renewal() {
    let cluster = start(1).await;
    for is_broken in [false, true] {
        cluster.store(1).ctx.faults.set(Fault::ExpiryWithoutReread, is_broken.into());
        let replica = cluster.store(1).replica(R).unwrap();
        let version = replica.descriptor().epoch.version;
        cluster.write_as(cluster.write_id(), vec![expiring("old", 10_000)]).await;
        let reads = [PointRead { key: "k".into(), at: None }];
        let look = replica.read_many(version, &reads, None).await.unwrap();
        cluster.write_as(cluster.write_id(), vec![expiring("new", 1_000_000)]).await;
        cluster.oracle.skip_ms(10_000);
        let mut settled =
            replica.settle_reads(version, &reads, look, std::time::Instant::now() + WAIT).await;
        let row = settled.remove(0).finish().await.unwrap();
        assert_eq!(row.is_none(), is_broken, "the key existed all the time");
    }
    cluster.stop().await;
}

#[tokio::test]
async fn range_that_has_too_many_dedup_records_accepts_transactions_again_without_a_plain_write() {
    let tuning = StoreTuning { session_results_max: 1, ..StoreTuning::default() };
    let cluster = Cluster::start(1, tuning).await;
    cluster.seed_on(&[1], &[("", "")], 1).await;
    let commit = TxnStep::Commit {
        attempt: attempt(1),
        request: cluster.write_id(),
        digest: 0,
        ops: (0..9).map(|number| TxnOp { number, op: Write::incr("k", 1).into() }).collect(),
        others: Vec::new(),
        before: None,
        wants_results: true,
        mark: Default::default(),
    };
    send(&cluster, WriteRequest::step(commit)).await;
    let refused = start_writes(&cluster, vec![prepare(2, debit(1))]).await.remove(0).finish().await;
    assert!(matches!(refused, Err(RangeError::Busy { .. })), "{refused:?}");
    assert_eq!(send(&cluster, prepare(2, debit(1))).await, StepReply::Prepared { before: None });
    cluster.stop().await;
}

#[tokio::test]
async fn ranges_with_the_most_intents_get_no_more_while_the_node_is_over_its_budget() {
    let tuning = StoreTuning { intent_memory_bytes: 2 << 20, ..StoreTuning::default() };
    let cluster = Cluster::start(1, tuning).await;
    cluster.seed_on(&[1], &[("", "m"), ("m", "x"), ("x", "")], 1).await;
    let admits = async |number, key: &str, bytes| {
        let reply = send(&cluster, prepare(number, put(key, &"v".repeat(bytes)))).await;
        cluster.store(1).unfinished_transactions();
        !matches!(reply, StepReply::Yield(_))
    };
    assert!(admits(1, "k", 600_000).await && admits(2, "n", 600_000).await);
    assert!(!admits(3, "a", 1).await && !admits(3, "o", 1).await);
    assert!(admits(3, "y", 1).await && admits(4, "z", 1).await);
    send(&cluster, resolve(1, None)).await;
    assert!(admits(5, "a", 1).await && admits(5, "o", 1).await);

    let large = "v".repeat(600_000);
    cluster.write(vec![put("a", &large), put("a", &large)]).await;
    let writes = vec![plain(&cluster, put("a", "queued")), plain(&cluster, put("b", "free"))];
    assert!(matches!(
        start_writes(&cluster, writes).await[..],
        [Progress::Done(Err(RangeError::Waiting(Wait::TooMany))), Progress::Done(Ok(_))]
    ));
    assert!(admits(6, "c", 1).await, "queued writes take the memory of other transactions");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repetition_gets_the_value_that_it_deleted_after_a_split_and_from_a_new_leader() {
    let cluster = Cluster::start(3, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    let large = "v".repeat(100_000);
    cluster.write(vec![put("k", &large), put("l", &large)]).await;
    let take =
        |key: &'static str| Op::Value(Value { key: key.into(), op: Box::new(ValueOp::GetDelete) });
    let taken = OpResult::Value(Box::new(ValueResult::Value(large.into())));
    let id = cluster.write_id();
    send(&cluster, prepare(1, take("k"))).await;
    let commit = commit_now(&cluster).await;
    let repeat = async |when: &str| {
        let results = vec![(1, taken.clone())];
        assert!(
            send(&cluster, resolve(1, commit)).await == StepReply::Resolved { results },
            "{when}"
        );
        assert!(cluster.write_as(id, vec![take("l")]).await.results[0] == taken, "{when}");
    };
    repeat("at first").await;
    cluster.split("j", 100).await;
    repeat("after a split").await;
    let child = cluster.locate(b"k").id;
    cluster.lead(child, cluster.leader(child).await % 3 + 1).await;
    repeat("after a transfer").await;
    let foreign = cluster.write_as(id, vec![take("other")]).await;
    assert!(foreign.results == [OpResult::Forgotten], "the value of a key that it does not name");
    cluster.stop().await;
}

#[tokio::test]
async fn resolve_without_results_shares_the_entry_of_the_next_write() {
    let cluster = start(1).await;
    let committed = async |number| {
        send(&cluster, prepare(number, debit(3))).await;
        let (attempt, commit) = (attempt(number).id, commit_now(&cluster).await);
        let (keys, results) = (vec!["k".into()], Vec::new());
        WriteRequest::step(TxnStep::Resolve { attempt, commit, keys, results })
    };
    let (resolve, began) = (committed(1).await, std::time::Instant::now());
    let (resolved, written) = tokio::join!(cluster.write_as(resolve.id, resolve.ops), async {
        tokio::time::sleep(Duration::from_millis(5)).await;
        cluster.write(vec![put("k", "20")]).await
    });
    // On a busy machine the write can come after the longest wait.
    assert!(resolved.ts == written.ts || began.elapsed() >= Duration::from_millis(50));
    send(&cluster, committed(2).await).await;
    assert_eq!(cluster.get("k").await.unwrap(), "17", "without another write it goes alone");
    cluster.stop().await;
}
