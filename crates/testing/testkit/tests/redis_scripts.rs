//! Lua scripts through the Redis port.

use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::redis_spans::lose_upper_keys;
use futures::future::join_all;
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{ClusterOptions, Member};
use std::collections::BTreeSet;
use std::time::Duration;

const NODE: Member = Member::Node(0);
/// A fixed window, with the commands that rate limiters use.
const LIMITER: &str = "
    local key, seconds = KEYS[1], tonumber(ARGV[1])
    if redis.call('set', key, 0, 'NX') then redis.call('expire', key, seconds) end
    assert(redis.call('pttl', key) > 0)
    return redis.call('incrby', key, 1)";

/// Runs `source`; `rest` has the number of keys, the keys and the arguments.
async fn eval(client: &mut RedisClient, source: &str, rest: &str) -> Reply {
    let words: Vec<_> = ["EVAL", source].into_iter().chain(rest.split(' ')).collect();
    client.call(&words).await.unwrap()
}

async fn wait_for(operator: &Operated, node: Member, expected: &str) {
    eventually(PATIENCE, || async move {
        let mut client = operator.cluster.redis(node).await;
        let reply = eval(&mut client, "redis.call('set', KEYS[1], 1) return 'ran'", "1 available")
            .await
            .text();
        if reply.ends_with(expected) { Ok(()) } else { Err(reply) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_limiter_counts_exactly_through_all_nodes() {
    let options = ClusterOptions { nodes: 3, ranges: 1, redis: true, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    operator.ok("config set redis.scripts true");
    let mut clients = Vec::new();
    for node in (0..3).map(Member::Node) {
        wait_for(&operator, node, "ran").await;
        for _ in 0..8 {
            clients.push(operator.cluster.redis(node).await);
        }
    }
    let hits = clients.iter_mut().map(|client| async move {
        let digest = client.call(&["SCRIPT", "LOAD", LIMITER]).await.unwrap().text();
        let mut replies = Vec::new();
        for _ in 0..20 {
            replies.push(client.run(&format!("EVALSHA {digest} 1 hot 3600")).await);
        }
        replies
    });
    // A stalled machine can time out calls. Their errors have to be true, too.
    let (mut counts, mut unknown) = (BTreeSet::new(), 0);
    for reply in join_all(hits).await.concat() {
        match reply {
            Reply::Integer(count) => assert!(counts.insert(count), "{count} was returned twice"),
            error if error.is_error("may have been") => unknown += 1,
            error => assert!(error.is_error("not applied"), "{error:?}"),
        }
    }
    let total: usize = clients[0].run("GET hot").await.text().parse().unwrap();
    let confirmed = counts.len();
    assert!(confirmed >= 400, "only {confirmed} of 480 calls succeeded");
    assert!((confirmed..=confirmed + unknown).contains(&total), "{total}, {confirmed}, {unknown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_need_the_setting_and_an_endless_one_harms_no_other() {
    let operator = &Operated::start_empty(with_redis(1)).await;
    operator.ok("config set redis.scripts false");
    wait_for(operator, NODE, "`isotherm config set redis.scripts true`").await;
    operator.ok("config set redis.scripts true");
    wait_for(operator, NODE, "ran").await;
    // Only a round in which the other client ends first proves that it did not wait.
    eventually(PATIENCE, || serve_beside_endless_script(operator)).await;
    let mut client = operator.cluster.redis(NODE).await;
    commands_see_the_writes_of_their_script(&mut client).await;
    script_beyond_a_limit_writes_nothing(&mut client).await;
}

async fn one_node_with_scripts() -> Operated {
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("config set redis.scripts true");
    wait_for(&operator, NODE, "ran").await;
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn lua_gives_the_results_of_redis() {
    let operator = one_node_with_scripts().await;
    let (mut client, mut wrong) = (operator.cluster.redis(NODE).await, Vec::new());
    for (body, expected) in [
        ("math.randomseed(1) return {math.random(1e9), math.random(1e9)}", "[41630345, 454492445]"),
        ("math.randomseed(-5) return math.random(1e9)", "816816493"),
        ("math.randomseed(1e12) return math.random(1e9)", "759326152"),
        ("return select(2, coroutine.resume(coroutine.create(fail))).code", "5"),
        ("return {select(2, xpcall(fail, type)), select(2, pcall(fail))}", "[table, x]"),
        ("local t = {} for i = 1, 7999 do t[i] = i end return #{unpack(t)}", "7999"),
        ("for i = 1, 40 do local copy = large .. i end return 'done'", "done"),
        ("local s = '' for i = 1, 50 do s = s .. large:sub(1, 2e4) end return #s", "1000000"),
        ("local s, n = large:gsub(' ', '%0%0') return {#s, n}", "[1200000, 200000]"),
        ("return (('a b c'):gsub('%a', {a = 1, c = 'x'}))", "1 b x"),
        ("return redis.pcall('zadd').err:match(':(.*)')", " 'zadd' (Isotherm does not support it)"),
        ("return redis.pcall('config', 'set').err:match(\"'(.*)'\")", "config set"),
    ] {
        let source = format!(
            "local function fail() error({{err = 'x', code = 5}}) end
             local large = ('word '):rep(2e5)
             {body}"
        );
        let reply = eval(&mut client, &source, "0").await.text();
        if reply != expected {
            wrong.push((body, reply));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

async fn repeat(operator: &Operated, words: &[&str]) {
    let mut client = operator.cluster.redis(NODE).await;
    loop {
        client.call(words).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn script_that_keeps_conflicting_does_not_fail_its_group() {
    let operator = one_node_with_scripts().await;
    let conflicting = ["EVAL", "redis.call('incr', 'busy') for i = 1, 5e5 do end", "1", "hot"];
    let increment = ["INCR", "busy"];
    let load = [&conflicting[..], &increment[..], &increment[..], &increment[..]];
    let count = async {
        let mut client = operator.cluster.redis(NODE).await;
        for expected in 1..=15 {
            assert_eq!(eval(&mut client, LIMITER, "1 hot 3600").await, Reply::Integer(expected));
        }
    };
    tokio::select! {
        () = count => {}
        _ = join_all(load.map(|words| repeat(&operator, words))) => unreachable!(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_of_a_transaction_share_one_time_limit() {
    let operator = one_node_with_scripts().await;
    let mut client = operator.cluster.redis(NODE).await;
    client.run("MULTI").await;
    for _ in 0..1000 {
        let source = "for i = 1, 2000 do redis.call('incr', 'n') end";
        assert_eq!(eval(&mut client, source, "0").await.text(), "QUEUED");
    }
    let reply = client.run("EXEC").await;
    assert!(reply.is_error("not applied") && reply.is_error("in time"), "{reply:?}");
    assert_eq!(client.run("GET n").await, Reply::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_of_an_unavailable_range_hold_up_no_others() {
    const TRANSACTIONS: usize = 10;
    const COUNT: &str = "return(redis.call('incr',KEYS[1]))";
    let mut operator = Operated::start_empty(with_redis(2)).await;
    operator.ok("config set scheduler.enabled false");
    operator.ok("config set redis.scripts true");
    let node = Member::Node(lose_upper_keys(&mut operator).await);
    let mut other = operator.cluster.redis(node).await;
    wait_for(&operator, node, "ran").await;
    assert_eq!(eval(&mut other, COUNT, "1 b").await, Reply::Integer(1));

    // More than a node runs at once, both by themselves and in transactions.
    let mut stuck = Vec::new();
    for n in 0..50 {
        let mut client = operator.cluster.redis(node).await;
        let mut line = format!("EVAL {COUNT} 1 z{n}");
        if n < TRANSACTIONS {
            client.run("MULTI").await;
            client.run(&line).await;
            line = "EXEC".to_owned();
        }
        stuck.push(async move { client.run(&line).await });
    }
    let stuck: Vec<_> = stuck.into_iter().map(tokio::spawn).collect();
    // They look for their leader first.
    tokio::time::sleep(Duration::from_millis(600)).await;
    assert_eq!(eval(&mut other, COUNT, "1 b").await, Reply::Integer(2));
    assert!(!stuck[0].is_finished(), "the other client had to wait until they gave up");
    for (n, reply) in join_all(stuck).await.into_iter().enumerate() {
        let reply = reply.unwrap();
        let expected = if n < TRANSACTIONS { "not applied" } else { "not applied: its first key" };
        assert!(reply.is_error(expected), "{n}: {reply:?}");
    }
    scripts_that_wait_for_a_later_key_give_way(&mut operator, node).await;
}

async fn scripts_that_wait_for_a_later_key_give_way(operator: &mut Operated, node: Member) {
    const BOTH: &str = "redis.call('incr',KEYS[1]);return(redis.call('incr',ARGV[1]))";
    let mut stuck = Vec::new();
    for n in 0..36 {
        let mut client = operator.cluster.redis(node).await;
        let first = if n % 3 == 0 { "b".to_owned() } else { format!("c{n}") };
        let mut line = format!("EVAL {BOTH} 1 {first} z{n}");
        if n % 3 == 1 {
            client.run("MULTI").await;
            client.run(&line).await;
            line = "EXEC".to_owned();
        }
        stuck.push(async move { client.run(&line).await });
    }
    let stuck: Vec<_> = stuck.into_iter().map(tokio::spawn).collect();
    let mut other = operator.cluster.redis(node).await;
    for expected in 1..=3 {
        assert_eq!(eval(&mut other, BOTH, "1 b d").await, Reply::Integer(expected));
    }
    assert!(!stuck.iter().any(|script| script.is_finished()), "the other client had to wait");

    // Those that the range answers in time start again, and count once.
    operator.launch(&[if node == NODE { Member::Node(1) } else { NODE }]);
    for (n, reply) in join_all(stuck).await.into_iter().enumerate().filter(|(n, _)| n % 3 > 0) {
        let reply = reply.unwrap();
        if !reply.is_error("may have been") {
            let expected = if reply.is_error("not applied") { "nil" } else { "1" };
            assert_eq!(other.run(&format!("GET c{n}")).await.text(), expected, "{n}: {reply:?}");
        }
    }
}

async fn serve_beside_endless_script(operator: &Operated) -> Result<(), String> {
    let (mut stuck, mut other) =
        (operator.cluster.redis(NODE).await, operator.cluster.redis(NODE).await);
    let source =
        "redis.call('set', KEYS[1], 1) while true do pcall(function() while true do end end) end";
    let endless = tokio::spawn(async move { eval(&mut stuck, source, "1 lost").await });
    for _ in 0..5 {
        assert_eq!(other.run("GET lost").await, Reply::Null);
        assert_eq!(
            eval(&mut other, "return redis.call('get', KEYS[1])", "1 available").await.text(),
            "1"
        );
    }
    let ended_first = endless.is_finished();
    let reply = endless.await.unwrap();
    assert!(reply.is_error("cut off"), "{reply:?}");
    assert_eq!(other.run("GET lost").await, Reply::Null);
    if ended_first { Err("the other client was not served meanwhile".to_owned()) } else { Ok(()) }
}

async fn commands_see_the_writes_of_their_script(client: &mut RedisClient) {
    assert_eq!(client.run("MSET w:a 1 w:b 2").await, Reply::ok());
    for (source, expected) in [
        ("redis.call('rename', 'w:a', 'w:c') return redis.call('keys', 'w:*')", "[w:b, w:c]"),
        ("return redis.call('del', unpack(redis.call('keys', 'w:*')))", "2"),
        ("return tonumber(redis.call('time')[1]) > 1e9", "1"),
        (
            "redis.call('set', 'kept', 'x') redis.call('incr', 'kept')",
            "-ERR value is not an integer",
        ),
        ("return redis.call('get', 'kept')", "x"),
        ("return redis.pcall('multi')", "-ERR This Redis command is not allowed from script"),
    ] {
        let reply = eval(client, source, "0").await.text();
        assert!(reply.starts_with(expected), "{source}: {reply}");
    }
    let refused = client.run("EVAL_RO redis.call('del','kept') 0").await;
    assert!(refused.is_error("read-only scripts"), "{refused:?}");
}

async fn script_beyond_a_limit_writes_nothing(client: &mut RedisClient) {
    let large = "for i = 1, 9 do redis.pcall('set', 'large' .. i, ('x'):rep(5e5)) end";
    let reply = eval(client, large, "0").await;
    assert!(reply.is_error("cut off"), "{reply:?}");
    client.run("MULTI").await;
    client.run("SET n 5").await;
    eval(client, "return redis.call('incr', 'n')", "0").await;
    eval(client, "redis.call('incr', 'n') local t = {} t[1] = t return t", "0").await;
    let replies = client.run("EXEC").await.text();
    assert!(replies.starts_with("-ERR the script was cut off"), "{replies}");
    let long_key = "redis.call('set', 'n', 1) redis.call('set', ('k'):rep(5000), 1)";
    let reply = eval(client, long_key, "0").await;
    assert!(reply.is_error("cut off"), "{reply:?}");
    assert_eq!(client.run("MGET n large1").await.text(), "[nil, nil]");

    // An error that Redis has, too, fails only its command.
    for line in ["MULTI", "SET n 5", "EVAL return(redis.call('incr','n')) 0", "EVAL ( 0"] {
        client.run(line).await;
    }
    let replies = client.run("EXEC").await.text();
    assert!(replies.starts_with("[OK, 6, -"), "{replies}");
    assert_eq!(client.run("GET n").await.text(), "6");
}
