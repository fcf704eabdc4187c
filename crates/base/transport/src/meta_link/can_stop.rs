//! The question of a process whether it may stop.

use super::MetaLink;
use isotherm_proto::WireError;
use isotherm_proto::internal::CanStopRequest;
use isotherm_types::NodeId;
use std::time::Duration;

/// Covers the search for the leader, and its wait for new reports.
const TIMEOUT: Duration = Duration::from_secs(3);

impl MetaLink {
    /// Whether all ranges keep a quorum without this node. The error says why not, or why that is unknown.
    pub async fn can_node_stop(&self, node: NodeId, reserves: bool) -> Result<(), String> {
        self.can_stop(CanStopRequest {
            id: node.get(),
            reserves_nothing: !reserves,
            ..Default::default()
        })
        .await
    }

    /// Whether the meta service keeps a quorum without this member. The error says why not, or why that is unknown.
    pub async fn can_member_stop(&self, member: NodeId, reserves: bool) -> Result<(), String> {
        self.can_stop(CanStopRequest {
            id: member.get(),
            is_member: true,
            reserves_nothing: !reserves,
            ..Default::default()
        })
        .await
    }

    async fn can_stop(&self, request: CanStopRequest) -> Result<(), String> {
        let ask = || async move {
            let asked =
                self.ask(TIMEOUT, |mut leader| async move { leader.can_stop(request).await });
            let response = asked.await?;
            self.check(response.error)?;
            Ok::<_, WireError>(response.obstacle)
        };
        // The remembered leader may be long gone. The first attempt finds that out.
        let obstacle = match ask().await {
            Ok(obstacle) => obstacle,
            Err(_) => {
                ask().await.map_err(|error| format!("the meta service cannot tell: {error}"))?
            }
        };
        obstacle.map_or(Ok(()), Err)
    }
}
