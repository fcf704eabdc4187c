//! The transactions of a batch: which share a request, and how they go on without an outcome from it.

use crate::scripted::{Received, Reply, Scripted, error, not_leader, range};
use isotherm_client::{Action, ErrorKind, TransactOptions, TransactOutcome};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::part_outcome::Kind;
use isotherm_proto::internal::range_request::Body;
use isotherm_proto::internal::{self as pb, range_response};
use isotherm_types::limits::PART_TRANSACTIONS_MAX;

/// Two ranges, whose routes the client has learned by the first two requests. `script` counts from the third.
async fn start(mut script: impl FnMut(usize, &Received) -> Reply + Send + 'static) -> Scripted {
    let ranges = vec![range(1, "", "m", 1), range(2, "m", "", 1)];
    let cluster = Scripted::start(ranges, move |n: usize, received: &Received| {
        n.checked_sub(2).map_or_else(|| committed(received), |n| script(n, received))
    })
    .await;
    for key in ["a0", "z0"] {
        assert_eq!(run(&cluster, &[key]).await, [Ok(0)]);
    }
    cluster
}

fn transactions(received: &Received) -> &[pb::Transact] {
    match &received.body {
        Body::Transact(one) => std::slice::from_ref(one),
        Body::TransactPart(part) => &part.transactions,
        other => panic!("{other:?} has no transactions"),
    }
}

/// A commit at the timestamp that follows the first letter of the first key.
fn result(one: &pb::Transact) -> pb::TransactResult {
    let key = &one.batch.as_ref().unwrap().ops[0].key;
    let ts = std::str::from_utf8(&key[1..]).unwrap().parse().unwrap();
    pb::TransactResult { ts, ..Default::default() }
}

fn outcomes(kinds: Vec<(usize, Kind)>, has_more: bool) -> range_response::Body {
    let outcome = |(at, kind): (usize, Kind)| pb::PartOutcome {
        position: at as u32,
        kind: Some(kind),
        step_ts: 0,
    };
    let outcomes = kinds.into_iter().map(outcome).collect();
    range_response::Body::Outcomes(pb::PartOutcomes { outcomes, has_more })
}

fn committed(received: &Received) -> Reply {
    Reply::Body(match &received.body {
        Body::Transact(one) => range_response::Body::Transact(result(one)),
        _ => {
            let results = transactions(received).iter().map(|one| Kind::Result(result(one)));
            outcomes(results.enumerate().rev().collect(), false)
        }
    })
}

/// Runs a batch whose transactions put the keys that `+` joins, or get those with a `?`. Returns their timestamps.
async fn run(cluster: &Scripted, all: &[&str]) -> Vec<Result<u64, ErrorKind>> {
    let action = |key: &str| match key.strip_suffix('?') {
        Some(key) => Action::get(key.to_owned()),
        None => Action::put(key.to_owned(), "v"),
    };
    let options = TransactOptions::default().without_results();
    let batch =
        Vec::from_iter(all.iter().map(|keys| (keys.split('+').map(action).collect(), options)));
    let outcomes = cluster.client.transact_many(batch).await.unwrap();
    Vec::from_iter(outcomes.into_iter().map(|outcome| match outcome {
        Ok(TransactOutcome::Committed { ts, .. }) => Ok(ts.get()),
        Ok(other) => panic!("{other:?}"),
        Err(error) => Err(error.kind),
    }))
}

/// For each request after the first two, the numbers in the first keys of its transactions, and their identities.
fn sent(cluster: &Scripted) -> Vec<Vec<(u64, u64)>> {
    let named = |one: &pb::Transact| (result(one).ts, one.batch.as_ref().unwrap().seq);
    let all = cluster.state.received();
    all[2..].iter().map(|received| transactions(received).iter().map(named).collect()).collect()
}

#[tokio::test]
async fn transactions_share_a_request_by_primary_range_unless_they_leave_it_or_read() {
    let cluster = start(|_, received| committed(received)).await;
    let batch = ["a1", "z2", "a3+z", "a4+b", "z5", "a6+y", "a7?"];
    assert_eq!(run(&cluster, &batch).await, Vec::from_iter((1..=7).map(Ok)));
    let numbers = |request: Vec<(u64, u64)>| Vec::from_iter(request.into_iter().map(|one| one.0));
    let mut requests = Vec::from_iter(sent(&cluster).into_iter().map(numbers));
    requests.sort();
    assert_eq!(requests, [vec![1, 4], vec![2, 5], vec![3, 6], vec![7]]);

    let many = vec!["a1"; PART_TRANSACTIONS_MAX + 2];
    assert!(run(&cluster, &many).await.iter().all(Result::is_ok));
    let mut sizes = Vec::from_iter(sent(&cluster)[4..].iter().map(Vec::len));
    sizes.sort_unstable();
    assert_eq!(sizes, [2, PART_TRANSACTIONS_MAX]);
}

#[tokio::test]
async fn after_a_failed_part_each_goes_on_alone_with_its_identity() {
    // The last two are what an older node says, also to a user with limited rights.
    let failures: [fn() -> Reply; 5] = [
        || not_leader(2),
        || error(Code::Indeterminate),
        || Reply::HangUp,
        || error(Code::Invalid),
        || error(Code::Condition),
    ];
    for failure in failures {
        let cluster =
            start(move |n, received| if n == 0 { failure() } else { committed(received) }).await;
        assert_eq!(run(&cluster, &["a1", "a2"]).await, [Ok(1), Ok(2)]);
        let requests = sent(&cluster);
        let mut alone = requests[1..].concat();
        alone.sort_unstable();
        assert_eq!((requests.len(), &alone), (3, &requests[0]));
    }
}

#[tokio::test]
async fn refusal_after_a_part_with_an_unknown_outcome_is_indeterminate() {
    for (first, kind) in
        [(Code::Indeterminate, ErrorKind::Indeterminate), (Code::Busy, ErrorKind::DiskFull)]
    {
        let cluster = start(move |n, _| error(if n == 0 { first } else { Code::DiskFull })).await;
        assert_eq!(run(&cluster, &["a1", "a2"]).await, [Err(kind); 2]);
    }
}

#[tokio::test]
async fn only_the_transactions_without_a_final_outcome_are_repeated() {
    let failed =
        |code: Code| Kind::Error(Box::new(pb::Error { code: code.into(), ..Default::default() }));
    let cluster = start(move |n, received| {
        if n > 0 {
            return committed(received);
        }
        let done = |at: usize| (at, Kind::Result(result(&transactions(received)[at])));
        // The fifth is left out, and the first is reported twice.
        Reply::Several(vec![
            outcomes(vec![done(0), (1, failed(Code::Busy))], true),
            outcomes(vec![(2, failed(Code::DiskFull)), done(3), (0, failed(Code::Busy))], false),
        ])
    })
    .await;
    let found = run(&cluster, &["a1", "a2", "a3", "a4", "a5"]).await;
    assert_eq!(found, [Ok(1), Ok(2), Err(ErrorKind::DiskFull), Ok(4), Ok(5)]);
    let requests = sent(&cluster);
    let mut alone = requests[1..].concat();
    alone.sort_unstable();
    assert_eq!(alone, [requests[0][1], requests[0][4]]);
}
