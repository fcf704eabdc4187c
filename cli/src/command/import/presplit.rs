//! `--presplit`: splits the key space before rows are written, so that several ranges share the load from the
//! start.

use super::columns::{Columns, Line};
use super::lines::read;
use super::row_queue;
use crate::failure::{Failure, UNEXPECTED};
use crate::output;
use futures::StreamExt;
use isotherm_client::{Client, ClientError, NodeIntent, NodeState, NodeStatus, RangeLocation};
use isotherm_types::{Key, KeyRange, NodeId, RangeId};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Number of keys in a sample.
pub const SAMPLE_ROWS: usize = 20_000;
/// Time limit for the transfer of leaderships after the splits, and what each split adds to it. A node that hangs must not
/// delay the import for long.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);
const SPREAD_TIMEOUT_PER_SPLIT: Duration = Duration::from_millis(10);
const LISTED_POLL: Duration = Duration::from_millis(100);
const TRANSFER_ATTEMPTS_MAX: usize = 10;
const TRANSFERS_AT_ONCE: usize = 8;
const TRANSFER_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A uniform random sample of the keys of a file (algorithm R, Vitter 1985). The first keys would not be
/// representative, because files are often sorted.
pub async fn sample(file: &Path, columns: &Arc<Columns>) -> Result<Vec<Key>, Failure> {
    let input = Box::new(File::open(file)?);
    let (lines, mut queue) = row_queue::channel(Line::bytes);
    let columns = columns.clone();
    let reader = std::thread::spawn(move || read(input, &columns, |line| lines.send(line)));
    let mut rng = SmallRng::seed_from_u64(1);
    let mut keys = Vec::new();
    let mut row_count = 0;
    while let Some(line) = queue.recv().await {
        let Line::Row(_, key, _) = line else { continue };
        row_count += 1;
        if keys.len() < SAMPLE_ROWS {
            keys.push(key);
        } else {
            let at = rng.random_range(0..row_count);
            if let Some(replaced) = keys.get_mut(at) {
                *replaced = key;
            }
        }
    }
    let read = reader.join().map_err(|_| Failure::new(UNEXPECTED, "reading the file failed"))?;
    read.map_err(|e| Failure::new(UNEXPECTED, format!("reading the file failed: {e}")))?;
    Ok(keys)
}

/// Splits the key space into `pieces` ranges with about the same number of `keys` each.
pub async fn presplit(client: &Client, mut keys: Vec<Key>, pieces: usize) -> Result<(), Failure> {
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
        Err(error) if error.kind == isotherm_client::ErrorKind::Condition => {
            output::stderr_line(&format!("not all ranges were split: {error}"));
        }
        // The leaders of ranges that exist are where the scheduler wants them.
        Ok(false) => return Ok(()),
        split => drop(split?),
    }
    // An error is only reported: the import works without it, with the leaders on fewer nodes at first.
    let limit = SPREAD_TIMEOUT + SPREAD_TIMEOUT_PER_SPLIT * split_keys.len() as u32;
    if let Ok(Err(error)) = tokio::time::timeout(limit, spread_leaders(client, &split_keys)).await {
        output::stderr_line(&format!(
            "the leaders of the new ranges were not spread over the nodes: {error}"
        ));
    }
    Ok(())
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
