//! The Redis port. Until the node knows the prefixes of the databases, it turns clients away.

use super::front_end::FrontEnd;
use isotherm_net::{Accept, Connection, Connections, Listener, Protocol, Stream};
use isotherm_task::{JoinHandle, until};
use isotherm_telemetry::FileLimit;
use isotherm_transport::{DOUBTFUL_CLOCK, MetaLink};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio_util::sync::CancellationToken;

/// For this time clients wait in the backlog, so that those of a quick start see no error.
const REFUSE_AFTER: Duration = Duration::from_secs(1);
/// Time that a refused client has to read the reason.
const LINGER: Duration = Duration::from_secs(5);
/// Time for the running commands at a clean stop.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const STARTING: &str = "this node is starting and has no settings from the meta service yet";

/// The task that serves the port.
pub struct Port {
    task: JoinHandle<()>,
    stop: CancellationToken,
}

impl Port {
    /// Serves the clients of `listener` until `stop` or [`Self::drain`].
    pub fn start(
        front_end: Arc<FrontEnd>,
        meta: Arc<MetaLink>,
        listener: Listener,
        stop: &CancellationToken,
    ) -> Self {
        let stop = stop.child_token();
        let served = serve(front_end, meta, listener, stop.clone());
        Self { task: isotherm_task::spawn(until("Redis server", stop.clone(), served)), stop }
    }

    /// Closes the port, and waits for the replies to running commands. Clients would send those again otherwise.
    pub async fn drain(mut self) {
        self.stop.cancel();
        let _ = tokio::time::timeout(DRAIN_TIMEOUT, &mut self.task).await;
        self.task.abort();
    }
}

async fn serve(
    front_end: Arc<FrontEnd>,
    meta: Arc<MetaLink>,
    mut listener: Listener,
    stop: CancellationToken,
) {
    let connections_max = FileLimit::now().redis_connections_max(false);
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
        let why = if meta.waits_for_clock() { DOUBTFUL_CLOCK } else { STARTING };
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
