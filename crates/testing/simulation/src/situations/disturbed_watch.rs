//! A range changes between two rounds of a watch, in a way that a round without one of its rules would miss.

use super::chosen_range::{ChosenRange, NEW};
use super::leadership::Leadership;
use super::quiet_cluster::QuietCluster;
use crate::operator::wait_for;
use crate::world::addresses;
use anyhow::{Context, ensure};
use fastrand::Rng;
use isotherm_client::{ChangeKind, Client, ClientOptions, Watch, WatchOptions};
use isotherm_types::settings::RANGE_HIBERNATE_AFTER;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::time::Duration;
use tokio::time::sleep;

/// Time in which the ranges get a setting, and fall asleep.
const ASLEEP_AFTER: Duration = Duration::from_millis(2500);
/// Longest time until followers have replaced their leader.
const FAILOVER_MAX: Duration = Duration::from_secs(6);
const MERGE_MAX: Duration = Duration::from_secs(10);
/// Longer than the range needs to become quiet.
const TTL: Duration = Duration::from_secs(5);
/// A watch learns whom to ask, gets the promise of a sleeping range, and then relies on it.
const ROUNDS_UNTIL_QUIET: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disturbance {
    Write,
    Expiry,
    Failover,
    Split,
    Merge,
}

/// A watch of all keys, with routes of its own.
struct Watcher<'a> {
    watch: Watch,
    writer: &'a Client,
    /// A key of another range, whose writes cause rounds.
    tick: Key,
}

impl Watcher<'_> {
    /// The changes of `key` from the last call until now.
    async fn changes_of(&mut self, key: &Key) -> anyhow::Result<Vec<ChangeKind>> {
        let tick = async || anyhow::Ok(self.writer.put(self.tick.clone(), "tick").await?);
        let (now, mut kinds): (Timestamp, _) = (wait_for("a write", tick).await?, Vec::new());
        loop {
            let message =
                wait_for("a round", async || anyhow::Ok(self.watch.next().await?)).await?;
            let message = message.context("a watch without an end has ended")?;
            kinds.extend(
                message
                    .changes
                    .iter()
                    .filter(|change| change.key == *key)
                    .map(|change| change.kind),
            );
            if message.resolved >= Some(now) {
                return Ok(kinds);
            }
        }
    }
}

/// Changes a key of a range that sleeps in most cases. The watch must return exactly that change.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    use Disturbance::{Expiry, Failover, Merge, Split, Write};
    let disturbance = [Write, Expiry, Failover, Split, Merge][rng.usize(..5)];
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let (client, key, span) = (&cluster.client, &chosen.key, &chosen.range.span);
    let tick = if span.start().is_empty() { span.end().clone() } else { Key::from_static(b"\0") };
    if tick.is_empty() || span.contains(&tick) {
        return Ok(());
    }
    if disturbance == Merge && client.admin().split(chosen.middle.clone()).await.is_err() {
        return Ok(());
    }
    let meta = addresses(cluster.metas.iter().copied());
    let reader = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
    let mut watcher =
        Watcher { watch: reader.watch(WatchOptions::new(KeyRange::all())), writer: client, tick };
    wait_for("a watch", async || anyhow::Ok(watcher.watch.next().await?)).await?;
    let mut deadline = None;
    if disturbance == Expiry {
        let written = client.put_with_ttl(key.clone(), NEW, TTL).await?;
        deadline =
            Some(Timestamp::from_physical_ms(written.physical_ms() + TTL.as_millis() as u64 + 1));
    }
    let sleeps = rng.u8(..4) > 0;
    if sleeps {
        client.admin().set_setting(RANGE_HIBERNATE_AFTER.name, "50ms").await?;
        sleep(ASLEEP_AFTER).await;
    }
    let mut found = Vec::new();
    for _ in 0..ROUNDS_UNTIL_QUIET {
        found.extend(watcher.changes_of(key).await?);
    }
    if !disturb(cluster, &chosen, disturbance, deadline).await? {
        return Ok(());
    }
    found.extend(watcher.changes_of(key).await?);
    let expected = [ChangeKind::Put, ChangeKind::Expire];
    let expected = if disturbance == Expiry { &expected[..] } else { &expected[..1] };
    ensure!(
        found == expected,
        "after {disturbance:?} (asleep: {sleeps}) a watch has {found:?} for {key:?}"
    );
    Ok(())
}

/// Changes the key. Returns whether that has come about.
async fn disturb(
    cluster: &QuietCluster<'_>,
    chosen: &ChosenRange<'_>,
    disturbance: Disturbance,
    deadline: Option<Timestamp>,
) -> anyhow::Result<bool> {
    let (client, key) = (&cluster.client, &chosen.key);
    match disturbance {
        Disturbance::Write => {}
        Disturbance::Expiry => {
            let left = deadline
                .context("the key has no deadline")?
                .physical_ms()
                .saturating_sub(client.timestamp().await?.physical_ms());
            // The round must come before the sweep, which wakes the range.
            sleep(Duration::from_millis(left + 2)).await;
            // Timestamps hardly advance after a clock was set back.
            return Ok(Some(client.timestamp().await?) >= deadline);
        }
        Disturbance::Failover => {
            cluster.isolate(chosen.leader, &chosen.followers);
            let Some(next) = Leadership::wait(&chosen.followers, key, FAILOVER_MAX).await else {
                return Ok(false);
            };
            return Ok(next.node.put(&next.range, key, NEW).await);
        }
        Disturbance::Split => {
            if client.admin().split(chosen.middle.clone()).await.is_err() {
                return Ok(false);
            }
        }
        Disturbance::Merge => {
            client.put(key.clone(), NEW).await?;
            let Ok(merge) = client.admin().merge_ranges(chosen.range.id, MERGE_MAX).await else {
                return Ok(true);
            };
            client.admin().wait_for_operation(merge.id).await?;
            return Ok(true);
        }
    }
    Ok(client.put(key.clone(), NEW).await.is_ok())
}
