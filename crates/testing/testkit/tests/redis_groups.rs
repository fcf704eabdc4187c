//! Requests that share commits on the Redis port, conflicts between connections, and `ISO.ADD`.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::operator::Operator;
use crate::common::{client, eventually};
use crate::redis_transactions::pipeline;
use futures::future::join_all;
use isotherm_net::Credentials;
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{Member, ProcessCluster, http, isotherm_binary};
use std::cell::Cell;

const NODES: [Member; 2] = [Member::Node(0), Member::Node(1)];
const LOG_ENTRIES: &str = "isotherm_log_appends_total";
const CONFLICTS: &str = "isotherm_transactions_total{outcome=\"guard_failed\"}";
/// Words of a pipeline that stand for longer ones. Scripts contain neither spaces nor semicolons.
const ABBREVIATIONS: [(&str, &str); 6] = [
    ("$incrby", "return(redis.call('incrby',KEYS[1],ARGV[1]))"),
    ("$set", "return(redis.call('set',KEYS[1],ARGV[1]))"),
    ("$take", "return(redis.call('iso.add',KEYS[1],-1,'min',0))"),
    ("$hours", "return(math.ceil(redis.call('ttl',KEYS[1])/3600))"),
    ("$exceed", "redis.call('incr',KEYS[1])redis.call('set',('k'):rep(5000),1)"),
    ("$aborted", "-EXECABORT Transaction discarded because of:"),
];

fn expand(text: &str) -> String {
    ABBREVIATIONS.iter().fold(text.to_owned(), |text, (short, long)| text.replace(*short, long))
}

/// `a` and `z` are in different ranges. Both have their only replica on one node, so the other node leads nothing.
async fn start() -> Operated {
    let operator = Operated::start_empty(with_redis(NODES.len())).await;
    operator.ok("config set scheduler.enabled false");
    let (cluster, native) = (&operator.cluster, client(&operator.cluster));
    native.admin().split("redis/0/m").await.unwrap();
    // Waits until the new range has a leader.
    native.get("redis/0/z").await.unwrap();
    for node in NODES {
        eventually(PATIENCE, || async move { serves(cluster.redis(node).await).await }).await;
    }
    operator
}

/// Succeeds once the node knows the settings and the version of the cluster.
async fn serves(mut redis: RedisClient) -> Result<(), String> {
    let reply = redis.run("EVAL return(redis.call('iso.add',KEYS[1],0)) 1 cart:ready").await;
    if reply == Reply::Integer(0) { Ok(()) } else { Err(reply.text()) }
}

/// The sum of a counter over all nodes.
async fn total(cluster: &ProcessCluster, name: &str) -> f64 {
    let mut sum = 0.0;
    for node in NODES {
        let (_, text) =
            http::get(cluster.process(node).http(), "/metrics", PATIENCE).await.unwrap();
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        sum += value.map_or(0.0, |value| value.parse::<f64>().unwrap());
    }
    sum
}

/// Sends all `lines` as one pipeline. Each has commands, and after ` => ` the reply to the last, or the beginning of its error.
async fn check(redis: &mut RedisClient, lines: &str) {
    let lines = expand(lines);
    let (commands, expected): (Vec<&str>, Vec<&str>) =
        lines.lines().map(|line| line.split_once(" => ").unwrap()).unzip();
    let mut replies = pipeline(redis, &commands.join(";")).await.into_iter();
    for (at, (sent, expected)) in commands.into_iter().zip(expected).enumerate() {
        let reply = replies.nth(sent.matches(';').count()).unwrap().text();
        let is_right =
            reply == expected || (expected.starts_with('-') && reply.starts_with(expected));
        assert!(is_right, "line {at}: {sent} => {reply}, in\n{lines:.600}");
    }
}

/// Repeats `lines` for each of `numbers`, which replace its `#`.
fn numbered(lines: &str, numbers: impl Iterator<Item = u32>) -> String {
    let all: Vec<String> = numbers.map(|n| lines.replace('#', &n.to_string())).collect();
    all.join("\n")
}

