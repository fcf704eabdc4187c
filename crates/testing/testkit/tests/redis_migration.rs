//! From a real Redis to Isotherm, and back.

use crate::common::operated::{Operated, with_redis};
use crate::common::reference::Reference;
use crate::common::script::CommandOutput;
use isotherm_testkit::Member;
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use isotherm_types::limits::{HASH_BYTES_MAX, KEY_BYTES_MAX, VALUE_BYTES_MAX};
use serde_json::json;
use std::process::{Command, Stdio};

const KEYS: usize = 100_000;
/// In the year 2100.
const LATER_MS: usize = 4_102_444_800_000;

type Line = Vec<Vec<u8>>;

fn line<const N: usize>(words: [&[u8]; N]) -> Line {
    words.map(<[u8]>::to_vec).into()
}

async fn run_all(redis: &mut RedisClient, lines: &[Line]) -> Vec<Reply> {
    let mut replies = Vec::new();
    for pipeline in lines.chunks(500) {
        redis
            .write(&pipeline.iter().flat_map(|line| encode(line)).collect::<Vec<_>>())
            .await
            .unwrap();
        for _ in pipeline {
            replies.push(redis.read().await.unwrap());
        }
    }
    replies
}

/// Commands that write `KEYS` keys with any bytes, and those that read them with their expiry times.
fn data() -> (Vec<Line>, Vec<Line>) {
    let (mut rng, mut writes, mut reads) = (fastrand::Rng::with_seed(1), Vec::new(), Vec::new());
    for n in 0..KEYS {
        let mut bytes = |most| Vec::from_iter((0..rng.usize(..=most)).map(|_| rng.u8(..)));
        let key =
            if n == 0 { Vec::new() } else { [format!("{n}:").into_bytes(), bytes(8)].concat() };
        if n % 5 == 4 {
            writes.push(line([b"HSET", &key, b"\xff", &bytes(30), b"", &bytes(3), b"n", b"12"]));
            reads.extend([line([b"HMGET", &key, b"\xff", b"", b"n"]), line([b"HLEN", &key])]);
        } else {
            let value = if n == 1 { vec![7; VALUE_BYTES_MAX] } else { bytes(60) };
            writes.push(line([b"SET", &key, &value]));
            reads.push(line([b"GET", &key]));
        }
        if n % 4 == 3 {
            writes.push(line([b"PEXPIREAT", &key, (LATER_MS + n).to_string().as_bytes()]));
        }
        reads.push(line([b"PEXPIRETIME", &key]));
    }
    (writes, reads)
}

