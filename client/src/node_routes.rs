//! Routes from the nodes, for lookups while the meta service is unavailable.
//!
//! A node knows only the ranges that it hosts, and may be behind. So several nodes are asked at the same
//! time; of their descriptors the one with the newest epoch is used, and among equal epochs the newest term.

use crate::router::Router;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{ListRoutesRequest, ListRoutesResponse};
use isotherm_transport::{Channel, Recipient, TransportError, channel_as};
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, limits};
use std::time::Duration;

/// Nodes that are asked at the same time.
const AT_ONCE: usize = 8;
const TIMEOUT: Duration = Duration::from_millis(500);
/// Most ranges requested from each node.
const ROUTES: u32 = 64;

impl Router {
    /// The shared channel to `node` at `address`. It reconnects automatically.
    pub fn channel(&self, node: NodeId, address: &str) -> Result<Channel, TransportError> {
        Ok(self.channel_to_anyone(address)?.to(Recipient::node(self.cluster(), node)))
    }

    fn channel_to_anyone(&self, address: &str) -> Result<Channel, TransportError> {
        let mut channels = self.channels.lock();
        if let Some(known) = channels.get(address) {
            return Ok(known.clone());
        }
        let new = channel_as(address, self.meta.credentials())?;
        channels.insert(address.to_owned(), new.clone());
        Ok(new)
    }

    /// Requests routes of `span` from the nodes, until the range of its first key is known. Returns whether
    /// it was found.
    pub(super) async fn fetch_from_nodes(&self, span: &KeyRange) -> bool {
        if self.nodes().is_empty() {
            self.learn_nodes_from_seeds(span).await;
        }
        let mut nodes = self.addresses();
        fastrand::shuffle(&mut nodes);
        for chunk in nodes.chunks(AT_ONCE) {
            let requests =
                chunk.iter().map(|(node, at)| self.list_routes(self.channel(*node, at), span));
            let responses = futures::future::join_all(requests).await.into_iter().flatten();
            self.learn_routes(responses);
            if self.cached(span.start()).is_some() {
                return true;
            }
        }
        false
    }

    /// Learns the cluster and its nodes from the nodes among the addresses that the client was given, unless these
    /// belong to several clusters.
    async fn learn_nodes_from_seeds(&self, span: &KeyRange) {
        let seeds = self.meta.node_seeds();
        let mut requests = Vec::new();
        for seed in &seeds {
            requests.push(self.list_routes(self.channel_to_anyone(seed), span));
        }
        let responses: Vec<_> =
            futures::future::join_all(requests).await.into_iter().flatten().collect();
        let Some(cluster) = responses.first().map(|response| response.cluster_id) else { return };
        if responses.iter().all(|response| response.cluster_id == cluster)
            && self.is_our_cluster(cluster)
        {
            self.learn_routes(responses.into_iter());
        }
    }

    async fn list_routes(
        &self,
        channel: Result<Channel, TransportError>,
        span: &KeyRange,
    ) -> Option<ListRoutesResponse> {
        let mut rpc = RangeServiceClient::new(channel.ok()?)
            .max_decoding_message_size(limits::MESSAGE_BYTES_MAX);
        let cluster_id = self.cluster();
        let request = ListRoutesRequest { cluster_id, span: Some(span.into()), limit: ROUTES };
        let response = tokio::time::timeout(TIMEOUT, rpc.list_routes(request)).await;
        let response = response.ok()?.ok()?.into_inner();
        (response.cluster_id == cluster_id || cluster_id == 0).then_some(response)
    }

    fn learn_routes(&self, responses: impl Iterator<Item = ListRoutesResponse>) {
        let mut routes: Vec<(RangeDescriptor, u64, NodeId)> = Vec::new();
        for response in responses {
            self.note_addresses(&response.nodes, false);
            for location in response.ranges {
                let descriptor = location.descriptor.and_then(|d| d.try_into().ok());
                let leader = NodeId(location.leader_node);
                routes.extend(descriptor.map(|d| (d, location.leader_term, leader)));
            }
        }
        // `learn` replaces earlier routes, so the newest must come last.
        routes.sort_by_key(|(d, term, _)| (d.epoch.version, d.epoch.conf_ver, *term));
        for (descriptor, _, leader) in routes {
            self.learn(descriptor, leader);
        }
    }
}
