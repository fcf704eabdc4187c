//! Helpers of the tests that run a whole cluster.

pub mod load;
pub mod operated;
pub mod operator;
pub mod reference;
pub mod script;
pub mod sql_answer;

use hyper_util::rt::TokioIo;
use isotherm_client::{Client, ClientOptions, RangeLocation};
use isotherm_net::{Credentials, Protocol, connect};
use isotherm_testkit::{ProcessCluster, http};
use isotherm_types::KeyRange;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tonic::transport::{Channel, Endpoint, Error};

pub fn client(cluster: &ProcessCluster) -> Client {
    let options = ClientOptions { meta: cluster.meta_addresses(), ..ClientOptions::default() };
    Client::connect(options).unwrap()
}

/// A gRPC connection with tonic's own settings, and with the certificates of this process if it has some.
pub async fn channel(address: impl ToString) -> Result<Channel, Error> {
    let address = address.to_string();
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let connector = tower::service_fn(move |_| {
        let address = address.clone();
        async move { connect(&address, Protocol::Grpc).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(connector).await
}

pub async fn ranges(client: &Client) -> Vec<RangeLocation> {
    client.admin().ranges(&KeyRange::all()).await.unwrap()
}

/// The first value of a metric of the process with this HTTP address; 0 if it has none.
pub async fn metric(address: SocketAddr, name: &str) -> f64 {
    metric_as(&Credentials::process(), address, name).await
}

pub async fn metric_as(credentials: &Credentials, address: SocketAddr, name: &str) -> f64 {
    let (_, text) =
        http::get_as(credentials, address, "/metrics", Duration::from_secs(5)).await.unwrap();
    let line = text.lines().find(|line| line.split([' ', '{']).next() == Some(name));
    line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap_or(0.0)
}

/// Repeats `check` every 100 ms until it succeeds; panics with its last error after `within`.
pub async fn eventually<F: Future<Output = Result<(), String>>>(
    within: Duration,
    mut check: impl FnMut() -> F,
) {
    let deadline = Instant::now() + within;
    while let Err(error) = check().await {
        assert!(Instant::now() < deadline, "not within {within:?}: {error}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Asserts that the replicas of every range have equal checksums. Waits for replicas that have none
/// yet; different checksums at the same log index fail at once, because they never become equal.
pub async fn replicas_are_equal(client: &Client) {
    for range in ranges(client).await {
        let id = range.descriptor.id;
        eventually(Duration::from_secs(30), async || {
            let sums = client.admin().checksum(id).await.map_err(|e| e.to_string())?;
            let mut known = BTreeSet::new();
            for sum in sums {
                known.insert((sum.checksum?, sum.rows));
            }
            assert_eq!(known.len(), 1, "{id}: {known:?}");
            Ok(())
        })
        .await;
    }
}

/// The certificates of the processes of a cluster, if it has some (`make test SECURE=1`).
pub fn node_certs(cluster: &ProcessCluster) -> Option<std::path::PathBuf> {
    Some(cluster.dir().join("node-certs")).filter(|dir| dir.exists())
}

/// Stores a row as a restore does, so that it need not fit its table.
pub async fn store_misfit(
    client: &Client,
    key: impl Into<isotherm_client::Key>,
    value: impl Into<bytes::Bytes>,
) {
    let put = isotherm_client::Write::put(key, value);
    client.write_bulk(vec![put], &isotherm_client::BulkPace::of_restore()).await.unwrap();
}
