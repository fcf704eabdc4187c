//! The fault `swap`: two processes return at each other's addresses.

use std::time::{Duration, Instant};

use isotherm_client::{Client, ClientError};
use isotherm_proto::v1::GetRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_types::KeyRange;
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::network::names;
use super::{FaultOutcome, Nemesis};

/// Time until the names follow.
const LATE_MS: (u64, u64) = (1000, 5000);
/// Time after that within which every range must serve through every node.
const RECOVERY_MAX: Duration = Duration::from_secs(15);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Nemesis<'_> {
    /// Restarts two processes of one kind, which new connections then confuse for a while.
    pub(super) async fn swap_addresses(&mut self) -> anyhow::Result<(String, FaultOutcome)> {
        let of_members = self.cluster.metas().len() > 1 && self.rng.bool();
        let mut pair = if of_members { self.cluster.metas() } else { self.cluster.nodes() };
        self.rng.shuffle(&mut pair);
        let [one, other, ..] = pair[..] else {
            return Ok((String::new(), FaultOutcome::Skipped("there is only one node".to_owned())));
        };
        let address = |member| self.cluster.process(member).spec().listen;
        let nodes: Vec<_> =
            self.cluster.nodes().into_iter().map(|node| address(node).to_string()).collect();
        let (addresses, late) = ([address(one), address(other)], self.millis(LATE_MS));
        block_in_place(|| {
            self.cluster.kill(&[one, other])?;
            self.cluster.network().swap(addresses[0], addresses[1])?;
            self.cluster.start_all()
        })?;
        // The gateways connect now, although the workload may not use them.
        let confuse = async {
            loop {
                let _ = read_everywhere(&self.client, &nodes).await;
                sleep(RETRY_PAUSE).await;
            }
        };
        let _: Result<(), _> = timeout(late, confuse).await;
        block_in_place(|| self.cluster.network().end_swap())?;
        let (ended, target) =
            (Instant::now(), format!("{} for {} ms", names(&[one, other]), late.as_millis()));
        while let Err(why) = read_everywhere(&self.client, &nodes).await {
            if ended.elapsed() > RECOVERY_MAX {
                self.crashes.push(format!("the swap of {target} has a lasting effect: {why}"));
                break;
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok((
            format!("{target}, served after {} ms", ended.elapsed().as_millis()),
            FaultOutcome::Installed,
        ))
    }
}

/// Reads the first key of every range through each of `nodes`.
async fn read_everywhere(client: &Client, nodes: &[String]) -> Result<(), String> {
    let listed = timeout(CALL_TIMEOUT, client.admin().ranges(&KeyRange::all())).await;
    let ranges = listed.map_err(|e| e.to_string())?.map_err(|e: ClientError| e.to_string())?;
    let mut reads = Vec::new();
    for node in nodes {
        let kv = KvClient::new(isotherm_transport::channel(node).map_err(|e| e.to_string())?);
        for range in &ranges {
            // The empty key is not valid.
            let key = KeyRange::point(range.descriptor.span.start()).end().clone();
            let (mut kv, id) = (kv.clone(), range.descriptor.id);
            reads.push(async move {
                let read =
                    timeout(CALL_TIMEOUT, kv.get(GetRequest { key, ..GetRequest::default() }))
                        .await;
                let read =
                    read.map_err(|e| e.to_string()).and_then(|r| r.map_err(|e| e.to_string()));
                read.map(drop).map_err(|why| format!("{id} through {node}: {why}"))
            });
        }
    }
    futures::future::join_all(reads).await.into_iter().collect()
}
