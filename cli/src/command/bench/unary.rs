//! Loads by one call of `isotherm.v1` per operation, as programs without the Rust client send them.

use super::load::{LoadKind, Lookup};
use crate::args::Workload;
use crate::failure::{Failure, UNREACHABLE};
use bytes::Bytes;
use isotherm_client::{Client, ClientError, NodeState};
use isotherm_loadgen::CallError;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{GetRequest, PutRequest};
use isotherm_transport::{Channel, channel};
use isotherm_types::Key;
use std::time::Duration;

/// One connection to each node that was up at the start.
pub struct Unary {
    nodes: Vec<KvClient<Channel>>,
    timeout: Duration,
}

impl Unary {
    /// Fails unless `workload` consists of puts and gets.
    pub async fn for_workload(client: &Client, workload: Workload) -> Result<Self, Failure> {
        use Workload::{Aggregate, Cas, Incr, Scan, YcsbE, YcsbF};
        if matches!(workload, Aggregate | Cas | Incr | Scan | YcsbE | YcsbF) {
            let why =
                "--unary sends only puts and gets: choose a workload such as put, get or mixed";
            return Err(Failure::usage(why));
        }
        Self::connect(client).await
    }

    pub async fn connect(client: &Client) -> Result<Self, Failure> {
        let mut nodes = Vec::new();
        // A new meta leader has not heard of any node for a moment, and the scheduler moves it under load.
        let may_be_up = [NodeState::Up, NodeState::Unknown];
        for node in
            client.admin().nodes().await?.iter().filter(|node| may_be_up.contains(&node.state))
        {
            let channel =
                channel(&node.address).map_err(|e| Failure::new(UNREACHABLE, e.to_string()))?;
            nodes.push(KvClient::new(channel));
        }
        if nodes.is_empty() {
            return Err(Failure::new(UNREACHABLE, "no node is up; see `isotherm status`"));
        }
        Ok(Self { nodes, timeout: client.timeout() })
    }

    /// Sends a get or a put of the client with this `number`, which always uses the same node. Nothing is retried.
    pub async fn execute(
        &self,
        number: usize,
        kind: LoadKind,
        key: Key,
        value: Bytes,
    ) -> Result<Lookup, ClientError> {
        let mut node = self.node(number);
        let call = async {
            if kind.needs_value() {
                node.put(PutRequest { key, value, ..PutRequest::default() }).await?;
                return Ok(Lookup::Hit);
            }
            let row = node.get(GetRequest { key, ..GetRequest::default() }).await?;
            Ok(if row.get_ref().found { Lookup::Hit } else { Lookup::Miss })
        };
        self.within_timeout(call).await
    }

    /// Consecutive numbers go round the nodes.
    pub fn node(&self, number: usize) -> KvClient<Channel> {
        self.nodes[number % self.nodes.len()].clone()
    }

    /// Gives `call` the time limit of the command.
    pub async fn within_timeout<T>(
        &self,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, ClientError> {
        let outcome = tokio::time::timeout(self.timeout, call).await;
        outcome.unwrap_or_else(|_| Err(CallError::timeout())).map_err(|failed| failed.error)
    }
}
