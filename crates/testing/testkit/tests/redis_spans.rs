//! The Redis commands over spans of keys. Related checks share a cluster, each in databases of its own.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::operator::Operator;
use crate::common::{client, eventually, metric, ranges};
use isotherm_net::Credentials;
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{Member, ProcessCluster, http, isotherm_binary};

const NODES: [Member; 2] = [Member::Node(0), Member::Node(1)];

async fn wait_for_ports(cluster: &ProcessCluster, credentials: &Credentials) {
    for node in NODES {
        let address = cluster.redis_address(node);
        eventually(PATIENCE, || async move {
            let mut redis =
                RedisClient::connect_as(address, credentials).await.map_err(|e| e.to_string())?;
            let reply = redis.run("DEL absent").await;
            if reply == Reply::Integer(0) { Ok(()) } else { Err(reply.text()) }
        })
        .await;
    }
}

async fn start() -> Operated {
    let operator = Operated::start_empty(with_redis(NODES.len())).await;
    operator.ok("config set scheduler.enabled false");
    wait_for_ports(&operator.cluster, &Credentials::process()).await;
    operator
}

async fn select(operator: &Operated, node: usize, database: u8) -> RedisClient {
    let mut redis = operator.cluster.redis(NODES[node]).await;
    expect(&mut redis, &format!("SELECT {database}"), "OK").await;
    redis
}

async fn expect(redis: &mut RedisClient, line: &str, reply: &str) {
    assert_eq!(redis.run(line).await.text(), reply, "{line}");
}

async fn refused(redis: &mut RedisClient, line: &str, why: &str) {
    let reply = redis.run(line).await;
    assert!(reply.is_error(why), "{line}: {:.300}", reply.text());
}

/// The next cursor, and the keys.
async fn scan(redis: &mut RedisClient, cursor: u64, options: &str) -> (u64, String) {
    let reply = redis.run(&format!("SCAN {cursor} {options}")).await;
    let Reply::Array(parts) = &reply else { panic!("SCAN {cursor} {options}: {reply:?}") };
    (parts[0].text().parse().unwrap(), parts[1].text())
}

