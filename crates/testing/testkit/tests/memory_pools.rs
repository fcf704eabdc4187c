//! Requests share the pools of a node: those that wait or are large leave the others alone.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{channel, client, eventually};
use futures::TryStreamExt;
use futures::future::join_all;
use isotherm_client::{
    Change, Client, ClientOptions, ErrorKind, KeyRange, Timestamp, Watch, WatchOptions, WatchPool,
    Write,
};
use isotherm_memory::Pool;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use isotherm_testkit::{ClusterOptions, Member, http};
use serde_json::json;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

const NODE: Member = Member::Node(0);
const MIB: usize = 1 << 20;
/// Less than a request waits for a dead range.
const SOON: Duration = Duration::from_secs(7);

async fn start(nodes: usize, mib: usize) -> (Operated, Client) {
    let env = [("ISOTHERM_MEMORY_BYTES".to_owned(), (mib * MIB).to_string())].into();
    let operator = Operated::start_empty(ClusterOptions { env, ..with_redis(nodes) }).await;
    operator.ok("config set scheduler.enabled false");
    let meta = operator.cluster.meta_addresses();
    let client =
        Client::connect(ClientOptions { meta, timeout: PATIENCE, ..ClientOptions::default() });
    (operator, client.unwrap())
}

async fn grpc(operator: &Operated, node: Member) -> KvClient<Channel> {
    KvClient::new(channel(operator.cluster.process(node).spec().listen).await.unwrap())
}

