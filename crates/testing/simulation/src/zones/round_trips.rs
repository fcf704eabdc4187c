//! A life that counts the round trips of usage events and totals, whose leaders are all in the zone of the meta leader. That leader
//! then moves and crashes, which must cost no range its leader.

use super::kind::ZoneFault;
use super::layout::{MEMBERS, Placed, ZONES, zone_of_node};
use crate::disk::Crash;
use crate::leaders::Leaders;
use crate::operator::{Operator, wait_for};
use crate::planned::Planned;
use crate::world::{Event, FIRST_NODE};
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use futures::future::{try_join, try_join_all};
use isotherm_client::aggregate::QueryText;
use isotherm_client::{Action, AggregateOptions, Client, TransactOutcome};
use isotherm_jepsen::cluster_target::Timeouts;
use isotherm_jepsen::lives::Summary;
use isotherm_types::{Key, KeyRange, NodeId};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const NODES: u8 = 3;
/// The distance of [`ZoneFault::Distant`]. A message within a zone takes up to a millisecond, which hardly counts beside it.
const ROUND_TRIP: Duration = Duration::from_millis(80);
/// The starts of the two ranges. All events add to one counter, which is the first key of the second range.
const EVENTS: &str = "events/";
const COUNTER: &str = "used/";
/// A name, the prefix of the events' keys, and the largest mean wait in round trips. Each entry that an event waits for takes one.
const LAYOUTS: [(&str, &str, f64); 2] = [("one range", COUNTER, 1.2), ("two ranges", EVENTS, 2.35)];
/// Number of events that are sent one after the other.
const ALONE: u32 = 15;
/// Number of events that begin at random times within [`LOAD_MS`]: 300 per second.
const LOAD: u32 = 300;
const LOAD_MS: u64 = 1_000;
/// Number of totals of each kind, and their largest mean wait in round trips.
const TOTALS: u32 = 10;
const TOTAL_TRIPS_MAX: f64 = 1.3;

/// Time in which a range that has withdrawn an entry gets another leader, and reports it.
const ELECTION: Duration = Duration::from_secs(6);

/// Runs a life. It fails if events or totals wait for more than their round trips.
pub fn live(seed: u64) -> anyhow::Result<Summary> {
    let name = "round trips".to_owned();
    Planned { seed, name, workload: "events", metas: 3, nodes: NODES }.live_in(|world, mut rng| {
        world.make_timers_exact();
        let control = world.control();
        control.send(Event::Delay(Duration::ZERO));
        for host in world.processes() {
            control.send(Event::Disk(host, Duration::ZERO));
        }
        for host in FIRST_NODE..FIRST_NODE + NODES {
            world.set_zone(host, ZONES[zone_of_node(host)])?;
        }
        let distance = Placed { fault: ZoneFault::Distant, zone: 0, nodes: NODES };
        distance.begin().into_iter().for_each(|event| control.send(event));
        Ok(async move {
            let client = super::connect(Timeouts::Final)?.client().clone();
            let operator = Operator { client, control, members: MEMBERS.to_vec() };
            gather_leaders(&operator).boxed_local().await.context("at the start")?;
            let events = count(&operator.client, &mut rng).boxed_local().await?;
            count_totals(&operator.client).boxed_local().await?;
            replace_meta_leader(&operator, &mut rng).boxed_local().await.map(|()| events)
        })
    })
}

async fn gather_leaders(operator: &Operator) -> anyhow::Result<()> {
    let client = &operator.client;
    // A new cluster raises its version a moment after its start.
    wait_for("the cluster version", async || anyhow::Ok(client.persist("absent").await?)).await?;
    let (admin, leaders) = (client.admin(), Leaders::new(client.clone()));
    admin.set_setting("scheduler.enabled", "false").await?;
    operator.split_at(&[EVENTS, COUNTER]).await?;
    // The invariants expect entries of every range.
    for range in admin.ranges(&KeyRange::all()).await? {
        let key = Key::from([&range.descriptor.span.start()[..], &[1]].concat());
        client.put(key, "1").await?;
    }
    for range in admin.ranges(&KeyRange::all()).await? {
        wait_for("a leader beside the meta leader", async || {
            let member = leaders.of_meta().await.context("no meta leader is known")?;
            let zone = usize::from(member - MEMBERS[0]);
            let mut hosts = leaders.hosts().await?.into_iter();
            let (to, _) = hosts.find(|(_, host)| zone_of_node(*host) == zone).context("no node")?;
            anyhow::Ok(admin.transfer_leader(range.descriptor.id, to).await?)
        })
        .await?;
    }
    Ok(())
}

