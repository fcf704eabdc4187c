//! The indexes of a cluster, which are settings with a definition as their value.

use super::{Admin, META_TIMEOUT, NodeState, NodeStatus};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_index::IndexDefinition;
use isotherm_proto::internal as pb;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeId};
use std::collections::BTreeMap;

/// An index: aggregates of a span of keys that every node keeps up to date.
#[derive(Debug, Clone, PartialEq)]
pub struct Index {
    /// Name of the index.
    pub name: String,
    /// The keys that it covers.
    pub span: KeyRange,
    /// Its functions, separated by commas.
    pub functions: String,
    /// How values become numbers.
    pub value: String,
    /// How rows are grouped; empty: not at all.
    pub group_by: String,
}

words! {
    /// Whether the index of a range can be used.
    pub enum IndexState {
        /// It is being built; rows are scanned.
        Building = "building",
        /// Aggregates read it.
        Ready = "ready",
        /// There are too many groups; rows are scanned.
        TooManyGroups = "too-many-groups",
        /// The node needed its memory for other indexes; rows are scanned until it is rebuilt.
        Evicted = "evicted",
    }
}

/// An index on the leader of one range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeIndex {
    /// The range.
    pub range: RangeId,
    /// The node that leads it.
    pub node: NodeId,
    /// Whether the index can be used.
    pub state: IndexState,
    /// Number of rows in it.
    pub rows: u64,
    /// How far it is built, from 0 to 100.
    pub percent: u32,
    /// Its memory in bytes.
    pub bytes: u64,
}

impl Index {
    fn definition(&self) -> Result<IndexDefinition, ClientError> {
        let definition =
            IndexDefinition::new(self.span.clone(), &self.functions, &self.value, &self.group_by);
        definition.map_err(|e| ClientError::from_source(ErrorKind::Invalid, e))
    }
}

impl RangeIndex {
    /// The state of an index in all of its `ranges`, for a user: `ready`, `building 40 %`, or `scan: ` and the reason.
    pub fn summary(ranges: &[Self]) -> String {
        let has = |state: IndexState| ranges.iter().any(|range| range.state == state);
        let is_ready = |range: &Self| range.state == IndexState::Ready;
        if has(IndexState::TooManyGroups) {
            "scan: too many groups".to_owned()
        } else if has(IndexState::Evicted) {
            "scan: evicted from memory".to_owned()
        } else if !ranges.is_empty() && ranges.iter().all(is_ready) {
            IndexState::Ready.to_string()
        } else {
            // Older nodes do not say how far they are.
            let percent = |range| if is_ready(range) { 100 } else { range.percent as usize };
            format!(
                "building {} %",
                ranges.iter().map(percent).sum::<usize>() / ranges.len().max(1)
            )
        }
    }
}

/// A node, and its replicas that lead their range.
type LedReplicas = (NodeId, Vec<pb::ReplicaInfo>);

