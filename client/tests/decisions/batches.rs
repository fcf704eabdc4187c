//! Batches: one group per range, grouped again after a split; an error is definite only for the whole batch.

use crate::scripted::{Received, Reply, Scripted, done, epoch_mismatch, error, range};
use isotherm_client::{ErrorKind, Write, WriteResult};
use isotherm_proto::internal::error::Code;

fn keys(received: &Received) -> String {
    let keys = received.write().ops.iter().map(|op| String::from_utf8_lossy(&op.key).into_owned());
    keys.collect::<Vec<_>>().join(",")
}

fn writes() -> Vec<Write> {
    ["a", "x", "b", "y"].map(|key| Write::put(key, "v")).to_vec()
}

#[tokio::test]
async fn batch_is_sent_as_one_group_per_range_in_order() {
    let ranges = vec![range(1, "", "m", 2), range(2, "m", "", 2)];
    let cluster =
        Scripted::start(ranges, |_, received| done(received, 2000 + received.range)).await;
    let results = cluster.client.batch(writes()).await.unwrap();
    let ts = |result: &WriteResult| match result {
        WriteResult::Put { ts } => ts.get(),
        other => panic!("{other:?}"),
    };
    assert_eq!(results.iter().map(ts).collect::<Vec<_>>(), [2001, 2002, 2001, 2002]);
    let mut groups: Vec<_> = cluster.state.received().iter().map(|a| (a.range, keys(a))).collect();
    groups.sort();
    assert_eq!(groups, [(1, "a,b".to_owned()), (2, "x,y".to_owned())]);
}

#[tokio::test]
async fn group_is_sent_with_new_identities_after_a_split() {
    let cluster =
        Scripted::start(vec![range(1, "", "", 1)], |_, received| match received.version {
            1 => epoch_mismatch(vec![range(1, "", "m", 2), range(2, "m", "", 2)]),
            _ => done(received, 2000),
        })
        .await;
    assert_eq!(cluster.client.batch(writes()).await.unwrap().len(), 4);
    let received = cluster.state.received();
    assert_eq!(keys(&received[0]), "a,x,b,y");
    let mut seqs: Vec<_> = received.iter().map(|a| a.write().seq).collect();
    seqs.sort_unstable();
    assert_eq!(seqs, [1, 2, 3]);
}

/// Two responses are lost, each before a split. The range has applied the request number `applied`. Returns the later requests.
async fn requests_after_two_splits(applied: usize) -> Vec<String> {
    let mut seen = Vec::new();
    let cluster = Scripted::start(vec![range(1, "", "", 1)], move |n, received| {
        seen.push(received.clone());
        match n {
            0 | 2 => Reply::HangUp,
            1 => epoch_mismatch(vec![range(1, "", "m", 2), range(2, "m", "", 2)]),
            3 => epoch_mismatch(vec![range(1, "", "b", 3), range(3, "b", "m", 3)]),
            4 => done(&seen[applied], 2000),
            _ => done(received, 3000),
        }
    })
    .await;
    let writes =
        ["b", "x", "a", "y", "c"].into_iter().zip(1..).map(|(key, by)| Write::incr(key, by));
    let results = cluster.client.batch(writes.collect()).await.unwrap();
    let value = |result: &WriteResult| match result {
        WriteResult::Incremented(sum) => sum.value,
        other => panic!("{other:?}"),
    };
    assert_eq!(Vec::from_iter(results.iter().map(value)), [1, 2, 3, 4, 5]);

    let received = cluster.state.received();
    assert_eq!([0, 2, 4].map(|n| keys(&received[n])), ["b,x,a,y,c", "b,a,c", "b,c"]);
    let (attempts, later) = received.split_at(5);
    assert!(attempts.iter().all(|attempt| attempt.write().seq == 1));
    assert!(later.iter().all(|request| request.write().seq > 1));
    let mut later: Vec<_> = later.iter().map(keys).collect();
    later.sort();
    later
}

#[tokio::test]
async fn only_writes_that_no_lost_attempt_has_applied_get_new_identities_after_splits() {
    assert_eq!(requests_after_two_splits(0).await, [""; 0]);
    assert_eq!(requests_after_two_splits(2).await, ["x,y"]);
    assert_eq!(requests_after_two_splits(4).await, ["a", "x,y"]);
}

#[tokio::test]
async fn refusal_after_a_lost_response_and_a_split_leaves_all_writes_unknown() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |n, _| match n {
        0 => Reply::HangUp,
        1 => epoch_mismatch(vec![range(1, "", "m", 2), range(2, "m", "", 2)]),
        _ => error(Code::Expired),
    })
    .await;
    for outcome in cluster.client.batch_outcomes(writes(), None).await.unwrap() {
        assert_eq!(outcome.unwrap_err().kind, ErrorKind::Indeterminate);
    }
    assert!(cluster.state.received().iter().all(|attempt| attempt.write().seq == 1));
}

#[tokio::test]
async fn partly_applied_batch_is_indeterminate() {
    let ranges = || vec![range(1, "", "m", 2), range(2, "m", "", 2)];
    let cluster = Scripted::start(ranges(), |_, received| match received.range {
        1 => done(received, 2000),
        _ => error(Code::DiskFull),
    })
    .await;
    let refused = cluster.client.batch(writes()).await.unwrap_err();
    assert!(!refused.is_definite());
    assert!(refused.message.contains("2 of the 4"), "{refused}");

    let cluster = Scripted::start(ranges(), |_, received| match received.range {
        1 => Reply::Silence,
        _ => error(Code::DiskFull),
    })
    .await;
    cluster.shorten_timeout();
    assert!(!cluster.client.batch(writes()).await.unwrap_err().is_definite());

    let cluster = Scripted::start(ranges(), |_, _| error(Code::DiskFull)).await;
    let refused = cluster.client.batch(writes()).await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::DiskFull, "nothing of it was applied");
}

#[tokio::test]
async fn writes_that_must_stay_together_are_not_divided_after_a_lost_response_and_a_split() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |n, received| match n {
        0 => Reply::HangUp,
        1 => epoch_mismatch(vec![range(1, "", "m", 2), range(2, "m", "", 2)]),
        _ => done(received, 2000),
    })
    .await;
    let actions = writes().into_iter().map(Into::into).collect();
    let open = cluster.client.apply_together(actions).await.unwrap_err();
    assert_eq!(open.kind, ErrorKind::Indeterminate);
    assert_eq!(cluster.state.received().len(), 2);
}