/// Measures all layouts, and returns the number of events.
async fn count(client: &Client, rng: &mut Rng) -> anyhow::Result<usize> {
    let mut too_slow = Vec::new();
    for (layout, prefix, trips_max) in LAYOUTS {
        // The first events learn the routes, and the leaders learn how long entries take.
        under_load(client, prefix, rng).await?;
        let mut alone = 0.0_f64;
        for _ in 0..ALONE {
            alone += record(client, prefix, rng.u64(..)).await? / f64::from(ALONE);
        }
        let loaded = under_load(client, prefix, rng).await?;
        let line = format!("{layout}: {alone:.2} round trips alone, {loaded:.2} under load");
        eprintln!("{line}");
        too_slow.extend((alone.max(loaded) > trips_max).then_some(line));
    }
    ensure!(too_slow.is_empty(), "events wait in queues: {}", too_slow.join("; "));
    Ok(LAYOUTS.len() * (ALONE + 2 * LOAD) as usize)
}

/// Measures aggregates over all ranges, and statements.
async fn count_totals(client: &Client) -> anyhow::Result<()> {
    let query = QueryText { functions: "count".to_owned(), ..QueryText::default() };
    let options = AggregateOptions { query, ..AggregateOptions::default() };
    for kind in ["aggregate", "SQL"] {
        let mut trips = 0.0_f64;
        // In the first half, the client finds the near node, and the leaders have their first read.
        for number in 0..2 * TOTALS {
            let began = Instant::now();
            match kind {
                "SQL" => drop(client.query("SELECT count(*) FROM events").await?),
                _ => drop(client.aggregate(options.clone()).await?),
            }
            if number >= TOTALS {
                trips += began.elapsed().div_duration_f64(ROUND_TRIP) / f64::from(TOTALS);
            }
        }
        eprintln!("{kind}: {trips:.2} round trips");
        ensure!(trips <= TOTAL_TRIPS_MAX, "{kind} waits for {trips:.2} round trips");
    }
    Ok(())
}

/// Moves the meta leader away and back, and then kills it, each while provisional entries are in flight.
async fn replace_meta_leader(operator: &Operator, rng: &mut Rng) -> anyhow::Result<()> {
    let (client, leaders) = (&operator.client, Leaders::new(operator.client.clone()));
    let near = leaders.of_meta().await.context("no meta leader is known")?;
    let far = MEMBERS.into_iter().find(|member| *member != near).context("no other member")?;
    let range_leader = async || anyhow::Ok(leaders.of_key(COUNTER).await?.leader);
    let before = range_leader().await?;
    for successor in [Some(far), Some(near), None] {
        let replace = async {
            sleep(Duration::from_millis(LOAD_MS / 2)).await;
            let Some(member) = successor.map(|host| NodeId(host.into())) else {
                operator.control.send(Event::Kill(near, Crash::Process));
                return Ok(());
            };
            let transfer = async || anyhow::Ok(client.admin().transfer_meta_leader(member).await?);
            wait_for("a handover", transfer).await.map(drop)
        };
        try_join(under_load(client, COUNTER, rng), replace).await?;
        sleep(ELECTION).await;
        let after = range_leader().await?;
        ensure!(
            after == before,
            "the meta leader left for {successor:?}, and a range lost its leader"
        );
    }
    operator.control.send(Event::Start(near));
    Ok(())
}

/// The mean number of round trips of events that do not wait for each other.
async fn under_load(client: &Client, prefix: &str, rng: &mut Rng) -> anyhow::Result<f64> {
    let events = (0..LOAD).map(|_| {
        let (delay, id) = (Duration::from_millis(rng.u64(..LOAD_MS)), rng.u64(..));
        async move {
            sleep(delay).await;
            record(client, prefix, id).await
        }
    });
    let trips = try_join_all(events).await?;
    Ok(trips.iter().sum::<f64>() / f64::from(LOAD))
}

/// Records one event, and returns its wait in round trips.
async fn record(client: &Client, prefix: &str, id: u64) -> anyhow::Result<f64> {
    let (key, began) = (format!("{prefix}{id}"), Instant::now());
    let actions = vec![
        Action::add(COUNTER, 1).max(1_000_000),
        Action::check_absent(key.clone()),
        Action::put(key, "1"),
    ];
    let outcome = client.transact(actions).await?;
    ensure!(matches!(outcome, TransactOutcome::Committed { .. }), "an event ends with {outcome:?}");
    Ok(began.elapsed().div_duration_f64(ROUND_TRIP))
}