/// Runs `export`, and gives its output to `redis-cli --pipe`.
fn export_into(redis: &Reference, operator: &Operated, flags: &str) -> CommandOutput {
    let args =
        Vec::from_iter(["export", "--format", "resp"].into_iter().chain(flags.split_whitespace()));
    let mut export = operator
        .script
        .command(&args)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut pipe = Command::new("redis-cli");
    pipe.args(["-p", &redis.address.port().to_string(), "--pipe"])
        .stdin(export.stdout.take().unwrap());
    let piped = CommandOutput::from(pipe.output().unwrap());
    assert!(piped.code == 0 && piped.out.contains("errors: 0,"), "{piped:?}");
    export.wait_with_output().unwrap().into()
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_go_from_redis_to_isotherm_and_back_with_their_expiry_times() {
    let Some(reference) = Reference::start().await else { return };
    let operator = Operated::start_empty(with_redis(1)).await;
    let (mut redis, (writes, reads)) = (reference.connect().await, data());
    run_all(&mut redis, &writes).await;
    let expected = run_all(&mut redis, &reads).await;

    let summary =
        operator.ok(&format!("import redis://{} --timeout 60s", reference.address)).json();
    let counts = ["strings", "hashes", "expiring"].map(|count| summary[count].clone());
    assert_eq!(
        (counts, &summary["prefix"]),
        ([80_000, 20_000, 25_000].map(Into::into), &json!("redis/0/"))
    );
    let mut ours = operator.cluster.redis(Member::Node(0)).await;
    assert!(
        run_all(&mut ours, &reads[..3000]).await == expected[..3000],
        "the Redis port shows them"
    );

    assert_eq!(redis.run("FLUSHALL").await, Reply::ok());
    // A key that exists is replaced, also if it has another type.
    run_all(&mut redis, &[line([b"SET", &writes[5][1], b"old"]), line([b"RPUSH", b"", b"old"])])
        .await;
    assert_eq!(export_into(&reference, &operator, "--timeout 60s").code, 0);
    assert!(run_all(&mut redis, &reads).await == expected);
    assert_eq!(redis.run("DBSIZE").await, Reply::Integer(KEYS as i64));
}

#[tokio::test(flavor = "multi_thread")]
async fn import_reports_what_it_leaves_out_and_keeps_databases_apart() {
    let Some(reference) = Reference::start().await else { return };
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("config set redis.prefixes 3=cache/");
    let (mut redis, address) = (reference.connect().await, reference.address);
    let half = vec![1; VALUE_BYTES_MAX];
    let lines = [
        line([b"SET", b"zero", b"0"]),
        line([b"PFADD", b"visitors", b"ada"]),
        line([b"SET", b"text", b"HYLL is only how this text begins"]),
        line([b"SELECT", b"3"]),
        line([b"SET", b"kept", b"1"]),
        line([b"RPUSH", b"list\x1b[2J", b"a"]),
        line([b"ZADD", b"ranks", b"1", b"a"]),
        line([b"HSET", b"wide", b"f", &half[..HASH_BYTES_MAX]]),
        line([b"SET", &half[..KEY_BYTES_MAX], b"v"]),
        line([b"SET", b"eternal", b"v", b"PXAT", b"99999999999999"]),
        line([b"CONFIG", b"SET", b"proto-max-bulk-len", b"2mb"]),
        line([b"SETRANGE", b"long", b"1", &half]),
        line([
            b"ACL",
            b"SETUSER",
            b"reader",
            b"on",
            b">secret",
            b"~*",
            b"+@read",
            b"+select",
            b"-pexpiretime",
            b"-memory",
        ]),
        line([b"CONFIG", b"SET", b"requirepass", b"other"]),
    ];
    assert!(
        !run_all(&mut redis, &lines).await.iter().any(|reply| matches!(reply, Reply::Error(_)))
    );
    for url in [format!("redis://{address}"), format!("redis://reader:wrong@{address}")] {
        let refused = operator.run(&format!("import {url}"));
        assert!(
            refused.code == 5
                && refused.err.contains("REDISCLI_AUTH")
                && !refused.err.contains("wrong"),
            "{refused:?}"
        );
    }
    let mistyped = operator.run(&format!("import REDIS://:other@{address}"));
    assert!(mistyped.code == 2 && !mistyped.err.contains(":other"), "{mistyped:?}");
    let warned = operator.ok(&format!("import redis://:other@{address}/0 --dry-run"));
    assert!(warned.err.contains("1 × HyperLogLog, such as visitors"), "{warned:?}");
    let unnamed = operator.run(&format!("import redis://:other@{address}"));
    assert!(unnamed.code == 2 && unnamed.err.contains("database 3 has keys too"), "{unnamed:?}");
    let url = format!("redis://:other@{address}/3");
    assert_eq!(operator.run(&format!("import {url} --record")).code, 2);
    assert_eq!(operator.run(&format!("import {url} --dry-run")).json()["rows"], 1);
    assert_eq!(operator.ok("scan").out, "");

    let imported = operator.run(&format!("import {url}"));
    let left_out = json!({
        "list": 1, "zset": 1, "hash above 128 KiB": 1, "string above 1 MiB": 1, "key above 4 KiB": 1,
        "expiry in more than 100 years": 1,
    });
    assert_eq!((imported.code, &imported.json()["left_out"]), (1, &left_out));
    assert!(
        imported.err.contains("database 0 has keys too") && !imported.err.contains('\u{1b}'),
        "{imported:?}"
    );
    assert_eq!(operator.ok("get cache/kept -o json").json()["value"], "1");

    // Without the commands of Redis 7, and with the password in a variable.
    assert_eq!(redis.run("PEXPIRE kept 3600000").await, Reply::Integer(1));
    let mut limited = operator.script.command(&[
        "import",
        &format!("redis://reader@{address}/3"),
        "--prefix",
        "copy/",
    ]);
    let refused = CommandOutput::from(limited.env("REDISCLI_AUTH", "secret").output().unwrap());
    assert!(refused.code == 5 && refused.err.contains("may not run INFO"), "{refused:?}");
    let limited = CommandOutput::from(limited.arg("--partial").output().unwrap());
    assert_eq!((&limited.json()["left_out"], &limited.json()["expiring"]), (&left_out, &json!(1)));
    assert!(limited.err.contains("may not run INFO"), "{limited:?}");
    let left_ms = operator.ok("ttl copy/kept -o json").json()["ttl_ms"].as_u64().unwrap();
    assert!((3_400_000..3_700_000).contains(&left_ms), "{left_ms}");

    run_all(&mut redis, &[line([b"CONFIG", b"SET", b"requirepass", b""]), line([b"FLUSHALL"])])
        .await;
    export_into(&reference, &operator, "");
    export_into(&reference, &operator, "--prefix copy/ke --strip-prefix");
    let found = ["GET kept", "SELECT 0", "GET copy/kept", "GET pt", "DBSIZE"]
        .map(|text| Vec::from_iter(text.split(' ').map(Vec::from)));
    let one = || Reply::bulk("1");
    assert_eq!(
        run_all(&mut redis, &found).await,
        [one(), Reply::ok(), one(), one(), Reply::Integer(2)]
    );

    let (dump, port) = (operator.path("dump.rdb"), address.port().to_string());
    assert!(
        Command::new("redis-cli")
            .args(["-p", &port, "--rdb"])
            .arg(&dump)
            .output()
            .unwrap()
            .status
            .success()
    );
    let refused = operator.run(&format!("import {}", dump.display()));
    assert!(refused.code == 1 && refused.err.contains("isotherm import redis://"), "{refused:?}");
}
