//! The task of a replica that assigns timestamps to writes and proposes them.
//!
//! Life of a batch: wait until an entry may begin (`in_flight.rs`, `context/rounds.rs`) → collect the queued writes → refuse those
//! that cannot be served (nothing is proposed yet, so every refusal is safe to retry elsewhere) → add the
//! batch to `pending` → request ONE timestamp → propose ONE entry under the leadership that was held when the
//! timestamp was requested → send the results when the entry is applied here. Several entries are in flight.
//! They are proposed in the order in which their timestamps were requested, because one task does both.
//!
//! | file | what |
//! |---|---|
//! | `proposal.rs` | requests to the proposer, and queueing them |
//! | `confirmation.rs` | how a quorum of the meta service confirms the order of an entry |
//! | `writes.rs` | client writes: one entry for many |
//! | `parking.rs`, `queued.rs` | writes that a transaction blocks; results of those that are queued behind one |
//! | `refusals.rs` | writes that the declared tables refuse |
//! | `reservations.rs` | writes that are held for an optimistic transaction |
//! | `waiting.rs` | moves on the reads and writes that wait for transactions |
//! | `changes.rs` | splits, steps of a merge, raises and checksums: one entry each |
//! | `limits.rs` | checks before an entry is proposed |
//! | `in_flight.rs`, `window.rs`, `round_trip.rs` | when the next entry may begin |
//! | `deferral.rs` | steps that wait for the next entry |
//! | `completions.rs` | waits for the entries in flight |

mod changes;
mod completions;
mod confirmation;
mod deferral;
mod in_flight;
mod limits;
mod parking;
#[cfg(test)]
mod parking_tests;
mod proposal;
mod queued;
mod refusals;
mod reservations;
mod round_trip;
mod waiting;
mod window;
#[cfg(test)]
mod window_tests;
mod writes;

pub use limits::{check_entry, check_origins};
pub use proposal::{Proposal, ProposalQueue};
pub use window::ENTRIES_MAX as IN_FLIGHT_ENTRIES_MAX;

use super::{BatchNumber, Instance, Replica};
use crate::context::{BaseTime, RangeError};
use crate::stage_timer::{StageTimer, time_commit};
use completions::Completions;
use in_flight::InflightEntries;
use isotherm_raft::Condition;
use isotherm_raft::consensus::{ProposeError, ProposedEntry};
use isotherm_raft::types::{Command, CommittedLeaderId};
use isotherm_rangestate::command::{Body, Envelope, NotApplied, RangeReply, WriteRequest};
use isotherm_types::{ClusterVersion, Fault, Timestamp};
use parking::Parking;
use parking_lot::Mutex;
use reservations::Reservations;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the leadership is checked while entries are in flight.
const LEADERSHIP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Retry delay for requests that need a version which the cluster has, but the range does not have yet.
const RAISE_RETRY_AFTER: Duration = Duration::from_millis(100);

/// Timestamp and leadership that an entry is proposed under.
struct ProposalContext {
    number: BatchNumber,
    ts: Timestamp,
    /// Present if `ts` is not confirmed yet, which makes the entry provisional.
    condition: Option<Condition>,
    leadership: CommittedLeaderId,
    instance: Arc<Instance>,
    /// Timers of the writes of the entry.
    timers: Vec<Arc<StageTimer>>,
}

/// Result of a proposed entry: its index and the reply to it. An error is certain (the entry has no effect),
/// unless it is [`RangeError::Indeterminate`].
type Applied = Result<(u64, RangeReply), RangeError>;

/// What the proposer of a replica shares with the requests to it.
pub struct Proposals {
    sender: tokio::sync::mpsc::Sender<Proposal>,
    in_flight: Arc<InflightEntries>,
    base_time: BaseTime,
    parking: Mutex<Parking>,
    reservations: Reservations,
    /// The last leadership under which a proposal of this replica was applied, and so all entries that it inherited.
    applied_leadership: Mutex<Option<CommittedLeaderId>>,
}

impl Proposals {
    pub fn new(capacity: usize) -> (Self, ProposalQueue) {
        let (sender, queue) = tokio::sync::mpsc::channel(capacity);
        let (in_flight, base_time, parking, reservations, applied_leadership) = Default::default();
        (Self { sender, in_flight, base_time, parking, reservations, applied_leadership }, queue)
    }

