//! On every port, an aggregate converts what SQL converts, and fails for a row that it would have to leave out.

use crate::common::client;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::live_totals::figures;
use crate::watch::{patiently, public_api, received};
use isotherm_client::aggregate::QueryText;
use isotherm_client::{AggregateOptions, KeyRange};
use isotherm_proto::v1::aggregate_response::Part;
use isotherm_proto::v1::{AggregateRequest, AggregateResponse};
use isotherm_testkit::redis::RedisClient;
use isotherm_testkit::{Member, http};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use tokio::time::timeout;
use tonic::Streaming;

const PREFIX: &str = "redis/0/o/";
const SUM: &str = "aggregate --prefix redis/0/o/ --fn sum --value json:amount";
const ERROR: &str = "the key \"redis/0/o/3\" has \"1,300\" in json:amount, which is not a number";

/// The next sum of a stream, or the failure in its place.
async fn next_outcome(stream: &mut Streaming<AggregateResponse>) -> String {
    let next = async {
        loop {
            match received(stream).await.unwrap().part {
                Some(Part::Groups(part)) => return part.groups[0].figures[0].digits().to_owned(),
                Some(Part::Failure(failure)) => return failure.message,
                _ => {}
            }
        }
    };
    timeout(PATIENCE, next).await.expect("no result in time")
}

#[tokio::test(flavor = "multi_thread")]
async fn unusable_row_fails_every_kind_of_total_until_it_is_corrected() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let (client, mut kv) = (client(&operator.cluster), public_api(&operator.cluster).await);
    let put = async |id: u8, row: &str| {
        client.put(format!("{PREFIX}{id}"), row.to_owned()).await.unwrap();
    };
    operator.ok(&format!("range split {PREFIX}2"));
    put(1, r#"{"amount":10,"year":2026,"by":"ada","coupon":5}"#).await;
    put(2, r#"{"amount":"12.50","year":"2026","by":"ada"}"#).await;
    let definition = SUM.replace("aggregate", "index create sums");
    operator.ok(&format!("{definition} --group-by json:by"));
    let is_indexed = |out: &str| out.contains(r#""by":"index""#) && !out.contains(r#""by":"scan""#);
    let grouped = format!("{SUM} --group-by json:by --explain");
    let indexed = operator.until(&grouped, |done| is_indexed(&done.out));
    assert_eq!(indexed.json()["groups"][0]["sum"], 22.5);
    let count = |flags: &str| operator.run(&format!("aggregate --prefix {PREFIX} {flags}"));
    assert_eq!(count("--where json:year!=2025").json()["count"], 2);
    // Only one of the ranges has this field.
    assert_eq!(count("--where json:coupon>0").json()["count"], 1);
    let misspelled = count("--fn sum --value json:amout");
    assert!(misspelled.code == 2 && misspelled.err.contains("mean json:amount?"), "{misspelled:?}");

    put(3, r#"{"amount":"1,300","by":"bob"}"#).await;
    for line in [SUM, &grouped, &format!("{SUM} --no-index"), "top sums"] {
        let done = operator.run(line);
        assert!(done.code == 2 && done.out.is_empty() && done.err.contains(ERROR), "{done:?}");
    }
    assert!(operator.run("top sums").err.contains("the definition of the index sums"));
    let tried = operator.ok(&grouped.replace("json:amount", "try:json:amount"));
    assert!(tried.json()["skipped"] == 1 && is_indexed(&tried.out), "{tried:?}");
    let node = operator.cluster.process(Member::Node(0));
    let page = async || http::get(node.http(), "/api/indexes/sums", PATIENCE).await.unwrap();
    let (status, body) = page().await;
    assert!(status != 200 && body.contains("redis/0/o/3"), "{status} {body}");
    let mut redis =
        RedisClient::connect(operator.cluster.redis_address(Member::Node(0))).await.unwrap();
    let reply = redis.run("ISO.AGGREGATE o/ sum VALUE json:amount").await;
    assert!(reply.is_error(ERROR), "{reply:?}");

    let span = KeyRange::prefix(PREFIX.as_bytes());
    let (functions, value) = ("sum".to_owned(), "json:amount".to_owned());
    let request = AggregateRequest {
        start_key: span.start().clone(),
        end_key: span.end().clone(),
        figures: vec![functions.clone()],
        value: value.clone(),
        ..Default::default()
    };
    let mut once = kv.aggregate(request.clone()).await.unwrap().into_inner();
    let status = loop {
        if let Err(status) = once.message().await.map(|message| message.expect("it fails")) {
            break status;
        }
    };
    assert!(status.message().contains(ERROR), "{status}");
    let mut public = kv.watch_aggregate(request).await.unwrap().into_inner();
    let query = QueryText { functions, value, ..QueryText::default() };
    let mut live = client.watch_aggregate(AggregateOptions { span, query, ..Default::default() });
    let mut command = operator.script.command(&Vec::from_iter(SUM.split(' ').chain(["--watch"])));
    let mut command = Killed(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let mut lines = BufReader::new(command.0.stdout.take().unwrap()).lines();
    for (amount, expected) in
        [(None, "1,300"), (Some("1300"), "1322.5"), (Some("true"), "has true")]
    {
        if let Some(amount) = amount {
            put(3, &format!(r#"{{"amount":{amount},"by":"bob"}}"#)).await;
        }
        let outcomes = [
            next_outcome(&mut public).await,
            patiently(async || live.next().await).await.map_or_else(|e| e.message, |t| figures(&t)),
            lines.next().unwrap().unwrap(),
        ];
        assert!(outcomes.iter().all(|outcome| outcome.contains(expected)), "{outcomes:?}");
    }

    put(3, r#"{"amount":1300,"by":"bob"}"#).await;
    assert!(is_indexed(&operator.ok(&grouped).out));
    let (status, body) = page().await;
    assert!(status == 200 && body.contains("\"1300\""), "{status} {body}");
}

struct Killed(std::process::Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}
