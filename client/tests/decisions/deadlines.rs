//! No attempt is repeated so late that its timeout would replace the refusal that the client already has.

use crate::scripted::{Reply, Scripted, TIMEOUT, range, retry_after};
use isotherm_client::{Client, ClientError, ErrorKind, Write};
use isotherm_proto::internal::error::Code;

/// The node asks for a pause that ends just before the time limit, and would not respond in the rest of it.
async fn assert_stays_busy(operation: impl AsyncFnOnce(Client) -> Option<ClientError>) {
    let pause_ms = TIMEOUT.as_millis() as u64 - 490;
    let cluster = Scripted::start(vec![range(1, "", "", 1)], move |n, _| match n {
        0 => retry_after(Code::Busy, pause_ms),
        _ => Reply::Silence,
    })
    .await;
    let refused = operation(cluster.client.clone()).await.unwrap();
    assert_eq!((refused.kind, cluster.state.received().len()), (ErrorKind::Busy, 1));
}

#[tokio::test]
async fn refused_write_is_not_repeated_just_before_the_deadline() {
    assert_stays_busy(async |client: Client| client.put("k", "v").await.err()).await;
}

#[tokio::test]
async fn refused_batch_is_not_repeated_just_before_the_deadline() {
    assert_stays_busy(async |client: Client| client.batch(vec![Write::put("k", "v")]).await.err())
        .await;
}

#[tokio::test]
async fn refused_read_is_not_repeated_just_before_the_deadline() {
    assert_stays_busy(async |client: Client| client.get("k").await.err()).await;
}
