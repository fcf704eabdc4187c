//! The loss of the zone that has the meta leader and the leaders of all ranges. One election must be all that a write waits for.

use super::layout::{MEMBERS, Placed, ZONES, zone_of_node};
use crate::leaders::Leaders;
use crate::network::HostId;
use crate::operator::{Operator, wait_for};
use crate::world::{Event, FIRST_NODE, addresses};
use anyhow::{Context, anyhow, ensure};
use futures::future::try_join_all;
use isotherm_proto::v1::PutRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_transport::{Channel, channel};
use isotherm_types::{KeyRange, NodeId};
use std::cell::Cell;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Each begins a range above all keys of the workloads. The first half is written just before the loss, and the rest sleeps.
const KEYS: [&str; 12] = [
    "~~~a", "~~~b", "~~~c", "~~~d", "~~~e", "~~~f", "~~~g", "~~~h", "~~~i", "~~~j", "~~~k", "~~~l",
];
/// Longest delay of a message. The limits below assume it, and disks that cause no waits.
const DELAY: Duration = Duration::from_millis(10);
/// The elections begin after about 1 s. A write that also waits for a timeout of the silent zone takes over 3 s.
const LOSS_MAX: Duration = Duration::from_millis(2_500);
/// Less than the members wait before an election.
const HANDOVER_MAX: Duration = Duration::from_millis(750);

/// Gathers the leaders in the zone of `placed`, lets it fail after `calm`, and returns a line with the pauses of writes.
pub async fn lose_zone(
    operator: &Operator,
    placed: Placed,
    calm: Duration,
) -> anyhow::Result<String> {
    let nodes = FIRST_NODE..FIRST_NODE + placed.nodes;
    operator.control.send(Event::Delay(DELAY));
    for host in nodes.clone().chain(MEMBERS) {
        operator.control.send(Event::Disk(host, Duration::ZERO));
    }
    let others = nodes.filter(|host: &HostId| zone_of_node(*host) != placed.zone);
    let mut gateways = Vec::new();
    for address in addresses(others) {
        gateways.push(KvClient::new(channel(&address)?));
    }
    gather(operator, placed.zone).await?;
    // The nodes get their routes and connections.
    wait_for("writes to all ranges", async || write(&gateways, &KEYS).await).await?;
    let handover = hand_over(operator, &gateways, placed.zone).await?;
    ensure!(
        handover <= HANDOVER_MAX,
        "a handover of the meta leader held a write for {handover:?}"
    );
    sleep(calm).await;
    write(&gateways, &KEYS[..KEYS.len() / 2]).await?;
    for event in placed.begin() {
        operator.control.send(event);
    }
    let pause = write(&gateways, &KEYS).await.context("after the loss of all leaders")?;
    ensure!(pause <= LOSS_MAX, "the loss of all leaders held a write for {pause:?}");
    for event in placed.heal() {
        operator.control.send(event);
    }
    let (zone, handover_ms, pause_ms) =
        (ZONES[placed.zone], handover.as_millis(), pause.as_millis());
    Ok(format!(
        "writes waited {handover_ms} ms for a handover, and {pause_ms} ms without zone {zone}"
    ))
}

/// Makes the node in `zone` the leader of all ranges, for good.
async fn gather(operator: &Operator, zone: usize) -> anyhow::Result<()> {
    let (admin, leaders) = (operator.client.admin(), Leaders::new(operator.client.clone()));
    operator.split_at(&KEYS).await?;
    wait_for("the end of scheduling", async || {
        anyhow::Ok(admin.set_setting("scheduler.enabled", "false").await?)
    })
    .await?;
    wait_for("all leaders in one zone", async || {
        let hosts = leaders.hosts().await?;
        let node = hosts.iter().find(|(_, host)| zone_of_node(**host) == zone);
        let to = *node.context("a zone has no node")?.0;
        for range in admin.ranges(&KeyRange::all()).await? {
            if range.leader != Some(to) {
                admin.transfer_leader(range.descriptor.id, to).await?;
            }
        }
        anyhow::Ok(())
    })
    .await
}

/// Moves the meta leader to the next zone and then into `zone`. Returns the longest write meanwhile.
async fn hand_over(
    operator: &Operator,
    gateways: &[KvClient<Channel>],
    zone: usize,
) -> anyhow::Result<Duration> {
    let (admin, has_moved) = (operator.client.admin(), Cell::new(false));
    let moves = async {
        for zone in [(zone + 1) % ZONES.len(), zone] {
            let member = NodeId(u64::from(MEMBERS[zone]));
            wait_for("a handover", async || anyhow::Ok(admin.transfer_meta_leader(member).await?))
                .await?;
            sleep(Duration::from_secs(1)).await;
        }
        has_moved.set(true);
        anyhow::Ok(())
    };
    let writes = async {
        let mut longest = Duration::ZERO;
        while !has_moved.get() {
            longest = longest.max(write(gateways, &KEYS[..1]).await?);
            sleep(Duration::from_millis(10)).await;
        }
        anyhow::Ok(longest)
    };
    let ((), longest) = futures::future::try_join(moves, writes).await?;
    Ok(longest)
}

/// Writes all `keys` through each of `gateways` at once, and returns how long that took.
async fn write(gateways: &[KvClient<Channel>], keys: &[&'static str]) -> anyhow::Result<Duration> {
    let (began, mut puts) = (Instant::now(), Vec::new());
    for gateway in gateways {
        for &key in keys {
            let mut gateway = gateway.clone();
            let request = PutRequest { key: key.into(), value: "1".into(), ..Default::default() };
            puts.push(async move {
                let put = gateway.put(request).await;
                put.map(drop).map_err(|status| anyhow!("a put of {key}: {}", status.message()))
            });
        }
    }
    try_join_all(puts).await?;
    Ok(began.elapsed())
}
