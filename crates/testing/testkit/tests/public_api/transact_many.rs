//! `TransactMany` and `TransactEach`. The keys that begin with `!` and `~` are in different ranges.

use super::transactions::{put, request};
use super::{error_info, start};
use crate::common::{channel, client, ranges};
use futures::future::join_all;
use isotherm_client::{Action, ErrorKind, Seen, TransactOptions, TransactOutcome};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use isotherm_proto::v1::transact_outcome::Kind as Outcome;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

const WAIT: Duration = Duration::from_secs(60);

/// Stores `row` unless it exists, and counts it up to `quota`.
fn event(counter: &str, row: &str, quota: i64) -> pb::TransactRequest {
    let (key, row) = (counter.to_owned().into(), row.to_owned());
    let expected = Some(Expected::Absent(true));
    request(vec![
        Kind::Add(pb::AddOperation { key, amount: 1, max: Some(quota), ..Default::default() }),
        Kind::Check(pb::CheckOperation { key: row.clone().into(), expected }),
        put(row, r#"{"units":1}"#),
    ])
}

async fn named(
    kv: &mut KvClient<Channel>,
    mut all: Vec<pb::TransactRequest>,
) -> Vec<pb::TransactRequest> {
    let since = kv.timestamp(pb::TimestampRequest {}).await.unwrap().into_inner().ts;
    for one in &mut all {
        one.request_id = fastrand::u128(..).to_be_bytes().to_vec().into();
        one.request_since = Some(since);
    }
    all
}

async fn many(kv: &mut KvClient<Channel>, transactions: &[pb::TransactRequest]) -> Vec<Outcome> {
    let request = pb::TransactManyRequest { transactions: transactions.to_vec() };
    let response = kv.transact_many(request).await.unwrap().into_inner();
    let outcomes = Vec::from_iter(response.outcomes.into_iter().map(|one| one.kind.unwrap()));
    assert_eq!(response.complete, outcomes.iter().all(|one| matches!(one, Outcome::Response(_))));
    assert_eq!(outcomes.len(), transactions.len());
    outcomes
}

fn word(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Response(pb::TransactResponse { failed_guard: Some(guard), .. }) => {
            format!("{:?}", guard.reason())
        }
        Outcome::Response(_) => "Committed".to_owned(),
        Outcome::Failure(failure) => format!("{:?}, {:?}", failure.reason(), failure.applied()),
    }
}

fn counts<'a>(outcomes: impl IntoIterator<Item = &'a Outcome>) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    outcomes.into_iter().for_each(|one| *counts.entry(word(one)).or_default() += 1);
    format!("{counts:?}")
}