    /// Number of writes that a transaction blocks.
    pub fn parked(&self) -> usize {
        self.parking.lock().count()
    }
}

/// The proposer of one replica.
pub struct Proposer {
    replica: Arc<Replica>,
    queue: ProposalQueue,
    last_proposed: Timestamp,
    /// The leadership and the version of the range under which a confirmed timestamp was requested last. It lies above
    /// the reads that other leaders have served of these keys, which this node does not know.
    confirmed: Option<(CommittedLeaderId, u64)>,
    /// Proposals that were taken from the queue, and are in no batch yet.
    buffered: VecDeque<Proposal>,
    /// The number of deduplication records for which writes are refused, and when it was first seen.
    too_many_results: Option<(usize, Instant)>,
    /// When the round trip to a quorum was last looked up.
    round_trip_at: Option<Instant>,
}

impl Proposer {
    /// Creates the proposer of `replica`, which receives from `queue`.
    pub fn new(replica: Arc<Replica>, queue: ProposalQueue) -> Self {
        Self {
            replica,
            queue,
            last_proposed: Timestamp::ZERO,
            confirmed: None,
            buffered: VecDeque::new(),
            too_many_results: None,
            round_trip_at: None,
        }
    }

    /// Runs until the replica stops.
    pub async fn run(self) {
        let (sender, arriving) = tokio::sync::mpsc::unbounded_channel();
        let replica = self.replica.clone();
        // Completions first: the end of an entry frees parked writes and lets the next one begin in the same poll.
        let (completions, waits) = (completions::run(arriving), waiting::run(&replica));
        futures::future::join3(completions, waits, self.propose_all(sender)).await;
        waiting::close(&replica);
    }

    async fn propose_all(mut self, completions: Completions) {
        let replica = self.replica.clone();
        while let Some(Some(first)) = replica.until_end(self.next()).await {
            match first {
                Proposal::Write(_) => {
                    if replica.version() < ClusterVersion::OLDEST {
                        Box::pin(self.raise_for_writes()).await;
                    }
                    self.propose_writes(first, &completions).await;
                }
                abandoned if abandoned.is_abandoned() => {}
                Proposal::Split { split, response } => {
                    let _ = response.send(self.propose_split(split).await);
                }
                Proposal::Merge { body, response } => {
                    let _ = response.send(self.propose_merge(body).await);
                }
                Proposal::Raise { to, response } => self.propose_raise(to, response).await,
                Proposal::Checksum { response } => {
                    let _ = response.send(self.propose_checksum().await);
                }
            }
        }
        self.queue.close();
        while let Some(proposal) = self.take() {
            let error = RangeError::NotLeader { leader: None };
            if let Proposal::Write(group) = proposal {
                let _ = group.response.send(Err(error));
            }
        }
    }

    /// Returns the next proposal as soon as an entry for it may begin; `None` if the queue is closed.
    async fn next(&mut self) -> Option<Proposal> {
        self.refresh_round_trip();
        let (replica, tuning) = (&self.replica, &self.replica.ctx.tuning);
        loop {
            // Buffered writes still count as queued.
            let buffered =
                usize::from(!matches!(self.buffered.back(), None | Some(Proposal::Write(_))));
            let queued = || replica.queued_writes();
            let may_begin = replica.proposals.in_flight.may_begin(buffered, queued, tuning);
            if tokio::time::timeout(LEADERSHIP_CHECK_INTERVAL, may_begin).await.is_ok() {
                break;
            }
            // The entries in flight take long. If this replica does not lead any more, it refuses the queued
            // writes now, so that clients can retry them elsewhere.
            if replica.leadership().is_none() || replica.is_transferring() {
                break;
            }
        }
        if self.buffered.is_empty() {
            self.buffered.push_back(self.queue.recv().await?);
        }
        self.defer().await;
        self.buffered.pop_front()
    }

    /// Returns the next proposal if there is one, without waiting.
    fn take(&mut self) -> Option<Proposal> {
        self.buffered.pop_front().or_else(|| self.queue.try_recv().ok())
    }

