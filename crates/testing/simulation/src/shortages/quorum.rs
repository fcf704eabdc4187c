//! Two of four nodes fail, so that one range stays without a quorum. Clients go on sending transactions that need it.

use super::kind::Shortage;
use crate::disk::Crash;
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::operator::{Operator, RECOVERY_MAX, wait_for};
use crate::timely_reads;
use crate::world::{Event, FIRST_NODE};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::future::{try_join, try_join_all};
use isotherm_client::{Action, Client};
use isotherm_values::ValueOp;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Each begins a range.
const DEAD: &str = "a";
const HEALTHY: [&str; 2] = ["b", "c"];

const TRANSACTIONS: u32 = 50;
/// Between the beginnings of two transactions.
const PERIOD: Duration = Duration::from_millis(200);
/// Time after the failure in which a leader may still count on its lease, or a coordinator on the dead range.
const NOTICED_AFTER: Duration = Duration::from_secs(4);
/// Limit on the median time to read a key that all failing transactions name. An abort by a resolver takes a second.
const MEDIAN_MAX: Duration = Duration::from_millis(500);

/// A transaction that has ended.
struct Ended {
    keys: [String; 3],
    /// `None`: unknown.
    has_committed: Option<bool>,
}

struct Outage<'a> {
    /// Whether the dead range is the primary range of the transactions.
    is_of_primary: bool,
    /// Whether the leader of the dead range still reaches the healthy ones. Otherwise it cannot remove the intents of a
    /// transaction that it was coordinating, even if it can tell the client that nothing was written.
    has_leader_survived: bool,
    writer: Client,
    reader: &'a Client,
    noticed: Instant,
}

/// Returns the number of transactions.
pub async fn run(
    shortage: Shortage,
    operator: &Operator,
    reader: &Client,
    rng: &mut Rng,
) -> anyhow::Result<usize> {
    let (failing, leader) = arrange(operator, rng).await?;
    let delay = Duration::from_millis(rng.u64(500..=1_000));
    let outage = Outage {
        is_of_primary: shortage == Shortage::PrimaryQuorum,
        has_leader_survived: !failing.contains(&leader),
        writer: operator.new_client(Duration::from_millis(rng.u64(1_500..=3_000)))?,
        reader,
        noticed: Instant::now() + delay + NOTICED_AFTER,
    };
    let end = Instant::now() + PERIOD * TRANSACTIONS;
    let failure = async {
        sleep(delay).await;
        fail(operator, failing, rng);
        sleep(NOTICED_AFTER).await;
        outage.watch_shared_key(end).await
    };
    let load = try_join_all((0..TRANSACTIONS).map(|number| outage.transact(number)));
    let neighbours = HEALTHY.map(|prefix| format!("{prefix}/neighbour"));
    let (all, ()) = timely_reads::during(reader, &neighbours, try_join(load, failure)).await?;

    operator.control.send(Event::Cut(BTreeSet::new()));
    for host in failing {
        operator.control.send(Event::Resume(host));
    }
    operator.start(&failing);
    operator.wait_until_healthy().await.context("after the outage")?;
    try_join_all(all.iter().map(|ended| ended.check(reader))).await.context("after the outage")?;
    Ok(all.len())
}

