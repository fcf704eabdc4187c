//! Isotherm: three nodes and three members of the meta service, through the Rust client.

use crate::load;
use crate::load::Workload;
use crate::servers::Servers;
use crate::system::System;
use crate::unary::Unary;
use anyhow::{Context, bail};
use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{AggregateOptions, Client, ClientOptions, KeyRange, Write};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

/// Number of nodes, and of members of the meta service.
const MEMBERS: u16 = 3;
/// Where `isotherm up` puts the first node, above its base port.
const NODE_PORTS: u16 = 10;

pub struct Isotherm {
    name: &'static str,
    port: u16,
    servers: Arc<Servers>,
    client: Client,
}

impl Isotherm {
    pub fn start(name: &'static str, binary: &Path, dir: &Path, port: u16) -> anyhow::Result<Self> {
        let servers = Arc::new(Servers::new(dir));
        let members = MEMBERS.to_string();
        let mut up = Command::new(binary);
        up.args(["up", "--nodes", &members, "--meta-nodes", &members]);
        up.args(["--base-port", &port.to_string(), "--dir"]);
        servers.start(up.arg(dir.join("cluster")))?;
        let meta = (0..MEMBERS).map(|member| format!("127.0.0.1:{}", port + member)).collect();
        let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
        Ok(Self { name, port, servers, client })
    }

    /// The same cluster through its public API.
    pub fn unary(&self, name: &'static str) -> Unary {
        let address = |node: u16| format!("http://127.0.0.1:{}", self.port + NODE_PORTS + node);
        let addresses = (0..MEMBERS).map(address).collect();
        Unary { name, servers: Arc::clone(&self.servers), addresses }
    }
}

impl System for Isotherm {
    type Client = Client;
    const NAME: &'static str = "Isotherm";
    const PROMISE: &'static str = "three nodes, three meta members, default settings; a write is synced by a \
         majority; reads are linearizable by the leader's lease, without a quorum; the Rust client sends batches to the leaders";

    fn label(&self) -> &'static str {
        self.name
    }

    fn servers(&self) -> &Servers {
        &self.servers
    }

    async fn connect(&self, count: usize, _round: usize) -> anyhow::Result<Vec<Client>> {
        Ok(vec![self.client.clone(); count])
    }

    async fn ranges(&self) -> anyhow::Result<Option<usize>> {
        Ok(Some(self.client.admin().ranges(&KeyRange::all()).await?.len()))
    }

    fn supports(&self, _: Workload) -> bool {
        true
    }
}

impl load::Client for Client {
    async fn put(&mut self, key: &str, value: &[u8]) -> anyhow::Result<()> {
        Self::put(self, key.to_owned(), value.to_vec()).await?;
        Ok(())
    }

    async fn get(&mut self, key: &str) -> anyhow::Result<bool> {
        Ok(Self::get(self, key.to_owned()).await?.is_some())
    }

    async fn put_all(&mut self, rows: Vec<(String, String)>) -> anyhow::Result<()> {
        let writes = rows.into_iter().map(|(key, value)| Write::put(key, value));
        self.write_all(writes.collect()).await?;
        Ok(())
    }

    async fn sum(&mut self) -> anyhow::Result<f64> {
        let query = QueryText { functions: "sum".to_owned(), ..QueryText::default() };
        let total =
            self.aggregate(AggregateOptions { query, ..AggregateOptions::default() }).await?;
        let group = total.response.groups.first().context("a total without a group")?;
        match group.figures.first() {
            Some((_, Figure::Number(sum))) => Ok(sum.parse()?),
            other => bail!("the sum is {other:?}"),
        }
    }
}
