//! Accepts Redis clients, and serves each in a task of its own.
//!
//! | module | what |
//! |---|---|
//! | `end` | why a connection ends |
//! | `pipeline` | when to read, to execute and to give up |
//! | `connection` | gives the requests of a client to its session |

mod connection;
mod end;
mod pipeline;
#[cfg(test)]
mod pipeline_tests;

use crate::host::{Host, Topic};
use crate::metrics as names;
use crate::session::Shared;
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_gateway::Gateway;
use isotherm_memory::BufferBudget;
use isotherm_net::{Connections, Listener, Protocol};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Time in which running commands must end and their replies must be sent when the server stops.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// The Redis front end of a node.
#[derive(Clone)]
pub struct RedisServer {
    shared: Arc<Shared>,
    budget: BufferBudget,
}

impl RedisServer {
    /// The client of `gateway` must have the timeout [`TIMEOUT`](crate::TIMEOUT).
    pub fn new(gateway: Gateway, host: Arc<dyn Host>) -> Self {
        let budget = BufferBudget::new(&gateway.request_memory().stream());
        Self { shared: Arc::new(Shared::new(gateway, host)), budget }
    }

    /// Serves at most `connections_max` clients at a time until `stop` is cancelled. Then it finishes the running
    /// commands and sends their replies. Dropping the future closes all connections at once. Boxed, so that the
    /// commands are compiled in this crate.
    pub fn serve(
        &self,
        listener: Listener,
        connections_max: usize,
        stop: CancellationToken,
    ) -> BoxFuture<'_, ()> {
        Box::pin(self.accept(listener, connections_max, stop))
    }

    async fn accept(&self, listener: Listener, connections_max: usize, stop: CancellationToken) {
        let mut connections = Connections::new(listener, connections_max, Protocol::Redis);
        let mut tasks = JoinSet::new();
        let open = metrics::gauge!(names::CONNECTIONS);
        loop {
            open.set(tasks.len() as f64);
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(ended) = tasks.join_next() => {
                    if let Err(error) = ended {
                        tracing::error!(%error, "the task of a Redis connection failed");
                    }
                }
                (client, _) = connections.next() => {
                    let (shared, memory) = (self.shared.clone(), self.budget.account());
                    // With a token of its own, connections do not contend for the lock of one.
                    tasks.spawn(connection::serve(client, shared, memory, stop.child_token()));
                }
            }
        }
        drop(connections);
        let finished = async { while tasks.join_next().await.is_some() {} };
        let _ = tokio::time::timeout(STOP_TIMEOUT, finished).await;
        tasks.shutdown().await;
        open.set(0.0);
    }

    /// How many commands of its own clients it has answered.
    pub fn commands_answered(&self) -> u64 {
        self.shared.commands_answered()
    }

    /// How many scripts the setting `redis.scripts` has refused lately.
    pub fn scripts_refused(&self) -> u64 {
        self.shared.scripts.refused()
    }

    /// Responds to [`Host::call`] of another node.
    pub async fn answer(&self, topic: Topic, body: Bytes) -> Bytes {
        match topic {
            Topic::Cursor => self.shared.spans.answer(body),
            Topic::Script => self.shared.scripts.answer(body).await,
        }
    }
}
