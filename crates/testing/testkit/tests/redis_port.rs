//! How a node opens its Redis port, and with which settings.

use crate::common::eventually;
use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::script::CommandOutput;
use isotherm_testkit::redis::{RedisClient, Reply};
use isotherm_testkit::{Member, PortBlock, isotherm_binary};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;

const META: Member = Member::Meta(0);
const NODE: Member = Member::Node(0);

/// Reads the key `k` on new connections until the reply `is_right`.
async fn get_until(address: SocketAddr, is_right: fn(&Reply) -> bool) {
    eventually(PATIENCE, || async move {
        let mut client = RedisClient::connect(address).await.map_err(|e| e.to_string())?;
        let reply = client.call(&["GET", "k"]).await.map_err(|e| e.to_string())?;
        if is_right(&reply) { Ok(()) } else { Err(reply.text()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_serves_redis_clients_only_once_it_knows_the_prefixes() {
    let mut operator = Operated::start_empty(with_redis(1)).await;
    let address = operator.cluster.redis_address(NODE);
    operator.ok("put redis/0/k default");
    operator.ok("put shop/k shared");
    get_until(address, |reply| reply.text() == "default").await;
    let refused = operator.run("config set redis.prefixes 0=redis/1/x");
    assert!(refused.code != 0 && refused.err.contains("overlap"), "{refused:?}");
    operator.ok("config set redis.prefixes 0=shop/");
    get_until(address, |reply| reply.text() == "shared").await;

    operator.kill(&[META, NODE]);
    operator.launch(&[NODE]);
    get_until(address, |reply| {
        assert!(reply.is_error("no settings from the meta service"), "{reply:?}");
        assert!(reply.is_error("not applied"), "{reply:?}");
        true
    })
    .await;
    operator.launch(&[META]);
    get_until(address, |reply| {
        assert_ne!(reply.text(), "default");
        reply.text() == "shared"
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn info_has_the_figures_that_redis_cli_shows() {
    let operator = Operated::start_empty(with_redis(1)).await;
    get_until(operator.cluster.redis_address(NODE), |reply| *reply == Reply::Null).await;
    let mut redis = operator.cluster.redis(NODE).await;
    let mut figure = async |name: &str| -> u64 {
        let info = redis.run("INFO").await.text();
        let value = info.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap_or_else(|| panic!("no {name} in {info}")).parse().unwrap()
    };
    let before = figure("total_commands_processed:").await;
    assert!(figure("used_memory:").await > 1 << 20);
    assert_eq!(figure("blocked_clients:").await, 0);
    assert_eq!(figure("total_commands_processed:").await, before + 3);
}

#[test]
fn redis_address_that_is_malformed_taken_or_unsecured_is_refused_before_any_change() {
    let (mut ports, dir) = (PortBlock::take().unwrap(), tempfile::tempdir().unwrap());
    let [listen, meta, taken] = [(); 3].map(|()| ports.next_address().unwrap());
    // Also keeps a node without the guard from listening on every address.
    let _holder = TcpListener::bind(taken).unwrap();
    let public = format!("0.0.0.0:{}", taken.port());
    for (address, code, why) in [
        (taken.to_string(), 1, "--redis-listen"),
        (public, 2, "--insecure"),
        (taken.port().to_string(), 2, "not IP:PORT"),
    ] {
        std::fs::write(dir.path().join("node.toml"), format!("redis-listen = \"{address}\""))
            .unwrap();
        for source in ["flag", "variable", "file"] {
            let mut node = Command::new("timeout");
            node.arg("30").arg(isotherm_binary().unwrap()).env_clear().current_dir(dir.path());
            node.args(format!("node --data-dir data --listen {listen} --meta {meta}").split(' '));
            match source {
                "flag" => node.arg("--redis-listen").arg(&address),
                "variable" => node.env("ISOTHERM_REDIS_LISTEN", &address),
                _ => node.args(["--config", "node.toml"]),
            };
            let ended = CommandOutput::from(node.output().unwrap());
            assert_eq!(ended.code, code, "{source}: {ended:?}");
            assert!(ended.err.contains(why) && ended.err.contains(&address), "{source}: {ended:?}");
            assert!(!dir.path().join("data").exists());
        }
    }
}
