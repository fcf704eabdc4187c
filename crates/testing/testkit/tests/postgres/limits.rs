//! A client that reaches a limit is told so, and can go on below it.

use super::fixture::{FIRST, one_node, try_connect};
use super::wire::{Wire, bind, close, execute, framed, parse, query, sync};
use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE};
use isotherm_testkit::ClusterOptions;

pub async fn statements_and_portals_are_counted(wire: &mut Wire) {
    let prepare = |n: usize| parse(&n.to_string(), "SHOW TimeZone");
    let full = |done: &str, count| format!("{done}, ").repeat(count) + "error 54000, ready I";
    wire.check(&[(0..=1000).flat_map(prepare).collect(), sync()], &full("parsed", 1000)).await;
    wire.check(&[close(b'S', "7"), prepare(1000), sync()], "closed, parsed, ready I").await;
    let portals = (0..=16).flat_map(|n| bind(&n.to_string(), "0", &[]));
    wire.check(&[portals.collect(), sync()], &full("bound", 16)).await;
    wire.rows("DEALLOCATE ALL").await;
    wire.check(&[prepare(0), bind("16", "0", &[]), sync()], "parsed, bound, ready I").await;
}

pub async fn long_message_fails_alone(wire: &mut Wire) {
    // The first is too long for a statement, and the second for a message.
    for bytes in [100_000, 3_000_000] {
        let long = format!("SELECT '{}'", "x".repeat(bytes));
        wire.check(&[query(&long)], "error 54000, ready I").await;
        wire.check(&[parse("", &long), execute("", 0), sync()], "error 54000, ready I").await;
    }
    wire.check(&[framed(b'Q', b"SELECT '\xff'\0")], "error 22021, ready I").await;
    assert_eq!(wire.rows("SELECT sum(n) FROM small").await, "15");
    wire.check(&[b"Q\x7f\xff\xff\xff".to_vec()], "error 08P01, disconnected").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_are_limited_by_the_memory_of_the_node() {
    let args = vec![format!("--request-memory-bytes={}", 16 << 20).into()];
    let options = ClusterOptions { member_args: [(FIRST, args)].into(), ..one_node() };
    let operator = Operated::start_empty(options).await;
    let connect = || try_connect(&operator.cluster, FIRST, "isotherm");
    let mut open = Vec::new();
    let refusal = loop {
        match connect().await {
            Ok(wire) => open.push(wire),
            Err(refusal) => break refusal,
        }
        assert!(open.len() <= 256);
    };
    assert!(open.len() >= 64 && refusal.contains("53300"), "{refusal} after {}", open.len());
    assert_eq!(open[0].rows("SELECT 1").await, "1");
    operator.ok("put other ports");
    open.pop();
    eventually(PATIENCE, async || connect().await.map(drop)).await;
}

pub async fn slow_cursor_outlasts_the_idle_limit(wire: &mut Wire) {
    wire.rows("BEGIN; DECLARE slow CURSOR FOR SELECT _key, _value FROM wide").await;
    wire.rows("SAVEPOINT s; DECLARE young CURSOR FOR SELECT 1; ROLLBACK TO s").await;
    for _ in 0..25 {
        wire.rows("FETCH slow").await;
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
    }
    assert!(wire.rows("MOVE 4975 slow; FETCH slow").await.starts_with("wide/05000 "));
    wire.refuses("FETCH young", "34000").await;
    wire.rows("ROLLBACK").await;
}
