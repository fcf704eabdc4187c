//! Checks of a healed cluster that apply to every workload: every operation has ended without an
//! unfinished membership change, the ranges tile the key space, every range accepts writes, and the
//! replicas of every range are equal.

use std::time::{Duration, Instant};

use futures::future::LocalBoxFuture;
use futures::stream::{self, StreamExt};
use isotherm_client::{Client, NodeIntent, RangeLocation, ReplicaChecksum};
use isotherm_types::{Key, KeyRange, RangeDescriptor, RangeId};
use tokio::time::{sleep, timeout_at};

/// Number of ranges that are checked at the same time.
const CONCURRENCY: usize = 8;
/// Pause between attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Runs all checks, each repeated until it passes or `deadline` is reached. Boxed, as [`crate::run::run`].
pub fn check(client: &Client, deadline: Instant) -> LocalBoxFuture<'_, Result<(), String>> {
    Box::pin(check_all(client, deadline))
}

async fn check_all(client: &Client, deadline: Instant) -> Result<(), String> {
    stop_scheduler(client, deadline).await?;
    wait_for_operations(client, deadline).await?;
    let ranges = list(client, deadline).await?;
    let descriptors: Vec<&RangeDescriptor> = ranges.iter().map(|r| &r.descriptor).collect();
    check_tiling(&descriptors)?;
    for_each(&ranges, |range| probe(client, range, deadline)).await?;
    for_each(&ranges, |range| compare(client, range.descriptor.id, deadline)).await
}

/// Checks that every range accepts a write before `deadline`. Changes no value, so the final reads can follow.
pub(crate) async fn check_writable(client: &Client, deadline: Instant) -> Result<(), String> {
    let ranges = list(client, deadline).await?;
    for_each(&ranges, |range| probe_unchanged(client, range, deadline)).await
}

/// Sends a compare-and-set through the log of the range. It expects the value that it sets.
async fn probe_unchanged(
    client: &Client,
    range: &RangeLocation,
    deadline: Instant,
) -> Result<(), String> {
    let mut why = "no response".to_owned();
    while Instant::now() < deadline {
        let write = client.cas(probed_key(range), Some("probe".into()), "probe");
        match timeout_at(deadline.into(), write).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => why = error.to_string(),
            Err(_) => break,
        }
        sleep(RETRY_PAUSE).await;
    }
    Err(format!("{} accepted no write in time after healing: {why}", range.descriptor.id))
}

/// A key of the range. It has empty parts if it can, because a declared table would refuse the probe as a row.
fn probed_key(range: &RangeLocation) -> Key {
    let span = &range.descriptor.span;
    let key = [&span.start()[..], b"\0//"].concat();
    if span.contains(&key) { key.into() } else { span.start().clone() }
}

