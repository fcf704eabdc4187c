//! Asks followers whether they still recognize their leader, which confirms a leader without its heartbeats. Reads of
//! many ranges at the same moment share one request per node.

use super::payload::decode_message;
use super::store_method::StoreMethod;
use bytes::Bytes;
use isotherm_proto::ConvertError;
use isotherm_proto::internal as pb;
use isotherm_raft::PeerSender;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_task::{TaskTracker, guarded};
use isotherm_types::limits::VOTE_CHECKS_MAX;
use isotherm_types::{NodeId, RangeId, ReplicaId};
use parking_lot::Mutex;
use prost::Message;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// Asks whether the newest vote of `follower` is for `leadership`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoteCheck {
    pub range: RangeId,
    pub follower: ReplicaId,
    pub leadership: CommittedLeaderId,
}

/// Sends the checks of all replicas of a node.
pub struct VoteChecks {
    sender: Arc<dyn PeerSender>,
    tasks: TaskTracker,
    stop: CancellationToken,
    queues: Arc<Mutex<HashMap<NodeId, Queue>>>,
}

/// Checks that wait for the next request to a node.
#[derive(Default)]
struct Queue {
    is_sending: bool,
    waiting: Vec<(VoteCheck, oneshot::Sender<bool>)>,
}

impl VoteChecks {
    /// Sends requests through `sender`, in `tasks`, until `stop`.
    pub fn new(sender: Arc<dyn PeerSender>, tasks: TaskTracker, stop: CancellationToken) -> Self {
        Self { sender, tasks, stop, queues: Arc::default() }
    }

    /// Whether a replica on `node` confirms `check`, at some time after this call. `false` also if it does not respond.
    pub async fn ask(&self, node: NodeId, check: VoteCheck) -> bool {
        let (response, confirmed) = oneshot::channel();
        let start = {
            let mut queues = self.queues.lock();
            let queue = queues.entry(node).or_default();
            queue.waiting.push((check, response));
            !std::mem::replace(&mut queue.is_sending, true)
        };
        if start {
            let sending = send_all(self.sender.clone(), self.queues.clone(), node);
            let sending = self.stop.clone().run_until_cancelled_owned(sending);
            self.tasks.spawn(guarded("vote checks", sending));
        }
        confirmed.await.unwrap_or(false)
    }
}

/// Sends what waits for `node`, until nothing does.
async fn send_all(
    sender: Arc<dyn PeerSender>,
    queues: Arc<Mutex<HashMap<NodeId, Queue>>>,
    node: NodeId,
) {
    loop {
        // The other reads of this moment join.
        tokio::task::yield_now().await;
        let checks: Vec<_> = {
            let mut queues = queues.lock();
            let queue = queues.entry(node).or_default();
            // Readers that have given up are forgotten, so that a node that hangs leaves no backlog.
            queue.waiting.retain(|(_, response)| !response.is_closed());
            if queue.waiting.is_empty() {
                queue.is_sending = false;
                return;
            }
            let count = queue.waiting.len().min(VOTE_CHECKS_MAX);
            queue.waiting.drain(..count).collect()
        };
        let request =
            pb::VoteChecks { checks: checks.iter().map(|(check, _)| message(check)).collect() };
        let payload = request.encode_to_vec().into();
        let response = sender.call(node, StoreMethod::CheckVotes.to_node(), payload, CALL_TIMEOUT);
        let results = match response.await {
            Ok(response) => decode_message::<pb::VoteCheckResults>(&response).unwrap_or_default(),
            Err(_) => pb::VoteCheckResults::default(),
        };
        let mut confirmed = vec![false; checks.len()];
        for position in results.confirmed {
            let position = usize::try_from(position).unwrap_or(usize::MAX);
            confirmed.get_mut(position).into_iter().for_each(|is_confirmed| *is_confirmed = true);
        }
        for ((_, response), is_confirmed) in checks.into_iter().zip(confirmed) {
            // The reader may have given up.
            let _ = response.send(is_confirmed);
        }
    }
}

fn message(check: &VoteCheck) -> pb::VoteCheck {
    pb::VoteCheck {
        range_id: check.range.get(),
        follower: check.follower.get(),
        leader: check.leadership.node_id,
        term: check.leadership.term,
    }
}

/// Answers the request of another node. `confirms`: whether a replica on this node confirms a check.
pub fn answer_vote_checks(
    payload: &[u8],
    confirms: impl Fn(VoteCheck) -> bool,
) -> Result<Bytes, String> {
    let pb::VoteChecks { checks } = decode_message(payload)?;
    let checked = ConvertError::check_max("checks", checks.len(), VOTE_CHECKS_MAX);
    checked.map_err(|e| e.to_string())?;
    let check = |check: pb::VoteCheck| VoteCheck {
        range: RangeId(check.range_id),
        follower: ReplicaId(check.follower),
        leadership: CommittedLeaderId { term: check.term, node_id: check.leader },
    };
    let confirmed = (0..).zip(checks).filter(|(_, message)| confirms(check(*message)));
    let confirmed = confirmed.map(|(position, _)| position).collect();
    Ok(pb::VoteCheckResults { confirmed }.encode_to_vec().into())
}
