//! The tables and connections that the tests share.

use super::wire::{Wire, query};
use crate::common::operated::{PATIENCE, with_redis};
use crate::common::{eventually, metric};
use isotherm_client::{Client, Write};
use isotherm_net::Credentials;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};

pub const FIRST: Member = Member::Node(0);
/// With 1 KB each, several times what the buffers of a stream and a socket take.
pub const WIDE_ROWS: usize = 20_000;
pub const WIDE: &str = "SELECT _key, _value FROM wide";
pub const TABLES: &str =
    "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' ORDER BY 1";

pub fn one_node() -> ClusterOptions {
    ClusterOptions { postgres: true, ..with_redis(1) }
}

/// The commands that declare the tables of [`fill`].
pub const DECLARATIONS: [&str; 2] = [
    "table create small --key small/{id} --column n:numeric",
    "table create wide --key wide/{id} --column _value:text",
];

/// Writes the rows of the tables `small` and `wide`.
pub async fn fill(client: &Client) {
    let small = (1..=5).map(|n| Write::put(format!("small/{n}"), format!(r#"{{"n":{n}}}"#)));
    client.write_all(small.collect()).await.unwrap();
    for first in (0..WIDE_ROWS).step_by(1000) {
        let writes = (first..first + 1000)
            .map(|n| Write::put(format!("wide/{n:05}"), format!("{n:a>1000}")));
        client.write_all(writes.collect()).await.unwrap();
    }
}

/// Logs in with the name that the certificate has under `make test SECURE=1`.
pub async fn try_connect(
    cluster: &ProcessCluster,
    node: Member,
    database: &str,
) -> Result<Wire, String> {
    let wire = Wire::open(cluster.postgres_address(node), &Credentials::process()).await;
    wire.log_in("root", database, "").await
}

pub async fn connect(cluster: &ProcessCluster, node: Member) -> Wire {
    try_connect(cluster, node, "isotherm").await.unwrap()
}

/// Asks for all of `wide`, and reads only the first row.
pub async fn begin_wide(wire: &mut Wire) {
    let expected = format!("columns(_key:25 _value:25), row wide/00000 {:a>1000}", 0);
    wire.check(&[query(WIDE)], &expected).await;
}

/// Reads the other rows. Returns whether they were complete, and panics if the client was not told otherwise.
pub async fn end_wide(wire: &mut Wire) -> bool {
    let all = wire.rest().await;
    let (rows, end) = all.split_at(all.iter().take_while(|seen| seen.starts_with("row")).count());
    for (n, row) in (1..).zip(rows) {
        assert!(row.starts_with(&format!("row wide/{n:05} ")), "{row:.20} in place {n}");
    }
    if end[0].starts_with("error") || end[0] == "disconnected" {
        assert!(!end.iter().any(|seen| seen.starts_with("SELECT")), "{end:?}");
        return false;
    }
    assert_eq!((1 + rows.len(), &end[0]), (WIDE_ROWS, &format!("SELECT {WIDE_ROWS}")));
    true
}

/// The sum of a metric over all processes.
pub async fn total(cluster: &ProcessCluster, name: &str) -> f64 {
    let mut sum = 0.0;
    for member in cluster.members() {
        sum += metric(cluster.process(member).http(), name).await;
    }
    sum
}

/// Waits until a gauge is above zero in some process, or in none.
pub async fn wait_for_gauge(cluster: &ProcessCluster, name: &str, is_positive: bool) {
    eventually(PATIENCE, || async move {
        let sum = total(cluster, name).await;
        if (sum > 0.0) == is_positive { Ok(()) } else { Err(format!("{name} is {sum}")) }
    })
    .await;
}