fn number(reply: &Reply) -> i64 {
    reply.text().parse().unwrap_or_else(|_| panic!("not a number: {reply:?}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_of_one_connection_share_commits_whatever_they_mix() {
    let operator = start().await;
    let cluster = &operator.cluster;
    for node in NODES {
        for (lines, stored) in [
            ("EVAL $incrby 1 a 1 => #", "MGET a z => [100, nil]"),
            ("EVAL $incrby 1 a# # => #", "MGET a1 a100 => [1, 100]"),
            ("MULTI; INCR a; INCR z; GET a; EXEC => [#, #, #]", "MGET a z => [100, 100]"),
            ("MULTI; ISO.ADD a 1 MAX #; INCR z; EXEC => [#, #]", "MGET a z => [100, 100]"),
            ("SET a# # => OK\nGET a# => #\nINCR z => #", "MGET a1 a100 z => [1, 100, 100]"),
            ("INCR a => #\nEVAL $incrby 1 a 0 => #\nMSETNX z# # => 1", "MGET a z100 => [100, 100]"),
        ] {
            // A node that stalls stops using drafts for that pipeline. The replies have to be right each time.
            eventually(PATIENCE, || async move {
                let redis = &mut cluster.redis(node).await;
                check(redis, "FLUSHDB => OK").await;
                let before = total(cluster, LOG_ENTRIES).await;
                check(redis, &numbered(lines, 1..=100)).await;
                let entries = total(cluster, LOG_ENTRIES).await - before;
                check(redis, stored).await;
                // One by one they need at least 100. A commit over both ranges takes four.
                if (1.0..50.0).contains(&entries) {
                    Ok(())
                } else {
                    Err(format!("{entries} log entries through {node} for {lines}"))
                }
            })
            .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn request_that_fails_in_a_group_affects_only_itself() {
    let dir = tempfile::tempdir().unwrap();
    let (root, cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(NODES.len()));
    root.ok("config set redis.scripts true");
    root.ok("cert create-client shop --ca ca --out shop --write redis/0/cart: --read redis/0/log:");
    let shop = &Credentials::load(&dir.path().join("shop"), None).unwrap();
    for node in NODES {
        let address = cluster.redis_address(node);
        eventually(PATIENCE, || async move {
            serves(RedisClient::connect_as(address, shop).await.map_err(|e| e.to_string())?).await
        })
        .await;
        let redis = &mut RedisClient::connect_as(address, shop).await.unwrap();
        for neighbour in [
            "INCR cart:n => #",
            "EVAL $incrby 1 cart:n 1 => #",
            "MULTI; ISO.ADD cart:n 1 MAX #; EXEC => [#]",
        ] {
            for failure in [
                "EVAL redis.call('hget',KEYS[1],'f') 1 cart:n => -WRONGTYPE",
                "EVAL $exceed 1 cart:n => -ERR the script was cut off",
                "EVAL ( 1 cart:n => -ERR",
                "EVALSHA 0000000000000000000000000000000000000000 1 cart:n => -NOSCRIPT",
                "EVAL redis.call('incr',KEYS[1])redis.pcall('incr','log:n') 1 cart:n => -NOPERM",
                "INCR log:n => -NOPERM",
                "RENAME cart:absent cart:n => -ERR no such key",
                // These bounds are broken only because of the requests before them.
                "ISO.ADD cart:n 1 MAX 3 => -BOUND",
                "MULTI; INCR cart:n; ISO.ADD cart:n 1 MAX 4; EXEC => $aborted BOUND",
                "MULTI; INCR cart:n; INCR log:n; EXEC => -EXECABORT",
                "MULTI; INCR cart:n; EVAL $exceed 1 cart:n; EXEC => -ERR the script was cut off",
            ] {
                let (before, after) = (numbered(neighbour, 1..=3), numbered(neighbour, 4..=6));
                check(redis, &format!("{before}\n{failure}\n{after}")).await;
                check(redis, "GETDEL cart:n => 6").await;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pipelines_that_write_and_then_read_do_not_miss_each_other() {
    let operator = start().await;
    let first = &mut operator.cluster.redis(NODES[0]).await;
    let second = &mut operator.cluster.redis(NODES[1]).await;
    // As a transaction, as a draft whose ranges evaluate the writes, and as a draft of scripts.
    let forms = [("SET", 2), ("SET", 10), ("EVAL $set 1", 10)];
    for (round, (set, pairs)) in forms.into_iter().cycle().take(24).enumerate() {
        let commands = |own: &str, other: &str| {
            let pair = format!("{set} {own}{round}:# 1; GET {other}{round}:#;");
            expand(&numbered(&pair, 1..=pairs))
        };
        let (ours, theirs) = (commands("a", "z"), commands("z", "a"));
        let replies = tokio::join!(pipeline(first, &ours), pipeline(second, &theirs));
        for (left, right) in replies.0.chunks(2).zip(replies.1.chunks(2)) {
            let has_written = left[0] == Reply::ok() && right[0] == Reply::ok();
            let has_seen = left[1] == Reply::bulk("1") || right[1] == Reply::bulk("1");
            assert!(has_written && has_seen, "{ours}: {replies:?}");
        }
    }
}

/// Runs `work` while four clients send `INCR hot`. Returns its result, and the number of their increments.
async fn beside_increments<T>(cluster: &ProcessCluster, work: impl Future<Output = T>) -> (T, i64) {
    let is_done = &Cell::new(false);
    let mut writers = Vec::new();
    for node in NODES.repeat(2) {
        let mut redis = cluster.redis(node).await;
        writers.push(async move {
            let mut count = 0_i64;
            while !is_done.get() {
                assert!(number(&redis.run("INCR hot").await) > 0);
                count += 1;
            }
            count
        });
    }
    let working = async move {
        let result = work.await;
        is_done.set(true);
        result
    };
    let (result, counts) = tokio::join!(working, join_all(writers));
    (result, counts.into_iter().sum())
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_and_renames_do_not_starve_beside_increments() {
    const ROUNDS: usize = 10;
    let operator = start().await;
    let cluster = &operator.cluster;
    let mut clients = [cluster.redis(NODES[0]).await, cluster.redis(NODES[1]).await];

    let overwrite = async {
        for round in 0..ROUNDS {
            check(&mut clients[round % 2], "EVAL $set 1 hot 0 => OK").await;
        }
    };
    beside_increments(cluster, overwrite).await;
    assert_eq!(total(cluster, CONFLICTS).await, 0.0, "a script that reads nothing has conflicted");

    check(&mut clients[0], "DEL hot => 1").await;
    let collect = async {
        let mut collected = 0_i64;
        for round in 0..ROUNDS {
            let redis = &mut clients[round % 2];
            assert!(number(&redis.run(&expand("EVAL $incrby 1 hot 1")).await) > 0);
            check(redis, "RENAME hot z => OK").await;
            collected += number(&redis.run("GET z").await);
        }
        collected
    };
    let (collected, increments) = beside_increments(cluster, collect).await;
    let left = number(&clients[0].run("INCRBY hot 0").await);
    assert_eq!(collected + left, increments + ROUNDS as i64);
    assert!(total(cluster, CONFLICTS).await > 0.0, "the increments were never in the way");
}

const BOUNDED_ADDS: &str = "\
    ISO.ADD a 5 => 5
    ISO.ADD a -5 MIN 0 => 0
    ISO.ADD a -1 MIN 0 => -BOUND the sum would be below the minimum
    ISO.ADD a 10 MIN 0 MAX 10 => 10
    ISO.ADD a 1 MAX 10 => -BOUND the sum would be above the maximum
    ISO.ADD a 1 MIN => -ERR syntax error
    ISO.ADD b -1 MIN 0 => -BOUND
    MULTI; ISO.ADD z 7; ISO.ADD a -7 MIN 0; EXEC => [7, 3]
    MULTI; ISO.ADD z 7; SET y 1; ISO.ADD a -7 MIN 0; EXEC => $aborted BOUND the sum would be below
    MULTI; ISO.ADD a -1 MIN 0; ISO.ADD z 1 MAX 7; EXEC => $aborted BOUND the sum would be above
    MULTI; INCRBY a 4; ISO.ADD a -7 MIN 0; EXEC => [7, 0]
    MULTI; EVAL $incrby 1 z 1; ISO.ADD a -1 MIN 0; EXEC => $aborted BOUND
    MULTI; EVAL $incrby 1 a 2; ISO.ADD a -1 MIN 0; EXEC => [2, 1]
    EVAL $take 1 a => 0
    EVAL $take 1 a => -BOUND
    MULTI; INCR z; EVAL $take 1 a; EXEC; GET z => 8
    HSET h f 1 => 1
    ISO.ADD h 1 => -WRONGTYPE
    MULTI; INCR z; ISO.ADD h 1; EXEC => $aborted
    ISO.ADD t 1 PX 7200000 => 1
    ISO.ADD t 1 PX 36000000 => 2
    MULTI; ISO.ADD c 1 PX 10800000; ISO.ADD t 1 PX 36000000; EXEC => [1, 3]
    EVAL $hours 1 t => 2
    EVAL $hours 1 c => 3
    WATCH a; MULTI; INCR a; ISO.ADD z 1 MAX 8; EXEC => $aborted BOUND
    WATCH a; INCR a; MULTI; ISO.ADD z 1; EXEC => nil
    WATCH a; MULTI; ISO.ADD z 1 MAX 9; EXEC => [9]
    MGET a b y z => [1, nil, nil, 9]";

#[tokio::test(flavor = "multi_thread")]
async fn broken_bound_refuses_an_add_and_cancels_its_block() {
    let operator = start().await;
    for node in NODES {
        let redis = &mut operator.cluster.redis(node).await;
        check(redis, "FLUSHDB => OK").await;
        for line in BOUNDED_ADDS.lines() {
            check(redis, line).await;
        }
        check(redis, "FLUSHDB => OK").await;
        check(redis, BOUNDED_ADDS).await;
    }
    concurrent_transfers_keep_their_sum_and_their_bound(&operator.cluster).await;
}

const ACCOUNTS: [&str; 4] = ["a", "b", "y", "z"];

async fn concurrent_transfers_keep_their_sum_and_their_bound(cluster: &ProcessCluster) {
    let redis = &mut cluster.redis(NODES[0]).await;
    check(redis, "MSET a 10 b 10 y 10 z 10 => OK").await;
    let clients = (0..4).map(|seed| send_transfers(cluster, seed));
    let committed = join_all(clients).await.concat();
    assert!(!committed.is_empty());
    let mut balances = [10_i64; 4];
    for (from, to, amount) in committed {
        balances[from] -= amount;
        balances[to] += amount;
    }
    assert!(balances.iter().all(|balance| *balance >= 0), "{balances:?}");
    check(redis, &format!("MGET a b y z => {balances:?}")).await;
}

/// Returns those that were committed, each with two positions in `ACCOUNTS` and its amount.
async fn send_transfers(cluster: &ProcessCluster, seed: usize) -> Vec<(usize, usize, i64)> {
    let redis = &mut cluster.redis(NODES[seed % 2]).await;
    let (mut rng, mut committed) = (fastrand::Rng::with_seed(seed as u64), Vec::new());
    for _ in 0..5 {
        let (mut transfers, mut blocks) = (Vec::new(), Vec::new());
        for _ in 0..4 {
            let (from, amount) = (rng.usize(..4), rng.i64(1..=12));
            let to = (from + rng.usize(1..4)) % 4;
            transfers.push((from, to, amount));
            blocks.push(format!(
                "MULTI; ISO.ADD {} {amount}; ISO.ADD {} -{amount} MIN 0; EXEC",
                ACCOUNTS[to], ACCOUNTS[from]
            ));
        }
        let replies = pipeline(redis, &blocks.join(";")).await;
        for (transfer, of_block) in transfers.into_iter().zip(replies.chunks(4)) {
            match &of_block[3] {
                Reply::Array(sums) => {
                    assert!(number(&sums[1]) >= 0, "{transfer:?}: {sums:?}");
                    committed.push(transfer);
                }
                // A stalled machine can time out a block. Its error has to be true, too.
                error => {
                    assert!(error.is_error("BOUND") || error.is_error("not applied"), "{error:?}");
                }
            }
        }
    }
    committed
}
