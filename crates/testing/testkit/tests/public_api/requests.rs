//! Reads and writes of each kind through one node.

use super::{batch, error_info, start};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{
    Applied, CompareAndSetRequest, CompareAndSetWrite, DeleteRequest, GetManyRequest, GetRequest,
    HoldRequest, PutRequest, PutWrite, ReleaseRequest, ScanRequest, batch_write, write_outcome,
};
use tonic::Code;
use tonic::transport::Channel;

type Kv = KvClient<Channel>;

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..PutRequest::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn conditional_writes_multi_gets_resumed_scans_and_holds_work() {
    let (_cluster, mut nodes) = start().await;
    let kv = &mut nodes[0];
    write_under_conditions(kv).await;
    get_as_many_values_as_fit_into_a_message(kv).await;
    for reverse in [false, true] {
        resume_a_scan_after_each_page(kv, reverse).await;
    }
    protect_a_timestamp(kv).await;

    // A message that is too large is not reported as OUT_OF_RANGE, which stands for a wrong timestamp.
    let mut large = kv.clone().max_encoding_message_size(usize::MAX);
    let refused = large.put(put("k", &"x".repeat(17 << 20))).await.unwrap_err();
    assert_eq!(
        (refused.code(), error_info(&refused).0.as_str()),
        (Code::InvalidArgument, "TOO_LARGE")
    );
}

/// Leaves the keys `k` and `k2`.
async fn write_under_conditions(kv: &mut Kv) {
    let old = kv.put(put("k", "old")).await.unwrap().into_inner().ts;
    kv.put(put("k", "new")).await.unwrap();
    let removed =
        DeleteRequest { key: "k".into(), written_at: Some(old), ..DeleteRequest::default() };
    assert!(!kv.delete(removed).await.unwrap().into_inner().existed);
    // A compare-and-set without a new value deletes the key.
    let cas = |expected: &'static str| CompareAndSetRequest {
        key: "k".into(),
        expected: Some(expected.into()),
        ..CompareAndSetRequest::default()
    };
    let not_met = kv.compare_and_set(cas("old")).await.unwrap().into_inner();
    assert!(!not_met.applied && not_met.current.unwrap() == "new");
    assert!(kv.compare_and_set(cas("new")).await.unwrap().into_inner().applied);
    assert!(
        !kv.get(GetRequest { key: "k".into(), ..Default::default() })
            .await
            .unwrap()
            .into_inner()
            .found
    );
    let in_batch = CompareAndSetWrite {
        key: "k".into(),
        value: Some("v".into()),
        expected: None,
        ttl_ms: None,
    };
    let set =
        batch_write::Kind::Put(PutWrite { key: "k2".into(), value: "v".into(), ttl_ms: None });
    let kinds = vec![batch_write::Kind::CompareAndSet(in_batch), set];
    assert!(kv.batch(batch(kinds)).await.unwrap().into_inner().complete);
}

/// Reads several keys at one timestamp with two requests. Leaves the keys `m0` to `m7`.
async fn get_as_many_values_as_fit_into_a_message(kv: &mut Kv) {
    for n in 0..8 {
        kv.put(put(&format!("m{n}"), &"x".repeat(400 << 10))).await.unwrap();
    }
    let keys: Vec<_> = (0..9).map(|n| format!("m{n}").into()).collect();
    let some = GetManyRequest { keys: keys.clone(), at: None };
    let some = kv.get_many(some).await.unwrap().into_inner();
    assert_eq!(some.values.len(), 2, "values of 400 KiB each");
    let rest = GetManyRequest { keys: keys[6..].to_vec(), at: Some(some.at) };
    let rest = kv.get_many(rest).await.unwrap().into_inner();
    let found: Vec<_> = rest.values.iter().map(|value| value.found).collect();
    assert_eq!((rest.at, found), (some.at, vec![true, true, false]));
    kv.put(put("m0", &"x".repeat(1024))).await.unwrap();
    let most = GetManyRequest { keys: vec!["m0".into(); 1000], at: None };
    assert_eq!(kv.get_many(most).await.unwrap().into_inner().values.len(), 1000, "values of 1 KiB");
    for keys in [vec![], vec!["k".into(); 1001]] {
        let refused = kv.get_many(GetManyRequest { keys, at: None }).await.unwrap_err();
        assert_eq!(error_info(&refused).0, "INVALID", "{refused}");
    }
}

