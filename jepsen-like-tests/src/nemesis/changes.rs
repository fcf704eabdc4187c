//! Random changes of the ranges, ordered through the admin API.

use std::future::Future;
use std::time::Duration;

use anyhow::{Context, bail};
use fastrand::Rng;
use isotherm_client::{Client, NodeIntent};
use isotherm_types::{KeyRange, NodeId};
use tokio::time::{sleep, timeout};

use super::{Fault, FaultOutcome, Nemesis};

/// Time limit of an admin call.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Duration of a decommission: short enough that the node does not lose all its replicas, as only two
/// are moved at a time, in several steps.
const DECOMMISSION_MAX: Duration = Duration::from_millis(400);
/// Duration of a drain.
const DRAIN_MS: (u64, u64) = (300, 1500);
/// Time limit of a move; it fails after that.
const MOVE_LIMIT: Duration = Duration::from_secs(60);
/// Time limit of a merge; it is undone after that.
const MERGE_LIMIT: Duration = Duration::from_secs(10);
/// About how long a merge takes.
const CANCEL_WITHIN: Duration = Duration::from_millis(40);

impl Nemesis<'_> {
    /// Orders a change of the ranges. Does not wait until it is done, so that the next fault happens
    /// during the change; a drain is undone after a while.
    pub(super) async fn change_ranges(&mut self, fault: Fault) -> (String, FaultOutcome) {
        let (client, rng) = (&self.client, &mut self.rng);
        let ordered = match fault {
            Fault::Split => return self.split().await,
            Fault::Drain => return self.drain().await,
            Fault::Merge => in_time(merge_one(client, rng, CANCEL_WITHIN)).await,
            Fault::Transfer => in_time(transfer_one(client, rng)).await,
            _ => in_time(move_one(client, rng)).await,
        };
        match ordered {
            Ok(target) => (target, FaultOutcome::Installed),
            Err(outcome) => {
                if fault == Fault::Merge {
                    // Without a split, merges would soon have left a single range.
                    self.split().await;
                }
                (String::new(), outcome)
            }
        }
    }

    async fn split(&mut self) -> (String, FaultOutcome) {
        let mut key: String = (0..2).map(|_| char::from(self.rng.u8(b'!'..=b'~'))).collect();
        if let Some(prefix) = self.split_prefixes.first() {
            key.insert_str(0, prefix);
            self.split_prefixes.rotate_left(1);
        }
        let done = timeout(ADMIN_TIMEOUT, self.client.admin().split(key.clone())).await;
        let outcome = match done {
            Ok(Ok(_)) => FaultOutcome::Installed,
            Ok(Err(error)) if error.is_definite() => FaultOutcome::Skipped(error.to_string()),
            Ok(Err(error)) => FaultOutcome::Indeterminate(error.to_string()),
            Err(_) => no_response(),
        };
        (format!("at {key:?}"), outcome)
    }

    /// Drains a node, or starts to decommission it if there are more than three, and cancels that.
    async fn drain(&mut self) -> (String, FaultOutcome) {
        let duration = self.millis(DRAIN_MS);
        let (node, intent) = match in_time(drain_one(&self.client, &mut self.rng)).await {
            Ok(intent_set) => intent_set,
            Err(outcome) => return (String::new(), outcome),
        };
        // A node without any replicas would be decommissioned for good.
        let duration = if intent == NodeIntent::Decommissioning {
            duration.min(DECOMMISSION_MAX)
        } else {
            duration
        };
        sleep(duration).await;
        let admin = self.client.admin();
        let cancelled = timeout(ADMIN_TIMEOUT, admin.set_intent(node, NodeIntent::Active)).await;
        let outcome = match cancelled {
            Ok(Ok(())) => FaultOutcome::Installed,
            // The node was decommissioned already, or the meta service did not respond. The checks at
            // the end of the run set the intent again.
            Ok(Err(error)) => FaultOutcome::Indeterminate(error.to_string()),
            Err(_) => no_response(),
        };
        (format!("{node} {intent} for {} ms", duration.as_millis()), outcome)
    }
}

fn no_response() -> FaultOutcome {
    FaultOutcome::Indeterminate("no response in time".to_owned())
}

