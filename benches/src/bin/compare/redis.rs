//! Redis: a primary with one replica.

use crate::load;
use crate::servers::Servers;
use crate::system::System;
use redis::aio::MultiplexedConnection;
use redis::{AsyncCommands, AsyncConnectionConfig};
use std::path::Path;
use std::process::Command;

const CLIENTS_PER_CONNECTION: usize = 32;

pub struct Redis {
    servers: Servers,
    client: redis::Client,
}

impl Redis {
    pub fn start(dir: &Path, port: u16) -> anyhow::Result<Self> {
        let servers = Servers::new(dir);
        for (name, port, primary) in [("primary", port, None), ("replica", port + 1, Some(port))] {
            let data = dir.join(name);
            std::fs::create_dir(&data)?;
            let mut server = Command::new("redis-server");
            server.args(["--port", &port.to_string(), "--save", "", "--dir"]).arg(data);
            server.args(["--appendonly", "yes", "--appendfsync", "always"]);
            if let Some(primary) = primary {
                server.args(["--replicaof", "127.0.0.1", &primary.to_string()]);
            }
            servers.start(&mut server)?;
        }
        let client = redis::Client::open(format!("redis://127.0.0.1:{port}"))?;
        Ok(Self { servers, client })
    }
}

impl System for Redis {
    type Client = MultiplexedConnection;
    const NAME: &'static str = "Redis";
    const PROMISE: &'static str = "a primary and a replica; a write is synced by the primary only, and a failover may lose it; no \
         consensus";

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, count: usize, _round: usize) -> anyhow::Result<Vec<Self::Client>> {
        // By default the library gives up after 500 ms, but a slow reply is a result, as it is for the other systems.
        let config =
            AsyncConnectionConfig::new().set_connection_timeout(None).set_response_timeout(None);
        let mut connections = Vec::new();
        for _ in 0..count.div_ceil(CLIENTS_PER_CONNECTION) {
            let connection = self.client.get_multiplexed_async_connection_with_config(&config);
            connections.push(connection.await?);
        }
        Ok(connections.iter().cycle().take(count).cloned().collect())
    }
}

impl load::Client for MultiplexedConnection {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        Ok(self.set(key, value).await?)
    }

    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        let value: Option<Vec<u8>> = AsyncCommands::get(self, key).await?;
        Ok(value.is_some())
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        Ok(self.mset(&rows).await?)
    }
}