/// A field of the reply to `ISO.AGGREGATE` or `ISO.QUERY` in RESP2.
#[track_caller]
pub(crate) fn field(reply: &Reply, name: &str) -> Reply {
    let Reply::Array(items) = reply else { panic!("{reply:?}") };
    let pair = items.chunks(2).find(|pair| pair[0] == Reply::bulk(name));
    pair.unwrap_or_else(|| panic!("no {name} in {}", reply.text()))[1].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn spans_are_listed_totalled_and_flushed_across_ranges() {
    let operator = start().await;
    cursors_work_at_any_node_and_can_be_repeated(&operator).await;
    totals_are_exact_and_come_from_an_index(&operator).await;
    large_database_is_refused_by_keys_but_scanned_and_flushed(&operator).await;
    flush_keeps_every_key_outside_of_its_prefixes(&operator).await;
}

async fn cursors_work_at_any_node_and_can_be_repeated(operator: &Operated) {
    operator.ok("range split redis/0/d");
    let (mut here, mut there) = (select(operator, 0, 0).await, select(operator, 1, 0).await);
    expect(&mut here, "MSET a 1 b 1 c 1 d 1 e* 1", "OK").await;
    expect(&mut here, "HSET eh f 1", "1").await;
    let (first, keys) = scan(&mut here, 0, "COUNT 2").await;
    assert!(keys == "[a, b]" && first < (1 << 53), "{first} {keys}");
    for _ in 0..2 {
        let (second, keys) = scan(&mut there, first, "COUNT 2").await;
        assert_eq!(keys, "[c, d]");
        expect(&mut here, &format!("SCAN {second} COUNT 2"), "[0, [e*, eh]]").await;
    }
    expect(&mut here, &format!("SCAN {first} MATCH a*"), "[0, []]").await;
    expect(&mut here, "SCAN 0 MATCH e* COUNT 2", "[0, [e*, eh]]").await;
    expect(&mut here, "SCAN 0 TYPE hash", "[0, [eh]]").await;
    expect(&mut here, r"KEYS e\*", "[e*]").await;
    expect(&mut here, "KEYS [b-d]", "[b, c, d]").await;
    expect(&mut here, "DBSIZE", "6").await;
    for unknown in [5, first ^ 1, u64::MAX] {
        refused(&mut there, &format!("SCAN {unknown}"), "ERR invalid cursor").await;
    }
    refused(&mut select(operator, 0, 1).await, &format!("SCAN {first}"), "ERR invalid cursor")
        .await;
}

async fn totals_are_exact_and_come_from_an_index(operator: &Operated) {
    let mut redis = select(operator, 0, 2).await;
    expect(&mut redis, "MSET n:a:1 9223372036854775807 n:a:2 2 n:b:1 4 other 8", "OK").await;
    let sum = Reply::bulk("9223372036854775813");
    let scanned = redis.run("ISO.AGGREGATE n: sum").await;
    assert_eq!(field(&scanned, "sum"), sum);
    assert_eq!(field(&scanned, "rows_read"), Reply::bulk("3"));

    operator.ok("index create total --prefix redis/2/n: --fn sum");
    expect(&mut redis, "INCR n:b:1", "5").await;
    eventually(PATIENCE, || async move {
        let total = select(operator, 1, 2).await.run("ISO.AGGREGATE n: sum").await;
        assert_eq!(field(&total, "sum").text(), "9223372036854775814");
        if field(&total, "rows_read").text() == "0" { Ok(()) } else { Err(total.text()) }
    })
    .await;

    let past = format!("ISO.AGGREGATE n: sum AT {}", field(&scanned, "at").text());
    assert_eq!(field(&redis.run(&past).await, "sum"), sum);
    let grouped = ["ISO.AGGREGATE", "n:", "sum", "GROUPBY", "prefix:11", "WHERE", "value < 10"];
    assert_eq!(
        field(&redis.call(&grouped).await.unwrap(), "groups").text(),
        "[[group, redis/2/n:a, sum, 2, rows, 1, skipped, 0], [group, redis/2/n:b, sum, 5, rows, 1, skipped, 0]]"
    );
    expect(&mut redis, "HSET h cents 250", "1").await;
    assert_eq!(
        field(&redis.run("ISO.AGGREGATE h SUM VALUE field:cents").await, "sum").text(),
        "250"
    );
    assert_eq!(field(&redis.run("ISO.AGGREGATE none min").await, "min"), Reply::Null);
    refused(&mut redis, "ISO.AGGREGATE n: nonsense", "nonsense").await;
}

async fn large_database_is_refused_by_keys_but_scanned_and_flushed(operator: &Operated) {
    let rows: Vec<_> = (0..5000).map(|n| format!("redis/3/{n:0900}\t1\n")).collect();
    let file = operator.path("long.tsv");
    std::fs::write(&file, rows.concat()).unwrap();
    operator.ok(&format!("import {}", file.display()));
    let mut redis = select(operator, 0, 3).await;
    refused(&mut redis, "KEYS *", "use SCAN").await;
    let (mut cursor, mut listed) = (0, 0);
    loop {
        let (next, keys) = scan(&mut redis, cursor, "COUNT 1000000").await;
        assert!(keys.len() < (2 << 20), "a page of {} bytes", keys.len());
        // Each key comes with two bytes of punctuation.
        listed += keys.len() / 902;
        cursor = next;
        if cursor == 0 {
            break;
        }
    }
    assert_eq!(listed, rows.len());
    expect(&mut redis, "FLUSHDB", "OK").await;
    expect(&mut redis, "DBSIZE", "0").await;
}

async fn flush_keeps_every_key_outside_of_its_prefixes(operator: &Operated) {
    let outside = ["redis/1", "redis/10", "redis/16/k", "z"];
    for key in outside.into_iter().chain(["redis/1/", "redis/10/k", "redis/15/k"]) {
        operator.ok(&format!("put {key} 1"));
    }
    let mut redis = select(operator, 1, 1).await;
    assert_eq!(redis.run("KEYS *").await, Reply::Array(vec![Reply::bulk("")]));
    expect(&mut redis, "FLUSHDB", "OK").await;
    expect(&mut redis, "DBSIZE", "0").await;
    operator.ok("get redis/10/k");
    expect(&mut redis, "FLUSHALL", "OK").await;
    let left = client(&operator.cluster).scan(Default::default()).collect().await.unwrap();
    assert_eq!(left.into_iter().map(|(key, _)| key).collect::<Vec<_>>(), outside);
}

/// Moves the keys from `m` on to the other one of two nodes. Returns the index of the node that keeps the lower keys.
async fn move_upper_keys(operator: &Operated) -> usize {
    operator.ok("range split redis/0/m");
    let native = &client(&operator.cluster);
    eventually(PATIENCE, || async move {
        let count = ranges(native).await.len();
        if count == 2 { Ok(()) } else { Err(format!("{count} ranges")) }
    })
    .await;
    let upper = ranges(native).await.pop().unwrap().descriptor;
    let from = upper.replicas[0].node;
    let kept = NODES.iter().position(|node| operator.id(*node) == from.get()).unwrap();
    operator.ok(&format!(
        "range move {} --from {from} --to n{} --wait",
        upper.id,
        operator.id(NODES[1 - kept])
    ));
    kept
}

/// Makes the keys from `m` on unavailable in a cluster of two nodes. Returns the index of the node that still runs.
pub(crate) async fn lose_upper_keys(operator: &mut Operated) -> usize {
    let kept = move_upper_keys(operator).await;
    operator.kill(&[NODES[1 - kept]]);
    kept
}

/// The lines of both nodes' metrics that count woken replicas.
async fn wakes(operator: &Operated) -> Vec<String> {
    let mut lines = Vec::new();
    for node in NODES {
        let address = operator.cluster.process(node).http();
        let (_, text) = http::get(address, "/metrics", PATIENCE).await.unwrap();
        let found = text.lines().filter(|line| line.starts_with("isotherm_replica_wakes_total"));
        lines.extend(found.map(str::to_owned));
    }
    lines.sort();
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn info_counts_the_keys_on_all_nodes_and_wakes_no_range() {
    const KEYSPACE: &str =
        "# Keyspace\r\ndb0:keys=3,expires=1,avg_ttl=0\r\ndb10:keys=1,expires=0,avg_ttl=0\r\n";
    let operator = &start().await;
    for key in ["other", "redis/0/a", "redis/0/z", "redis/1/flushed", "redis/10/k", "redis/16/k"] {
        operator.ok(&format!("put {key} 1"));
    }
    expect(&mut select(operator, 0, 0).await, "SET y 1 EX 3600", "OK").await;
    expect(&mut select(operator, 0, 1).await, "FLUSHDB", "OK").await;
    move_upper_keys(operator).await;
    operator.ok("config set range.hibernate_after 200ms");
    for node in NODES {
        let address = operator.cluster.process(node).http();
        eventually(PATIENCE, || async move {
            let all = metric(address, "isotherm_replicas").await;
            let asleep = metric(address, "isotherm_replicas_asleep").await;
            if (all, asleep) == (1.0, 1.0) { Ok(()) } else { Err(format!("{asleep} of {all}")) }
        })
        .await;
    }
    let before = wakes(operator).await;
    for node in NODES {
        eventually(PATIENCE, || async move {
            let info = operator.cluster.redis(node).await.run("INFO").await.text();
            if info.ends_with(KEYSPACE) { Ok(()) } else { Err(info) }
        })
        .await;
    }
    let mut redis = select(operator, 0, 0).await;
    expect(&mut redis, "INFO keyspace", KEYSPACE).await;
    assert_eq!(wakes(operator).await, before);
    expect(&mut redis, "DEL a", "1").await;
    assert_ne!(wakes(operator).await, before, "a write does wake its range");
}

#[tokio::test(flavor = "multi_thread")]
async fn flush_that_stops_says_how_many_keys_it_deleted() {
    let mut operator = start().await;
    operator.ok("put redis/0/a 1");
    operator.ok("put redis/0/z 1");
    let kept = lose_upper_keys(&mut operator).await;
    let mut redis = select(&operator, kept, 0).await;
    let other = select(&operator, kept, 0).await;
    tokio::join!(
        refused(&mut redis, "FLUSHDB", "the flush stopped: 1 keys were deleted, and 0 more"),
        pipeline_ends_at_a_group_that_times_out(other),
    );
    expect(&mut redis, "GET a", "nil").await;
    // The book tells operators to look for these words.
    let log = operator.log(NODES[kept]);
    assert!(
        log.contains("flush of Redis keys began") && log.contains("is_complete=false"),
        "{log}"
    );
}

/// The range of `y` and `z` is unavailable.
async fn pipeline_ends_at_a_group_that_times_out(mut redis: RedisClient) {
    const SKIPPED: &str = "an earlier write";
    let cases = [
        ("SET y 1", "applied"),
        ("SET z 1", "applied"),
        // It ends the group, which would otherwise take the following requests too.
        ("SELECT 0", "OK"),
        ("GET b", SKIPPED),
        ("SET b 1", SKIPPED),
        ("MULTI", "OK"),
        ("SET b 1", "QUEUED"),
        ("EXEC", SKIPPED),
    ];
    redis.write(cases.map(|(line, _)| format!("{line}\r\n")).concat().as_bytes()).await.unwrap();
    for (line, part) in cases {
        let reply = redis.read().await.unwrap().text();
        assert!(reply.contains(part), "{line}: {reply}");
        assert_eq!(reply.contains(SKIPPED), part == SKIPPED, "{line}: {reply}");
    }
    expect(&mut redis, "GET b", "nil").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn span_needs_a_grant_for_all_of_it_and_a_cursor_belongs_to_its_user() {
    let dir = tempfile::tempdir().unwrap();
    let (root, cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(NODES.len()));
    root.ok("config set redis.scripts true");
    for (name, grant) in [
        ("owner", "--write redis/0/"),
        ("reader", "--read redis/0/"),
        ("narrow", "--write redis/0/a"),
    ] {
        root.ok(&format!("cert create-client {name} {grant} --ca ca --out {name}"));
    }
    let credentials = |name: &str| Credentials::load(&dir.path().join(name), None).unwrap();
    wait_for_ports(&cluster, &credentials("root")).await;
    let connect = async |name: &str, node: usize| {
        RedisClient::connect_as(cluster.redis_address(NODES[node]), &credentials(name))
            .await
            .unwrap()
    };
    let (mut owner, mut narrow) = (connect("owner", 0).await, connect("narrow", 0).await);
    expect(&mut owner, "MSET a1 1 a2 2 b 4", "OK").await;

    for line in ["SCAN 0", "SCAN 0 MATCH ?1", "KEYS *", "DBSIZE", "ISO.AGGREGATE b sum", "FLUSHDB"]
    {
        refused(&mut narrow, line, "NOPERM").await;
    }
    expect(&mut narrow, "KEYS a*", "[a1, a2]").await;
    assert_eq!(field(&narrow.run("ISO.AGGREGATE a sum").await, "sum").text(), "3");
    let (cursor, _) = scan(&mut narrow, 0, "MATCH a* COUNT 1").await;
    refused(&mut narrow, &format!("SCAN {cursor}"), "NOPERM").await;
    let resume = format!("SCAN {cursor} MATCH a*");
    for node in 0..NODES.len() {
        refused(&mut connect("reader", node).await, &resume, "ERR invalid cursor").await;
        expect(&mut connect("narrow", node).await, &resume, "[0, [a2]]").await;
    }

    scripts_keep_their_grants_when_forwarded(&cluster, &credentials("narrow")).await;

    refused(&mut connect("reader", 0).await, "FLUSHDB", "NOPERM").await;
    refused(&mut owner, "FLUSHALL", "NOPERM").await;
    expect(&mut owner, "DBSIZE", "3").await;
    expect(&mut owner, "FLUSHDB", "OK").await;
    expect(&mut owner, "DBSIZE", "0").await;
}

/// One of the nodes does not lead `a1`, and forwards its scripts once both have the setting.
async fn scripts_keep_their_grants_when_forwarded(cluster: &ProcessCluster, narrow: &Credentials) {
    let addresses = NODES.map(|node| cluster.redis_address(node));
    for address in addresses {
        eventually(PATIENCE, || async move {
            let mut redis = RedisClient::connect_as(address, narrow).await.unwrap();
            let reply = redis.run("EVAL return(redis.call('set','a1',1)) 1 a1").await;
            if reply == Reply::ok() { Ok(()) } else { Err(reply.text()) }
        })
        .await;
    }
    for address in addresses {
        let mut redis = RedisClient::connect_as(address, narrow).await.unwrap();
        for command in ["GET b", "DEL b", "KEYS *"] {
            let line = format!("EVAL return(redis.call(unpack(ARGV))) 1 a1 {command}");
            refused(&mut redis, &line, "the rights of narrow do not allow").await;
        }
    }
}