/// Result of `order`, or the outcome of a fault that was not injected or may not have been.
pub(super) async fn in_time<T>(
    order: impl Future<Output = anyhow::Result<T>>,
) -> Result<T, FaultOutcome> {
    match timeout(ADMIN_TIMEOUT, order).await {
        Ok(Ok(done)) => Ok(done),
        Ok(Err(error)) => Err(FaultOutcome::Skipped(error.to_string())),
        Err(_) => Err(no_response()),
    }
}

/// Transfers the leadership of a random range to another replica.
async fn transfer_one(client: &Client, rng: &mut Rng) -> anyhow::Result<String> {
    let mut ranges = client.admin().ranges(&KeyRange::all()).await?;
    rng.shuffle(&mut ranges);
    let Some(range) = ranges.first() else { bail!("there is no range") };
    let mut nodes: Vec<_> = range.descriptor.replicas.iter().map(|r| r.node).collect();
    nodes.retain(|node| Some(*node) != range.leader);
    rng.shuffle(&mut nodes);
    let Some(to) = nodes.first() else { bail!("there is no other replica") };
    client.admin().transfer_leader(range.descriptor.id, *to).await?;
    Ok(format!("{} to {to}", range.descriptor.id))
}

/// Starts a merge of a random range with its right neighbour; cancels a quarter of the merges within `cancel_within`.
pub async fn merge_one(
    client: &Client,
    rng: &mut Rng,
    cancel_within: Duration,
) -> anyhow::Result<String> {
    let ranges = client.admin().ranges(&KeyRange::all()).await?;
    let mut pairs: Vec<_> = ranges.windows(2).map(|pair| pair[0].descriptor.id).collect();
    rng.shuffle(&mut pairs);
    let mut why = anyhow::anyhow!("there is only one range");
    for left in pairs {
        // Refused if the neighbours are on different nodes, or if one of them is being moved.
        match client.admin().merge_ranges(left, MERGE_LIMIT).await {
            Ok(operation) => {
                let is_cancelled = rng.u8(..4) == 0;
                if is_cancelled {
                    sleep(cancel_within.mul_f64(rng.f64())).await;
                    // Fails if the merge is done already.
                    let _ = client.admin().cancel_operation(operation.id).await;
                }
                let how = if is_cancelled { ", cancelled" } else { "" };
                return Ok(format!("of {left}, operation {}{how}", operation.id));
            }
            Err(error) => why = error.into(),
        }
    }
    Err(why)
}

/// Starts to drain or decommission a random node. Returns the node and its new intent.
pub async fn drain_one(client: &Client, rng: &mut Rng) -> anyhow::Result<(NodeId, NodeIntent)> {
    let nodes = client.admin().nodes().await?;
    let serving: Vec<_> = nodes.iter().filter(|n| n.intent == NodeIntent::Active).collect();
    if serving.len() != nodes.len() {
        bail!("a node is drained already");
    }
    let node = rng.choice(serving).context("there are no nodes")?.id;
    let intent = if nodes.len() > 3 && rng.bool() {
        NodeIntent::Decommissioning
    } else {
        NodeIntent::Draining
    };
    client.admin().set_intent(node, intent.clone()).await?;
    Ok((node, intent))
}

/// Starts a move of a random replica to a node that has no replica of the range.
pub async fn move_one(client: &Client, rng: &mut Rng) -> anyhow::Result<String> {
    let mut ranges = client.admin().ranges(&KeyRange::all()).await?;
    let mut nodes = client.admin().nodes().await?;
    rng.shuffle(&mut ranges);
    rng.shuffle(&mut nodes);
    let Some(range) = ranges.first() else { bail!("there is no range") };
    let replicas = &range.descriptor.replicas;
    let to = nodes.iter().map(|node| node.id).find(|n| range.descriptor.replica_on(*n).is_none());
    let Some(to) = to else { bail!("every node has a replica of {}", range.descriptor.id) };
    let any = replicas.get(rng.usize(..replicas.len().max(1))).map(|r| r.node);
    let from = if rng.bool() { range.leader.or(any) } else { any };
    let Some(from) = from else { bail!("{} has no replica", range.descriptor.id) };
    let id = range.descriptor.id;
    let operation = client.admin().move_range(id, from, to, MOVE_LIMIT).await?;
    Ok(format!("{id} from {from} to {to}, operation {}", operation.id))
}
