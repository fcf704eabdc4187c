//! Quorum rounds: each ensures leadership after its requests have arrived, and covers their responses.

use super::issuer::IssueError;
use super::physical_clock::wall_us;
use super::refusal::OracleRefusal;
use super::shared::Shared;
use crate::metrics as names;
use crate::state::LeaderId;
use isotherm_raft::GroupError;
use isotherm_task::{TaskTracker, guarded};
use isotherm_types::{Fault, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// Rounds that begin without a pause. While these are in flight, requests gather to share the next one.
const PROMPT_ROUNDS: usize = 2;
/// Least time before each further round. On a slow link a request thus waits this long at most, and not for an earlier round.
const ROUND_INTERVAL: Duration = Duration::from_millis(1);
/// Maximum rounds in flight.
const ROUNDS_MAX: usize = 128;
/// A round needs a heartbeat that is at most this old. A node asks for leased timestamps for 250 ms after a round, which a slow clock
/// can stretch to 313 ms. That must end within the 500 ms for which members elect no successor after a heartbeat.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_millis(180);
/// Maximum requests per round.
const BATCH_MAX: usize = 1024;
/// How long a request may wait for a window.
const WINDOW_TIMEOUT: Duration = Duration::from_secs(2);

/// Time limit and interval of retries while it is not decided whether this member leads.
const UNDECIDED_TIMEOUT: Duration = Duration::from_millis(500);
const UNDECIDED_PAUSE: Duration = Duration::from_millis(5);

/// One request for consecutive timestamps.
pub(super) struct Request {
    pub(super) count: u32,
    /// The term and the first timestamp, if they were issued ahead of the round, which then only confirms them.
    pub(super) early: Option<(u64, Timestamp)>,
    pub(super) reply: oneshot::Sender<Result<Timestamp, OracleRefusal>>,
}

/// Collects waiting requests and starts rounds for them, until `stop`.
pub(super) async fn collect(
    shared: Arc<Shared>,
    mut requests: mpsc::Receiver<Request>,
    tasks: TaskTracker,
    stop: CancellationToken,
) {
    let rounds = Arc::new(Semaphore::new(ROUNDS_MAX));
    let prompt_rounds = Arc::new(Semaphore::new(PROMPT_ROUNDS));
    let collect = async {
        let mut began = tokio::time::Instant::now();
        // Rounds issue timestamps in the order in which they began, whichever is confirmed first: of
        // two requests of one stream the later one gets the higher timestamps.
        let (_, mut previous) = oneshot::channel();
        // The permits come first: requests that arrive while none is free join the next round.
        while let Ok(permit) = rounds.clone().acquire_owned().await {
            let prompt = prompt_rounds.clone().acquire_owned();
            let prompt = tokio::time::timeout_at(began + ROUND_INTERVAL, prompt).await.ok();
            let mut batch = Vec::new();
            if requests.recv_many(&mut batch, BATCH_MAX).await == 0 {
                return;
            }
            began = tokio::time::Instant::now();
            let (issued, next) = oneshot::channel::<()>();
            let previous = std::mem::replace(&mut previous, next);
            let shared = shared.clone();
            tasks.spawn(guarded("oracle round", async move {
                round(&shared, batch, previous).await;
                drop((issued, permit, prompt));
            }));
        }
    };
    stop.run_until_cancelled(collect).await;
}

/// Serves `batch`, whose requests all arrived before this call. Issues timestamps only after the
/// previous round has ended, which drops the other end of `previous`.
async fn round(shared: &Shared, batch: Vec<Request>, previous: oneshot::Receiver<()>) {
    let started = Instant::now();
    let leadership = ensure_leadership(shared).await;
    let pause = Duration::from_millis(shared.faults.get(Fault::TsoPauseAfterConfirmMs));
    if !pause.is_zero() {
        tokio::time::sleep(pause).await;
    }
    let _ = previous.await;
    let mut issued = 0;
    for request in batch {
        let response = match (&leadership, request.early) {
            (Ok(term), None) => issue(shared, *term, request.count).await,
            (Ok(term), Some((issued_in, first))) if *term == issued_in => Ok(first),
            // Another member may have led between the two terms.
            (Ok(_), Some(_)) => Err(OracleRefusal::NotLeader(Some(shared.me))),
            (Err(refusal), _) => Err(refusal.clone()),
        };
        if response.is_ok() && request.early.is_none() {
            issued += u64::from(request.count);
        }
        // The requester may be gone. Unused timestamps are lost, which does no harm.
        let _ = request.reply.send(response);
    }
    metrics::counter!(names::ORACLE_ROUNDS).increment(1);
    metrics::counter!(names::TIMESTAMPS_ISSUED).increment(issued);
    metrics::histogram!(names::ORACLE_SECONDS).record(started.elapsed().as_secs_f64());
}

/// Returns the term in which this member leads, confirmed by a quorum round that begins now.
async fn ensure_leadership(shared: &Shared) -> Result<u64, OracleRefusal> {
    if shared.faults.is_on(Fault::TsoSkipConfirm) {
        let leadership = *shared.group.leadership().borrow();
        let refused = OracleRefusal::NotLeader(leadership.leader);
        return if leadership.is_leader { Ok(leadership.term) } else { Err(refused) };
    }
    let deadline = Instant::now() + UNDECIDED_TIMEOUT;
    loop {
        let result = shared.group.confirm_term(HEARTBEAT_AGE_MAX).await;
        // For moments no leader is known although this member may still lead: try again, in a new
        // round.
        let is_undecided = result == Err(GroupError::NotLeader { leader: None })
            && shared.group.leadership().borrow().is_leader;
        if !is_undecided || Instant::now() >= deadline {
            return Ok(result?);
        }
        tokio::time::sleep(UNDECIDED_PAUSE).await;
    }
}

/// Issues timestamps of this member as the leader of `term`, which was confirmed after the request
/// had arrived.
async fn issue(shared: &Shared, term: u64, count: u32) -> Result<Timestamp, OracleRefusal> {
    let leader_id = LeaderId { term, member: shared.me };
    let deadline = Instant::now() + WINDOW_TIMEOUT;
    loop {
        let mut extended = shared.extended.subscribe();
        let window = shared.group.state().read().window();
        let issued =
            shared.issuer.lock().issue(window, leader_id, count, Instant::now(), wall_us());
        match issued {
            Ok(first) => return Ok(first),
            Err(IssueError::Deposed) => {
                return Err(OracleRefusal::NotLeader(shared.group.leadership().borrow().leader));
            }
            Err(IssueError::DoubtfulClock) => return Err(OracleRefusal::DOUBTFUL_CLOCK),
            Err(IssueError::NoWindow) => {}
        }
        shared.extension_requested.notify_one();
        let left = deadline.saturating_duration_since(Instant::now());
        if tokio::time::timeout(left, extended.changed()).await.is_err() {
            return Err(OracleRefusal::Unavailable("no timestamp window was allocated in time"));
        }
        let leadership = *shared.group.leadership().borrow();
        if leadership.term > term || !leadership.is_leader {
            return Err(OracleRefusal::NotLeader(leadership.leader));
        }
    }
}