/// Ends the scan after each page and starts another one where it ended.
async fn resume_a_scan_after_each_page(kv: &mut Kv, reverse: bool) {
    let mut request =
        ScanRequest { keys_only: true, reverse, page_bytes_max: 5, ..ScanRequest::default() };
    let (mut keys, mut pages) = (Vec::new(), 0);
    loop {
        let mut stream = kv.scan(request.clone()).await.unwrap().into_inner();
        let page = stream.message().await.unwrap().unwrap();
        pages += 1;
        keys.extend(page.rows.into_iter().map(|row| row.key));
        request.at = Some(page.at);
        match page.resume_key {
            Some(key) if reverse => request.end_key = key,
            Some(key) => request.start_key = key,
            None => break,
        }
    }
    if reverse {
        keys.reverse();
    }
    let expected: Vec<_> = ["k", "k2"].map(str::to_owned).into();
    let expected = [expected, (0..8).map(|n| format!("m{n}")).collect()].concat();
    assert_eq!(keys, expected, "reverse: {reverse}");
    assert!(pages > 4, "{pages} pages");
}

/// Creates, renews and releases a protected timestamp.
async fn protect_a_timestamp(kv: &mut Kv) {
    let held = kv.hold(HoldRequest { hold_id: 0, at: None }).await.unwrap().into_inner();
    assert!(held.hold_id > 0 && held.lifetime_ms > 0);
    let renewal = HoldRequest { hold_id: held.hold_id, at: Some(held.at) };
    assert_eq!(kv.hold(renewal).await.unwrap().into_inner().hold_id, held.hold_id);
    kv.release(ReleaseRequest { hold_id: held.hold_id }).await.unwrap();
    let refused = kv.hold(HoldRequest { hold_id: 0, at: Some(0) }).await.unwrap_err();
    assert_eq!(error_info(&refused).0, "INVALID");
}

#[tokio::test(flavor = "multi_thread")]
async fn partly_applied_batch_reports_the_outcome_of_each_write() {
    let (mut cluster, mut nodes) = start().await;
    // One invalid write makes the whole batch invalid.
    let put = |key: &'static str| {
        batch_write::Kind::Put(PutWrite { key: key.into(), value: "v".into(), ttl_ms: None })
    };
    let bad = batch_write::Kind::Put(PutWrite { key: "".into(), value: "v".into(), ttl_ms: None });
    let refused = nodes[0].batch(batch(vec![put("!"), bad])).await.unwrap_err();
    assert_eq!(error_info(&refused), ("INVALID".to_owned(), "no".to_owned()));
    let got = nodes[0].get(GetRequest { key: "!".into(), ..Default::default() }).await.unwrap();
    assert!(!got.into_inner().found);
    // Without a quorum, either the batch fails as not applied, or the outcome of each write is reported.
    let members = cluster.nodes();
    cluster.kill(&members[1..]).unwrap();
    match nodes[0].batch(batch(vec![put("!"), put("~")])).await {
        Err(error) => assert_eq!(error_info(&error).1, "no", "{error}"),
        Ok(done) => {
            let done = done.into_inner();
            assert!(!done.complete && done.outcomes.len() == 2);
            for outcome in done.outcomes {
                let Some(write_outcome::Kind::Failure(failure)) = outcome.kind else {
                    panic!("{outcome:?}");
                };
                assert_ne!(failure.applied(), Applied::Yes);
            }
        }
    }
}