impl Admin<'_> {
    /// The state of each of the `indexes` in every range that it covers, by range, from the leaders of the ranges.
    /// Ranges whose leader does not respond are missing.
    pub async fn index_ranges(
        &self,
        indexes: &[Index],
    ) -> Result<Vec<Vec<RangeIndex>>, ClientError> {
        let definitions: Vec<String> = indexes
            .iter()
            .map(|index| Ok(index.definition()?.to_string()))
            .collect::<Result<_, ClientError>>()?;
        let mut found = vec![BTreeMap::new(); indexes.len()];
        for (node, replicas) in self.leaders().await? {
            for pb::ReplicaInfo { descriptor, indexes: built, .. } in replicas {
                let Some(descriptor) = descriptor else { continue };
                let RangeDescriptor { id: range, span, .. } = descriptor.try_into()?;
                for ((index, definition), ranges) in
                    indexes.iter().zip(&definitions).zip(&mut found)
                {
                    if !index.span.overlaps(&span) {
                        continue;
                    }
                    // The leader learns about a new index with its next heartbeat.
                    let (state, rows, percent, bytes) = built
                        .iter()
                        .find(|built| built.definition == *definition)
                        .map_or((IndexState::Building, 0, 0, 0), |built| {
                            (
                                built.state.clone().into(),
                                built.rows,
                                built.percent.min(100),
                                built.bytes,
                            )
                        });
                    ranges.insert(range, RangeIndex { range, node, state, rows, percent, bytes });
                }
            }
        }
        Ok(found.into_iter().map(|ranges| ranges.into_values().collect()).collect())
    }

    /// For each range whose leader does not know the number of its rows yet, how many it has counted. Until then, a total has to
    /// read them. Not a stable API.
    #[doc(hidden)]
    pub async fn unfinished_counts(&self) -> Result<Vec<u64>, ClientError> {
        let replicas = self.leaders().await?.into_iter().flat_map(|(_, replicas)| replicas);
        Ok(replicas.filter_map(|replica| replica.rows_counted).collect())
    }

    /// The replicas that lead their range, for each node that responds.
    fn leaders(&self) -> BoxFuture<'_, Result<Vec<LedReplicas>, ClientError>> {
        Box::pin(async move {
            let nodes = self.nodes().await?;
            // A new meta leader has not heard of any node for a moment.
            let is_up = |node: &&NodeStatus| {
                matches!(node.state, NodeState::Up | NodeState::ReadOnly | NodeState::Unknown)
            };
            let replicas = nodes.iter().filter(is_up).map(|node| self.led_replicas(node.id));
            Ok(futures::future::join_all(replicas).await.into_iter().flatten().collect())
        })
    }

    /// The replicas of `node` that lead their range. `None` if it does not respond.
    async fn led_replicas(&self, node: NodeId) -> Option<LedReplicas> {
        let (mut led, mut after) = (Vec::new(), 0);
        loop {
            let mut rpc = self.connection.rpc(node).await.ok()?;
            let request = pb::ListReplicasRequest { range_id: 0, after };
            let response = tokio::time::timeout(META_TIMEOUT, rpc.list_replicas(request)).await;
            let page = response.ok()?.ok()?.into_inner();
            let last = page.replicas.last().and_then(|r| r.descriptor.as_ref());
            after = last.map_or(u64::MAX, |d| d.id);
            led.extend(page.replicas.into_iter().filter(|r| r.is_leader));
            if !page.has_more {
                return Some((node, led));
            }
        }
    }

    /// All indexes, by name.
    pub async fn indexes(&self) -> Result<Vec<Index>, ClientError> {
        let settings = self.settings_without_users().await?.into_iter();
        let index = |setting: crate::Setting| {
            let name = setting.name.strip_prefix(IndexDefinition::SETTING)?.to_owned();
            // A definition of a newer version may be unknown here.
            let definition: IndexDefinition = setting.value.parse().ok()?;
            let [functions, value, group_by] = definition.texts().map(str::to_owned);
            Some(Index { name, span: definition.span().clone(), functions, value, group_by })
        };
        Ok(settings.filter_map(index).collect())
    }

    /// Creates an index. The nodes build it in the background; until then, aggregates read the rows. Fails with
    /// [`ErrorKind::Condition`] if there is another index with this name.
    pub async fn create_index(&self, index: &Index) -> Result<(), ClientError> {
        let invalid = |e| ClientError::from_source(ErrorKind::Invalid, e);
        IndexDefinition::check_name(&index.name).map_err(invalid)?;
        let name = format!("{}{}", IndexDefinition::SETTING, index.name);
        self.set_setting(&name, &index.definition()?.to_string()).await
    }

    /// Drops an index. Fails with [`ErrorKind::NotFound`] if there is none with this name.
    pub async fn drop_index(&self, name: &str) -> Result<(), ClientError> {
        if !self.indexes().await?.iter().any(|index| index.name == name) {
            let why = format!("there is no index {name}");
            return Err(ClientError::new(ErrorKind::NotFound, why));
        }
        self.set_setting(&format!("{}{name}", IndexDefinition::SETTING), "").await
    }
}
