//! Waits for the nodes to learn a change of the declared tables.

use super::{Admin, META_TIMEOUT, NodeState};
use crate::ClientError;
use isotherm_proto::TABLES_HEADER;
use isotherm_proto::v1::QueryRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_types::NodeId;

impl Admin<'_> {
    /// Returns the live nodes that do not confirm that their declared tables have this `digest`. Not a stable API.
    #[doc(hidden)]
    pub async fn nodes_without_tables(&self, digest: u64) -> Result<Vec<NodeId>, ClientError> {
        let mut nodes = self.nodes().await?;
        // A new meta leader has not heard of any node for a moment.
        nodes.retain(|node| {
            matches!(node.state, NodeState::Up | NodeState::ReadOnly | NodeState::Unknown)
        });
        let lacking = async |node| {
            let answer = tokio::time::timeout(2 * META_TIMEOUT, self.run_with_tables(node, digest));
            answer.await.ok().flatten().is_none().then_some(node)
        };
        let all = futures::future::join_all(nodes.iter().map(|node| lacking(node.id))).await;
        Ok(all.into_iter().flatten().collect())
    }

    async fn run_with_tables(&self, node: NodeId, digest: u64) -> Option<()> {
        let query = QueryRequest { sql: "SELECT 1".to_owned(), ..QueryRequest::default() };
        let mut request = tonic::Request::new(query);
        request.metadata_mut().insert(TABLES_HEADER, digest.into());
        let mut rpc = KvClient::new(self.connection.channel(node).await.ok()?);
        let mut responses = rpc.query(request).await.ok()?.into_inner();
        while responses.message().await.ok()?.is_some() {}
        Some(())
    }
}
