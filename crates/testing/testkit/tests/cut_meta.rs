//! A meta leader that is cut off from the other members, but not from nodes and clients.

use crate::common::{channel, client, eventually, replicas_are_equal};
use isotherm_client::{Client, ClientOptions};
use isotherm_proto::internal::MembersRequest;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_testkit::{ClusterOptions, Member, NetworkError, ProcessCluster};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Limit on the time between two acknowledged writes.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Duration of the cut.
const CUT: Duration = Duration::from_secs(12);

/// Starts three meta members and three nodes. `None` if this machine cannot create the network; the test is
/// then reported as skipped.
async fn started() -> Option<ProcessCluster> {
    let options = ClusterOptions { meta_nodes: 3, cut_network: true, ..ClusterOptions::default() };
    let mut cluster = match ProcessCluster::start(&options) {
        Ok(cluster) => cluster,
        Err(error) => match error.downcast_ref::<NetworkError>() {
            Some(NetworkError::Unsupported(why)) => {
                isotherm_testkit::skip(why);
                return None;
            }
            None => panic!("{error:?}"),
        },
    };
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    Some(cluster)
}

/// Keys that one client wrote, each with the time of its acknowledgement.
#[derive(Default)]
struct Written {
    acknowledged: Mutex<Vec<(Instant, String)>>,
    stop: AtomicBool,
}

impl Written {
    /// Writes one key after the other until `stop` is set.
    async fn write(self: Arc<Self>, client: Client, name: &'static str) {
        let mut n = 0;
        while !self.stop.load(Ordering::Relaxed) {
            let key = format!("{name}-{n:06}");
            // A failed put may have been applied, so only acknowledged puts are recorded.
            if client.put(key.clone(), "v").await.is_ok() {
                self.acknowledged.lock().unwrap().push((Instant::now(), key));
            }
            n += 1;
        }
    }

    /// The longest time between two acknowledgements from `since` on.
    fn longest_pause(&self, since: Instant) -> Duration {
        let acknowledged = self.acknowledged.lock().unwrap();
        let times = acknowledged.iter().map(|(at, _)| *at).filter(|at| *at >= since);
        let times: Vec<_> =
            Some(since).into_iter().chain(times).chain(Some(Instant::now())).collect();
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}

/// Leader and term that each member reports; zeros for a member that does not respond.
async fn reported(cluster: &ProcessCluster) -> Vec<(u64, u64)> {
    let mut reported = Vec::new();
    for member in cluster.metas() {
        let address = cluster.process(member).spec().listen;
        let asked = async {
            let mut client = MetaServiceClient::new(channel(address).await.ok()?);
            Some(client.members(MembersRequest {}).await.ok()?.into_inner())
        };
        let response = tokio::time::timeout(Duration::from_secs(2), asked).await.ok().flatten();
        reported.push(response.map_or((0, 0), |response| (response.leader, response.term)));
    }
    reported
}

/// Waits until all members report the same leader, and returns its id.
async fn one_leader(cluster: &ProcessCluster) -> usize {
    let found = Mutex::new(0);
    eventually(Duration::from_secs(10), async || {
        let reported = reported(cluster).await;
        *found.lock().unwrap() = reported[0].0 as usize;
        let agree = reported[0].0 != 0 && reported.iter().all(|one| *one == reported[0]);
        if agree { Ok(()) } else { Err(format!("{reported:?}")) }
    })
    .await;
    found.into_inner().unwrap()
}

/// Cuts the links from the leader to the other members, or back, or both, and asserts that clients can still
/// write.
async fn check_writes_during_cut(from_leader: bool, to_leader: bool) {
    let Some(cluster) = started().await else { return };
    let leader = Member::Meta(one_leader(&cluster).await - 1);
    let others: Vec<_> = cluster.metas().into_iter().filter(|m| *m != leader).collect();
    let written = Arc::new(Written::default());
    // The new client asks the leader that is cut off first, and must not rely on its response alone.
    let address = |member: Member| cluster.process(member).spec().listen.to_string();
    let meta = Some(leader).into_iter().chain(others.iter().copied()).map(address).collect();
    let leader_first = ClientOptions { meta, ..ClientOptions::default() };
    let known = tokio::spawn(written.clone().write(client(&cluster), "known"));
    tokio::time::sleep(Duration::from_secs(1)).await;

    let cut_at = Instant::now();
    for &other in &others {
        if from_leader {
            cluster.network().cut(leader, other).unwrap();
        }
        if to_leader {
            cluster.network().cut(other, leader).unwrap();
        }
    }
    // A new client, without a known leader, connects during the cut.
    tokio::time::sleep(PAUSE_MAX).await;
    let started_at = Instant::now();
    Client::connect(leader_first.clone()).unwrap().put("new", "v").await.unwrap();
    let new_client = started_at.elapsed();
    tokio::time::sleep(CUT.saturating_sub(cut_at.elapsed())).await;
    let pause = written.longest_pause(cut_at);
    let during = reported(&cluster).await;

    cluster.network().heal().unwrap();
    let healed_at = Instant::now();
    one_leader(&cluster).await;
    let agreed = healed_at.elapsed();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let pause_after = written.longest_pause(healed_at);
    written.stop.store(true, Ordering::Relaxed);
    known.await.unwrap();
    eprintln!(
        "from the leader {from_leader}, to the leader {to_leader}: longest pause {pause:?}, a new \
         client {new_client:?}, reported {during:?}; healed: one leader after {agreed:?}, longest pause \
         {pause_after:?}"
    );
    assert!(pause < PAUSE_MAX && new_client < PAUSE_MAX && pause_after < PAUSE_MAX);
    // All members that report a leader report the same one.
    let mut reported_leaders: Vec<_> = during.iter().filter(|(leader, _)| *leader != 0).collect();
    reported_leaders.dedup();
    assert_eq!(reported_leaders.len(), 1, "{during:?}");

    let reader = client(&cluster);
    let acknowledged = std::mem::take(&mut *written.acknowledged.lock().unwrap());
    assert!(acknowledged.len() > 100, "{}", acknowledged.len());
    for (_, key) in acknowledged {
        assert!(reader.get(key.clone()).await.unwrap().is_some(), "{key} is lost");
    }
    replicas_are_equal(&reader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_while_the_meta_leader_is_cut_off_from_its_followers() {
    check_writes_during_cut(true, true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_while_the_meta_leader_cannot_reach_its_followers() {
    check_writes_during_cut(true, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_continue_while_the_meta_leader_cannot_hear_its_followers() {
    check_writes_during_cut(false, true).await;
}
