//! Isotherm: three nodes and three members of the meta service, through the Rust client.

use crate::load;
use crate::load::Workload;
use crate::servers::Servers;
use crate::system::System;
use anyhow::{Context, bail, ensure};
use isotherm_client::aggregate::{Figure, QueryText};
use isotherm_client::{AggregateOptions, Client, ClientOptions, KeyRange, Write};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of nodes, and of members of the meta service.
const MEMBERS: u16 = 3;
/// Where `isotherm up` puts the first node, above its base port.
const NODE_PORTS: u16 = 10;

const SPREAD_RANGES: usize = 8;
/// A replica that is behind cannot take the leadership yet.
const TRANSFER_PAUSE: Duration = Duration::from_millis(200);
const TRANSFER_MAX: Duration = Duration::from_secs(60);

/// Who places the ranges.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Layout {
    /// The scheduler, which may merge them all.
    Default,
    /// Fixed ranges with leaders on all nodes. Only puts are measured, because their cost depends on that.
    Spread,
}

pub struct Isotherm {
    pub layout: Layout,
    name: &'static str,
    port: u16,
    pub servers: Arc<Servers>,
    client: Client,
}

impl Isotherm {
    pub fn start(
        name: &'static str,
        layout: Layout,
        binary: &Path,
        dir: &Path,
        port: u16,
    ) -> anyhow::Result<Self> {
        let servers = Arc::new(Servers::new(dir));
        let members = MEMBERS.to_string();
        let mut up = Command::new(binary);
        up.args(["up", "--nodes", &members, "--meta-nodes", &members]);
        if layout == Layout::Spread {
            up.args(["--ranges", &SPREAD_RANGES.to_string()]);
        }
        up.args(["--base-port", &port.to_string(), "--dir"]);
        servers.start(up.arg(dir.join("cluster")))?;
        let meta = (0..MEMBERS).map(|member| format!("127.0.0.1:{}", port + member)).collect();
        let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
        Ok(Self { layout, name, port, servers, client })
    }

    async fn spread_leaders(&self) -> anyhow::Result<()> {
        let admin = self.client.admin();
        let ranges = admin.ranges(&KeyRange::all()).await?;
        ensure!(ranges.len() == SPREAD_RANGES, "the cluster has {} ranges", ranges.len());
        for (number, range) in ranges.iter().enumerate() {
            let mut nodes: Vec<_> =
                range.descriptor.replicas.iter().map(|replica| replica.node).collect();
            nodes.sort_unstable();
            let leader = nodes[number % nodes.len()];
            if range.leader != Some(leader) {
                admin.transfer_leader(range.descriptor.id, leader).await?;
            }
        }
        Ok(())
    }

    /// The URLs of the public API of all nodes.
    pub fn node_urls(&self) -> Vec<String> {
        let address = |node: u16| format!("http://127.0.0.1:{}", self.port + NODE_PORTS + node);
        (0..MEMBERS).map(address).collect()
    }
}

impl System for Isotherm {
    type Client = Client;
    const NAME: &'static str = "Isotherm";
    const PROMISE: &'static str = "three nodes, three meta members, default settings; a write is synced by a \
         majority; reads are linearizable, confirmed by a quorum; the Rust client sends batches to the leaders";

    fn label(&self) -> &'static str {
        self.name
    }

    fn description(&self) -> &'static str {
        match self.layout {
            Layout::Default => Self::PROMISE,
            Layout::Spread => {
                "another cluster with the scheduler off, whose 8 ranges have equal loads and leaders on all nodes"
            }
        }
    }

    async fn configure(&self) -> anyhow::Result<()> {
        if self.layout == Layout::Spread {
            self.client.admin().set_setting("scheduler.enabled", "false").await?;
        }
        Ok(())
    }

    async fn prepare(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + TRANSFER_MAX;
        while self.layout == Layout::Spread
            && let Err(error) = self.spread_leaders().await
        {
            ensure!(Instant::now() < deadline, "spread the leaders: {error}");
            tokio::time::sleep(TRANSFER_PAUSE).await;
        }
        Ok(())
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

    fn supports(&self, workload: Workload) -> bool {
        self.layout == Layout::Default || workload == Workload::Put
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
