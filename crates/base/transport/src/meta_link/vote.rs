//! The question for whom a member has voted.

use super::{MEMBERS_TIMEOUT, MetaLink};
use isotherm_proto::internal::membership_service_client::MembershipServiceClient;
use isotherm_proto::internal::{GetVoteRequest, MetaVote};
use isotherm_types::NodeId;

impl MetaLink {
    /// The newest vote of `member` at a moment of this call. `None` if it is unknown, does not answer, or cannot tell.
    pub async fn vote_of(&self, member: NodeId) -> Option<MetaVote> {
        let address = self.members().members.into_iter().find(|known| known.id == member.get())?;
        let mut client = MembershipServiceClient::new(self.member_channel(&address).ok()?);
        let asked = tokio::time::timeout(MEMBERS_TIMEOUT, client.get_vote(GetVoteRequest {}));
        asked.await.ok()?.ok()?.into_inner().newest
    }
}
