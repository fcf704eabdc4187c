//! Tokens, grants and the audit log on the Redis port.

use crate::common::eventually;
use crate::common::operated::{PATIENCE, with_redis};
use crate::common::operator::Operator;
use isotherm_net::{Credentials, Token, TokenDigest};
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{Member, ProcessCluster, isotherm_binary};
use std::fs;
use std::time::{Duration, Instant, SystemTime};
use tempfile::TempDir;

const NODE: Member = Member::Node(0);
const DENIED: &str = "the rights of shop do not allow";

/// A cluster whose user `shop` may write `own/` and read `seen/`.
struct Shop {
    root: Operator,
    cluster: ProcessCluster,
    token: String,
    dir: TempDir,
}

impl Shop {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (root, cluster) =
            Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
        for line in [
            "config set redis.scripts true",
            "config set audit.prefixes redis/0/own/",
            "put redis/0/seen/k 7",
            "put redis/0/hidden 7",
            "user create shop",
            "grant shop write --prefix redis/0/own/",
            "grant shop read --prefix redis/0/seen/",
            "token create shop --out shop",
        ] {
            root.ok(line);
        }
        let token = fs::read_to_string(dir.path().join("shop/token")).unwrap().trim().to_owned();
        let shop = Self { root, cluster, token, dir };
        eventually(PATIENCE, || shop.runs_scripts()).await;
        shop
    }

    async fn runs_scripts(&self) -> Result<(), String> {
        let mut redis = self.connect("shop").await;
        redis.run(&format!("AUTH {}", self.token)).await;
        let reply = redis.run("EVAL return(1) 0").await;
        if reply == Reply::Integer(1) { Ok(()) } else { Err(reply.text()) }
    }

    async fn connect(&self, folder: &str) -> RedisClient {
        let credentials = Credentials::load(&self.dir.path().join(folder), None).unwrap();
        RedisClient::connect_as(self.cluster.redis_address(NODE), &credentials).await.unwrap()
    }

    async fn log_in(&self) -> RedisClient {
        let mut redis = self.connect("shop").await;
        assert_eq!(redis.run(&format!("AUTH {}", self.token)).await, Reply::ok());
        redis
    }

    /// The node's events of one kind, once they contain `text`.
    async fn audited(&self, kind: &str, text: &str) -> String {
        let file = &self.cluster.process(NODE).spec().data_dir.join(format!("audit/{kind}.jsonl"));
        eventually(PATIENCE, || async move {
            let events = fs::read_to_string(file).unwrap_or_default();
            if events.contains(text) { Ok(()) } else { Err(format!("no {text} in {events}")) }
        })
        .await;
        fs::read_to_string(file).unwrap()
    }
}

async fn refuses(redis: &mut RedisClient, line: &str, part: &str) {
    let reply = redis.run(line).await;
    assert!(reply.is_error(part), "{line}: {reply:?}");
}

