//! The public gRPC API of a node, as programs in any language use it.

mod every_node;
mod expiry;
mod request_ids;
mod requests;
mod table_writes;
mod transact_many;
mod transactions;

use crate::common::channel;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{BatchRequest, BatchWrite, batch_write};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;
use tonic_types::StatusExt;

fn batch(kinds: Vec<batch_write::Kind>) -> BatchRequest {
    let write = |kind| BatchWrite { kind: Some(kind) };
    BatchRequest { writes: kinds.into_iter().map(write).collect(), ..BatchRequest::default() }
}

/// Reason of an error, and whether the request was applied (`yes`, `no` or `unknown`).
fn error_info(status: &Status) -> (String, String) {
    let info = status.get_details_error_info().unwrap_or_else(|| panic!("no details: {status}"));
    assert_eq!(info.domain, "isotherm.v1");
    (info.reason, info.metadata["applied"].clone())
}

async fn start() -> (ProcessCluster, Vec<KvClient<Channel>>) {
    let options = ClusterOptions { ranges: 4, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let mut clients = Vec::new();
    for node in cluster.nodes() {
        let address = cluster.process(node).spec().listen;
        clients.push(KvClient::new(channel(address).await.unwrap()));
    }
    (cluster, clients)
}
