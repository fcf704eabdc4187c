//! Erasure of deleted values. Each node knows only its own files, so all are asked.

use super::{Admin, META_TIMEOUT, NodeState};
use crate::ClientError;
use futures::future::{BoxFuture, join_all};
use isotherm_proto::internal as pb;
use isotherm_transport::status_text;
use isotherm_types::{KeyRange, NodeId, RangeId, Timestamp};
use std::collections::HashSet;
use tonic::Code;

/// An erasure, which [`Admin::advance_erasure`] carries out. Dropping it cancels it.
#[derive(Debug)]
pub struct Erasure {
    span: KeyRange,
    before: Timestamp,
    /// Taken when no transaction or sweep had such values to delete any more.
    settled_at: Option<Timestamp>,
    /// Whether all nodes were done when they were last asked.
    was_done: bool,
}

impl Erasure {
    /// Removes the values of `span` that were deleted or replaced, or had expired, by the issued timestamp `before`.
    pub fn new(span: KeyRange, before: Timestamp) -> Self {
        Self { span, before, settled_at: None, was_done: false }
    }
}

/// Why an erasure is not complete on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErasureWait {
    /// The node must keep the history from this timestamp on, for the retention, a hold or a backup.
    History(Timestamp),
    /// The node does not respond, for this reason.
    Absent(String),
    /// What the node does or waits for, as a text for operators.
    Working(String),
}

/// How far an erasure is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErasureProgress {
    /// Whether the values have left the files of all nodes.
    pub is_done: bool,
    /// The nodes that are not done. It is empty between two phases, too.
    pub waits: Vec<(NodeId, ErasureWait)>,
}

impl Admin<'_> {
    /// Has every node take a step of `erasure`. Call it about once a second until it is done. It removes no current value, and no
    /// history that can still be read. Decommissioned nodes are left out.
    ///
    /// After an error it can be called again.
    pub fn advance_erasure<'a>(
        &'a self,
        erasure: &'a mut Erasure,
    ) -> BoxFuture<'a, Result<ErasureProgress, ClientError>> {
        Box::pin(async move {
            let was_done = std::mem::take(&mut erasure.was_done);
            let mut nodes = self.nodes().await?;
            nodes.retain(|node| node.state != NodeState::Decommissioned);
            let request = pb::EraseRequest {
                cluster_id: self.connection.router.cluster(),
                span: Some((&erasure.span).into()),
                before: erasure.before.get(),
                settled_at: erasure.settled_at.map_or(0, Timestamp::get),
            };
            let steps = join_all(nodes.iter().map(|node| self.erase_on(node.id, request.clone())));
            let steps = steps.await.into_iter().collect::<Result<Vec<_>, _>>()?;
            let waits = waits_of(nodes.iter().map(|node| node.id).zip(steps).collect());
            if !waits.is_empty() {
                return Ok(ErasureProgress { is_done: false, waits });
            }
            match erasure.settled_at {
                None => erasure.settled_at = Some(self.client.timestamp().await?),
                Some(_) => erasure.was_done = true,
            }
            // A node can send a snapshot to one that has just answered, and finish before its own answer. After two rounds
            // there was a moment at which no node had the values.
            Ok(ErasureProgress { is_done: was_done, waits })
        })
    }

    async fn erase_on(&self, node: NodeId, request: pb::EraseRequest) -> Result<Step, ClientError> {
        let absent = |why: String| Ok(Err(ErasureWait::Absent(why)));
        let mut rpc = match self.connection.rpc(node).await {
            Ok(rpc) => rpc,
            Err(error) => return absent(error.message),
        };
        let response = match tokio::time::timeout(META_TIMEOUT, rpc.erase(request)).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) if is_refusal(status.code()) => {
                return Err(self.node_error(node, status).into());
            }
            Ok(Err(status)) => return absent(status_text(&status)),
            Err(_) => return absent("it did not answer in time".to_owned()),
        };
        Ok(match response.safe_point {
            _ if response.done => Ok(response),
            Some(safe_point) => Err(ErasureWait::History(Timestamp(safe_point))),
            None => Err(ErasureWait::Working(response.obstacle)),
        })
    }
}

/// The response of a node that is done with the phase.
type Step = Result<pb::EraseResponse, ErasureWait>;

/// A node also waits while no replica of one of its ranges knows that the expired rows are swept, as during a change of the leader.
fn waits_of(steps: Vec<(NodeId, Step)>) -> Vec<(NodeId, ErasureWait)> {
    let done = steps.iter().filter_map(|(_, step)| step.as_ref().ok());
    let swept: HashSet<u64> = done.flat_map(|response| &response.swept_ranges).copied().collect();
    let wait_of = |step: Step| match step {
        Ok(response) => {
            let range = response.unsure_ranges.into_iter().find(|range| !swept.contains(range))?;
            Some(ErasureWait::Working(format!("{} is looking for expired rows", RangeId(range))))
        }
        Err(wait) => Some(wait),
    };
    steps.into_iter().filter_map(|(node, step)| Some((node, wait_of(step)?))).collect()
}

/// Whether the request would be refused again.
fn is_refusal(code: Code) -> bool {
    matches!(code, Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erasure_waits_for_a_range_of_whose_expired_rows_no_replica_knows() {
        let done = |node, swept_ranges, unsure_ranges| {
            let response = pb::EraseResponse { swept_ranges, unsure_ranges, ..Default::default() };
            (NodeId(node), Ok(response))
        };
        assert_eq!(waits_of(vec![done(1, vec![7], vec![8]), done(2, vec![8], vec![7])]), []);
        let waits = waits_of(vec![done(1, vec![7], vec![8]), done(2, vec![], vec![7])]);
        assert!(matches!(&waits[..], [(NodeId(1), ErasureWait::Working(_))]), "{waits:?}");
    }
}
