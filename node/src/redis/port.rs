//! The Redis port. Until the node knows the prefixes of the databases, it turns clients away.

use super::front_end::FrontEnd;
use crate::port::{REFUSE_AFTER, why_starting};
use isotherm_net::{Accept, Connection, Connections, Listener, Protocol, Stream};
use isotherm_transport::MetaLink;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio_util::sync::CancellationToken;

/// Time that a refused client has to read the reason.
const LINGER: Duration = Duration::from_secs(5);

/// Serves the clients of `listener` until `stop`.
pub async fn serve(
    front_end: Arc<FrontEnd>,
    meta: Arc<MetaLink>,
    mut listener: Listener,
    connections_max: usize,
    stop: CancellationToken,
) {
    let server = tokio::select! {
        biased;
        () = stop.cancelled() => return,
        server = front_end.wait_for_server() => server.clone(),
        never = refuse_all(&meta, &mut listener, connections_max) => match never {},
    };
    if let Ok(listen) = listener.local_addr() {
        tracing::info!(%listen, connections_max, "serving Redis clients");
    }
    server.serve(listener, connections_max, stop).await;
}

/// Lends the listener, which the server needs afterwards.
struct Borrowed<'a>(&'a mut Listener);

impl Accept for Borrowed<'_> {
    async fn accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
        self.0.accept().await
    }
}

async fn refuse_all(
    meta: &MetaLink,
    listener: &mut Listener,
    connections_max: usize,
) -> Infallible {
    tokio::time::sleep(REFUSE_AFTER).await;
    let mut connections = Connections::new(Borrowed(listener), connections_max, Protocol::Redis);
    loop {
        let (connection, _) = connections.next().await;
        let why = why_starting(meta);
        isotherm_task::spawn(tokio::time::timeout(LINGER, refuse(connection, why)));
    }
}

async fn refuse(mut connection: Connection, why: &str) -> io::Result<u64> {
    let refusal = format!(
        "-ERR {why}; the command was not applied: use another node, or connect again later\r\n"
    );
    connection.write_all(refusal.as_bytes()).await?;
    connection.shutdown().await?;
    // Closing with unread requests would reset the connection, and the client could lose the reason.
    tokio::io::copy(&mut connection, &mut tokio::io::sink()).await
}
