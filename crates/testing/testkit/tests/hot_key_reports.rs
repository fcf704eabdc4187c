//! What the commands and the console say about a key that many clients read.

use crate::common::script::{CommandOutput, Script};
use isotherm_client::{Client, ClientOptions};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::task::{JoinSet, block_in_place};

const TIMEOUT: Duration = Duration::from_secs(60);
/// It has a command for terminals, which must not reach one.
const KEY: &str = "banner\u{1b}[2J";
const KEY_SHOWN: &str = r#"b"banner\x1b[2J""#;
const KEY_HEX: &str = "62616e6e65721b5b324a";
const READERS: usize = 32;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Checks that `range` has one hot key, with this name.
#[track_caller]
fn assert_names(range: &Value, key: &str) {
    let hot = &range["hot_keys"][0];
    assert!(hot["key"] == key && range["hot_keys"][1].is_null(), "{range}");
    assert_eq!(hot["action"], "reads are shared through all nodes", "{range}");
    assert!(hot["reads"].as_f64().unwrap() >= hot["requests"].as_f64().unwrap(), "{range}");
}

fn commands_name_the_key(script: &Script) -> Value {
    let is_shared = |output: &CommandOutput| {
        let ranges: Value = output.out.parse().unwrap_or_default();
        let hot = &ranges[0]["hot_keys"][0];
        hot["reads"].as_f64() > hot["requests"].as_f64()
    };
    let hot = script.until(&words("hot --once --limit 1"), is_shared);
    assert!(is_shared(&hot), "{hot:?}");
    let range = hot.json()[0].clone();
    assert_names(&range, KEY);
    let explain = format!("range explain r{}", range["id"]);
    assert_names(&script.run(&words(&explain)).json(), KEY);
    assert_names(&script.run(&words("range list --hot")).json()[0], KEY);
    for line in ["hot --once", "range list --hot", explain.as_str()] {
        let text = script.run(&words(&format!("{line} -o table"))).out;
        let (_, named) = text.split_once("hot key").unwrap_or_else(|| panic!("{line}: {text}"));
        assert!(named.contains(KEY_SHOWN) && !text.contains('\u{1b}'), "{line}: {text}");
        assert!(named.contains("are shared through all nodes"), "{line}: {text}");
    }
    range
}

#[tokio::test(flavor = "multi_thread")]
async fn hot_key_is_named_with_its_demand_until_its_reads_end() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let meta = cluster.meta_addresses();
    let script = Script { meta: meta.join(",") };
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap();
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    // At most 40 reads per second make a key hot then, which a busy machine reaches too.
    client.admin().set_setting("split.hot_cores", "0.001").await.unwrap();
    client.put(KEY, "sale").await.unwrap();
    let mut readers = JoinSet::new();
    for _ in 0..READERS {
        let client = client.clone();
        readers.spawn(async move { while client.get(KEY).await.is_ok() {} });
    }

    let range = block_in_place(|| commands_name_the_key(&script));
    let address = cluster.process(Member::Node(0)).http();
    let (_, listed) = http::get(address, "/api/ranges", TIMEOUT).await.unwrap();
    let listed: Value = listed.parse().unwrap();
    assert_names(&listed[0], KEY_HEX);
    assert_eq!(listed[1]["hot_keys"], json!([]), "{listed}");
    let path = format!("/api/ranges/{}", range["id"]);
    let (_, explained) = http::get(address, &path, TIMEOUT).await.unwrap();
    assert_names(&explained.parse().unwrap(), KEY_HEX);

    readers.shutdown().await;
    block_in_place(|| {
        let explain = format!("range explain r{}", range["id"]);
        let has_ended = |output: &CommandOutput| output.out.contains(r#""hot_keys":[]"#);
        let ended = script.until(&words(&explain), has_ended);
        assert!(has_ended(&ended), "{ended:?}");

        let bench = "bench get --prefix b/ --keys 1 --clients 4 --separate-clients --seconds 1";
        let measured = script.run(&words(bench)).json();
        assert!(measured["ops"].as_u64() > Some(0) && measured["errors"] == 0, "{measured}");
    });
}
