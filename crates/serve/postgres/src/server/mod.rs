//! Accepts PostgreSQL clients, and serves each in a task of its own.

mod connection;

use crate::backends::Backends;
use crate::host::{Host, Signal};
use crate::socket::Socket;
use connection::Shared;
use futures::future::BoxFuture;
use isotherm_gateway::Gateway;
use isotherm_memory::BufferBudget;
use isotherm_net::{Connections, Listener, Protocol};
use isotherm_types::metrics as names;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The port accepts one connection per this amount of its memory, because a task and the state of TLS are not charged.
const CONNECTION_BYTES: usize = 32 << 10;
const CONNECTIONS_MIN: usize = 64;

/// The PostgreSQL front end of a node.
#[derive(Clone)]
pub struct PostgresServer(Arc<Shared>);

impl PostgresServer {
    /// A server whose statements share the memory and the permits of `gateway`.
    pub fn new(gateway: Gateway, host: Arc<dyn Host>) -> Self {
        Self(Arc::new(Shared { gateway, backends: Backends::new(host.clone()), host }))
    }

    /// Serves at most `connections_max` clients at a time until `stop` is cancelled, and then tells them so. Dropping
    /// the future closes all connections at once. Boxed, so that the sessions are compiled in this crate.
    pub fn serve(
        self,
        listener: Listener,
        connections_max: usize,
        stop: CancellationToken,
    ) -> BoxFuture<'static, ()> {
        Box::pin(self.accept(listener, connections_max, stop))
    }

    async fn accept(self, listener: Listener, connections_max: usize, stop: CancellationToken) {
        let bytes = self.0.gateway.request_memory().stream();
        let connections_max =
            connections_max.min(CONNECTIONS_MIN.max(bytes.bytes_max() / CONNECTION_BYTES));
        if let Ok(listen) = listener.local_addr() {
            tracing::info!(%listen, connections_max, "serving PostgreSQL clients");
        }
        let mut connections = Connections::new(listener, connections_max, Protocol::Postgres);
        let (budget, mut tasks) = (BufferBudget::new(&bytes), JoinSet::new());
        let open = metrics::gauge!(names::POSTGRES_CONNECTIONS);
        loop {
            open.set(tasks.len() as f64);
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(ended) = tasks.join_next() => {
                    if let Err(error) = ended {
                        tracing::error!(%error, "the task of a PostgreSQL connection failed");
                    }
                }
                (client, _) = connections.next() => {
                    let socket = Socket::new(client, budget.account(), self.0.host.stream_idle());
                    tasks.spawn(connection::serve(socket, self.0.clone(), stop.child_token()));
                }
            }
        }
        drop(connections);
        while tasks.join_next().await.is_some() {}
        open.set(0.0);
    }

    /// Responds to [`Host::forward`] of another node.
    pub fn deliver(&self, signal: &Signal) -> bool {
        self.0.backends.deliver(signal)
    }
}