async fn wait_until_closed(mut redis: RedisClient) {
    let deadline = Instant::now() + PATIENCE;
    while redis.call(&["PING"]).await.is_ok() {
        assert!(Instant::now() < deadline, "the connection stays open");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A valid request with `key` as its first key.
fn example(name: &str, arity: i64, key: &str) -> String {
    match (name, arity.unsigned_abs() as usize) {
        ("scan", _) => "scan 0".to_owned(),
        ("iso.aggregate", _) => format!("{name} {key} count"),
        // A space would begin another argument.
        ("iso.query", _) => format!("{name} DESCRIBE\"{key}\""),
        ("rename" | "renamenx" | "lcs", _) => format!("{name} {key} own/k"),
        (_, 1) => name.to_owned(),
        (_, words) => format!("{name} {key}{}", " 1".repeat(words - 2)),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_data_command_is_refused_outside_the_grants() {
    let shop = Shop::start().await;
    let redis = &mut shop.log_in().await;
    assert_eq!(redis.run("SET own/k 7").await, Reply::ok());
    let Reply::Array(table) = redis.run("COMMAND").await else { panic!("no table") };
    let mut cases = Vec::new();
    for entry in &table {
        let Reply::Array(entry) = entry else { panic!("{entry:?}") };
        let (name, flags, categories) = (entry[0].text(), entry[2].text(), entry[6].text());
        let arity = entry[1].text().parse().unwrap();
        if categories.contains("@write") {
            cases.push((example(&name, arity, "seen/k"), flags));
        } else if categories.contains("@read") {
            cases.push((example(&name, arity, "hidden"), flags));
        } else {
            assert!(entry[3] == Reply::Integer(0) || name == "watch", "{name} has keys");
        }
    }
    assert!(cases.len() > 50, "{cases:?}");
    for line in [
        "MSET own/k 1 seen/k 1",
        "MSETNX own/new 1 new 1",
        "DEL own/k seen/k",
        "MGET own/k hidden",
        "RENAME own/k seen/k",
    ] {
        cases.push((line.to_owned(), String::new()));
    }
    for (line, flags) in &cases {
        refuses(redis, line, &format!("NOPERM {DENIED}")).await;
        let unless = |flag: &str| if flags.contains(flag) { "ERR" } else { DENIED };
        assert_eq!(redis.run("MULTI").await, Reply::ok());
        assert_eq!(redis.run("INCR own/k").await.text(), "QUEUED");
        refuses(redis, line, unless("no_multi")).await;
        refuses(redis, "EXEC", "EXECABORT").await;
        let script = format!("EVAL return(redis.call(unpack(ARGV))) 0 {line}");
        refuses(redis, &script, unless("noscript")).await;
    }
    for line in ["MULTI", "EVAL return(redis.call('del','hidden')) 0"] {
        redis.run(line).await;
    }
    let reply = redis.run("EXEC").await;
    assert!(reply.text().contains(DENIED), "{reply:?}");
    // A script that exceeds a limit cancels its whole block.
    let grow = "EVAL return(redis.call('setrange',KEYS[1],999999,'x')) 1 own/c";
    for line in ["MULTI", "SETRANGE own/a 999999 x", "SETRANGE own/b 999999 x", grow] {
        redis.run(line).await;
    }
    refuses(redis, "EXEC", "bytes in a transaction").await;
    refuses(redis, "WATCH hidden", DENIED).await;
    assert_eq!(redis.run("SELECT 1").await, Reply::ok());
    refuses(redis, "GET own/k", DENIED).await;

    // The holder of a certificate needs no password.
    let mut root = shop.connect("root").await;
    assert_eq!(root.run("KEYS *").await.text(), "[hidden, own/k, seen/k]");
    assert_eq!(root.run("MGET hidden own/k seen/k").await.text(), "[7, 7, 7]");
    assert_eq!(root.run("TTL seen/k").await.text(), "-1");
    shop.audited("refusal", "write the key redis/0/seen/k").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn info_counts_only_databases_that_a_grant_covers() {
    const FIRST: &str = "db0:keys=2,expires=0,avg_ttl=0\r\n";
    const SECOND: &str = "db1:keys=1,expires=0,avg_ttl=0\r\n";
    let shop = &Shop::start().await;
    shop.root.ok("put redis/1/k 7");
    shop.root.ok("grant shop read --prefix redis/1/");
    for (folder, lines) in [("root", [FIRST, SECOND].concat()), ("shop", SECOND.to_owned())] {
        let wanted = &format!("# Keyspace\r\n{lines}");
        eventually(PATIENCE, || async move {
            let mut redis = shop.connect(folder).await;
            // The new grant closes connections that were made before the node learned of it.
            if folder == "shop" {
                redis.call(&["AUTH", shop.token.as_str()]).await.map_err(|e| e.to_string())?;
            }
            let info = redis.call(&["INFO", "keyspace"]).await.map_err(|e| e.to_string())?.text();
            if info == *wanted { Ok(()) } else { Err(info) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_is_an_audited_password_whose_changes_end_open_connections() {
    let shop = Shop::start().await;
    client_without_tls_is_told_so(&shop).await;
    let (mut redis, token) = (shop.connect("shop").await, &shop.token);
    refuses(&mut redis, "GET own/k", "NOAUTH").await;
    refuses(&mut redis, "HELLO 3", "NOAUTH").await;
    refuses(&mut redis, "AUTH wrong", "WRONGPASS").await;
    refuses(&mut redis, &format!("AUTH root {token}"), "WRONGPASS").await;
    refuses(&mut redis, "GET own/k", "NOAUTH").await;
    let hello = redis.run(&format!("HELLO 3 AUTH shop {token}")).await;
    assert!(matches!(hello, Reply::Map(_)), "{hello:?}");
    for line in ["MULTI", "MSETNX own/once 1", "EXEC", "GET own/last", "RESET"] {
        let reply = redis.run(line).await;
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
    }
    refuses(&mut redis, "GET own/k", "NOAUTH").await;
    let events = shop.audited("data", "redis/0/own/last").await;
    assert_eq!(events.matches("redis/0/own/once").count(), 1, "{events}");
    shop.audited("login", "\"user\":\"shop\"").await;
    assert!(!shop.audited("refusal", "named user").await.contains(token.as_str()));

    let mut redis = shop.log_in().await;
    assert_eq!(redis.run("GET seen/k").await.text(), "7");
    shop.root.ok("revoke shop read --prefix redis/0/seen/");
    wait_until_closed(redis).await;
    let mut redis = shop.log_in().await;
    refuses(&mut redis, "GET seen/k", DENIED).await;
    let tokens = shop.root.ok("token list -o json").json();
    shop.root.ok(&format!("token revoke {}", tokens[0]["id"].as_str().unwrap()));
    wait_until_closed(redis).await;
    refuses(&mut shop.connect("shop").await, &format!("AUTH {token}"), "WRONGPASS").await;
}

async fn client_without_tls_is_told_so(shop: &Shop) {
    let address = shop.cluster.redis_address(NODE);
    let mut redis = RedisClient::connect_as(address, &Credentials::plain()).await.unwrap();
    refuses(&mut redis, &format!("AUTH {}", shop.token), "this port needs TLS").await;
    assert!(redis.call(&["GET", "seen/k"]).await.is_err());
    shop.audited("refusal", "the client does not use TLS").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn open_blocks_of_one_user_leave_room_for_those_of_another() {
    let shop = Shop::start().await;
    let mut idle = Vec::new();
    for bytes in [2_000_000, 400_000, 80_000, 16_000, 3000] {
        let echo = format!("ECHO {}", "x".repeat(bytes));
        loop {
            let mut redis = shop.log_in().await;
            redis.run("MULTI").await;
            let reply = redis.run(&echo).await;
            if reply.is_error("too many open transactions") {
                break;
            }
            assert!(reply.text() == "QUEUED" && idle.len() < 100, "{reply:?}");
            idle.push(redis);
        }
    }
    let watch: String = (0..100).map(|n| format!(" own/{n}")).collect();
    let watch = format!("WATCH{watch}");
    refuses(&mut shop.log_in().await, &watch, "too many open transactions").await;
    let mut root = shop.connect("root").await;
    let set = format!("SET k {}", "x".repeat(1_000_000));
    for (line, reply) in [(&*watch, "OK"), ("MULTI", "OK"), (&*set, "QUEUED"), ("EXEC", "[OK]")] {
        assert_eq!(root.run(line).await.text(), reply);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn list_of_tables_follows_the_grants_and_is_audited() {
    let shop = Shop::start().await;
    shop.root.ok("put redis/0/payroll/1 7");
    let reply = shop.log_in().await.call(&["ISO.QUERY", "SHOW TABLES"]).await.unwrap().text();
    assert!(reply.contains("[seen, seen/]") && !reply.contains("payroll"), "{reply}");
    // The end of the audited grant.
    shop.audited("data", "redis/0/own0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_log_covers_the_last_key_of_a_large_read() {
    let shop = Shop::start().await;
    let key = format!(" own/{}", "a".repeat(100));
    let reply = shop.log_in().await.run(&format!("EXISTS{} own/secret", key.repeat(30_000))).await;
    assert_eq!(reply, Reply::Integer(0));
    shop.audited("data", "redis/0/own/secret").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn audit_log_has_no_characters_that_steer_a_terminal() {
    let shop = Shop::start().await;
    let text = "odd\u{7f}\u{9b}\u{202e}\u{e0041}";
    shop.root.run(&format!("config set redis.scripts {text}"));
    let file = &shop.cluster.process(Member::Meta(0)).spec().data_dir.join("audit/setting.jsonl");
    eventually(PATIENCE, || async move {
        let events = fs::read_to_string(file).unwrap_or_default();
        assert!(events.chars().all(|c| matches!(c, ' '..='~' | '\n')), "{events:?}");
        let mut parsed = events.lines().flat_map(str::parse::<serde_json::Value>);
        if parsed.any(|event| event["value"] == text) { Ok(()) } else { Err(events.clone()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_ends_with_its_token_while_the_meta_service_is_down() {
    let mut shop = Shop::start().await;
    shop.token = "ab".repeat(32);
    let (digest, expires) =
        (TokenDigest::of(&shop.token), SystemTime::now() + Duration::from_secs(12));
    // `token create` takes only days.
    let token = Token { user: "shop".into(), digest, expires }.to_string();
    let set = shop.root.run_args(&["config", "set", &format!("token.{token:.12}"), &token]);
    assert_eq!(set.code, 0, "{set:?}");
    eventually(PATIENCE, || shop.runs_scripts()).await;
    let redis = shop.log_in().await;
    shop.cluster.kill(&[Member::Meta(0)]).unwrap();
    wait_until_closed(redis).await;
    shop.audited("refusal", "the client was revoked").await;
}
