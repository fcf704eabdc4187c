//! `import redis://…` with the rights, URLs, certificates and clusters that real servers have.

use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::reference::Reference;
use isotherm_testkit::redis::Reply;
use isotherm_testkit::{Member, PortBlock};
use serde_json::json;

/// In the year 2100.
const LATER_MS: i64 = 4_102_444_800_123;
/// The rights from the manual, without `PTTL`: an import that needs it has inexact expiry times.
const RIGHTS: &str = "+@read +select +info +time +readonly -pttl";

async fn run_all(server: &Reference, lines: &[&str]) {
    let mut redis = server.connect().await;
    for line in lines {
        let reply = redis.run(line).await;
        assert!(!matches!(reply, Reply::Error(_)), "{line}: {reply:?}");
    }
}

async fn await_reply(server: &Reference, line: &str, part: &str) {
    eventually(PATIENCE, async || {
        let reply = server.connect().await.run(line).await.text();
        if reply.contains(part) { Ok(()) } else { Err(reply) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn user_with_some_keys_copies_those_and_learns_of_the_others() {
    let Some(server) = Reference::start().await else { return };
    let operator = Operated::start_empty(with_redis(1)).await;
    let lines = [
        &format!("SET app:lease 1 PXAT {LATER_MS}"),
        "HSET app:cart pears 2",
        // Redis tells the type of a key that the user may only write.
        "MSET other 1 log:1 1",
        &format!("ACL SETUSER app on >secret ~app:* %W~log:* {RIGHTS}"),
    ];
    run_all(&server, &lines).await;
    let import = format!("import redis://app:secret@{}", server.address);
    let imported = operator.run(&import);
    let summary = imported.json();
    assert_eq!((imported.code, &summary["rows"]), (1, &json!(2)), "{imported:?}");
    assert_eq!(summary["left_out"], json!({"key that this user may not read": 2}));
    let mut ours = operator.cluster.redis(Member::Node(0)).await;
    assert_eq!(ours.run("PEXPIRETIME app:lease").await, Reply::Integer(LATER_MS));
    assert_eq!(ours.run("HGET app:cart pears").await.text(), "2");

    run_all(&server, &["ACL SETUSER app -hgetall"]).await;
    let refused = operator.run(&import);
    assert!(refused.code == 1 && refused.err.contains("+@read"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_of_the_url_are_used_or_named() {
    let Some(server) = Reference::start().await else { return };
    let operator = Operated::start_empty(with_redis(1)).await;
    let user = format!("ACL SETUSER app on >secret ~* {RIGHTS}");
    run_all(&server, &["SET zero 0", "SELECT 3", "SET three 3", &user]).await;
    let import = |rest: &str| operator.run(&format!("import redis://{}{rest}", server.address));
    assert_eq!(import("?db=3").code, 0);
    for rest in ["/0?db=3", "?db=0&db=3", "?db=three", "?db=-1"] {
        assert_eq!(import(rest).code, 2, "{rest}");
    }
    assert_eq!(operator.ok("scan -o json").json()["key"], "redis/3/three");

    run_all(&server, &["CONFIG SET requirepass other"]).await;
    assert_eq!(import("/3?db=3&username=app&password=secret").code, 0);
    let refused = import("/3?username=app&password=secret&socket_timeout=5");
    assert!(refused.code == 2 && refused.err.contains("socket_timeout"), "{refused:?}");
    assert!(!refused.err.contains("secret"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn server_that_demands_a_certificate_gets_that_of_the_url() {
    let operator = Operated::start_empty(with_redis(1)).await;
    let [ca, node, app] = ["ca", "node", "app"].map(|dir| operator.path(dir).display().to_string());
    operator.ok(&format!("cert create-ca {ca}"));
    operator.ok(&format!("cert create-node --ca {ca} --out {node} 127.0.0.1"));
    operator.ok(&format!("cert create-client app --all --ca {ca} --out {app}"));
    let mut ports = PortBlock::take().unwrap();
    let address = ports.next_address().unwrap();
    let flags = format!(
        "--tls-port {} --tls-cert-file {node}/tls.crt --tls-key-file {node}/tls.key --tls-ca-cert-file {ca}/ca.crt",
        address.port()
    );
    let Some(server) = Reference::start_with(&flags).await else { return };
    run_all(&server, &["SET greeting hello"]).await;
    let import = format!("import rediss://{address}?ssl_ca_certs={ca}/ca.crt");
    operator.ok(&format!("{import}&ssl_certfile={app}/tls.crt&ssl_keyfile={app}/tls.key"));
    assert_eq!(operator.ok("get redis/0/greeting").out, "hello\n");
    for (rest, code) in [
        (String::new(), 3),
        (format!("&ssl_certfile={app}/tls.crt"), 2),
        (format!("&ssl_keyfile={app}/tls.key"), 2),
        (format!("&ssl_certfile={app}/missing"), 2),
    ] {
        let refused = operator.run(&format!("{import}{rest}"));
        assert!(refused.code == code && refused.err.contains("ssl_certfile"), "{refused:?}");
    }
}

/// A server of a Redis Cluster with the user `app`, and the port on which other servers meet it.
async fn cluster_server(ports: &mut PortBlock) -> Option<(Reference, u16)> {
    let bus = ports.next_address().unwrap().port();
    let flags = format!("--cluster-enabled yes --cluster-port {bus} --repl-diskless-sync-delay 0");
    let server = Reference::start_with(&flags).await?;
    run_all(&server, &[&format!("ACL SETUSER app on >secret ~* {RIGHTS}")]).await;
    Some((server, bus))
}

#[tokio::test(flavor = "multi_thread")]
async fn primary_without_slot_zero_and_its_replica_give_exact_expiry_times() {
    let mut ports = PortBlock::take().unwrap();
    let Some((primary, bus)) = cluster_server(&mut ports).await else { return };
    let (other, _) = cluster_server(&mut ports).await.unwrap();
    let (replica, _) = cluster_server(&mut ports).await.unwrap();
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", primary.address.port());
    run_all(&primary, &["CLUSTER ADDSLOTSRANGE 1 16383"]).await;
    run_all(&other, &["CLUSTER ADDSLOTS 0", &meet]).await;
    run_all(&replica, &[&meet]).await;
    let operator = Operated::start_empty(with_redis(1)).await;
    let id = primary.connect().await.run("CLUSTER MYID").await.text();
    await_reply(&primary, &format!("SET lease 1 PXAT {LATER_MS}"), "OK").await;
    await_reply(&replica, &format!("CLUSTER REPLICATE {id}"), "OK").await;
    await_reply(&replica, "INFO", "master_link_status:up").await;
    await_reply(&replica, "CLUSTER INFO", "cluster_state:ok").await;

    let mut ours = operator.cluster.redis(Member::Node(0)).await;
    let part = operator.run(&format!("import redis://app:secret@{}", primary.address));
    assert!(part.code == 5 && part.err.contains("--partial"), "{part:?}");
    assert_eq!(ours.run("EXISTS lease").await, Reply::Integer(0));
    let import =
        |server: &Reference| format!("import redis://app:secret@{} --partial", server.address);
    for server in [&primary, &replica] {
        operator.ok(&import(server));
        assert_eq!(ours.run("PEXPIRETIME lease").await, Reply::Integer(LATER_MS));
        assert_eq!(ours.run("DEL lease").await, Reply::Integer(1));
    }
    run_all(&replica, &["ACL SETUSER app -readonly"]).await;
    let refused = operator.run(&import(&replica));
    assert!(refused.code == 1 && refused.err.contains("+readonly"), "{refused:?}");
}
