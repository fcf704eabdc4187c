//! NATS JetStream: three servers, and a stream that keeps the last message of each subject.

use crate::load;
use crate::nats_connection::Connection;
use crate::servers::Servers;
use crate::system::System;
use anyhow::{Context, bail};
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::json;
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;

const CLIENTS_PER_CONNECTION: usize = 32;
const MEMBERS: u16 = 3;
/// The first version with `sync_interval`.
const SYNCS_SINCE: (u32, u32) = (2, 10);
/// How long an attempt to create the stream may take. Servers without a leader may not reply.
const CREATE_MAX: Duration = Duration::from_secs(3);
/// The error code for a subject without a message.
const NO_MESSAGE: u32 = 10_037;
const PROMISE_WITHOUT_SYNC: &str = "three servers; a write reaches a majority but is NOT synced before it is acknowledged \
     (that needs nats-server 2.10), and a power failure may lose it; reads by the leader";

pub struct Nats {
    servers: Servers,
    port: u16,
    syncs: bool,
    stream: OnceCell<()>,
}

impl Nats {
    pub fn start(dir: &Path, port: u16) -> anyhow::Result<Self> {
        let syncs = version()? >= SYNCS_SINCE;
        let address = |port: u16| format!("127.0.0.1:{port}");
        let peer = |member: u16| address(port + MEMBERS + member);
        let routes: Vec<_> = (0..MEMBERS).map(|m| format!("nats://{}", peer(m))).collect();
        let servers = Servers::new(dir);
        for member in 0..MEMBERS {
            let mut config = json!({
                "server_name": format!("m{member}"),
                "listen": address(port + member),
                "jetstream": { "store_dir": dir.join(member.to_string()) },
                "cluster": { "name": "compare", "listen": peer(member), "routes": routes },
            });
            if syncs {
                config["jetstream"]["sync_interval"] = json!("always");
            }
            let file = dir.join(format!("{member}.conf"));
            std::fs::write(&file, serde_json::to_string_pretty(&config)?)?;
            servers.start(Command::new("nats-server").arg("--config").arg(file))?;
        }
        Ok(Self { servers, port, syncs, stream: OnceCell::new() })
    }

    /// The port of the stream's leader. Creates the stream at the first call.
    async fn leader_port(&self) -> anyhow::Result<u16> {
        let connection = Connection::open(self.port).await?;
        self.stream.get_or_try_init(|| create_stream(&connection)).await?;
        let info = call(&connection, "$JS.API.STREAM.INFO.kv", b"").await?.checked()?;
        let leader = info.cluster.and_then(|cluster| cluster.leader).context("no leader")?;
        Ok(self.port + leader.trim_start_matches('m').parse::<u16>()?)
    }
}

/// The major and minor version of the server, which prints a line like `nats-server: v2.9.10`.
fn version() -> anyhow::Result<(u32, u32)> {
    let output =
        Command::new("nats-server").arg("--version").output().context("start nats-server")?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_once(": v").and_then(|(_, version)| {
        let mut numbers = version.split('.').map(str::parse::<u32>);
        Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
    });
    version.with_context(|| format!("no version in {text:?}"))
}

async fn create_stream(connection: &Connection) -> anyhow::Result<()> {
    let config = serde_json::to_vec(&json!({
        "name": "kv",
        "subjects": ["kv.*"],
        "storage": "file",
        "num_replicas": MEMBERS,
        "max_msgs_per_subject": 1,
        "discard": "new",
    }))?;
    let reply = timeout(CREATE_MAX, call(connection, "$JS.API.STREAM.CREATE.kv", &config)).await;
    reply.context("create the stream")??.checked().map(drop)
}

impl System for Nats {
    type Client = Connection;
    const NAME: &'static str = "NATS JetStream";
    const PROMISE: &'static str = "three servers with `sync_interval: always`; a write reaches a majority; reads by the leader";

    fn promise(&self) -> &'static str {
        if self.syncs { Self::PROMISE } else { PROMISE_WITHOUT_SYNC }
    }

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, count: usize, _round: usize) -> anyhow::Result<Vec<Self::Client>> {
        let port = self.leader_port().await?;
        let mut connections = Vec::new();
        for _ in 0..count.div_ceil(CLIENTS_PER_CONNECTION) {
            connections.push(Connection::open(port).await?);
        }
        Ok(connections.iter().cycle().take(count).cloned().collect())
    }
}

impl load::Client for Connection {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        publish(self, key, value).await
    }

    /// Only the leader answers this request. A direct get could be answered by a replica that is behind.
    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        let subject = subject(key)?;
        let request = format!(r#"{{"last_by_subj":"{subject}"}}"#);
        let reply = call(self, "$JS.API.STREAM.MSG.GET.kv", request.as_bytes()).await?;
        if reply.error.as_ref().is_some_and(|error| error.err_code == NO_MESSAGE) {
            return Ok(false);
        }
        reply.checked().map(|_| true)
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        let mut puts = Vec::new();
        for (key, value) in &rows {
            puts.push(publish(self, key, value.as_bytes()));
        }
        try_join_all(puts).await.map(drop)
    }
}

/// The subject of a key. Its first character is in hexadecimal, because `.`, `*` and `>` are special in subjects.
fn subject(key: &str) -> anyhow::Result<String> {
    let mut characters = key.chars();
    let first = characters.next().context("an empty key")?;
    Ok(format!("kv.{:02x}{}", u32::from(first), characters.as_str()))
}

async fn publish(connection: &Connection, key: &str, value: &[u8]) -> anyhow::Result<()> {
    call(connection, &subject(key)?, value).await?.checked().map(drop)
}

async fn call(connection: &Connection, subject: &str, payload: &[u8]) -> anyhow::Result<Reply> {
    let reply = connection.request(subject, payload).await?;
    Ok(serde_json::from_slice(&reply)?)
}

/// What the comparison needs of a reply of JetStream.
#[derive(Deserialize)]
struct Reply {
    error: Option<Refusal>,
    cluster: Option<Cluster>,
}

#[derive(Deserialize)]
struct Refusal {
    #[serde(default)]
    err_code: u32,
    description: String,
}

#[derive(Deserialize)]
struct Cluster {
    leader: Option<String>,
}

impl Reply {
    fn checked(self) -> anyhow::Result<Self> {
        if let Some(Refusal { err_code, description }) = &self.error {
            bail!("{description} (error {err_code})");
        }
        Ok(self)
    }
}
