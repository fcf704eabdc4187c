//! What follows from users and their rights: the audit log, the routes that they see, and a start without the meta service.

use super::{Secured, page, read, signal, wait_for};
use crate::common::eventually;
use isotherm_client::{Client, ClientOptions, KeyRange, ScanOptions};
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{self as pb, range_request};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use std::time::Duration;

const WAIT: Duration = Duration::from_secs(30);

#[test]
fn audit_log_says_who_did_what() {
    let secured = Secured::start();
    secured.admin("config set audit.prefixes cart/secret");
    let shop = secured.user("shop", &["write --prefix cart/"]);
    for (line, code) in [
        ("put cart/plain 1", 0),
        ("put cart/secret1 1", 0),
        ("scan --prefix cart/", 0),
        ("get other", 5),
        ("status", 5),
    ] {
        assert_eq!(secured.run(&shop, line).code, code, "{line}");
    }
    secured.admin("range split k");
    // The last events are written when the processes end.
    secured.admin(&format!("down --dir {}", secured.path("cluster").display()));
    let log = |kind: &str| -> String {
        secured
            .all_processes()
            .iter()
            .map(|process| read(process, &format!("audit/{kind}.jsonl")))
            .collect()
    };
    for expected in [
        json!({"event": "login", "user": "root", "by": "certificate"}),
        json!({"event": "login", "user": "shop", "by": "token"}),
        json!({"event": "setting", "user": "root", "name": "user.shop", "value": "isotherm:limited/shop?write=cart%2F"}),
        json!({"event": "admin", "user": "root", "path": "/isotherm.internal.v1.RangeService/SplitRange"}),
        json!({"event": "data", "user": "shop", "access": "write", "key": "cart/secret1"}),
        json!({"event": "data", "user": "shop", "access": "read", "from": "cart/", "to": "cart0"}),
        json!({"event": "refusal", "user": "shop", "why": "the rights of shop do not allow to read the key other"}),
        json!({"event": "refusal", "user": "shop", "path": "/isotherm.internal.v1.MetaService/Status"}),
    ] {
        let log = log(expected["event"].as_str().unwrap());
        let matches = |event: Value| {
            expected.as_object().unwrap().iter().all(|(name, value)| event[name] == *value)
        };
        assert!(
            log.lines().any(|line| matches(serde_json::from_str(line).unwrap())),
            "{expected} in {log}"
        );
    }
    assert!(!log("data").contains("plain"));
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_show_no_keys_of_others_and_follow_new_grants() {
    let secured = Secured::start();
    for key in ["bank/secret", "cart/5", "mail/secret1", "mail/secret2", "pay/secret"] {
        secured.admin(&format!("put {key} 1"));
        secured.admin(&format!("range split {key}"));
    }
    let shop = secured.user("shop", &["write --prefix cart/"]);
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let client = Client::connect(ClientOptions {
        meta: vec![secured.script.meta.clone()],
        ..Default::default()
    })
    .unwrap();
    let ranges = client.admin().ranges(&KeyRange::all()).await.unwrap();
    assert_eq!(
        ranges.iter().map(|range| range.descriptor.span.start().clone()).collect::<Vec<_>>(),
        ["", "cart/5", "cart0"]
    );

    // Nodes name ranges in their routes, and in errors for an old version.
    let mut seen = String::new();
    for node in secured.processes("nodes") {
        let mut rpc = RangeServiceClient::new(
            isotherm_transport::connect(node["address"].as_str().unwrap()).await.unwrap(),
        );
        seen += &format!("{:?}", rpc.list_routes(pb::ListRoutesRequest::default()).await.unwrap());
        let body = Some(range_request::Body::Read(pb::ReadPoint {
            key: "cart/1".into(),
            ..Default::default()
        }));
        let requests = vec![pb::RangeRequest {
            range_id: ranges[0].descriptor.id.get(),
            body,
            ..Default::default()
        }];
        let responses = rpc
            .stream(futures::stream::iter([pb::RangeRequests { requests, cluster_id: 0 }]))
            .await;
        seen += &format!("{:?}", responses.unwrap().into_inner().message().await.unwrap());
    }
    assert!(seen.contains("EpochMismatch") && !seen.contains("secret"), "{seen}");

    // The client keeps its clipped routes, by which the last range has all of these keys.
    client.get("cart/5").await.unwrap();
    for (prefix, rows) in [("mail", 2), ("bank", 1)] {
        assert!(client.get(format!("{prefix}/x")).await.is_err());
        secured.admin(&format!("grant shop read --prefix {prefix}/"));
        secured.wait_for_policy(prefix);
        let span = KeyRange::prefix(format!("{prefix}/").as_bytes());
        assert_eq!(
            client.scan(ScanOptions { span, ..Default::default() }).collect().await.unwrap().len(),
            rows
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_starts_without_the_meta_service_uses_its_stored_policy_or_refuses() {
    let secured = Secured::start();
    secured.admin("config set certificate.revoked lost");
    let lost =
        secured.create(&secured.path("cluster/certs/ca"), "lost", "create-client lost --all");
    let shop = secured.user("shop", &["read --prefix cart/"]);
    if !isotherm_client::secure(&shop).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let bearer = format!(
        "authorization: Bearer {}\r\n",
        std::fs::read_to_string(shop.join("token")).unwrap().trim()
    );
    let node = secured.processes("nodes").remove(0);
    secured.all_processes().iter().for_each(|process| signal(process, Signal::KILL));
    let argv: Vec<String> = serde_json::from_value(node["argv"].clone()).unwrap();
    let http = node["http"].as_str().unwrap();
    for status in ["200", "503"] {
        wait_for("the end of the node", || std::net::TcpStream::connect(http).is_err());
        // If the test fails, `down` finds the process by its arguments.
        let mut process =
            Command::new(&argv[0]).args(&argv[1..]).stderr(Stdio::null()).spawn().unwrap();
        wait_for("its start", || std::net::TcpStream::connect(http).is_ok());
        eventually(WAIT, async || {
            let grpc = isotherm_transport::connect(node["address"].as_str().unwrap()).await;
            grpc.map(drop).map_err(|error| error.to_string())
        })
        .await;
        let response = page(&secured, "/metrics", &bearer).await;
        assert!(response.starts_with(&format!("HTTP/1.0 {status}")), "{response}");
        if status == "200" {
            secured.run(&lost, &format!("healthcheck {http}"));
            wait_for("a refusal", || {
                read(&node, "audit/refusal.jsonl").contains("\"user\":\"lost\"")
            });
            std::fs::remove_file(format!("{}/policy.json", node["data_dir"].as_str().unwrap()))
                .unwrap();
        }
        process.kill().unwrap();
        process.wait().unwrap();
    }
}
