//! Damaged conversations with a real node. The fuzz targets see only one parser each.

use super::fixture::{DECLARATIONS, FIRST, TABLES, connect, one_node, wait_for_gauge};
use super::protocol::ABOVE;
use super::wire::{
    Wire, bind, cancel_request, close, describe, execute, flush, framed, parse, password, query,
    startup, sync,
};
use crate::common::operated::Operated;
use fastrand::Rng;
use isotherm_net::Credentials;
use isotherm_testkit::{LogAlarmKind, ProcessCluster};

const STATEMENTS: [&str; 12] = [
    ABOVE,
    TABLES,
    "SELECT _key FROM small WHERE n = ANY($1)",
    "SELECT $1::timestamptz + INTERVAL '1 day'",
    "SELECT set_config('TimeZone', $1, false)",
    "COPY small TO STDOUT (FORMAT binary)",
    "DECLARE p BINARY CURSOR WITH HOLD FOR SELECT * FROM small",
    "FETCH 2 FROM p",
    "BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT a",
    "ROLLBACK TO a",
    "DISCARD ALL",
    "SHOW ALL",
];

fn damage(random: &mut Rng, bytes: &mut Vec<u8>) {
    let at = random.usize(..=bytes.len());
    let end = bytes.len().min(at + random.usize(1..=4));
    match random.u8(..5) {
        0 => bytes.truncate(at),
        1 => bytes.insert(at, random.u8(..)),
        2 => drop(bytes.drain(at..end)),
        3 => bytes[at..end].fill(random.u8(..128)),
        _ => bytes[at..end].fill(random.choice([0, 1, 0x7f, 0x80, 0xff]).unwrap()),
    }
}

/// Messages with right lengths, of which some are damaged or in the wrong place.
fn conversation(random: &mut Rng) -> Vec<u8> {
    let mut messages = Vec::new();
    for _ in 0..3 {
        let [first, sql] = [(); 2].map(|()| random.choice(STATEMENTS).unwrap());
        let name = random.choice(["", "p"]).unwrap();
        let value = random.choice(["2", "{1,2}", "2026-01-02 +01"]).filter(|_| sql.contains('$'));
        messages.extend([
            query(first),
            parse(name, sql),
            describe(b'S', name),
            bind(name, name, value.as_slice()),
            describe(b'P', name),
            execute(name, 1),
            flush(),
            close(b'S', name),
            execute(name, 0),
            sync(),
        ]);
    }
    for _ in 0..random.u8(1..4) {
        let [one, other] = [(); 2].map(|()| random.usize(..messages.len()));
        let mut body = messages[one][5..].to_vec();
        messages[one] = match random.u8(..4) {
            0 => messages[other].clone(),
            1 => framed(random.choice(*b"QPBDECFdcfp").unwrap(), &body),
            _ => {
                damage(random, &mut body);
                framed(messages[one][0], &body)
            }
        };
    }
    messages.concat()
}

pub async fn send_damaged_logins(cluster: &ProcessCluster, credentials: &Credentials, count: u64) {
    let [tls, gss] = [80_877_103, 80_877_104].map(|code| [8, code].map(i32::to_be_bytes).concat());
    let openings = [&[][..], &[], &tls, &gss, &cancel_request([1, 2])];
    for seed in 0..count {
        let random = &mut Rng::with_seed(seed);
        let opening = random.choice(openings).unwrap();
        let mut bytes = [opening, &startup("ann", "redis/0/"), &password("0123456789")].concat();
        damage(random, &mut bytes);
        let mut wire = Wire::open(cluster.postgres_address(FIRST), credentials).await;
        wire.send(&[bytes]).await;
        wire.finish().await;
    }
    assert_no_panic(cluster);
}

fn assert_no_panic(cluster: &ProcessCluster) {
    let alarms = cluster.log_alarms().unwrap();
    assert!(alarms.iter().all(|(_, alarm)| alarm.kind != LogAlarmKind::Panic), "{alarms:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn node_answers_after_thousands_of_damaged_conversations() {
    let operator = Operated::start_empty(one_node()).await;
    let cluster = &operator.cluster;
    operator.eventually_ok(DECLARATIONS[0]);
    for n in 1..=3 {
        operator.ok(&format!(r#"put small/{n} {{"n":{n}}}"#));
    }
    let mut bystander = connect(cluster, FIRST).await;
    send_damaged_logins(cluster, &Credentials::process(), 1500).await;
    let mut suspended = 0;
    for seed in 0..1000 {
        let (random, mut wire) = (&mut Rng::with_seed(seed), connect(cluster, FIRST).await);
        let mut bytes = conversation(random);
        if seed % 4 == 0 {
            // With a wrong length, the node waits for more until the input ends.
            damage(random, &mut bytes);
            wire.send(&[bytes]).await;
            wire.finish().await;
            continue;
        }
        wire.send(&[bytes, sync(), framed(b'X', &[])]).await;
        while let seen = wire.next().await
            && seen != "disconnected"
        {
            assert_ne!(seen, "error XX000", "seed {seed}: {}", wire.error);
            suspended += usize::from(seen == "suspended");
        }
    }
    assert_no_panic(cluster);
    assert!(suspended > 100, "only {suspended} portals got as far as a row");
    assert_eq!(bystander.rows("SELECT sum(n) FROM small").await, "6");
    drop(bystander);
    wait_for_gauge(cluster, "isotherm_postgres_connections", false).await;
}
