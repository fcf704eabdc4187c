//! Prepares a cluster for Redis clients, and creates them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::future::join_all;
use isotherm_client::Client;
use isotherm_testkit::ProcessCluster;
use isotherm_testkit::redis::Reply;
use isotherm_types::{Key, KeyRange};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::connection::Connection;
use super::tally::Tally;
use super::target::RedisTarget;
use crate::workload::Workload;

/// Every other client gives up before the node does. The others wait for what it says about the outcome.
const SHORT: Duration = Duration::from_millis(1500);
const LONG: Duration = Duration::from_secs(15);
/// They divide the printable characters into four ranges.
const BOUNDARIES: [char; 3] = ['8', 'P', 'g'];
const READY_MAX: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);

/// The Redis ports of all nodes.
pub(crate) struct Ports {
    addresses: Vec<SocketAddr>,
    tally: Arc<Mutex<Tally>>,
}

impl Ports {
    /// Spreads the keys of `workload` over ranges and leaders, and waits until every node runs scripts.
    pub(crate) async fn prepare(
        cluster: &ProcessCluster,
        client: &Client,
        workload: Workload,
    ) -> anyhow::Result<Self> {
        client.admin().set_setting("redis.scripts", "true").await.context("turn scripts on")?;
        spread_ranges(client, workload).await.context("split the Redis database")?;
        let addresses: Vec<_> =
            cluster.nodes().into_iter().map(|node| cluster.redis_address(node)).collect();
        let deadline = Instant::now() + READY_MAX;
        for address in &addresses {
            let mut connection = Connection::new(vec![*address], 0, LONG);
            loop {
                let replies = connection.exchange(&[vec!["EVAL", "return 1", "0"]]).await;
                if matches!(replies.as_slice(), [Ok(Reply::Integer(1))]) {
                    break;
                }
                ensure!(Instant::now() < deadline, "{address} runs no scripts: {replies:?}");
                sleep(POLL).await;
            }
        }
        Ok(Self { addresses, tally: Arc::default() })
    }

    /// The client `number` of the workload.
    pub(crate) fn target(&self, number: usize) -> RedisTarget {
        self.connect(number, if number.is_multiple_of(2) { SHORT } else { LONG })
    }

    /// The client for the final reads.
    pub(crate) fn last_target(&self) -> RedisTarget {
        self.connect(0, LONG)
    }

    fn connect(&self, node: usize, patience: Duration) -> RedisTarget {
        RedisTarget::new(
            Connection::new(self.addresses.clone(), node, patience),
            Arc::clone(&self.tally),
        )
    }

    /// Checks that all replies had the right form, and that each command succeeded often enough for a run of `seconds`.
    pub(crate) fn check(&self, seconds: u64) -> Result<(), String> {
        self.tally.lock().check(seconds)
    }
}

async fn spread_ranges(client: &Client, workload: Workload) -> anyhow::Result<()> {
    let admin = client.admin();
    // Idle ranges must stay apart.
    admin.set_setting("merge.after", "1h").await?;
    let mut keys = Vec::new();
    for prefix in workload.row_prefixes() {
        keys.extend(BOUNDARIES.map(|first| Key::from(format!("{prefix}{first}"))));
    }
    admin.split_at(keys).await?;
    let ranges = admin.ranges(&KeyRange::all()).await?;
    let mut transfers = Vec::new();
    for (place, range) in ranges.iter().enumerate() {
        let replicas = &range.descriptor.replicas;
        transfers.push(
            admin.transfer_leader(range.descriptor.id, replicas[place % replicas.len()].node),
        );
    }
    // The parts of a split have their leaders on one node. The run is valid also if some stay there.
    let _ = timeout(SHORT, join_all(transfers)).await;
    Ok(())
}
