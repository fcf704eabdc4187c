//! A front end uses the gateway without protobuf types, and gets its permissions and limits.

use futures::TryStreamExt;
use isotherm_client::{
    Client, ClientOptions, Entry, Key, KeyRange, RequestId, ScanOptions, Timestamp, Write,
};
use isotherm_gateway::request::{Batch, WriteOne};
use isotherm_gateway::{Authorized, Gateway, GatewayError, ScanMessage, StreamMessage};
use isotherm_net::{Grant, Peer, Role};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use isotherm_transport::Principal;
use std::time::Duration;

/// A page in a protocol of text lines.
struct Lines(String);

impl StreamMessage for Lines {
    type Error = GatewayError;

    fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl ScanMessage for Lines {
    fn page(_: Timestamp, rows: Vec<(Key, Entry)>, _: Option<Key>) -> Self {
        let line = |(key, row): (Key, Entry)| {
            format!("{}={}\n", key.escape_ascii(), row.value.escape_ascii())
        };
        Self(rows.into_iter().map(line).collect())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn typed_requests_are_authorized_and_executed_without_protobuf() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let options = ClientOptions { meta: cluster.meta_addresses(), ..ClientOptions::default() };
    let gateway = Gateway::new(
        Client::connect(options).unwrap(),
        Duration::from_secs(60),
        isotherm_memory::MemoryPlan::of(1 << 30),
        isotherm_pacer::Pacer::new(1.0),
    );
    let grants = [("cart/", true), ("price/", false)]
        .map(|(prefix, may_write)| Grant { prefix: prefix.into(), may_write });
    let peer = Peer { role: Role::Client, name: "shop".into(), grants: Some(grants.into()) };
    let shop = Principal::new(peer, ([127, 0, 0, 1], 1).into());
    let write = async |write, id| {
        gateway.write(Authorized::new(WriteOne { write, ttl: None, id }, &shop)?).await
    };
    let batch = async |keys: [&'static str; 2]| {
        let writes = keys.map(|key| (Write::put(key, "x"), None)).into();
        gateway.batch(Authorized::new(Batch { writes, id: None }, &shop)?).await
    };
    let scan = async |sender: &Principal| {
        let all = ScanOptions { span: KeyRange::all(), ..ScanOptions::default() };
        let pages = gateway.scan::<Lines>(Authorized::new(all, sender)?)?;
        pages.map_ok(|page| page.0).try_collect::<String>().await
    };

    let since = crate::common::client(&cluster).timestamp().await.unwrap();
    let id = Some(RequestId { id: [7; 16], since: Some(since) });
    for _ in 0..2 {
        write(Write::incr("cart/1", 5), id).await.unwrap();
    }
    let reused = write(Write::put("cart/1", "x"), id).await.unwrap_err();
    assert!(reused.to_string().contains("another write"), "{reused}");
    batch(["cart/2", "cart/3"]).await.unwrap();

    for denied in [
        write(Write::put("price/1", "x"), None).await.err(),
        write(Write::put("other", "x"), None).await.err(),
        batch(["cart/4", "other"]).await.err(),
        scan(&shop).await.err(),
    ] {
        assert!(matches!(denied, Some(GatewayError::Denied(_))), "{denied:?}");
    }
    assert_eq!(scan(&Principal::default()).await.unwrap(), "cart/1=5\ncart/2=x\ncart/3=x\n");
}
