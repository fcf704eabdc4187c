//! The leader of the meta service is cut off from the other members and replaced, while processes still ask it for
//! timestamps.

use super::quiet_cluster::QuietCluster;
use crate::leaders::Leaders;
use crate::network::{HostId, address};
use crate::world::{Event, PORT};
use anyhow::ensure;
use fastrand::Rng;
use futures::stream;
use isotherm_proto::internal::TimestampsRequest;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_transport::{Channel, channel};
use isotherm_types::Timestamp;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Time by which the first member that is cut off campaigns earlier. So there is a new leader for some time before the old
/// one notices that it is alone.
const HEAD_START: Duration = Duration::from_millis(300);
/// Longest time for which the old leader responds without the others.
const ALONE_MAX: Duration = Duration::from_millis(1_100);
/// A member that issues timestamps does so at once.
const RESPONSE_MAX: Duration = Duration::from_millis(40);
const PAUSE: Duration = Duration::from_millis(5);

/// Requests timestamps from a new leader and then from the old one, which must not issue a lower one.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let leader = Leaders::new(cluster.client.clone()).of_meta().await;
    let Some(old) = leader else { return Ok(()) };
    let mut others: Vec<HostId> = cluster.metas.iter().copied().filter(|id| *id != old).collect();
    rng.shuffle(&mut others);
    cluster.control.send(Event::isolate(old, others.iter().copied().take(1)));
    sleep(HEAD_START).await;
    cluster.control.send(Event::isolate(old, others.iter().copied()));
    let connect = |host: HostId| channel(&address(host, PORT).to_string());
    let old = connect(old)?;
    let others = others.into_iter().map(connect).collect::<Result<Vec<_>, _>>()?;
    let deadline = Instant::now() + ALONE_MAX;
    while Instant::now() < deadline {
        for next in &others {
            if let Some(before) = timestamp_of(next).await
                && let Some(after) = timestamp_of(&old).await
            {
                ensure!(after > before, "{after} was issued after {before}, by a former leader");
            }
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

/// The next timestamp of a member, if it issues one at once.
pub async fn timestamp_of(member: &Channel) -> Option<Timestamp> {
    let mut member = MetaServiceClient::new(member.clone());
    let request = TimestampsRequest { id: 1, count: 1, accepts_lease: true, ..Default::default() };
    let issued = async {
        let responses = member.timestamps(stream::iter([request])).await.ok()?;
        let response = responses.into_inner().message().await.ok()??;
        response.error.is_none().then_some(Timestamp(response.first))
    };
    timeout(RESPONSE_MAX, issued).await.ok()?
}
