//! A gRPC server with the settings that all of our connections share.

use crate::channel::{CONNECTION_WINDOW_BYTES, KEEPALIVE_INTERVAL, STREAM_WINDOW_BYTES};
use crate::coalesced_writes::CoalescedWrites;
use crate::dispatch::Dispatch;
use crate::rights::Guarded;
use crate::yielding_reads::{YieldingReads, slots};
use futures::future::BoxFuture;
use futures::stream;
use isotherm_net::{Connections, Listener, Protocol};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

/// Time that running calls have to finish after `stop`. Short, because long-lived streams never end by
/// themselves.
const GRACE: Duration = Duration::from_millis(500);
/// Time that a client has to answer a ping. One with a single thread answers none while it computes. Processes of the
/// cluster notice a lost connection earlier, by their own pings.
const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of concurrent streams on one connection. Further streams wait.
const STREAMS_MAX: u32 = 4096;
/// A connection is closed once this number of its calls were cancelled unread. Nothing else drops a backlog of expired calls
/// without decoding it. Fewer must not fail the other calls of the connection.
const CANCELLED_UNREAD_MAX: usize = 256;

/// Binds the port. Called first, so that a port in use is detected before anything else happens.
pub fn bind(address: SocketAddr) -> io::Result<Listener> {
    Listener::bind(address)
}

/// Serves `routes` on at most `connections_max` connections at a time until `stop` is cancelled. Running
/// calls then have a short time to finish.
pub async fn serve(
    listener: Listener,
    routes: impl Into<Dispatch>,
    connections_max: usize,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    serve_dispatch(listener, routes.into(), connections_max, stop).await
}

/// Boxed, so that the server is compiled only in this crate.
fn serve_dispatch(
    listener: Listener,
    routes: Dispatch,
    connections_max: usize,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), tonic::transport::Error>> {
    let service = Guarded::new(routes);
    let connections = Connections::new(listener, connections_max, Protocol::Grpc);
    let incoming = stream::unfold((connections, slots()), |(mut connections, slots)| async move {
        let (connection, _) = connections.next().await;
        let reads = YieldingReads::new(connection.caller().inflow().clone(), slots.clone());
        Some((Ok::<_, io::Error>(CoalescedWrites::new(connection, reads)), (connections, slots)))
    });
    // Without a grace period: after one, tonic would close the connection without announcing it first.
    let server = isotherm_net::connection_age()
        .map_or_else(Server::builder, |age| Server::builder().max_connection_age(age));
    let server = server
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
        .http2_keepalive_timeout(Some(PING_TIMEOUT))
        .max_concurrent_streams(STREAMS_MAX)
        .http2_max_pending_accept_reset_streams(Some(CANCELLED_UNREAD_MAX))
        .serve_with_incoming_shutdown(service, incoming, stop.clone().cancelled_owned());
    Box::pin(async move {
        tokio::select! {
            served = server => served,
            () = grace_after(stop) => Ok(()),
        }
    })
}

async fn grace_after(stop: CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(GRACE).await;
}