/// Writes `t/N` with `n` and a unique `name` of 1,000 bytes, 100 rows at each timestamp.
async fn fill(client: &Client, rows: usize) {
    let row = |n| Write::put(format!("t/{n:06}"), format!(r#"{{"n":{n},"name":"p{n:0999}"}}"#));
    for first in (0..rows).step_by(100) {
        client.batch((first..first + 100).map(row).collect()).await.unwrap();
    }
}

fn watch_of(prefix: &str, after: Timestamp) -> pb::WatchRequest {
    let span = KeyRange::prefix(prefix.as_bytes());
    let (start_key, end_key) = (span.start().clone(), span.end().clone());
    pb::WatchRequest { start_key, end_key, after: Some(after.get()), ..Default::default() }
}

/// Writes a value of the size `bytes`, and waits until a new watch has it.
async fn watch_a_change(client: &Client, mut grpc: KvClient<Channel>, bytes: usize) {
    let before = client.timestamp().await.unwrap();
    client.put("a/watched", vec![b'v'; bytes]).await.unwrap();
    let mut messages = grpc.watch(watch_of("a/", before)).await.unwrap().into_inner();
    while messages.message().await.unwrap().unwrap().changes.is_empty() {}
}

/// The use and the size of a pool.
async fn pool(operator: &Operated, pool: Pool) -> [usize; 2] {
    let address = operator.cluster.process(NODE).http();
    let (_, text) = http::get(address, "/metrics", PATIENCE).await.unwrap();
    ["bytes", "limit_bytes"].map(|figure| {
        let name = format!("isotherm_memory_pool_{figure}{{pool=\"{}\"}} ", pool.name());
        let value = text.lines().find_map(|line| line.strip_prefix(&name));
        value.unwrap_or_else(|| panic!("{name} is missing")).parse().unwrap()
    })
}

async fn assert_released(operator: &Operated, pools: &[Pool]) {
    for name in pools {
        eventually(PATIENCE, async || match pool(operator, *name).await {
            [0, _] => Ok(()),
            [used, _] => Err(format!("{used} bytes of {name:?}")),
        })
        .await;
    }
}

/// A cluster whose keys from `redis/0/m` on have lost their only node, its other node, and a timestamp before that.
async fn with_dead_range() -> (Operated, Client, Member, Timestamp) {
    let (mut operator, client) = start(2, 512).await;
    operator.eventually_ok("range split redis/0/m");
    let range = operator.until("range show z", |shown| shown.out.contains("redis/0/m")).json();
    let mut nodes = operator.cluster.nodes();
    nodes.sort_by_key(|node| range["replicas"][0]["node"] != operator.id(*node));
    let (from, to) = (operator.id(nodes[0]), operator.id(nodes[1]));
    operator.eventually_ok(&format!("range move {} --from {from} --to {to} --wait", range["id"]));
    client.put("a/1", "1").await.unwrap();
    let before = client.timestamp().await.unwrap();
    operator.kill(&nodes[1..]);
    (operator, client, nodes[0], before)
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_that_wait_for_a_dead_range_leave_the_memory_to_others() {
    let (operator, _, node, _) = with_dead_range().await;
    let many = |keys: [&'static str; 2]| pb::GetManyRequest {
        keys: keys.map(Into::into).into(),
        at: None,
    };
    let count = |table| pb::QueryRequest {
        sql: format!("SELECT count(*) FROM {table}"),
        ..Default::default()
    };
    let (others, mut calls, mut streams) =
        (grpc(&operator, node).await, JoinSet::new(), Vec::new());
    for _ in 0..100 {
        let mut other = others.clone();
        streams.push(other.query(count("z")).await.unwrap());
        calls.spawn(async move { other.get_many(many(["y", "z"])).await });
    }
    let mut own = grpc(&operator, node).await;
    for _ in 0..5 {
        sleep(Duration::from_millis(100)).await;
        own.query(count("a")).await.unwrap().into_inner().try_collect::<Vec<_>>().await.unwrap();
        assert_eq!(own.get_many(many(["a", "b"])).await.unwrap().into_inner().values.len(), 2);
    }
    assert!(calls.try_join_next().is_none(), "the others must still wait");
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_commands_that_wait_for_a_dead_range_leave_the_memory_to_others() {
    let (operator, _, node, _) = with_dead_range().await;
    let connect =
        async || RedisClient::connect(operator.cluster.redis_address(node)).await.unwrap();
    let (mut own, mut others) = (connect().await, Vec::new());
    assert_eq!(own.run("SET a 1").await, Reply::ok());
    for (connections, lines) in [(64, "KEYS z*"), (200, "MULTI,INCR z,PTTL z,GET z,EXEC")] {
        let commands = lines.split(',').flat_map(|line| encode(&Vec::from_iter(line.split(' '))));
        let commands = Vec::from_iter(commands);
        for _ in 0..connections {
            others.push_mut(connect().await).write(&commands).await.unwrap();
        }
        assert_eq!(own.run("MGET a b").await, Reply::Array(vec![Reply::bulk("1"), Reply::Null]));
        assert_eq!(own.run("KEYS a*").await, Reply::Array(vec![Reply::bulk("a")]));
        assert_eq!(own.run("EVAL return(redis.call('get',KEYS[1])) 1 a").await, Reply::bulk("1"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watches_of_a_dead_range_do_not_hold_up_another() {
    let (operator, client, node, before) = with_dead_range().await;
    let mut waiting = Vec::new();
    for _ in 0..3 {
        let mut others = grpc(&operator, node).await;
        for user in 0..100 {
            waiting.push(others.watch(watch_of(&format!("user/{user}/"), before)).await.unwrap());
        }
    }
    for bytes in [10, 200_000] {
        timeout(SOON, watch_a_change(&client, grpc(&operator, node).await, bytes)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn consumers_that_stop_reading_do_not_hold_up_another() {
    let (operator, client) = start(1, 512).await;
    let before = client.timestamp().await.unwrap();
    fill(&client, 3_000).await;
    // They share the window of one connection, which is soon full.
    let (others, mut stuck) = (grpc(&operator, NODE).await, JoinSet::new());
    for _ in 0..60 {
        let mut other = others.clone();
        stuck.spawn(async move { other.watch(watch_of("t/", before)).await });
    }
    for bytes in [10, 20_000, 500_000].repeat(2) {
        sleep(Duration::from_millis(500)).await;
        // An unread stream ends after a minute.
        let watched = watch_a_change(&client, grpc(&operator, NODE).await, bytes);
        timeout(Duration::from_secs(30), watched).await.unwrap();
    }
    drop((stuck, others));
    assert_released(&operator, &[Pool::Watches, Pool::Streams]).await;
}

/// All changes of a watch, whose `memory` is taken away after some of its messages. Also returns how often that happened.
async fn disturbed(mut watch: Watch, memory: Option<&WatchPool>) -> (Vec<Change>, usize) {
    let (mut changes, mut resolved, mut taken) = (Vec::<Change>::new(), Timestamp::ZERO, 0);
    let mut rng = fastrand::Rng::with_seed(1);
    while let Some(message) = watch.next().await.unwrap() {
        assert!(message.changes.iter().all(|change| change.ts > resolved));
        changes.extend(message.changes);
        if let Some(later) = message.resolved {
            assert!(later >= resolved && changes.iter().all(|change| change.ts <= later));
            resolved = later;
            if message.is_snapshot {
                break;
            }
        }
        if let Some(pool) =
            memory.map(WatchPool::budget).filter(|pool| pool.used() > 0 && rng.bool())
        {
            let (all, ()) = tokio::join!(pool.acquire(pool.bytes_max()), watch.give_way());
            // What it reads now finds no memory either.
            if let Ok(message) = timeout(Duration::from_millis(50), watch.next()).await {
                panic!("a message without memory: {message:?}");
            }
            drop(all);
            taken += 1;
        }
    }
    (changes, taken)
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_that_gives_its_memory_away_returns_the_same_changes() {
    let (operator, client) = start(1, 512).await;
    operator.eventually_ok("range split t/000130");
    let before = client.timestamp().await.unwrap();
    for rows in [300, 200] {
        fill(&client, rows).await;
        client.delete("t/000007").await.unwrap();
    }
    let all = || WatchOptions::new(KeyRange::prefix(b"t/"));
    let mut past = all().after(before).until(client.timestamp().await.unwrap());
    past.with_previous = true;
    let mut coalesced = past.clone();
    coalesced.coalesce = true;
    let compare = async |(options, message_bytes): (WatchOptions, usize)| {
        let memory = WatchPool::new(8 * MIB, 0);
        let (expected, _) = disturbed(client.watch(options.clone()), None).await;
        let watch = client.watch(options.clone()).within(&memory, message_bytes);
        let (changes, taken) = disturbed(watch, Some(&memory)).await;
        assert!(taken > 0 && expected.len() >= 299, "{options:?}: {taken}");
        assert!(changes == expected, "{options:?}: {} for {}", changes.len(), expected.len());
    };
    let cases =
        [(past.clone(), 50_000), (past, 130_000), (coalesced, 40_000), (all().snapshot(), 40_000)];
    join_all(cases.map(compare)).await;
}

/// The best row of `t`, by groups whose keys repeat its name `copies` times.
fn leaderboard(copies: usize) -> String {
    let key = vec!["name"; copies].join(" || ");
    format!("SELECT sum(n) FROM t GROUP BY {key} ORDER BY 1 DESC LIMIT 1")
}

#[tokio::test(flavor = "multi_thread")]
async fn large_queries_take_turns_within_the_memory_of_a_small_node() {
    let (operator, client) = start(1, 256).await;
    fill(&client, 7_000).await;
    // Each takes more than half of the pool.
    let sql = leaderboard(2);
    let small = async {
        loop {
            assert_eq!(answer(&client, "SELECT sum(n) FROM t WHERE _key < 't/000004'").await, "6");
            let [used, size] = pool(&operator, Pool::Queries).await;
            assert!(used <= size && size < 32 * MIB, "{used} of {size}");
        }
    };
    tokio::select! {
        answers = join_all((0..8).map(|_| answer(&client, &sql[..]))) => assert_eq!(answers, ["6999"; 8]),
        _ = small => {}
    }
    let error = client.query(&leaderboard(10)[..]).await.unwrap_err();
    assert!(error.kind == ErrorKind::Invalid && error.message.contains("more memory"), "{error}");
    assert_released(&operator, &[Pool::Queries, Pool::Scans]).await;
}

/// Keeps more than half of the pool of a node with 512 MiB while it counts the rows of `table`.
fn staged(table: &str) -> String {
    format!(
        "WITH kept AS (SELECT i || '{:0500}' AS name FROM generate_series(1, 18000) g(i) LIMIT 18000), \
         counted AS (SELECT count(*) AS n FROM {table}) SELECT count(kept.name), max(counted.n) FROM kept, counted",
        0
    )
}

async fn until_queries_hold(operator: &Operated, bytes: usize) {
    eventually(PATIENCE, async || match pool(operator, Pool::Queries).await {
        [used, _] if used >= bytes => Ok(()),
        [used, _] => Err(format!("only {used} bytes")),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_stages_take_turns_and_return_their_memory_also_after_a_cancel() {
    let (operator, client) = start(1, 512).await;
    fill(&client, 100).await;
    let sql = staged("t");
    assert_eq!(join_all((0..16).map(|_| answer(&client, &sql[..]))).await, ["18000 100"; 16]);
    let looked_up = "SELECT count(*) FROM t JOIN generate_series(1, 20000) g(i) ON g.i = t.n";
    assert_eq!(join_all((0..4).map(|_| answer(&client, looked_up))).await, ["99"; 4]);
    assert_released(&operator, &[Pool::Queries, Pool::Scans, Pool::Reads]).await;

    let slow = "SELECT count(*) FROM generate_series(1, 9000) a(i), generate_series(1, 9000) b(j) WHERE upper(i || '-' || j) LIKE '%1_2_3%'";
    let mut stream = client.query_stream(slow).await.unwrap();
    until_queries_hold(&operator, MIB).await;
    let listed = operator.ok("query list -o json").json();
    operator.ok(&format!("query cancel {}", listed["queries"][0]["id"].as_str().unwrap()));
    let error = stream.next_rows().await.unwrap_err();
    assert!(error.message.contains("cancelled"), "{error:?}");
    // The thread of the join has the memory until it ends.
    timeout(SOON / 2, assert_released(&operator, &[Pool::Queries])).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_stages_that_wait_for_a_dead_range_leave_the_memory_to_others() {
    let (operator, _, node, _) = with_dead_range().await;
    let request = |table| pb::QueryRequest { sql: staged(table), ..Default::default() };
    let mut grpc = grpc(&operator, node).await;
    let _stuck = grpc.query(request("z")).await.unwrap();
    for _ in 0..2 {
        sleep(Duration::from_millis(500)).await;
        let messages = grpc.query(request("a")).await.unwrap().into_inner();
        timeout(SOON, messages.try_collect::<Vec<_>>()).await.unwrap().unwrap();
    }
}

pub async fn console_query(
    operator: &Operated,
    sql: &str,
    is_live: bool,
) -> Lines<BufReader<TcpStream>> {
    let address = operator.cluster.process(Member::Meta(0)).http();
    let (mut socket, body) = (
        TcpStream::connect(address).await.unwrap(),
        json!({"sql": sql, "live": is_live}).to_string(),
    );
    let headers =
        format!("content-type: application/json; charset=utf-8\r\ncontent-length: {}", body.len());
    let request = format!("POST /api/query HTTP/1.0\r\nhost: {address}\r\n{headers}\r\n\r\n{body}");
    socket.write_all(request.as_bytes()).await.unwrap();
    BufReader::new(socket).lines()
}

async fn assert_shows(lines: &mut Lines<BufReader<TcpStream>>, number: &str) {
    let mut line = String::new();
    while !line.starts_with('{') {
        line = lines.next_line().await.unwrap().unwrap();
    }
    assert!(line.contains(&format!(r#""rows":[[{{"number":"{number}"}}]]"#)), "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_node_answers_large_groupings_also_for_the_console_of_a_member() {
    let args = vec![format!("--memory-bytes={}", 8192 * MIB).into()];
    let options =
        ClusterOptions { member_args: [(NODE, args)].into(), certs: None, ..with_redis(1) };
    let operator = Operated::start_empty(options).await;
    let client = client(&operator.cluster);
    fill(&client, 7_000).await;
    assert_eq!(answer(&client, &leaderboard(10)[..]).await, "6999");
    assert_shows(&mut console_query(&operator, &leaderboard(10), false).await, "6999").await;

    let mut live = console_query(&operator, "SELECT count(*) FROM t", true).await;
    assert_shows(&mut live, "7000").await;
    client.delete("t/000001").await.unwrap();
    timeout(PATIENCE, assert_shows(&mut live, "6999")).await.unwrap();
    let sizes = join_all(Pool::ALL.iter().map(|name| pool(&operator, *name))).await;
    assert!((7000 * MIB..8192 * MIB).contains(&sizes.iter().map(|[_, size]| size).sum()));
}
