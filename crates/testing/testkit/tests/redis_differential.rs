//! The Redis port and a real `redis-server` get the same requests, and must give the same replies.
//!
//! `ISOTHERM_REDIS_SEEDS=5000` runs more random sequences, and `ISOTHERM_REDIS_SEEDS=17..18` repeats one. The requests
//! come from `grammar.txt` and `cases.txt`, which are read at run time. `exceptions` lists what may differ.

mod comparison;
mod exceptions;
mod grammar;
mod replies;
mod request;

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::reference::Reference;
use crate::common::{client, eventually};
use comparison::{Comparison, Report};
use exceptions::{EXCEPTIONS, NOT_IN_REDIS};
use grammar::{Grammar, read};
use isotherm_testkit::Member;
use isotherm_testkit::redis::Reply;
use std::collections::BTreeSet;
use std::ops::Range;

const SEEDS: Range<u64> = 0..80;
const NODES: [Member; 2] = [Member::Node(0), Member::Node(1)];

fn seeds() -> Range<u64> {
    let Ok(text) = std::env::var("ISOTHERM_REDIS_SEEDS") else { return SEEDS };
    let number =
        |text: &str| text.parse::<u64>().expect("ISOTHERM_REDIS_SEEDS is COUNT or FIRST..END");
    let (first, end) = text.split_once("..").unwrap_or(("0", text.as_str()));
    number(first)..number(end)
}

/// With one replica on two nodes, each key is local for one node and remote for the other.
async fn start_cluster() -> Operated {
    let operator = Operated::start_empty(with_redis(2)).await;
    operator.eventually_ok("config set redis.scripts true");
    let cluster = &operator.cluster;
    let native = client(cluster);
    for key in ["redis/0/c", "redis/0/n", "redis/1/c"] {
        native.admin().split(key).await.unwrap();
    }
    for node in NODES {
        eventually(PATIENCE, || async move {
            let mut connection = cluster.redis(node).await;
            for line in ["SCRIPT FLUSH", "MSET a 1 e 1 n 1", "FLUSHALL"] {
                let reply = connection.run(line).await;
                if reply != Reply::ok() {
                    return Err(format!("{line}: {reply:?}"));
                }
            }
            Ok(())
        })
        .await;
    }
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_and_final_states_equal_those_of_redis() {
    let Some(reference) = Reference::start().await else { return };
    let operator = start_cluster().await;
    let listed = operator.cluster.redis(NODES[0]).await.run("COMMAND LIST").await;
    let supported: BTreeSet<String> =
        replies::items(&listed).into_iter().map(Reply::text).collect();
    assert!(supported.contains("get"), "{listed:?}");

    let grammar = Grammar::load();
    let mut report = Report::default();
    for sequence in grammar.sequences(seeds()) {
        let ours = operator.cluster.redis_address(NODES[sequence.node]);
        Comparison::begin(ours, &reference, &supported, &sequence, &mut report).await.run().await;
        if report.is_full() {
            break;
        }
    }
    report.assert_no_mismatch();

    let mut missing = supported;
    for batch in grammar.sequences(SEEDS).flat_map(|sequence| sequence.batches) {
        for request in batch.requests {
            missing.remove(&request.name());
        }
    }
    missing.retain(|name| !NOT_IN_REDIS.contains(&name.as_str()));
    assert!(missing.is_empty(), "add these commands to grammar.txt: {missing:?}");
}

#[test]
fn every_exception_is_on_the_page_of_the_book() {
    let page = read("../../../docs/book/reference/redis-commands.md");
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    let missing: Vec<&str> =
        EXCEPTIONS.iter().map(|(text, _)| *text).filter(|text| !page.contains(*text)).collect();
    assert!(
        missing.is_empty(),
        "crates/serve/redis/src/command/differences.md must say: {missing:#?}"
    );
}