impl Outage<'_> {
    /// Sends a pipeline of increments when its turn has come, and then reads those keys that must be free.
    async fn transact(&self, number: u32) -> anyhow::Result<Ended> {
        sleep(PERIOD * number).await;
        let mut keys = [DEAD, HEALTHY[0], HEALTHY[1]].map(|prefix| format!("{prefix}/{number}"));
        keys.rotate_left(usize::from(!self.is_of_primary));
        let is_late = Instant::now() >= self.noticed;
        let may_be_in_doubt = self.is_of_primary && !is_late;
        let named = keys.iter().cloned().chain((!may_be_in_doubt).then(shared_key));
        let actions = named.map(|key| Action::value_op(key, ValueOp::Incr(1))).collect();
        let outcome = self.writer.transact(actions).await;
        ensure!(!is_late || outcome.is_err(), "a transaction has committed without a quorum");
        let has_committed = match &outcome {
            Ok(_) => Some(true),
            Err(error) => error.is_definite().then_some(false),
        };
        if !may_be_in_doubt || (has_committed == Some(false) && self.has_leader_survived) {
            for key in keys.iter().filter(|key| !key.starts_with(DEAD)) {
                let read = timely_reads::read(self.reader, key).await;
                read.with_context(|| format!("after a transaction with {outcome:?}"))?;
            }
        }
        Ok(Ended { keys, has_committed })
    }

    /// Checks until `end` that transactions which cannot commit do not take turns at blocking a key.
    async fn watch_shared_key(&self, end: Instant) -> anyhow::Result<()> {
        let mut times = Vec::new();
        while Instant::now() < end {
            let began = Instant::now();
            timely_reads::read(self.reader, &shared_key()).await?;
            times.push(began.elapsed());
            sleep(PERIOD).await;
        }
        times.sort();
        let median = times[times.len() / 2];
        ensure!(median <= MEDIAN_MAX, "the median read of a healthy key takes {median:?}");
        Ok(())
    }
}

impl Ended {
    /// Checks that it was applied once or not at all, as its client was told.
    async fn check(&self, reader: &Client) -> anyhow::Result<()> {
        let mut told = self.has_committed;
        for key in &self.keys {
            let row = timely_reads::read(reader, key).await?;
            let has_committed = *told.get_or_insert(row.is_some());
            let is_right =
                row.as_ref().map_or(!has_committed, |row| has_committed && row.value == "1");
            ensure!(is_right, "{key:?} is {row:?}, but its transaction has {told:?}");
        }
        Ok(())
    }
}

fn shared_key() -> String {
    format!("{}/shared", HEALTHY[1])
}

/// Returns two hosts without which only the dead range lacks a quorum, and its leader, which is mostly not among them.
async fn arrange(operator: &Operator, rng: &mut Rng) -> anyhow::Result<([HostId; 2], HostId)> {
    operator.split_at(&[DEAD, HEALTHY[0], HEALTHY[1]]).await?;
    let leaders = Leaders::new(operator.client.clone());
    let dead = wait_for("a leader", async || leaders.of_key(DEAD).await).await?;
    let failing =
        [dead.followers[0], if rng.u8(..4) == 0 { dead.leader } else { dead.followers[1] }];
    let (admin, hosts) = (operator.client.admin(), leaders.hosts().await?);
    for prefix in HEALTHY {
        let avoided = failing[rng.usize(..failing.len())];
        wait_for("a move", async || {
            let range = admin.range_of_key(prefix.as_bytes()).await?.descriptor;
            let Some(from) = range.replicas.iter().find(|one| hosts[&one.node] == avoided) else {
                return Ok(());
            };
            let to = hosts.keys().find(|node| range.replica_on(**node).is_none());
            let to = *to.context("every node has a replica")?;
            admin.move_range(range.id, from.node, to, RECOVERY_MAX).await?;
            Err(anyhow::anyhow!("{} is still on host {avoided}", range.id))
        })
        .await?;
    }
    operator.wait_until_healthy().await?;
    Ok((failing, dead.leader))
}

/// Kills or pauses `hosts`, or cuts them from all other nodes.
fn fail(operator: &Operator, hosts: [HostId; 2], rng: &mut Rng) {
    let events = match rng.u8(..4) {
        0 => hosts.map(Event::Pause).to_vec(),
        1 => {
            let pairs = (FIRST_NODE..FIRST_NODE + 4).flat_map(|to| hosts.map(|from| (from, to)));
            let ways = pairs.filter(|(a, b)| a != b).flat_map(|(a, b)| [(a, b), (b, a)]);
            vec![Event::Cut(ways.collect())]
        }
        _ => hosts.map(|host| Event::Kill(host, Crash::Power)).to_vec(),
    };
    for event in events {
        operator.control.send(event);
    }
}
