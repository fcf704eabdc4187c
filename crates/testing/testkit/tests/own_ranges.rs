//! A gateway reaches the ranges of its own node without a socket.

use crate::common::{channel, client};
use isotherm_proto::v1::GetRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;
use tokio::net::TcpSocket;

#[tokio::test(flavor = "multi_thread")]
async fn gateway_reads_its_own_range_although_its_advertised_address_is_closed() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    client(&cluster).put("key", "value").await.unwrap();

    // Bound without listening: it refuses connections, and no other test can take the port.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let node = cluster.nodes()[0];
    cluster.kill(&[node]).unwrap();
    let spec = cluster.process_mut(node).spec_mut();
    spec.env.insert("ISOTHERM_ADVERTISE".to_owned(), closed.local_addr().unwrap().to_string());
    let listen = spec.listen;
    cluster.start_member(node).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();

    let mut kv = KvClient::new(channel(listen).await.unwrap());
    let found = kv.get(GetRequest { key: "key".into(), ..GetRequest::default() }).await.unwrap();
    assert_eq!(found.into_inner().value, "value");
}
