//! Replies that describe the server. Clients ask for them on every new connection, so they never wait for long.

use super::shared::Shared;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_transport::Principal;
use std::sync::atomic::Ordering::Relaxed;

/// Libraries choose their commands by it.
const REDIS_VERSION: &str = "7.0.0";

pub(super) fn hello(protocol: i64, id: i64) -> Reply {
    let fields = [
        ("server", Reply::bulk("redis")),
        ("version", Reply::bulk(REDIS_VERSION)),
        ("proto", Reply::Integer(protocol)),
        ("id", Reply::Integer(id)),
        ("mode", Reply::bulk("standalone")),
        ("role", Reply::bulk("master")),
        ("modules", Reply::Array(Vec::new())),
    ];
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

pub(super) async fn sections(
    shared: &Shared,
    sender: Option<&Principal>,
    wanted: &[Bytes],
) -> Reply {
    let keyspace = match sender {
        Some(sender) if is_wanted(wanted, "Keyspace") => shared.spans.keyspace(sender).await,
        _ => String::new(),
    };
    let server = format!(
        "redis_version:{REDIS_VERSION}\r\nredis_mode:standalone\r\narch_bits:{}\r\nuptime_in_seconds:{}\r\n\
         isotherm_version:{}\r\nisotherm_node:{}\r\n",
        usize::BITS,
        shared.started.elapsed().as_secs(),
        env!("CARGO_PKG_VERSION"),
        shared.host.id().get(),
    );
    let clients =
        format!("connected_clients:{}\r\nblocked_clients:0\r\n", shared.open.load(Relaxed));
    let stats = format!(
        "total_connections_received:{}\r\ntotal_commands_processed:{}\r\n",
        shared.opened.load(Relaxed),
        shared.answered.load(Relaxed)
    );
    let used = shared.host.resident_bytes().map(|bytes| format!("used_memory:{bytes}\r\n"));
    let memory = used.unwrap_or_default() + "maxmemory:0\r\nmaxmemory_policy:noeviction\r\n";
    let sections = [
        ("Server", server.as_str()),
        ("Clients", clients.as_str()),
        ("Memory", memory.as_str()),
        ("Persistence", "loading:0\r\n"),
        ("Stats", stats.as_str()),
        ("Replication", "role:master\r\nconnected_slaves:0\r\n"),
        ("Cluster", "cluster_enabled:0\r\n"),
        ("Keyspace", keyspace.as_str()),
    ];
    let shown = sections.into_iter().filter(|(name, _)| is_wanted(wanted, name));
    let shown: Vec<String> = shown.map(|(name, lines)| format!("# {name}\r\n{lines}")).collect();
    Reply::Text(shown.join("\r\n").into())
}

fn is_wanted(wanted: &[Bytes], section: &str) -> bool {
    let names = |name: &str| wanted.iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    wanted.is_empty() || names(section) || names("default") || names("all") || names("everything")
}