    /// Adds a batch to `pending` and requests its timestamp, under the current leadership. With `lease_above`, a leased
    /// timestamp above that one may do: if leases are trusted, or if no write `needs_round`. On a slow link the entry is then
    /// provisional instead.
    async fn prepare<'a>(
        &mut self,
        keys: impl Iterator<Item = &'a [u8]>,
        lease_above: Option<Timestamp>,
        needs_round: bool,
    ) -> Result<ProposalContext, RangeError> {
        let replica = &self.replica;
        let Some(instance) = replica.instance() else {
            return Err(RangeError::NotLeader { leader: None });
        };
        let leadership = instance.leadership().filter(|_| !replica.is_transferring());
        let Some(leadership) = leadership else { return Err(replica.not_leader(&instance)) };
        replica.touch();
        if replica.hibernation.has_lapsed() {
            // Consensus refuses proposals of a leader whose lease has expired: a quorum renews it.
            replica.ensure_leadership().await?;
        }
        replica.ctx.oracle.check_available()?;
        let number = replica.pending.begin(keys);
        // It may have fallen asleep meanwhile, and cannot from now on. Watches rely on a wake before the timestamp.
        replica.touch();
        let (ctx, tenure) = (&replica.ctx, Some((leadership, replica.descriptor().epoch.version)));
        let needs_round = needs_round && !ctx.faults.is_on(Fault::ProposeUnconfirmed);
        let accepts_lease = (self.confirmed == tenure || ctx.faults.is_on(Fault::LeaseAtOnce))
            && (ctx.trusts_leases() || !needs_round);
        let is_confirmed = !needs_round && ctx.reads_by_quorum();
        let mut is_provisional = lease_above.is_some() && replica.proposes_provisionally();
        let mut lease_above = lease_above.filter(|_| accepts_lease && !is_provisional);
        loop {
            let mut condition = None;
            let ts = match lease_above.take() {
                Some(above) => ctx.oracle.leased_timestamp(above, is_confirmed, &ctx.faults).await,
                None if std::mem::take(&mut is_provisional) => {
                    // Boxed, so that the entries of a fast link do not carry this future.
                    Box::pin(replica.provisional_timestamp()).await.map(|(ts, unless_confirmed)| {
                        condition = unless_confirmed;
                        ts
                    })
                }
                None => ctx.oracle.timestamp().await,
            };
            match ts {
                // An entry whose timestamp is not above the last proposed one would be a no-op.
                Ok(ts) if ts <= self.last_proposed => continue,
                Ok(ts) => {
                    if condition.is_none() {
                        self.confirmed = tenure;
                    }
                    replica.pending.set_ts(number, ts);
                    replica.ctx.faults.after_timestamp().await;
                    let timers = Vec::new();
                    return Ok(ProposalContext {
                        number,
                        ts,
                        condition,
                        leadership,
                        instance,
                        timers,
                    });
                }
                Err(error) => {
                    replica.pending.finish(number);
                    return Err(error);
                }
            }
        }
    }

    /// Proposes one entry that was checked against `version` of the range. The entry has no effect if the
    /// range has another version when it is applied: a new leader may still have to apply a change that an
    /// earlier one committed. Returns a future that ends when the entry is applied here. An error, of either,
    /// is certain (nothing was appended, or it has no effect), unless it is [`RangeError::Indeterminate`].
    async fn propose(
        &mut self,
        context: ProposalContext,
        version: u64,
        body: Body,
    ) -> Result<impl Future<Output = Applied> + Send + use<>, RangeError> {
        self.propose_keeping(context, version, body, &mut Vec::new()).await
    }

    /// Proposes `body`, and moves its writes to `kept` once they are encoded.
    async fn propose_keeping(
        &mut self,
        mut context: ProposalContext,
        version: u64,
        body: Body,
        kept: &mut Vec<WriteRequest>,
    ) -> Result<impl Future<Output = Applied> + Send + use<>, RangeError> {
        let timers = std::mem::take(&mut context.timers);
        // Subscribed before the entry exists, so that no sync is missed.
        let flushed = (!timers.is_empty()).then(|| context.instance.log.flushed());
        let mut entry = match self.append(&context, version, body, kept, flushed.is_some()).await {
            Ok(entry) => entry,
            Err(error) => {
                if matches!(error, RangeError::Indeterminate) {
                    self.replica.break_lease();
                }
                self.replica.pending.finish(context.number);
                return Err(error);
            }
        };
        self.last_proposed = context.ts;
        let times = entry.committed.take().zip(flushed);
        let times =
            times.map(|(committed, flushed)| Box::pin(time_commit(timers, flushed, committed)));
        let replica = self.replica.clone();
        Ok(async move {
            if let Some(times) = times {
                times.await;
            }
            let applied = entry.applied().await;
            if applied.is_ok() {
                *replica.proposals.applied_leadership.lock() = Some(context.leadership);
            }
            if matches!(applied, Err(ProposeError::Indeterminate)) {
                // Before the end of `pending`: reads that waited must not miss the entry if it is committed.
                replica.break_lease();
            }
            replica.pending.finish(context.number);
            match applied {
                Ok((index, reply)) => match reply.into() {
                    Some(RangeReply::NotApplied(why)) => Err(not_applied(why)),
                    Some(reply) => Ok((index, reply)),
                    None => Err(RangeError::Indeterminate),
                },
                Err(ProposeError::NotLeader(_)) => Err(replica.not_leader(&context.instance)),
                Err(ProposeError::Indeterminate) => Err(RangeError::Indeterminate),
            }
        })
    }

    /// Passes the entry to consensus.
    async fn append(
        &self,
        context: &ProposalContext,
        version: u64,
        body: Body,
        kept: &mut Vec<WriteRequest>,
        reports_commit: bool,
    ) -> Result<ProposedEntry, RangeError> {
        let (since, rules) = (body.since(), self.replica.version());
        if since > rules && !matches!(body, Body::Raise(_)) {
            return Err(self.unsupported(since, rules));
        }
        let version = match self.replica.ctx.faults.get(Fault::AnyVersion) {
            0 => version,
            _ => self.replica.descriptor().epoch.version,
        };
        let envelope = Envelope {
            apply_version: since.max(rules),
            range_version: version,
            ts: context.ts,
            closed_ts: Timestamp::ZERO,
            flags: 0,
            body,
        };
        let command = Command::new(envelope.encode()).provided(context.condition.clone());
        if let Body::Writes(entry) = envelope.body {
            *kept = entry.writes;
        } else {
            context.instance.hurry_followers();
        }
        check_entry(command.0.len())?;
        let leadership = match self.replica.ctx.faults.get(Fault::AnyLeadership) {
            0 => context.leadership,
            _ => context.instance.leadership().unwrap_or(context.leadership),
        };
        let entry = context.instance.propose(command, Some(leadership), reports_commit);
        // On an error, the instance failed before or after it took the message. This cannot be told apart, and
        // only in the first case nothing was appended.
        entry.await.map_err(|_| RangeError::Indeterminate)
    }

    /// The error for a request that the range's version does not support. If the cluster's version does, the
    /// range will follow in a moment.
    fn unsupported(&self, since: ClusterVersion, rules: ClusterVersion) -> RangeError {
        // The version of a follower may only lag, and the client needs the way to the leader.
        match self.replica.instance() {
            None => return RangeError::NotLeader { leader: None },
            Some(instance) if instance.leadership().is_none() || self.replica.is_interim() => {
                return self.replica.not_leader(&instance);
            }
            Some(_) => {}
        }
        if since <= self.replica.ctx.cluster_version() {
            return RangeError::Busy { retry_after: RAISE_RETRY_AFTER };
        }
        if since == ClusterVersion::OLDEST {
            return RangeError::Unavailable(format!(
                "writes wait until the cluster has raised itself to version {since}, for which all of its processes must \
                 run: see `isotherm upgrade status`"
            ));
        }
        RangeError::NeedsUpgrade(format!(
            "this needs cluster version {since}, and the range is at {rules}: finish the upgrade with \
             `isotherm upgrade finalize`"
        ))
    }
}

fn not_applied(why: NotApplied) -> RangeError {
    match why {
        NotApplied::StaleVersion(current) => RangeError::EpochMismatch { current: vec![*current] },
        NotApplied::OldTimestamp => RangeError::NotLeader { leader: None },
        NotApplied::Refused(why) => RangeError::Condition(why),
    }
}
