//! Reads and changes the declared tables, and waits for the nodes to learn a change.

use super::meta_calls::Effect;
use super::{Admin, META_TIMEOUT, NodeState};
use crate::ClientError;
use isotherm_proto::TABLES_HEADER;
use isotherm_proto::internal::{ChangeTablesRequest, GetWritableTablesRequest};
use isotherm_proto::v1::QueryRequest;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_types::NodeId;
use std::collections::BTreeMap;

impl Admin<'_> {
    /// The settings that declare tables. Not a stable API.
    #[doc(hidden)]
    pub async fn declarations(&self) -> Result<BTreeMap<String, String>, ClientError> {
        let settings = self.settings_without_users().await?.into_iter();
        let tables = settings.filter(|setting| setting.name.starts_with("table."));
        Ok(tables.map(|setting| (setting.name, setting.value)).collect())
    }

    /// The settings of the tables that this client may write, and the names of those that a counter depends on. It needs no role.
    /// Not a stable API.
    #[doc(hidden)]
    pub async fn writable_declarations(
        &self,
    ) -> Result<(BTreeMap<String, String>, Vec<String>), ClientError> {
        let found = self.read_meta().get_writable_tables(GetWritableTablesRequest {}).await?;
        Ok((found.settings.into_iter().collect(), found.counted))
    }

    /// Gives these tables these declarations in one step, and drops those with an empty one. Fails unless all declarations have the
    /// digest `expected` ([`ClientError::is_outdated`]). The new ones govern every write above a timestamp that is requested
    /// afterwards. Not a stable API.
    #[doc(hidden)]
    pub async fn change_tables(
        &self,
        expected: u64,
        changes: Vec<(String, String)>,
    ) -> Result<(), ClientError> {
        let request = ChangeTablesRequest { expected, tables: changes.into_iter().collect() };
        self.change_meta(Effect::Once).change_tables(request).await.map(drop)
    }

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