async fn value(kv: &mut KvClient<Channel>, key: &str) -> String {
    let get = pb::GetRequest { key: key.to_owned().into(), ..Default::default() };
    String::from_utf8(kv.get(get).await.unwrap().into_inner().value.into()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_has_its_own_outcome_and_counts_once_however_it_is_repeated() {
    let (_cluster, mut nodes) = start().await;
    let stored = many(&mut nodes[0], &[request(vec![put("~old", "first")])]).await;
    assert_eq!(word(&stored[0]), "Committed");
    let all = vec![
        event("!ada", "~1", 9),
        event("!bob", "!1", 9),
        event("!bob", "~old", 9),
        event("!eve", "~2", 0),
        request(Vec::new()),
        request(vec![put("k".repeat(9000), "")]),
    ];
    let mut all = named(&mut nodes[0], all).await;
    all.extend([all[0].clone(), all[1].clone()]);
    let first = many(&mut nodes[0], &all).await;
    let expected =
        "Committed; Committed; Exists; AboveMax; Invalid, No; TooLarge, No; Committed; Committed";
    assert_eq!(Vec::from_iter(first.iter().map(word)).join("; "), expected);
    assert_eq!(first[..2], first[6..]);
    let seen = |at: usize| match &first[at] {
        Outcome::Response(response) => response.failed_guard.clone().unwrap().seen,
        Outcome::Failure(failure) => panic!("{failure:?}"),
    };
    assert_eq!(seen(2), Some(pb::failed_guard::Seen::Value("first".into())));
    assert_eq!(seen(3), Some(pb::failed_guard::Seen::Absent(true)));

    let again = many(&mut nodes[1], &all).await;
    assert_eq!((counts(&again), &again[..2]), (counts(&first), &first[..2]));
    for (one, outcome) in all.iter().zip(&first).take(2) {
        let alone = nodes[2].transact(one.clone()).await.unwrap().into_inner();
        assert_eq!(&Outcome::Response(alone), outcome);
    }
    let late = pb::TransactRequest { request_since: Some(1), ..event("!ada", "~3", 9) };
    let late = pb::TransactRequest { request_id: vec![1; 16].into(), ..late };
    assert_eq!(word(&many(&mut nodes[0], &[late]).await[0]), "RequestExpired, Unknown");
    assert_eq!([value(&mut nodes[0], "!ada").await, value(&mut nodes[0], "!bob").await], ["1"; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn request_beyond_a_limit_is_refused_whole() {
    let (cluster, mut nodes) = start().await;
    let puts = |ops: usize, bytes: usize| request(vec![put("!", vec![b'x'; bytes]); ops]);
    for (transactions, reason, text) in [
        (Vec::new(), "INVALID", "empty"),
        (vec![puts(1, 1); 5001], "TOO_LARGE", "5001 transactions"),
        (vec![puts(1000, 1); 51], "TOO_LARGE", "51000 operations"),
        (vec![puts(1, 1 << 20); 8], "TOO_LARGE", "bytes"),
    ] {
        let request = pb::TransactManyRequest { transactions };
        let unary = nodes[0].transact_many(request.clone()).await.unwrap_err();
        for status in [unary, nodes[0].transact_each(request).await.unwrap_err()] {
            assert_eq!(error_info(&status), (reason.into(), "no".into()));
            assert!(status.message().contains(text), "{status}");
        }
    }
    let client = client(&cluster);
    let add = (vec![Action::add("!", 1).max(1)], TransactOptions::default());
    let refused = client.transact_many(vec![add.clone(); 5001]).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::TooLarge);
    assert_eq!(value(&mut nodes[0], "!").await, "");

    let empty = (Vec::new(), TransactOptions::default());
    let outcomes = client.transact_many(vec![add.clone(), empty, add]).await.unwrap();
    assert_eq!(outcomes[1].as_ref().unwrap_err().kind, ErrorKind::Invalid);
    let seen = Vec::from_iter(outcomes.into_iter().flatten().filter_map(|one| match one {
        TransactOutcome::GuardFailed(guard) => Some(guard.seen),
        _ => None,
    }));
    assert_eq!(seen, [Seen::Value("1".into())]);
}

#[tokio::test(flavor = "multi_thread")]
async fn overlapping_batches_store_each_event_once_and_stop_at_the_quota() {
    let (_cluster, mut nodes) = start().await;
    // Every event is sent by four consumers. Of the 400, the 200 of `!full` exceed its quota.
    let events = |consumer: usize| {
        Vec::from_iter((0..200).map(|at| match (consumer * 50 + at) % 400 {
            id if id % 2 == 0 => event("!full", &format!("~{id}"), 30),
            id => event(&format!("!free/{}", id % 5), &format!("~{id}"), 1000),
        }))
    };
    let consume = async |consumer: usize| {
        let mut kv = nodes[consumer % 3].clone();
        let all = named(&mut kv, events(consumer)).await;
        many(&mut kv, &all).await
    };
    let outcomes = join_all((0..8).map(consume)).await.concat();
    let stored = outcomes.iter().filter(|one| word(one) == "Committed").count();
    let failures = outcomes.iter().filter(|one| matches!(one, Outcome::Failure(_))).count();
    assert_eq!((stored, failures), (230, 0), "{}", counts(&outcomes));
    assert_eq!(value(&mut nodes[0], "!full").await, "30");
    for customer in 0..5 {
        assert_eq!(value(&mut nodes[0], &format!("!free/{customer}")).await, "40");
    }
}

/// Sends `all` to one node after the other until each has a response. The first response is not awaited.
async fn until_answered(
    nodes: &[KvClient<Channel>],
    all: Vec<pb::TransactRequest>,
) -> Vec<Outcome> {
    let request = pb::TransactManyRequest { transactions: all };
    let (began, mut patience) = (Instant::now(), Duration::from_millis(fastrand::u64(..30)));
    for mut kv in nodes.iter().cycle().skip(fastrand::usize(..3)).cloned() {
        if let Ok(Ok(response)) = timeout(patience, kv.transact_many(request.clone())).await
            && response.get_ref().complete
        {
            return response
                .into_inner()
                .outcomes
                .into_iter()
                .map(|one| one.kind.unwrap())
                .collect();
        }
        assert!(began.elapsed() < WAIT, "a batch has no response");
        patience = WAIT;
        sleep(Duration::from_millis(20)).await;
    }
    unreachable!("there are nodes")
}

#[tokio::test(flavor = "multi_thread")]
async fn overlapping_consumers_get_exact_outcomes_through_a_kill_splits_and_lost_responses() {
    const EVENTS: usize = 120;
    let (mut cluster, nodes) = start().await;
    let (admin, is_over) = (client(&cluster), AtomicBool::new(false));
    // Two consumers send each event. A third of them are within one range until it splits, and a third are for a small quota.
    let one = |round: usize, id: usize| match id % 3 {
        0 => event(&format!("!full/{round}"), &format!("~{round}/{id}"), 10),
        1 => event("!apart", &format!("~{round}/{id}"), i64::MAX),
        _ => event("!near", &format!("!near/{round}/{id}"), i64::MAX),
    };
    let consume = async {
        let mut round = 0;
        while !is_over.load(Relaxed) {
            let since = admin.timestamp().await.unwrap().get();
            let batch = |consumer: usize| {
                let ids = (0..EVENTS / 4).map(|at| (consumer * EVENTS / 8 + at) % EVENTS);
                let all = ids.map(|id| pb::TransactRequest {
                    request_id: fastrand::u128(..).to_be_bytes().to_vec().into(),
                    request_since: Some(since),
                    ..one(round, id)
                });
                until_answered(&nodes, all.collect())
            };
            let outcomes = join_all((0..8).map(batch)).await.concat();
            let stored = outcomes.iter().filter(|one| word(one) == "Committed").count();
            assert_eq!(stored, 10 + EVENTS / 3 * 2, "round {round}: {}", counts(&outcomes));
            round += 1;
        }
        round
    };
    let disturb = async {
        for (node, key) in [(0, "!near/"), (1, "~1")] {
            sleep(Duration::from_millis(500)).await;
            admin.admin().split_at(vec![key.into()]).await.unwrap();
            cluster.kill(&[Member::Node(node)]).unwrap();
            sleep(Duration::from_secs(1)).await;
            cluster.start_member(Member::Node(node)).unwrap();
            cluster.wait_ready(WAIT).await.unwrap();
        }
        is_over.store(true, Relaxed);
    };
    let (rounds, ()) = tokio::join!(consume, disturb);
    let number = async |key: String| admin.get(key).await.unwrap().unwrap().value;
    for counter in ["!apart", "!near"] {
        assert_eq!(number(counter.into()).await, (rounds * EVENTS / 3).to_string());
    }
    for round in 0..rounds {
        assert_eq!(number(format!("!full/{round}")).await, "10");
    }
}

async fn small_cluster(nodes: usize) -> (ProcessCluster, KvClient<Channel>) {
    let args = |node| (Member::Node(node), vec![format!("--memory-bytes={}", 512 << 20).into()]);
    let member_args = (0..nodes).map(args).collect();
    let options =
        ClusterOptions { nodes, replicas: 1, ranges: 2, member_args, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    let kv = KvClient::new(channel(cluster.process(Member::Node(0)).spec().listen).await.unwrap());
    (cluster, kv)
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_512_mib_takes_the_largest_batch_of_events() {
    let (cluster, mut kv) = small_cluster(1).await;
    let split = ranges(&client(&cluster)).await.remove(1).descriptor.span.start().clone();
    assert!(b"!".as_slice() < &split[..] && &split[..] < b"~".as_slice(), "{split:?}");
    for rows in ["!row", "~row"] {
        let one = |id| event(&format!("!{rows}/{}", id % 50), &format!("{rows}/{id}"), 100);
        let all = named(&mut kv, (0..5000).map(one).collect()).await;
        assert_eq!(counts(&many(&mut kv, &all).await), r#"{"Committed": 5000}"#);
        assert_eq!(value(&mut kv, &format!("!{rows}/7")).await, "100");
    }
}

/// A small cluster, its living node, and the prefixes of an available range and of a dead one.
async fn with_dead_range() -> (ProcessCluster, KvClient<Channel>, &'static str, &'static str) {
    let (mut cluster, kv) = small_cluster(2).await;
    let admin = client(&cluster);
    admin.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    let (own, first) = (cluster.process(Member::Node(0)).spec().listen, ranges(&admin).await);
    let nodes = admin.admin().nodes().await.unwrap();
    let own = nodes.iter().find(|node| node.address == own.to_string()).unwrap().id;
    let is_own = |at: usize| first[at].descriptor.voters().any(|voter| voter.node == own);
    assert_ne!(is_own(0), is_own(1));
    let (alive, dead) = if is_own(0) { ("!", "~") } else { ("~", "!") };
    cluster.kill(&[Member::Node(1)]).unwrap();
    (cluster, kv, alive, dead)
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_larger_than_the_memory_for_calls_runs_beside_others_and_frees_what_has_ended() {
    let (_cluster, mut kv, alive, dead) = with_dead_range().await;
    // The second batch runs while one transaction of the first still waits for the dead range.
    let mut streams = Vec::new();
    for round in 0..2 {
        let one = |id: usize| {
            let prefix = if id == 0 { dead } else { alive };
            request(vec![put(format!("{prefix}{round}/{id}"), vec![b'x'; 1200])])
        };
        let batch = pb::TransactManyRequest { transactions: (0..5000).map(one).collect() };
        let mut stream = kv.transact_each(batch).await.unwrap().into_inner();
        let mut ended = Vec::new();
        while ended.len() < 4999 {
            let message = stream.message().await.unwrap().unwrap();
            let outcomes = message.positions.into_iter().zip(message.outcomes);
            ended.extend(outcomes.filter(|(at, _)| *at > 0).map(|(_, one)| one.kind.unwrap()));
        }
        assert_eq!(counts(&ended), r#"{"Committed": 4999}"#);
        assert_eq!(value(&mut kv, &format!("{alive}{round}/1")).await.len(), 1200);
        streams.push(stream);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_range_fails_no_other_transaction_and_holds_back_no_outcome() {
    let (_cluster, mut kv, alive, dead) = with_dead_range().await;
    let one = |id: usize| {
        let [counter, row] = [[dead, dead], [alive, dead], [alive, alive]][id % 3];
        let event = event(&format!("{counter}n"), &format!("{row}{id}"), 1000);
        pb::TransactRequest { timeout_ms: (id % 3 < 2).then_some(4000), ..event }
    };
    let transactions = named(&mut kv, (0..900).map(one).collect()).await;
    let request = pb::TransactManyRequest { transactions };
    let mut stream = kv.transact_each(request).await.unwrap().into_inner();
    let mut ended = Vec::new();
    while let Some(message) = stream.message().await.unwrap() {
        let outcomes = message.outcomes.into_iter().map(|one| one.kind.unwrap());
        ended.extend(message.positions.into_iter().zip(outcomes));
    }
    let (early, late) = ended.split_at(300);
    assert_eq!(counts(early.iter().map(|(_, one)| one)), r#"{"Committed": 300}"#);
    let has_failed = |(at, one): &(u32, Outcome)| at % 3 < 2 && matches!(one, Outcome::Failure(_));
    assert!(late.len() == 600 && late.iter().all(has_failed));
    assert_eq!(value(&mut kv, &format!("{alive}n")).await, "300");
}
