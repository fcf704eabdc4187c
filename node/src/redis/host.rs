//! What the Redis front end gets from this node: settings, leaders, and calls to other nodes.

use super::tallies::{OwnTallies, Sums};
use crate::channels::Channels;
use crate::high_water::HighWaterRecord;
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_client::Client;
use isotherm_proto::internal::redis_service_client::RedisServiceClient;
use isotherm_proto::internal::{KeyTallies, RedisCall};
use isotherm_proto::sizes::REDIS_BODY_BYTES_MAX;
use isotherm_redis::{CallError, Host, Topic};
use isotherm_storage::Identity;
use isotherm_transport::{Channel, Peers, status_text};
use isotherm_types::{NodeId, RedisSettings, limits};
use parking_lot::{Mutex, RwLock};
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Code, ConnectError, Status};

const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// Shortest interval between two reads that only check who leads a range.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// This node as its Redis front end sees it.
pub struct NodeHost {
    identity: Identity,
    client: Client,
    peers: Peers,
    high_water: HighWaterRecord,
    learned: Arc<RwLock<Arc<RedisSettings>>>,
    tallies: Arc<OwnTallies>,
    channels: Channels,
    probed_at: Mutex<Instant>,
}

impl NodeHost {
    pub fn new(
        identity: Identity,
        client: Client,
        peers: Peers,
        high_water: HighWaterRecord,
        learned: Arc<RwLock<Arc<RedisSettings>>>,
        tallies: Arc<OwnTallies>,
    ) -> Self {
        Self {
            identity,
            client,
            peers,
            high_water,
            learned,
            tallies,
            channels: Channels::new(identity.cluster),
            probed_at: Mutex::new(Instant::now()),
        }
    }

    fn channel_to(&self, node: NodeId) -> Result<Channel, String> {
        self.channels.to(node, &self.peers.addresses())
    }

    /// Asks all nodes, and not the meta service for the leaders: it may be down, and its list can be very long.
    fn ask_for_tallies(&self) -> FuturesUnordered<BoxFuture<'static, Option<KeyTallies>>> {
        let mut calls: Vec<BoxFuture<'static, Option<KeyTallies>>> = Vec::new();
        let (own, settings) = (self.tallies.clone(), self.settings());
        calls.push(Box::pin(async move { own.get(settings).await }));
        let (known, cluster_id) = (self.peers.addresses(), self.identity.cluster.get());
        for (node, _) in known.iter().filter(|(node, _)| *node != self.identity.node) {
            let Ok(channel) = self.channels.to(*node, &known) else { continue };
            let call = RedisCall { cluster_id, node_id: node.get(), body: Bytes::new() };
            calls.push(Box::pin(async move {
                let mut peer = RedisServiceClient::new(channel);
                peer.tally_keys(call).await.ok().map(tonic::Response::into_inner)
            }));
        }
        calls.into_iter().collect()
    }

    /// The client learns of a new leader only from its own requests, and a node that forwards all scripts makes none.
    fn probe_if_due(&self, key: &[u8]) {
        let mut probed_at = self.probed_at.lock();
        if probed_at.elapsed() >= PROBE_INTERVAL {
            *probed_at = Instant::now();
            let (client, key) = (self.client.clone(), Bytes::copy_from_slice(key));
            isotherm_task::spawn(async move {
                let _ = client.get(key).await;
            });
        }
    }
}

impl Host for NodeHost {
    fn id(&self) -> NodeId {
        self.identity.node
    }

    fn cluster_time_ms(&self) -> u64 {
        self.high_water.reached_ms()
    }

    fn settings(&self) -> Arc<RedisSettings> {
        self.learned.read().clone()
    }

    fn unloaded_round(&self) -> Duration {
        self.tallies.store().map_or(Duration::ZERO, |store| store.unloaded_round())
    }

    fn resident_bytes(&self) -> Option<u64> {
        isotherm_telemetry::resident_bytes()
    }

    fn count_keys(&self, timeout: Duration) -> BoxFuture<'_, Vec<(Bytes, u64, u64)>> {
        let deadline = tokio::time::Instant::now() + timeout;
        let (mut sums, mut answers) = (Sums::new(&self.settings()), self.ask_for_tallies());
        Box::pin(async move {
            // A silent node delays nothing once others lead its ranges.
            while !sums.is_complete() {
                match tokio::time::timeout_at(deadline, answers.next()).await {
                    Ok(Some(answer)) => sums.include(answer.unwrap_or_default()),
                    Ok(None) | Err(_) => break,
                }
            }
            sums.into_counts()
        })
    }

    fn leader_of<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Option<NodeId>> {
        self.probe_if_due(key);
        Box::pin(self.client.last_leader_of(key, LOOKUP_TIMEOUT))
    }

    fn call(
        &self,
        node: NodeId,
        topic: Topic,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move {
            if body.len() > REDIS_BODY_BYTES_MAX {
                return Err(CallError::NotSent(
                    "the request is too large to be forwarded".to_owned(),
                ));
            }
            if topic == Topic::Script {
                return self.client.send_scripts(node, body, timeout).await.map_err(|error| {
                    let kind =
                        if error.is_definite() { CallError::NotSent } else { CallError::Unknown };
                    kind(error.message)
                });
            }
            let channel = self.channel_to(node).map_err(CallError::NotSent)?;
            let mut peer = RedisServiceClient::new(channel)
                .max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
            let call =
                RedisCall { cluster_id: self.identity.cluster.get(), node_id: node.get(), body };
            match tokio::time::timeout(timeout, peer.find_cursor(call)).await {
                Ok(Ok(answer)) => Ok(answer.into_inner().body),
                Ok(Err(status)) if was_not_run(&status) => {
                    Err(CallError::NotSent(status_text(&status)))
                }
                Ok(Err(status)) => Err(CallError::Unknown(status_text(&status))),
                Err(_) => Err(CallError::Unknown(format!("node {node} did not respond in time"))),
            }
        })
    }
}

/// Whether a call has certainly had no effect. `Unavailable` alone does not prove it: a broken connection has this code, too.
fn was_not_run(status: &Status) -> bool {
    let mut causes = std::iter::successors(status.source(), |&cause| cause.source());
    status.code() == Code::FailedPrecondition || causes.any(|cause| cause.is::<ConnectError>())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_transport::channel;

    #[tokio::test]
    async fn only_a_refused_call_or_connection_counts_as_not_run() {
        // Bound, so that no other test gets the port, but not listening.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let closed = channel(&socket.local_addr().unwrap().to_string()).unwrap();
        let status =
            RedisServiceClient::new(closed).find_cursor(RedisCall::default()).await.unwrap_err();
        assert!(was_not_run(&status), "{status:?}");
        assert!(was_not_run(&Status::failed_precondition("starting")));
        assert!(!was_not_run(&Status::unavailable("connection reset")));
    }
}
