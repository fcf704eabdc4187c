//! Finds the leader of a range and lets it execute steps.

use super::node_client::{NodeCallError, NodeClient, NodeErrorReason, StepResult};
use super::step::{MERGE_TIMEOUT, RangeStep};
use crate::member::Meta;
use crate::registry::Registry;
use isotherm_types::{NodeId, RangeDescriptor};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Requests per attempt, including those that follow a leader hint.
const HOPS_MAX: usize = 5;
/// Delay before a node that does not host its replica yet is asked again.
const HOST_PAUSE: Duration = Duration::from_millis(50);

/// Sends steps to the leaders of ranges.
pub(crate) struct RangeLeaders {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    client: Arc<dyn NodeClient>,
}

impl RangeLeaders {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        client: Arc<dyn NodeClient>,
    ) -> Self {
        Self { meta, registry, client }
    }

    /// Lets the leader of `range` execute `step`. If the range has changed since this descriptor, the
    /// leader refuses. Descriptors in the response are offered to the map.
    ///
    /// Follows the leader hints of nodes. Each node has [`RangeStep::timeout`] to respond, and all of them together
    /// have twice as long. All changes of the members of a range go through this function.
    pub(crate) async fn execute(
        &self,
        range: &RangeDescriptor,
        step: &RangeStep,
    ) -> Result<StepResult, NodeCallError> {
        let (known, voters) = self.candidates(range);
        let limit = step.timeout();
        let deadline = Instant::now() + limit * 2;
        let mut voters = voters.into_iter().cycle();
        let mut target = known.or_else(|| voters.next());
        let mut last = NodeCallError::new(NodeErrorReason::Unavailable, "the range has no voters");
        for _ in 0..HOPS_MAX {
            let left = deadline.saturating_duration_since(Instant::now()).min(limit);
            let Some(node) = target.filter(|_| !left.is_zero()) else { return Err(last) };
            let response = tokio::time::timeout(left, self.request(node, range, step)).await;
            let late =
                || NodeCallError::new(NodeErrorReason::Other, "the node did not answer in time");
            match response.unwrap_or_else(|_| Err(late())) {
                Ok(result) => {
                    // A frozen range is soon absorbed: the map gets the range that absorbs it.
                    if !matches!(step, RangeStep::Freeze { .. }) {
                        self.registry.offer(result.descriptors.clone());
                    }
                    return Ok(result);
                }
                Err(error) => {
                    self.registry.offer(error.descriptors.clone());
                    target = match error.reason {
                        NodeErrorReason::NotLeader(Some(hint)) if hint != node => Some(hint),
                        NodeErrorReason::NotLeader(_)
                        | NodeErrorReason::RangeNotFound
                        | NodeErrorReason::Unavailable => voters.next(),
                        NodeErrorReason::Rejected | NodeErrorReason::Other => return Err(error),
                    };
                    last = error;
                }
            }
        }
        Err(last)
    }

    /// The known leader of `range`, and its voters, live nodes first. A leader whose node is down is left
    /// out: the request would time out.
    fn candidates(&self, range: &RangeDescriptor) -> (Option<NodeId>, Vec<NodeId>) {
        let view = self.registry.view();
        let is_alive = |node: &NodeId| view.reports.nodes.state(*node, view.now).counts_as_alive();
        let leader = view.reports.leaders.of(range.id).map(|leader| leader.node);
        let mut voters: Vec<NodeId> = range.voters().map(|r| r.node).collect();
        voters.sort_by_key(|node| !is_alive(node));
        (leader.filter(is_alive), voters)
    }

    async fn request(
        &self,
        node: NodeId,
        range: &RangeDescriptor,
        step: &RangeStep,
    ) -> Result<StepResult, NodeCallError> {
        let address = self.address(node)?;
        self.client.execute(node, &address, range, step).await
    }

    /// Waits until all replicas have synced the freeze. A node that does not host its replica yet, as right
    /// after a split, is asked again until [`MERGE_TIMEOUT`].
    pub(crate) async fn await_frozen(&self, frozen: &RangeDescriptor) -> Result<(), NodeCallError> {
        let (range, version) = (frozen.id, frozen.epoch.version);
        let confirmed = frozen.replicas.iter().map(|replica| async move {
            let address = self.address(replica.node)?;
            let confirmed = async {
                loop {
                    match self.client.await_frozen(replica.node, &address, range, version).await {
                        Err(error) if error.reason == NodeErrorReason::RangeNotFound => {
                            tokio::time::sleep(HOST_PAUSE).await;
                        }
                        response => return response,
                    }
                }
            };
            let late = |_| {
                let why = format!("node {} did not answer in time", replica.node);
                Err(NodeCallError::new(NodeErrorReason::Unavailable, why))
            };
            tokio::time::timeout(MERGE_TIMEOUT, confirmed).await.unwrap_or_else(late)
        });
        futures::future::try_join_all(confirmed).await.map(drop)
    }

    fn address(&self, node: NodeId) -> Result<String, NodeCallError> {
        let state = self.meta.state();
        let address = state.nodes().get(&node).map(|record| record.details.address.clone());
        address.ok_or_else(|| {
            let why = format!("node {node} is not registered");
            NodeCallError::new(NodeErrorReason::Unavailable, why)
        })
    }
}
