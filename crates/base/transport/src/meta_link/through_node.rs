//! Seeds that are nodes: such an address stands for the members that the node knows.

use super::{MetaLink, failure};
use crate::generation::is_superseded;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::known_members_service_client::KnownMembersServiceClient;
use isotherm_proto::internal::{KnownMembersRequest, MembersRequest, MembersResponse};
use isotherm_types::limits::MEMBERS_MAX;
use tonic::Status;

impl MetaLink {
    /// The seeds at which a search for the leader has found a node, of whichever cluster.
    pub fn node_seeds(&self) -> Vec<String> {
        self.state.lock().node_seeds.clone()
    }

    /// Whether `status`, the response to a request for members only, is from a node among the seeds.
    pub(super) fn is_node_seed(&self, address: &str, status: &Status) -> bool {
        status.code() == tonic::Code::Unimplemented && self.seeds.iter().any(|seed| seed == address)
    }

    /// The first response with a leader from the members that `node` names, and that the search does not ask itself.
    pub(super) async fn ask_through_node(&self, node: &str) -> Result<MembersResponse, WireError> {
        {
            let mut state = self.state.lock();
            if !state.node_seeds.iter().any(|seed| seed == node) {
                state.node_seeds.push(node.to_owned());
            }
        }
        let mut client = KnownMembersServiceClient::new(self.channel(node)?);
        let known = client.known_members(KnownMembersRequest {}).await;
        let known = known
            .map_err(|status| failure(&format!("{node} is no member, and names none"), &status))?
            .into_inner();
        let (cluster, table) = (known.cluster_id, known.table.unwrap_or_default());
        let searched = self.addresses();
        let mut asked = FuturesUnordered::new();
        for member in table.members.into_iter().take(MEMBERS_MAX) {
            if !searched.contains(&member.address) {
                asked.push(self.ask_named(member.address, cluster, table.generation));
            }
        }
        let mut why = format!("{node} is a node");
        while let Some(response) = asked.next().await {
            match response {
                Ok(response) => return Ok(response),
                Err(error) if error.code() == Code::Condition => return Err(error),
                Err(error) => why = format!("{why}; {}", error.0.message),
            }
        }
        Err(WireError::new(Code::Unavailable, why))
    }

    /// Fails unless the member at `address` knows a leader, and belongs to the service that the node meant.
    async fn ask_named(
        &self,
        address: String,
        cluster: u64,
        generation: u64,
    ) -> Result<MembersResponse, WireError> {
        let response = self.client_of_anyone(&address)?.members(MembersRequest {}).await;
        let response = response.map_err(|status| failure(&address, &status))?.into_inner();
        let why = if response.cluster_id != cluster {
            "it does not belong to the cluster of the node"
        } else if is_superseded(
            response.table.as_ref().map_or(0, |table| table.generation),
            generation,
        ) {
            "it was replaced by a recovery"
        } else if response.leader == 0 {
            "no leader is known"
        } else {
            return Ok(response);
        };
        self.channel(&address)?.renew();
        Err(WireError::new(Code::Unavailable, format!("{address}: {why}")))
    }
}
