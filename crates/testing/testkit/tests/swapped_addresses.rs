//! Two processes return at each other's addresses, and their names follow late.

use crate::common::{channel, client, eventually, ranges};
use isotherm_client::Client;
use isotherm_proto::v1::PutRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, NetworkError, ProcessCluster};
use isotherm_types::NodeId;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::timeout;

const LATE: Duration = Duration::from_secs(5);
const RECOVERY_MAX: Duration = Duration::from_secs(15);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

async fn started(meta_nodes: usize) -> Option<ProcessCluster> {
    let options =
        ClusterOptions { meta_nodes, ranges: 1, cut_network: true, ..ClusterOptions::default() };
    let mut cluster = match ProcessCluster::start(&options) {
        Ok(cluster) => cluster,
        Err(error) => {
            let Some(NetworkError::Unsupported(why)) = error.downcast_ref() else {
                panic!("{error:?}")
            };
            isotherm_testkit::skip(why);
            return None;
        }
    };
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    Some(cluster)
}

fn address(cluster: &ProcessCluster, member: Member) -> SocketAddr {
    cluster.process(member).spec().listen
}

async fn put_through(node: SocketAddr) -> Result<(), String> {
    let mut kv = KvClient::new(channel(node).await.map_err(|e| e.to_string())?);
    let put = PutRequest { key: "k".into(), value: "v".into(), ..PutRequest::default() };
    let answer = timeout(CALL_TIMEOUT, kv.put(put)).await.map_err(|e| format!("{node}: {e}"))?;
    answer.map(drop).map_err(|status| format!("{node}: {status}"))
}

/// Restarts two processes at each other's addresses, while the first node and `client` write.
async fn swap(cluster: &mut ProcessCluster, client: &Client, pair: [Member; 2]) {
    client.put("k", "v").await.unwrap();
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    cluster.kill(&pair).unwrap();
    cluster.network().swap(address(cluster, pair[0]), address(cluster, pair[1])).unwrap();
    cluster.start_all().unwrap();
    let first = address(cluster, Member::Node(0));
    let write = async {
        loop {
            let pause = tokio::time::sleep(Duration::from_millis(100));
            let _ = tokio::join!(
                put_through(first),
                timeout(CALL_TIMEOUT, client.put("k", "v")),
                pause
            );
        }
    };
    let _: Result<(), _> = timeout(LATE, write).await;
    cluster.network().end_swap().unwrap();
}

async fn write_everywhere(cluster: &ProcessCluster, client: &Client) -> Result<(), String> {
    for node in cluster.nodes() {
        put_through(address(cluster, node)).await?;
    }
    let put = timeout(CALL_TIMEOUT, client.put("k", "v")).await.map_err(|e| e.to_string())?;
    put.map(drop).map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_reaches_every_leader_after_two_nodes_were_swapped() {
    let Some(mut cluster) = started(1).await else { return };
    let old = client(&cluster);
    swap(&mut cluster, &old, [Member::Node(1), Member::Node(2)]).await;
    let admin = client(&cluster);
    let range = ranges(&admin).await.remove(0).descriptor;
    for leader in range.voters().map(|voter| voter.node) {
        eventually(RECOVERY_MAX, async || {
            admin.admin().transfer_leader(range.id, leader).await.map_err(|e| e.to_string())?;
            write_everywhere(&cluster, &old).await
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_work_under_every_meta_leader_after_two_members_were_swapped() {
    let Some(mut cluster) = started(3).await else { return };
    let old = client(&cluster);
    swap(&mut cluster, &old, [Member::Meta(1), Member::Meta(2)]).await;
    let admin = client(&cluster);
    for leader in [2, 3].map(NodeId) {
        eventually(RECOVERY_MAX, async || {
            admin.admin().transfer_meta_leader(leader).await.map_err(|e| e.to_string())?;
            timeout(CALL_TIMEOUT, old.admin().nodes())
                .await
                .map_err(|e| e.to_string())?
                .map_err(|e| e.to_string())?;
            write_everywhere(&cluster, &old).await
        })
        .await;
    }
}
