//! Many users, grants and revocations; mistakes with their commands; members that start with an outdated policy.

use super::{Secured, signal, wait_for};
use crate::common::script::Script;
use futures::StreamExt;
use isotherm_client::{Client, ClientOptions};
use isotherm_net::{Protocol, connect};
use rustix::process::Signal;
use serde_json::Value;
use std::fs;
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

fn one_node() -> Secured {
    Secured::start_with(&["--nodes", "1"])
}

/// The result of `user list` or the like, for the administrator.
fn list(secured: &Secured, what: &str) -> Vec<Value> {
    serde_json::from_str(&secured.admin(&format!("{what} list -o json"))).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_holds_ten_thousand_users_with_tokens_across_a_restart() {
    const USERS: usize = 10_000;
    let secured = one_node();
    if !isotherm_client::secure(&secured.path("cluster/certs/admin")).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let options = ClientOptions { meta: vec![secured.script.meta.clone()], ..Default::default() };
    let client = Client::connect(options).unwrap();
    let admin = &client.admin();
    let create = |n: usize| async move {
        let rights = format!("isotherm:limited/u{n}?write=u{n}%2F");
        admin.set_setting(&format!("user.u{n}"), &rights).await.unwrap();
        admin.create_token(&format!("u{n}"), Duration::from_secs(3600)).await.unwrap()
    };
    let tokens: Vec<String> =
        futures::stream::iter(0..USERS).map(create).buffered(64).collect().await;
    let last = secured.path("last");
    fs::create_dir(&last).unwrap();
    fs::copy(secured.path("cluster/certs/admin/ca.crt"), last.join("ca.crt")).unwrap();
    fs::write(last.join("token"), &tokens[USERS - 1]).unwrap();
    let is_served = || secured.run(&last, "put u9999/k 1").code == 0;
    wait_for("the last user is served", is_served);
    assert_eq!(secured.run(&last, "put u0/k 1").code, 5);

    secured.admin(&format!("down --dir {}", secured.path("cluster").display()));
    secured.up();
    assert_eq!((list(&secured, "user").len(), list(&secured, "token").len()), (USERS, USERS));
    wait_for("the last user is served again", is_served);
    secured.admin("user drop u9999");
    wait_for("the dropped user is refused", || !is_served());
}

#[test]
fn user_keeps_a_hundred_grants_that_are_given_at_the_same_time() {
    let secured = &one_node();
    let shop = secured.user("shop", &[]);
    let prefix = |n: usize| format!("tenant/550e8400-e29b-41d4-a716-{n:012}/");
    std::thread::scope(|scope| {
        for first in 0..4 {
            scope.spawn(move || {
                for n in (first..100).step_by(4) {
                    secured.admin(&format!("grant shop write --prefix {}", prefix(n)));
                }
            });
        }
    });
    assert_eq!(list(secured, "user")[0]["grants"].as_array().unwrap().len(), 100);
    let put = |n: usize| secured.run(&shop, &format!("put {}k 1", prefix(n))).code;
    wait_for("the grants apply", || (96..100).all(|n| put(n) == 0));
    assert_eq!(put(100), 5);
}

#[test]
fn thousands_of_certificates_can_be_revoked() {
    let secured = one_node();
    let lost =
        secured.create(&secured.path("cluster/certs/ca"), "lost", "create-client lost --all");
    assert_eq!(secured.run(&lost, "put k 1").code, 0);
    let names: Vec<String> = (0..5000).map(|n| format!("sales{n}@example.com")).collect();
    let names = names.join(",") + ",lost";
    secured.admin(&format!("config set certificate.revoked {names}"));
    assert!(secured.admin("config show -o json").contains(&names));
    secured.wait_for_policy(",lost");
    assert!(super::read(&secured.processes("meta")[0], "audit/setting.jsonl").contains("add lost"));
    assert_eq!(secured.run(&lost, "get k").code, 3);
}

#[test]
fn revoking_admin_from_a_user_who_is_none_keeps_its_grants() {
    let secured = one_node();
    secured.admin("user create shop");
    secured.admin("grant shop write --prefix cart/");
    let before = list(&secured, "user");
    let refused = secured.run(&secured.path("cluster/certs/admin"), "revoke shop admin");
    assert_eq!(list(&secured, "user"), before);
    assert!(refused.code == 2 && refused.err.contains("not an administrator"), "{refused:?}");
}

#[test]
fn token_that_cannot_be_written_is_not_left_in_the_cluster() {
    let secured = one_node();
    let used = secured.user("shop", &[]);
    let state = || (list(&secured, "token"), fs::read(used.join("token")).unwrap());
    let before = state();
    for out in [used.clone(), used.join("token/below-a-file")] {
        let line = format!("token create shop --out {}", out.display());
        assert_ne!(secured.run(&secured.path("cluster/certs/admin"), &line).code, 0);
        assert_eq!(state(), before);
    }
}

#[test]
fn limited_user_sees_no_sizes_or_loads_of_nodes() {
    let secured = one_node();
    let shop = secured.user("shop", &["read --prefix cart/"]);
    assert!(list(&secured, "node")[0]["disk"]["total_bytes"].as_u64().unwrap() > 0);
    let nodes = secured.run(&shop, "node list -o json").json();
    let node = &nodes[0];
    for number in [&node["disk"]["total_bytes"], &node["disk"]["free_bytes"], &node["load"]] {
        assert_eq!(number.as_f64(), Some(0.0), "{node}");
    }
}

/// The first line of the response for the metrics at `address`.
async fn metrics_status(address: &str) -> String {
    let mut socket = connect(address, Protocol::Http).await.unwrap();
    socket.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).await.unwrap();
    response.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn member_admits_no_user_until_it_has_caught_up() {
    let secured = Secured::start_with(&["--nodes", "1", "--meta-nodes", "3"]);
    let lost =
        secured.create(&secured.path("cluster/certs/ca"), "lost", "create-client lost --all");
    if !isotherm_client::secure(&lost).unwrap() {
        return isotherm_testkit::skip("this test needs a process of its own");
    }
    let mut others = secured.processes("meta");
    let member = others.pop().unwrap();
    let http = member["http"].as_str().unwrap();
    signal(&member, Signal::KILL);
    let admin = secured.path("cluster/certs/admin");
    wait_for("a leader", || secured.run(&admin, "config set certificate.revoked lost").code == 0);
    others.iter().for_each(|other| signal(other, Signal::KILL));

    let argv: Vec<String> = serde_json::from_value(member["argv"].clone()).unwrap();
    for disk in ["old", "empty"] {
        wait_for("the end of the member", || TcpStream::connect(http).is_err());
        if disk == "empty" {
            fs::remove_dir_all(member["data_dir"].as_str().unwrap()).unwrap();
        }
        // If the test fails, `down` finds the process by its arguments.
        let mut process =
            Command::new(&argv[0]).args(&argv[1..]).stderr(Stdio::null()).spawn().unwrap();
        wait_for("its start", || TcpStream::connect(http).is_ok());
        for _ in 0..10 {
            let status = metrics_status(http).await;
            assert!(status.starts_with("HTTP/1.0 503"), "{disk} disk: {status}");
        }
        process.kill().unwrap();
        process.wait().unwrap();
    }

    secured.up();
    let script = Script { meta: member["address"].as_str().unwrap().to_owned() };
    let nodes =
        |certs: &str| script.run(&["node", "list", "--timeout", "2s", "--certs", certs]).code;
    wait_for("the member admits users", || nodes(admin.to_str().unwrap()) == 0);
    assert_ne!(nodes(lost.to_str().unwrap()), 0);
}
