//! What the Rust client, gRPC and Redis may write into a table.

use super::{COUNTED, assert_refused, assert_used, execute, split, start};
use crate::common::channel;
use crate::common::operated::Operated;
use crate::redis_transactions::pipeline;
use futures::future::join_all;
use isotherm_client::{
    Action, Client, ErrorKind, RequestId, TransactOptions, TransactOutcome, Write,
};
use isotherm_proto::v1::PutRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::Member;
use std::time::Duration;
use tonic_types::StatusExt;

const ORDERS: &str =
    "CREATE TABLE orders (id text PRIMARY KEY, units bigint NOT NULL CHECK (units > 0), note text)
    WITH (key = 'redis/0/o/{id}')";
const NODE: Member = Member::Node(0);

fn order(id: &str, units: &str) -> Action {
    Action::put(format!("redis/0/o/{id}"), format!(r#"{{"units":{units}}}"#))
}

async fn rust_client(client: &Client) {
    let write = |action| client.execute(action, None);
    write(order("1", "5")).await.unwrap();
    assert_refused(write(order("1", "0.5")).await, "22P02", &["units", "0.5"]);
    assert_refused(write(order("1", "null")).await, "23502", &["units"]);
    assert_refused(write(order("1", "-7")).await, "23514", &["orders_units_check", "-7"]);
    assert_refused(client.cas("redis/0/o/2", None, "text").await, "22P02", &["text"]);
    assert_refused(client.incr("redis/0/o/1", 1).await, "0A000", &["UPDATE orders"]);
    // The misfit is in the primary range, or in another one.
    for keys in [["redis/0/o/2", "a"], ["a", "redis/0/o/2"]] {
        let actions = keys.map(|key| Action::put(key, r#"{"units":0.5}"#)).into();
        assert_refused(client.transact(actions).await, "22P02", &["0.5"]);
    }
    assert_eq!(client.get("a").await.unwrap(), None);
    let batch = [("3", "1"), ("4", "0"), ("5", "1")]
        .map(|(id, units)| (vec![order(id, units)], TransactOptions::default()));
    let outcomes = client.transact_many(batch.into()).await.unwrap();
    assert_eq!(Vec::from_iter(outcomes.iter().map(Result::is_ok)), [true, false, true]);
}

async fn grpc(operator: &Operated) {
    let mut kv =
        KvClient::new(channel(operator.cluster.process(NODE).spec().listen).await.unwrap());
    let put = PutRequest {
        key: "redis/0/o/6".into(),
        value: r#"{"units":-1}"#.into(),
        ..PutRequest::default()
    };
    let status = kv.put(put).await.unwrap_err();
    let metadata = status.get_details_error_info().unwrap().metadata;
    assert_eq!(
        (status.code(), &*metadata["applied"], &*metadata["sqlstate"]),
        (tonic::Code::InvalidArgument, "no", "23514")
    );
}

async fn redis(operator: &Operated) {
    let redis = &mut operator.cluster.redis(NODE).await;
    let commands = [
        (r#"SET o/7 {"units":1}"#, "OK"),
        (r#"SET o/8 {"units":0.5}"#, "0.5"),
        (r#"SET o/9 {"units":2}"#, "OK"),
        ("APPEND o/9 x", "cannot be checked"),
        ("HSET o/h units 3 note hi", "2"),
        ("HSET o/h units lots", "lots"),
        ("HINCRBY o/h units -9", "cannot be checked"),
        ("HDEL o/h units", "cannot be checked"),
        ("HDEL o/h note", "1"),
        ("SET text many", "OK"),
        ("RENAME text o/10", "many"),
        ("EXISTS o/7 o/8 o/9 o/10 text", "3"),
    ];
    let replies = pipeline(redis, &commands.map(|(command, _)| command).join(";")).await;
    for ((command, expected), reply) in commands.into_iter().zip(replies) {
        assert!(reply.text() == expected || reply.is_error(expected), "{command}: {reply:?}");
    }
    // Scripts with the same first key share a commit.
    let script = async |units: i32| {
        let line = format!(
            r#"EVAL redis.call('incr',KEYS[1])return(redis.call('set',KEYS[2],ARGV[1])) 2 calls o/s{units} {{"units":{units}}}"#
        );
        operator.cluster.redis(NODE).await.run(&line).await.text() == "OK"
    };
    let succeeded = join_all((-3..13).map(script)).await;
    assert_eq!(succeeded, Vec::from_iter((-3..13).map(|units| units > 0)));
    assert_eq!(redis.run("GET calls").await.text(), "12");
}

/// Increments pass where every sum fits.
async fn integers(operator: &Operated, client: &Client) {
    operator.ok("table create totals --key totals/{id} --column _value:bigint");
    assert_eq!(client.incr("totals/a", 5).await.unwrap().value, 5);
    assert_refused(client.put("totals/a", "five").await, "22P02", &["five"]);
}

async fn retries_and_counters(operator: &Operated, client: &Client) {
    let (tables, counter) = COUNTED.rsplit_once(';').unwrap();
    execute(client, tables).await;
    let since = Some(client.timestamp().await.unwrap());
    let id = |number: u8| RequestId { id: [number; 16], since };
    let event = |key: &'static str| Write::put(key, r#"{"units":1}"#);
    let send = async |first: u8| {
        let transact = |number, keys: &[&'static str]| {
            let actions = keys.iter().map(|key| event(key).into()).collect();
            client.transact_with(actions, TransactOptions::default().with_request(id(number)))
        };
        let committed = |outcome| matches!(outcome, TransactOutcome::Committed { .. });
        [
            client.write_as(event("events/acme/r1"), Some(id(first))).await.map(|_| true),
            client
                .batch_outcomes(vec![event("events/acme/r2")], Some(id(first + 1)))
                .await
                .map(|all| all[0].is_ok()),
            transact(first + 2, &["events/acme/r3"]).await.map(committed),
            transact(first + 3, &["a", "events/bolt/r4"]).await.map(committed),
        ]
    };
    assert!(send(0).await.into_iter().all(Result::unwrap));
    execute(client, counter).await;
    assert!(send(0).await.into_iter().all(Result::unwrap), "the retries have their results");
    for refused in send(4).await {
        assert_refused(refused, "42809", &["INSERT INTO events"]);
    }
    assert_refused(client.delete("events/acme/e1").await, "42809", &["DELETE FROM events"]);
    assert_refused(client.put("quotas/acme", r#"{"units":1}"#).await, "42809", &["UPDATE quotas"]);
    let expire = Action::expire("events/acme/e1", Duration::from_secs(60));
    assert_refused(client.execute(expire, None).await, "42809", &["cannot expire"]);
    let keys = operator.ok("scan --prefix events/acme/~ --keys-only").out;
    assert_refused(
        client.put(keys.lines().next().unwrap().to_owned(), "0").await,
        "42809",
        &["counter"],
    );
    let outdated = TransactOptions::default().lowered_by(1);
    let error =
        client.transact_with(vec![event("events/acme/r5").into()], outdated).await.unwrap_err();
    assert!(error.is_outdated() && error.kind == ErrorKind::Condition, "{error:?}");
    assert_used(client, "acme 33; bolt 6").await;
}

async fn flush(operator: &Operated, client: &Client) {
    execute(
        client,
        "DELETE FROM orders WHERE id = 'h'; CREATE COUNTER ordered ON orders () SUM (units)",
    )
    .await;
    let redis = &mut operator.cluster.redis(NODE).await;
    let reply = redis.run("FLUSHDB").await;
    assert!(
        reply.is_error("nothing was deleted") && reply.is_error("DELETE FROM orders"),
        "{reply:?}"
    );
    assert_eq!(redis.run("GET calls").await.text(), "12");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_port_refuses_what_its_table_does_not_take() {
    let (operator, client) = start(2).await;
    split(&client, &["b", "events/b", "redis/0/o/"]).await;
    execute(&client, ORDERS).await;
    rust_client(&client).await;
    grpc(&operator).await;
    redis(&operator).await;
    integers(&operator, &client).await;
    retries_and_counters(&operator, &client).await;
    flush(&operator, &client).await;
}
