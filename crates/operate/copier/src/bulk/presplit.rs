//! Splits the key space before rows are written, so that several ranges share the load from the start.

use futures::StreamExt;
use isotherm_client::{Client, ClientError, NodeIntent, NodeState, NodeStatus, RangeLocation};
use isotherm_types::{Key, KeyRange, NodeId, RangeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// Time limit for the transfer of leaderships after the splits, and what each split adds to it. A node that hangs must not
/// delay the import for long.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);
const SPREAD_TIMEOUT_PER_SPLIT: Duration = Duration::from_millis(10);
const LISTED_POLL: Duration = Duration::from_millis(100);
const TRANSFER_ATTEMPTS_MAX: usize = 10;
const TRANSFERS_AT_ONCE: usize = 8;
const TRANSFER_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A part of [`presplit()`] that has failed. Rows can be written without it.
#[derive(Debug, thiserror::Error)]
pub enum PresplitWarning {
    /// A range has refused its split.
    #[error("not all ranges were split: {0}")]
    NotSplit(ClientError),
    /// The leaders are on fewer nodes at first.
    #[error("the leaders of the new ranges were not spread over the nodes: {0}")]
    NotSpread(ClientError),
}

/// Splits the key space into `pieces` ranges with about the same number of `keys` each.
pub async fn presplit(
    client: &Client,
    mut keys: Vec<Key>,
    pieces: usize,
    mut warn: impl FnMut(PresplitWarning),
) -> Result<(), ClientError> {
    keys.sort_unstable();
    keys.dedup();
    let mut split_keys: Vec<Key> =
        (1..pieces).filter_map(|i| keys.get(i * keys.len() / pieces.max(1)).cloned()).collect();
    split_keys.dedup();
    if !split_keys.is_empty() {
        // Fails if the certificate of this client does not suffice for a split.
        client.admin().status().await?;
    }
    match client.admin().split_at(split_keys.clone()).await {
        // A range cannot be split while it is moved or merged. The import works without the split.
        Err(error) if is_refused(&error) => {
            warn(PresplitWarning::NotSplit(error));
        }
        // The leaders of ranges that exist are where the scheduler wants them.
        Ok(false) => return Ok(()),
        split => drop(split?),
    }
    // An error is only reported: the import works without it, with the leaders on fewer nodes at first.
    let limit = SPREAD_TIMEOUT + SPREAD_TIMEOUT_PER_SPLIT * split_keys.len() as u32;
    if let Ok(Err(error)) = tokio::time::timeout(limit, spread_leaders(client, &split_keys)).await {
        warn(PresplitWarning::NotSpread(error));
    }
    Ok(())
}

/// Whether the last attempt of a split failed for a condition, whatever the outcome of earlier ones.
fn is_refused(error: &ClientError) -> bool {
    let last = std::error::Error::source(error).and_then(|last| last.downcast_ref::<ClientError>());
    last.unwrap_or(error).kind == isotherm_client::ErrorKind::Condition
}

/// All ranges, as soon as the meta service knows those that start at `split_keys`, and their leaders: nodes report them
/// with their next heartbeat.
async fn listed(client: &Client, split_keys: &[Key]) -> Result<Vec<RangeLocation>, ClientError> {
    loop {
        let ranges = client.admin().ranges(&KeyRange::all()).await?;
        let is_led = |key: &Key| {
            let found = ranges.binary_search_by(|range| range.descriptor.span.start().cmp(key));
            found.is_ok_and(|at| ranges[at].leader.is_some())
        };
        if split_keys.iter().all(is_led) {
            return Ok(ranges);
        }
        tokio::time::sleep(LISTED_POLL).await;
    }
}

/// Distributes the leaders of the ranges that start at `split_keys` evenly over the nodes of their replicas.
/// After a split the child has its leader on the same node as the parent, and the scheduler does not change
/// that without load.
async fn spread_leaders(client: &Client, split_keys: &[Key]) -> Result<(), ClientError> {
    let admin = client.admin();
    let nodes = admin.nodes().await?;
    let may_lead = |n: &&NodeStatus| n.state == NodeState::Up && n.intent == NodeIntent::Active;
    // Number of leaders that are planned on each node.
    let mut counts: BTreeMap<NodeId, usize> =
        nodes.iter().filter(may_lead).map(|n| (n.id, 0)).collect();
    let mut transfers = Vec::new();
    for range in listed(client, split_keys).await? {
        let is_split_key = |key: &Key| split_keys.binary_search(key).is_ok();
        if !is_split_key(range.descriptor.span.start()) {
            // The rest of a parent keeps its leader, which counts.
            let parent = range.leader.filter(|_| is_split_key(range.descriptor.span.end()));
            parent.and_then(|node| counts.get_mut(&node)).into_iter().for_each(|count| *count += 1);
            continue;
        }
        let voters = range.descriptor.voters().map(|replica| replica.node);
        let rank = |node: &NodeId| Some((*counts.get(node)?, range.leader != Some(*node), *node));
        let best = voters.filter_map(|node| rank(&node)).min();
        if let Some((count, needs_transfer, node)) = best {
            counts.insert(node, count + 1);
            if needs_transfer {
                transfers.push((range.descriptor.id, node));
            }
        }
    }
    let transfer = async |(range, to): (RangeId, NodeId)| {
        // A transfer to a follower that is behind is refused, so it is repeated.
        for _ in 0..TRANSFER_ATTEMPTS_MAX {
            if admin.transfer_leader(range, to).await.is_ok() {
                return;
            }
            tokio::time::sleep(TRANSFER_RETRY_PAUSE).await;
        }
    };
    futures::stream::iter(transfers).for_each_concurrent(TRANSFERS_AT_ONCE, transfer).await;
    Ok(())
}