/// Undoes drains and decommissions and disables the scheduler, so that the ranges do not change during
/// the checks.
async fn stop_scheduler(client: &Client, deadline: Instant) -> Result<(), String> {
    loop {
        match try_stop_scheduler(client).await {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= deadline => {
                return Err(format!("the scheduler cannot be disabled: {error}"));
            }
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn try_stop_scheduler(client: &Client) -> Result<(), isotherm_client::ClientError> {
    let admin = client.admin();
    for node in admin.nodes().await? {
        if matches!(node.intent, NodeIntent::Draining | NodeIntent::Decommissioning) {
            admin.set_intent(node.id, NodeIntent::Active).await?;
        }
    }
    admin.set_setting("scheduler.enabled", "false").await
}

/// Waits until every operation has ended. It may have failed because of another change of its range,
/// but on a healed cluster no operation may take its whole time limit.
async fn wait_for_operations(client: &Client, deadline: Instant) -> Result<(), String> {
    loop {
        let why = match client.admin().operations().await {
            Ok(all) => {
                let running = all.iter().find(|o| !o.state.has_ended());
                match running.map(|o| format!("operation {} is {}: {}", o.id, o.state, o.step)) {
                    Some(why) => why,
                    None => match unfinished_change(client).await {
                        None => return Ok(()),
                        Some(why) => why,
                    },
                }
            }
            Err(error) => format!("operations cannot be listed: {error}"),
        };
        if Instant::now() >= deadline {
            return Err(why);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Describes an unfinished change: a range with a learner or a joint configuration though no operation
/// runs, or a node with more or fewer replicas than the map has for it, such as a removed replica that
/// still exists.
async fn unfinished_change(client: &Client) -> Option<String> {
    let (Ok(ranges), Ok(nodes)) =
        (client.admin().ranges(&KeyRange::all()).await, client.admin().nodes().await)
    else {
        return Some("the map cannot be read".to_owned());
    };
    if let Some(range) = ranges.iter().find(|r| !r.descriptor.is_stable()) {
        return Some(format!("a membership change was not finished: {:?}", range.descriptor));
    }
    // A node whose process is gone for good counts as before.
    let mut staying = nodes.iter().filter(|node| node.intent != NodeIntent::Decommissioned);
    staying.find_map(|node| {
        let expected = ranges.iter().filter(|r| r.descriptor.replica_on(node.id).is_some()).count();
        let differs = expected as u64 != node.replicas;
        differs.then(|| format!("{} has {} replicas, not {expected}", node.id, node.replicas))
    })
}

/// Checks that `ranges`, which are in key order, cover the key space without a gap or an overlap.
pub fn check_tiling(ranges: &[&RangeDescriptor]) -> Result<(), String> {
    let mut reached = Some(Key::new());
    for range in ranges {
        let (start, end) = (range.span.start(), range.span.end());
        match &reached {
            Some(reached) if reached == start => {}
            Some(reached) => {
                return Err(format!("{} begins at {start:?} instead of {reached:?}", range.id));
            }
            None => return Err(format!("{} begins after a range without an end", range.id)),
        }
        reached = (!end.is_empty()).then(|| end.clone());
    }
    match reached {
        None => Ok(()),
        Some(reached) => Err(format!("no range covers the keys from {reached:?} on")),
    }
}

/// Compares the checksums of the replicas of a range. `Ok(false)` if some are not known yet.
fn equal(range: RangeId, sums: &[ReplicaChecksum]) -> Result<bool, String> {
    let known: Vec<(u64, u64)> =
        sums.iter().filter_map(|s| Some((*s.checksum.as_ref().ok()?, s.rows))).collect();
    if known.windows(2).any(|pair| pair[0] != pair[1]) {
        return Err(format!("the replicas of {range} differ: {sums:?}"));
    }
    Ok(!known.is_empty() && known.len() == sums.len())
}

async fn for_each<'a, F>(
    ranges: &'a [RangeLocation],
    check_range: impl Fn(&'a RangeLocation) -> F,
) -> Result<(), String>
where
    F: Future<Output = Result<(), String>>,
{
    let mut checks = stream::iter(ranges.iter().map(check_range)).buffer_unordered(CONCURRENCY);
    while let Some(result) = checks.next().await {
        result?;
    }
    Ok(())
}

async fn list(client: &Client, deadline: Instant) -> Result<Vec<RangeLocation>, String> {
    loop {
        match client.admin().ranges(&KeyRange::all()).await {
            Ok(ranges) => return Ok(ranges),
            Err(error) if Instant::now() >= deadline => {
                return Err(format!("the map cannot be read: {error}"));
            }
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

/// Checks that the range accepts writes, by a put to its first key. A workload may use that key, but has ended.
async fn probe(client: &Client, range: &RangeLocation, deadline: Instant) -> Result<(), String> {
    let key = probed_key(range);
    loop {
        match client.put(key.clone(), "probe").await {
            Ok(_) => return Ok(()),
            Err(error) if Instant::now() >= deadline => {
                return Err(format!("{} does not accept writes: {error}", range.descriptor.id));
            }
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn compare(client: &Client, range: RangeId, deadline: Instant) -> Result<(), String> {
    loop {
        let why = match client.admin().checksum(range).await {
            Ok(sums) if equal(range, &sums)? => return Ok(()),
            Ok(sums) => format!("{sums:?}"),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            return Err(format!("the replicas of {range} cannot be compared: {why}"));
        }
        sleep(RETRY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::{NodeId, ReplicaId};

    fn range(id: u64, start: &str, end: &str) -> RangeDescriptor {
        let span = KeyRange::new(start.to_owned(), end.to_owned()).unwrap();
        RangeDescriptor::first(RangeId(id), span, &[NodeId(1)])
    }

    fn tiles(ranges: &[RangeDescriptor]) -> Result<(), String> {
        check_tiling(&ranges.iter().collect::<Vec<_>>())
    }

    #[test]
    fn ranges_that_do_not_tile_the_key_space_are_rejected() {
        assert_eq!(tiles(&[range(1, "", "f"), range(2, "f", "p"), range(3, "p", "")]), Ok(()));
        assert_eq!(tiles(&[range(1, "", "")]), Ok(()));
        assert!(tiles(&[]).is_err(), "nothing");
        assert!(tiles(&[range(1, "", "f"), range(2, "g", "")]).is_err(), "hole");
        assert!(tiles(&[range(1, "", "f"), range(2, "e", "")]).is_err(), "overlap");
        assert!(tiles(&[range(1, "", "f"), range(2, "f", "p")]).is_err(), "no end");
        assert!(tiles(&[range(1, "a", "")]).is_err(), "no beginning");
        assert!(tiles(&[range(1, "", ""), range(2, "p", "")]).is_err(), "two ends");
    }

    fn sum(checksum: Result<u64, String>, rows: u64) -> ReplicaChecksum {
        let (node, replica) = (NodeId(1), ReplicaId(1));
        ReplicaChecksum { node, replica, applied_index: 7, checksum, rows }
    }

    #[test]
    fn different_checksums_are_rejected_and_unknown_ones_do_not_pass() {
        let id = RangeId(1);
        let unknown = || Err("not yet".to_owned());
        assert_eq!(equal(id, &[sum(Ok(1), 2), sum(Ok(1), 2)]), Ok(true));
        assert!(equal(id, &[sum(Ok(1), 2), sum(Ok(9), 2)]).is_err());
        assert!(equal(id, &[sum(Ok(1), 2), sum(unknown(), 0), sum(Ok(1), 3)]).is_err());
        assert_eq!(equal(id, &[sum(Ok(1), 2), sum(unknown(), 0)]), Ok(false));
        assert_eq!(equal(id, &[]), Ok(false));
    }
}
