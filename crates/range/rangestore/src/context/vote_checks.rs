//! Asks followers whether they still recognize their leader, which confirms a leader without its heartbeats. Reads of
//! many ranges at the same moment share one request per node. A check never joins a request that has left, because
//! the answer to that may be older than the read.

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
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

const CALL_TIMEOUT: Duration = Duration::from_millis(500);
/// A request leaves when the one before is answered, or this long after it. So a slow link has many in flight.
const GAP: Duration = Duration::from_millis(1);
/// The same for a node that answers within [`GAP`]. Each timer as short as that would wake another thread.
const NEAR_GAP: Duration = Duration::from_millis(10);
/// Time for which a node that has missed an answer is asked last. By then the pings have noticed a lasting fault.
const AVOID_FOR: Duration = Duration::from_secs(1);

/// Asks whether the newest vote of `follower` is for `leadership`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VoteCheck {
    pub range: RangeId,
    pub follower: ReplicaId,
    pub leadership: CommittedLeaderId,
}

/// Sends the checks of all replicas of a node.
pub struct VoteChecks(Arc<Shared>);

struct Shared {
    sender: Arc<dyn PeerSender>,
    tasks: TaskTracker,
    stop: CancellationToken,
    queues: Mutex<BTreeMap<NodeId, Queue>>,
}

type Waiting = (VoteCheck, oneshot::Sender<bool>);

/// Checks that wait for the next request to a node.
#[derive(Default)]
struct Queue {
    is_sending: bool,
    waiting: Vec<Waiting>,
    /// Whether the last answer took longer than [`GAP`].
    is_distant: bool,
    /// When an answer was last missed, unless one has come since.
    missed_at: Option<Instant>,
}

impl VoteChecks {
    /// Sends requests through `sender`, in `tasks`, until `stop`.
    pub fn new(sender: Arc<dyn PeerSender>, tasks: TaskTracker, stop: CancellationToken) -> Self {
        Self(Arc::new(Shared { sender, tasks, stop, queues: Mutex::default() }))
    }

    /// Whether a replica on `node` confirms `check`, at some time after this call. `false` also if it does not respond.
    pub async fn ask(&self, node: NodeId, check: VoteCheck) -> bool {
        let (response, confirmed) = oneshot::channel();
        let start = self.0.with_queue(node, |queue| {
            queue.waiting.push((check, response));
            !std::mem::replace(&mut queue.is_sending, true)
        });
        if start {
            self.0.spawn(self.0.clone().send_all(node));
        }
        confirmed.await.unwrap_or(false)
    }

    /// Notes that a read has given up waiting for `node` alone.
    pub fn note_late(&self, node: NodeId) {
        self.0.with_queue(node, |queue| queue.missed_at = Some(Instant::now()));
    }

    /// Whether `node` has missed an answer a moment ago, so that others should be asked first.
    pub fn is_late(&self, node: NodeId) -> bool {
        let missed_at = self.0.with_queue(node, |queue| queue.missed_at);
        missed_at.is_some_and(|at| at.elapsed() < AVOID_FOR)
    }
}

impl Shared {
    fn with_queue<T>(&self, node: NodeId, change: impl FnOnce(&mut Queue) -> T) -> T {
        change(self.queues.lock().entry(node).or_default())
    }

    fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let work = self.stop.clone().run_until_cancelled_owned(work);
        self.tasks.spawn(guarded("vote checks", work));
    }

    /// Sends what waits for `node`, until nothing does.
    async fn send_all(self: Arc<Self>, node: NodeId) {
        loop {
            // The other reads of this moment join.
            isotherm_task::pause().await;
            let (checks, is_distant) = self.with_queue(node, |queue| {
                // Readers that have given up are forgotten, so that a node that hangs leaves no backlog.
                queue.waiting.retain(|(_, response)| !response.is_closed());
                queue.is_sending = !queue.waiting.is_empty();
                let count = queue.waiting.len().min(VOTE_CHECKS_MAX);
                (Vec::from_iter(queue.waiting.drain(..count)), queue.is_distant)
            });
            if checks.is_empty() {
                return;
            }
            let is_full = checks.len() == VOTE_CHECKS_MAX;
            let gap = if is_distant { GAP } else { NEAR_GAP };
            let mut exchange = Box::pin(self.clone().exchange(node, checks));
            if is_full || tokio::time::timeout(gap, &mut exchange).await.is_err() {
                self.spawn(exchange);
            }
        }
    }

    /// Sends one request, and passes on its answers.
    async fn exchange(self: Arc<Self>, node: NodeId, checks: Vec<Waiting>) {
        let request =
            pb::VoteChecks { checks: checks.iter().map(|(check, _)| message(check)).collect() };
        let (header, payload) = (StoreMethod::CheckVotes.to_node(), request.encode_to_vec().into());
        let sent = Instant::now();
        let response = self.sender.call(node, header, payload, CALL_TIMEOUT).await.ok();
        self.with_queue(node, |queue| {
            queue.is_distant = sent.elapsed() > GAP;
            queue.missed_at = response.is_none().then(Instant::now);
        });
        let results = match response {
            Some(response) => decode_message::<pb::VoteCheckResults>(&response).unwrap_or_default(),
            None => pb::VoteCheckResults::default(),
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

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::{BoxFuture, pending};
    use futures::stream::BoxStream;
    use isotherm_raft::{FrameHeader, FrameSink, FrameSource, SendError};
    use tokio::sync::mpsc;

    /// Reports each call, and never responds.
    struct Silent(mpsc::UnboundedSender<()>);

    impl PeerSender for Silent {
        fn call(
            &self,
            _: NodeId,
            _: FrameHeader,
            _: Bytes,
            _: Duration,
        ) -> BoxFuture<'static, Result<Bytes, SendError>> {
            let _ = self.0.send(());
            pending().boxed()
        }

        fn open_stream(
            &self,
            _: NodeId,
            _: FrameHeader,
        ) -> BoxFuture<'static, Result<(FrameSink, FrameSource), SendError>> {
            Box::pin(async { pending().await })
        }

        fn send_snapshot(
            &self,
            _: NodeId,
            _: FrameHeader,
            _: BoxStream<'static, Bytes>,
            _: Duration,
        ) -> BoxFuture<'static, Result<Bytes, SendError>> {
            pending().boxed()
        }
    }

    #[tokio::test]
    async fn request_does_not_wait_for_the_answer_to_the_one_before() {
        let (called, mut calls) = mpsc::unbounded_channel();
        let checks =
            VoteChecks::new(Arc::new(Silent(called)), TaskTracker::new(), CancellationToken::new());
        let leadership = CommittedLeaderId { term: 1, node_id: 1 };
        let check = VoteCheck { range: RangeId(1), follower: ReplicaId(2), leadership };
        for number in 0..3 {
            tokio::select! {
                _ = checks.ask(NodeId(2), check) => panic!("nothing was answered"),
                call = tokio::time::timeout(Duration::from_secs(30), calls.recv()) => {
                    assert!(call.is_ok(), "request {number} waits for an earlier one");
                }
            }
        }
    }
}
