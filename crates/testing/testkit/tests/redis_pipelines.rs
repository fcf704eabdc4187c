//! Where a Redis pipeline halts, and how much memory its replies take.

use crate::bounds::peak_mib;
use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE};
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{ClusterOptions, Member};

const NODE: Member = Member::Node(0);

async fn start(options: ClusterOptions) -> Operated {
    let operator =
        Operated::start_empty(ClusterOptions { ranges: 1, redis: true, ..options }).await;
    operator.ok("config set redis.scripts true");
    let address = operator.cluster.redis_address(NODE);
    eventually(PATIENCE, || async move {
        let mut redis = RedisClient::connect(address).await.map_err(|e| e.to_string())?;
        let write = ["EVAL", "return redis.call('set', 'k', 'v')", "0"];
        let reply = redis.call(&write).await.map_err(|e| e.to_string())?;
        if reply == Reply::ok() { Ok(()) } else { Err(reply.text()) }
    })
    .await;
    operator
}

/// Sends inline commands at once.
async fn exchange(redis: &mut RedisClient, lines: &str) -> Vec<Reply> {
    redis.write(lines.as_bytes()).await.unwrap();
    let mut replies = Vec::new();
    for _ in lines.lines() {
        replies.push(redis.read().await.unwrap());
    }
    replies
}

#[tokio::test(flavor = "multi_thread")]
async fn deep_pipelines_that_take_turns_keep_their_order_and_their_blocks() {
    const ROUNDS: usize = 400;
    let operator =
        start(ClusterOptions { nodes: 1, replicas: 1, ..ClusterOptions::default() }).await;
    let run = async |own| {
        let round = format!("INCR n{own}\nMULTI\nINCR n{own}\nINCR n{own}\nEXEC\n");
        let replies =
            exchange(&mut operator.cluster.redis(NODE).await, &round.repeat(ROUNDS)).await;
        for (at, round) in replies.chunks(5).enumerate() {
            let counts = [1, 2, 3].map(|more| Reply::Integer(3 * at as i64 + more));
            assert_eq!(round[0], counts[0], "{round:?}");
            assert_eq!(round[4], Reply::Array(counts[1..].into()), "{round:?}");
        }
    };
    futures::future::join_all((0..24).map(run)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_write_halts_its_whole_pipeline_but_the_error_of_a_script_does_not() {
    const SKIPPED: &str = "an earlier write";
    let mut operator = start(ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let mut redis = operator.cluster.redis(NODE).await;
    let lines = "EVAL \"return {err = 'ERR the write may have been applied'}\" 0\nGET k\n";
    let replies = exchange(&mut redis, lines).await;
    assert_eq!(replies[1], Reply::bulk("v"), "{replies:?}");

    operator.kill(&[Member::Node(1), Member::Node(2)]);
    // More requests than are parsed at once.
    let replies = exchange(&mut redis, &"INCR n\nGET n\n".repeat(600)).await;
    let first = &replies[0];
    assert!(first.is_error("applied") && !first.is_error(SKIPPED), "{first:?}");
    // The writes of the first group share its error. It has at most the 1,000 requests that were parsed.
    let shared = replies.iter().step_by(2).take_while(|reply| *reply == first).count();
    assert!(shared <= 500, "{shared} writes have failed with {first:?}");
    for (index, reply) in replies.iter().enumerate() {
        let is_shared = index % 2 == 0 && index < 2 * shared;
        assert!(is_shared || reply.is_error(SKIPPED), "{index}: {reply:?} after {first:?}");
    }
    assert_eq!(exchange(&mut redis, "MULTI\nPING\nEXEC\n").await[2].text(), "[PONG]");
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_of_a_small_transaction_take_bounded_memory() {
    let operator =
        start(ClusterOptions { nodes: 1, replicas: 1, ..ClusterOptions::default() }).await;
    let mut redis = operator.cluster.redis(NODE).await;
    assert_eq!(redis.run(&format!("HSET h f {}", "v".repeat(130_000))).await, Reply::Integer(1));

    // All versions of the hash together have 250 MiB.
    let before = peak_mib(&operator.cluster, NODE);
    let lines = format!("MULTI\n{}EXEC\n", "HINCRBY h n 1\nHKEYS h\n".repeat(2000));
    let reply = exchange(&mut redis, &lines).await.pop().unwrap().text();
    assert!(reply.ends_with("2000, [f, n]]"), "{reply:.200}");
    let after = peak_mib(&operator.cluster, NODE);
    assert!(after < before + 125, "from {before} MiB to {after}");

    let lines = format!("MULTI\nHSET g f 1\n{}EXEC\n", "HRANDFIELD g -10000\n".repeat(60));
    let reply = exchange(&mut redis, &lines).await.pop().unwrap();
    assert!(reply.is_error("bytes read at once"), "{:.200}", reply.text());
    assert_eq!(redis.run("EXISTS g").await, Reply::Integer(0));
}
