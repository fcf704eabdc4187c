//! Transactions and pipelines on the Redis port, with keys in two ranges.

use crate::common::client;
use crate::common::operated::with_redis;
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, ErrorKind};
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use isotherm_testkit::{Member, ProcessCluster};
use std::time::Duration;

const NODE: Member = Member::Node(0);

/// One node, on which `a` and `z` are in different ranges.
async fn start() -> ProcessCluster {
    let mut cluster = ProcessCluster::start(&with_redis(1)).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    client.admin().split("redis/0/m").await.unwrap();
    // Waits until the new range has a leader.
    client.get("redis/0/z").await.unwrap();
    cluster
}

/// Sends the commands, which are separated by `;`, at once.
pub(crate) async fn pipeline(redis: &mut RedisClient, commands: &str) -> Vec<Reply> {
    let encoded = |line: &str| encode(&line.split_whitespace().collect::<Vec<_>>());
    let requests: Vec<_> = commands.split_terminator(';').map(encoded).collect();
    redis.write(&requests.concat()).await.unwrap();
    let mut replies = Vec::new();
    for _ in &requests {
        replies.push(redis.read().await.unwrap());
    }
    replies
}

/// Asserts the last reply of a pipeline.
async fn ends_with(redis: &mut RedisClient, commands: &str, expected: &str) {
    let replies = pipeline(redis, commands).await;
    assert_eq!(replies.last().unwrap().text(), expected, "{commands:.200}: {replies:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_runs_all_commands_across_ranges_or_none() {
    const ABORTED: &str = "-EXECABORT Transaction discarded because of previous errors.";
    let cluster = start().await;
    let (redis, other) = (&mut cluster.redis(NODE).await, &mut cluster.redis(NODE).await);
    let refused_watch = format!("WATCH {}; MULTI; INCR z; EXEC", "k".repeat(5000));
    for (commands, expected) in [
        ("MULTI; SET a x; INCR z; PING; GET a; EXEC", "[OK, 1, PONG, x]"),
        ("MULTI; INCR a; INCR z; EXEC", "[-ERR value is not an integer or out of range, 2]"),
        ("MULTI; INCR z; GET; EXEC", ABORTED),
        ("MULTI; INCR z; DBSIZE; EXEC", ABORTED),
        (refused_watch.as_str(), ABORTED),
        ("MULTI; INCR z; DISCARD; GET z", "2"),
        // The script is cut off for its memory.
        ("MULTI; INCR z; EVAL string.rep(1e9,1e7) 0; EXEC; GET z", "2"),
        ("MULTI; SELECT 1; INCR z; EXEC; GET z", "1"),
        ("RESET; MSETNX b 1 z 1; MGET b z", "[nil, 2]"),
        ("MULTI; HSET h f 1; EXPIREAT h 9000000000; RENAME h y; EXISTS h; EXEC", "[1, 1, OK, 0]"),
        ("MULTI; HGET y f; EXPIRETIME y; EXISTS h; EXEC", "[1, 9000000000, 0]"),
    ] {
        ends_with(redis, commands, expected).await;
    }
    // As a snapshot read, as one transaction, and as a draft.
    for (command, expected) in [("GET a", "[x]"), ("INCR c", "[1]"), ("RENAME c w", "[OK]")] {
        ends_with(redis, "WATCH z absent", "OK").await;
        ends_with(other, "SET z 2", "OK").await;
        let block = format!("WATCH z absent; MULTI; {command}; EXEC");
        ends_with(redis, &block, "nil").await;
        ends_with(redis, &block, expected).await;
    }
    // More operations than a transaction has.
    ends_with(redis, &format!("MULTI; {} EXEC; GET n", "INCR n;".repeat(2001)), "2001").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pipeline_keeps_its_order_across_ranges() {
    let cluster = start().await;
    let (writer, reader) = (&mut cluster.redis(NODE).await, &mut cluster.redis(NODE).await);
    ends_with(writer, "MSET a 0 z 0", "OK").await;
    let number =
        |reply: &Reply| reply.text().parse::<u64>().unwrap_or_else(|_| panic!("{reply:?}"));
    let write = async {
        let commands = "INCR z; INCR a; INCR z; GET a; GET z; INCR a;".repeat(15);
        let found: Vec<u64> = pipeline(writer, &commands).await.iter().map(number).collect();
        let expected: Vec<u64> =
            (0..15_u64).flat_map(|round| [1_u64, 1, 2, 1, 2, 2].map(|n| 2 * round + n)).collect();
        assert_eq!(found, expected);
    };
    let read = async {
        let mut a = 0;
        while a < 30 {
            let replies = pipeline(reader, "GET a; GET z").await;
            a = number(&replies[0]);
            assert!(a <= number(&replies[1]), "{replies:?}");
        }
    };
    tokio::join!(write, read);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_and_large_commands_do_not_fail_their_neighbours() {
    let cluster = start().await;
    let redis = &mut cluster.redis(NODE).await;
    let commands = format!("INCR z; SET {} 1; HSET z f 1; INCR a; INCR z", "k".repeat(5000));
    let replies = pipeline(redis, &commands).await;
    assert!(replies[1].is_error("the limit is") && replies[2].is_error("WRONGTYPE"), "{replies:?}");
    assert_eq!(replies[3..], [Reply::Integer(1), Reply::Integer(2)]);

    // More appends than a range accepts at once.
    let lengths: Vec<_> = (1..=300).map(Reply::Integer).collect();
    assert_eq!(pipeline(redis, &"APPEND t x;".repeat(300)).await, lengths);

    // The results fit neither into one transaction nor into one group of reads.
    ends_with(redis, "SETRANGE big 999999 x", "1000000").await;
    let commands = ["GETEX big PERSIST;".repeat(5), "GET big;".repeat(7)].concat();
    for reply in pipeline(redis, &commands).await {
        assert!(
            matches!(&reply, Reply::Bulk(value) if value.len() == 1_000_000),
            "{:.200}",
            reply.text()
        );
    }
    let replies = pipeline(redis, &format!("GET a; MGET{}; GET z", " big".repeat(17))).await;
    assert!(replies[1].is_error("bytes read at once"), "{:.200}", replies[1].text());
    assert_eq!([replies[0].text(), replies[2].text()], ["1", "2"]);

    let keys = (0..2100).map(|n| format!("k{n}")).collect::<Vec<_>>().join(" ");
    let refused = redis.run(&format!("MSETNX {keys}")).await;
    assert!(refused.is_error("the write was not applied"), "{refused:?}");
    ends_with(redis, &format!("MGET a {keys} z"), &format!("[1, {}2]", "nil, ".repeat(2100))).await;
    ends_with(redis, &format!("DEL a {keys} z"), "2").await;
    ends_with(redis, "EXISTS a z", "0").await;
}

/// Repeats `text` for `count` keys in both ranges, which replace its `KEY`.
fn for_keys(count: usize, text: &str) -> String {
    (0..count).map(|n| text.replace("KEY", &format!("{}{n}", ["a", "z"][n % 2]))).collect()
}

async fn exec(redis: &mut RedisClient, commands: &str) -> String {
    pipeline(redis, &format!("MULTI; {commands} EXEC")).await.pop().unwrap().text()
}

#[tokio::test(flavor = "multi_thread")]
async fn bulk_calls_of_cache_libraries_set_and_delete_ten_thousand_keys_or_none() {
    let cluster = start().await;
    let redis = &mut cluster.redis(NODE).await;
    // As Django sends it.
    let set_many =
        format!("MSET {}; {}", for_keys(10_000, "KEY 1 "), for_keys(10_000, "EXPIRE KEY 900;"));
    let reply = exec(redis, &set_many).await;
    assert!(reply == format!("[OK{}]", ", 1".repeat(10_000)), "{reply:.200}");
    ends_with(redis, "MULTI; PERSIST a0; PERSIST z9999; DEL z1; EXEC", "[1, 1, 1]").await;

    let reply = exec(redis, &for_keys(10_001, "DEL KEY;")).await;
    assert!(reply.contains("not applied") && reply.contains("limit is 10000"), "{reply:.200}");
    // A scan may return a key twice.
    let reply = exec(redis, &format!("{} DEL a0;", for_keys(10_000, "DEL KEY;"))).await;
    assert!(reply == format!("[1, 0{}, 0]", ", 1".repeat(9998)), "{reply:.200}");
    ends_with(redis, "DBSIZE", "0").await;
    // Too large, but it changes nothing.
    let absent = for_keys(600, &format!("KEY{} ", "k".repeat(4000)));
    assert_eq!(exec(redis, &format!("DEL {absent};")).await, "[0]");

    // As django-redis and keyv send it, with more bytes than other transactions have.
    let sets = for_keys(1500, &format!("SET KEY {} PX 900000;", "v".repeat(2000)));
    ends_with(redis, "SET long-key 1", "OK").await;
    let reply = exec(redis, &format!("DEL long-key; {sets} SET long-key 2;")).await;
    assert!(reply == format!("[1{}]", ", OK".repeat(1501)), "{reply:.200}");
    ends_with(redis, "MULTI; GET long-key; STRLEN z1499; PERSIST a0; EXEC", "[2, 2000, 1]").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_keys_count_once_against_limits() {
    let cluster = start().await;
    let redis = &mut cluster.redis(NODE).await;
    let pairs: String = (0..=6000).map(|n| format!(" a {n} z -{n}")).collect();
    ends_with(redis, &format!("MSET{pairs}; MGET a z"), "[6000, -6000]").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_that_a_command_does_not_return_count_once_against_its_limit() {
    let cluster = start().await;
    let redis = &mut cluster.redis(NODE).await;
    for line in for_keys(68, "SETRANGE KEY 999999 x;").split_terminator(';') {
        ends_with(redis, line, "1000000").await;
    }
    let (keys, lengths) = (for_keys(68, " KEY"), for_keys(68, "STRLEN KEY;"));
    for commands in
        [format!("EXISTS{keys}"), format!("MULTI; {lengths} EXEC"), format!("WATCH{keys}")]
    {
        let reply = pipeline(redis, &commands).await.pop().unwrap();
        assert!(reply.is_error("bytes read at once"), "{commands}: {reply:?}");
    }
    assert_eq!(pipeline(redis, &lengths).await, vec![Reply::Integer(1_000_000); 68]);
    ends_with(redis, &format!("EXISTS{}", for_keys(20, " KEY KEY")), "40").await;
    let repeated = " a0 absent z1".repeat(1000);
    ends_with(redis, &format!("EXISTS{repeated}"), "2000").await;
    ends_with(redis, &format!("UNWATCH; WATCH{repeated}; MULTI; STRLEN a0; EXEC"), "[1000000]")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn block_that_would_hold_up_its_range_is_evaluated_outside_of_it() {
    let cluster = start().await;
    let add = Action::value_op("redis/0/z", ValueOp::IncrFloat("1e4900".into()));
    let refused = client(&cluster).transact(vec![add; 40]).await.map(drop);
    assert_eq!(refused.map_err(|error| error.kind), Err(ErrorKind::TooLarge));
    let redis = &mut cluster.redis(NODE).await;
    let adds = "INCRBYFLOAT z 1e4900; INCRBYFLOAT z -1e4900;".repeat(20);
    ends_with(redis, &format!("MULTI; INCR a; {adds} EXEC; MGET a z"), "[1, 0]").await;
}
