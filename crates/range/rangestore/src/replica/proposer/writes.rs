//! Client writes: many of them in one entry.

use super::completions::Completions;
use super::confirmation::needs_round;
use super::limits::weight;
use super::parking::no_capacity;
use super::proposal::{Response, Sent, WriteProposal, WriteResults};
use super::queued;
use super::refusals::reconsider;
use super::window::EntrySize;
use super::{Applied, Proposal, Proposer};
use crate::context::{Enforcement, Progress, RangeError, Wait};
use crate::replica::Replica;
use crate::replica::intents::end_of_wait;
use crate::stage_timer::{Stage, StageTimer};
use isotherm_rangestate::command::{
    Body, RangeReply, WriteEntry, WriteOutcome, WriteReply, WriteRequest,
};
use isotherm_rangestate::txn::{Conflict, TxnStep};
use isotherm_types::{ClusterVersion, Fault, Key, RangeDescriptor, Timestamp};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::timeout_at;
use tracing::Instrument;

/// Numbered writes and new transactions are refused while a range keeps this many times the results that it may. This can
/// happen because the results of the newest seconds are always kept.
const DEDUP_FACTOR_MAX: usize = 8;
/// How long they are refused while that number stays the same.
const DEDUP_PAUSE: Duration = Duration::from_secs(1);

/// An entry that reaches one of these two sizes waits for no round, and no round waits for it.
const ROUND_OPS_MAX: usize = 256;
const ROUND_BYTES_MAX: usize = 64 << 10;

struct Batch {
    /// Version of the range that all writes were checked against.
    version: u64,
    /// The declared tables that they were checked against.
    enforcement: Enforcement,
    writes: Vec<WriteRequest>,
    waiters: Vec<Waiter>,
    timers: Vec<Arc<StageTimer>>,
    size: EntrySize,
}

/// Waits for the results of one group.
struct Waiter {
    response: Response<WriteResults>,
    /// Number of its requests in the entry.
    proposed: usize,
    /// The others, by their positions in the group, ascending.
    others: Vec<(usize, Progress<WriteOutcome>)>,
    sent: Sent,
}

impl Waiter {
    /// Responds with its share of `results`, which are those of the entry.
    fn respond(self, results: impl Iterator<Item = Progress<WriteOutcome>>) {
        let mut all: WriteResults = results.take(self.proposed).collect();
        all.resize_with(self.proposed, || Progress::Done(Err(RangeError::Indeterminate)));
        for (position, other) in self.others {
            all.insert(position, other);
        }
        // The client may have given up.
        let _ = self.response.send(Ok(all));
    }
}

impl Proposer {
    /// Proposes the queued writes, of which `first` is the first. Returns when the entry is in flight.
    pub(super) async fn propose_writes(&mut self, first: Proposal, completions: &Completions) {
        let round = match self.gains_by_round(&first) {
            true => Some(self.replica.ctx.rounds.join().await),
            false => None,
        };
        let Batch { version, enforcement, writes, waiters, timers, size } = self.gather(first);
        if writes.is_empty() {
            return;
        }
        let round = round.filter(|_| is_small(&writes));
        timers.iter().for_each(|timer| timer.end(Stage::Queue));
        let (count, gathered) = (writes.len() as u64, Instant::now());
        let in_flight = self.replica.proposals.in_flight.begin(size);
        let (mut keys, written) = keys_of(&writes);
        self.replica.load.note_proposed(keys.iter().copied());
        writes.iter().for_each(|write| self.replica.load.sample_write(write));
        keys.truncate(written);
        let known = writes.iter().map(known_timestamp).max();
        let (replica, needs_round) = (self.replica.clone(), writes.iter().any(needs_round));
        let prepared = self.prepare(keys.iter().map(|key| &key[..]), known, needs_round).await;
        let mut context = match prepared {
            Ok(context) => context,
            Err(error) => return refuse_all(&error, waiters),
        };
        if !enforcement.is_same(&replica.ctx.oracle.enforcement())
            && !replica.ctx.faults.is_on(Fault::StampBeforeDeclarations)
        {
            // The timestamp may have been issued under other declarations than those of the check.
            replica.pending.finish(context.number);
            return reconsider_all(&replica, writes, waiters);
        }
        timers.iter().for_each(|timer| timer.end(Stage::Timestamp));
        context.timers = timers;
        let stamped = Instant::now();
        self.replica.ctx.timestamp_times.record(count, stamped.saturating_duration_since(gathered));
        let body = Body::Writes(WriteEntry { writes });
        let mut writes = Vec::new();
        let applied = match self.propose_keeping(context, version, body, &mut writes).await {
            Ok(applied) => applied,
            Err(error) => return refuse_all(&error, waiters),
        };
        let finish = async move {
            let applied = applied.await;
            drop(in_flight);
            if round.is_some()
                && applied.is_ok()
                && replica.ctx.rounds.note_entry(&replica.proposals.base_time, gathered.elapsed())
            {
                replica.ctx.pacer.note_queueing();
            }
            replica.ctx.commit_times.record(count, stamped.elapsed());
            send_results(&replica, applied, writes, waiters);
            replica.intents.note_applied();
        };
        // The receiver outlives the proposer.
        let _ = completions.send(Box::pin(finish.instrument(self.replica.request_span("entry"))));
    }

    /// Whether the entry that begins with `first` is so small that its messages and syncs are most of its cost.
    fn gains_by_round(&self, first: &Proposal) -> bool {
        let Proposal::Write(group) = first else { return false };
        is_small(&group.requests) && self.replica.queued_writes() < ROUND_OPS_MAX
    }

    /// Collects queued writes for one entry, and refuses those that cannot be served.
    fn gather(&mut self, first: Proposal) -> Batch {
        let tuning = &self.replica.ctx.tuning;
        let (ops_max, bytes_max) = (tuning.entry_ops_max, tuning.entry_bytes_max);
        let now = Instant::now();
        let descriptor = self.replica.descriptor();
        // After the descriptor, so that it covers the rows of a merge that led to this version.
        let has_small_values = self.has_small_values();
        let (mut ops, mut bytes, mut tidying) = (0, 0, 0);
        let version = descriptor.epoch.version;
        let writes = Vec::with_capacity(self.replica.queued_writes().min(ops_max));
        let (waiters, timers, size) = Default::default();
        let enforcement = self.replica.ctx.oracle.enforcement();
        let mut batch = Batch { version, enforcement, writes, waiters, timers, size };
        let mut next = Some(first);
        while let Some(proposal) = next.take() {
            let Proposal::Write(group) = proposal else {
                self.buffered.push_front(proposal);
                break;
            };
            let more_ops: usize =
                group.requests.iter().map(|request| weight(request, has_small_values)).sum();
            let more_bytes: usize = group.requests.iter().map(WriteRequest::size_bytes).sum();
            let (tidies_up, before) = (group.only_tidies_up(), batch.writes.len());
            let fits = ops + more_ops <= ops_max && bytes + more_bytes <= bytes_max;
            if !fits && !batch.writes.is_empty() {
                self.buffered.push_front(Proposal::Write(group));
                break;
            }
            if group.is_abandoned() {
                // The client gave up; the writes were never proposed.
            } else if group.version != version {
                let _ = group.response.send(Err(self.replica.epoch_mismatch()));
            } else if self.replica.is_frozen() {
                // A merge takes a moment. The client retries and then learns its outcome.
                let _ = group.response.send(Err(Replica::frozen_error()));
            } else if group.deadline <= now {
                let late = RangeError::Busy { retry_after: Duration::from_millis(50) };
                let _ = group.response.send(Err(late));
            } else if self.add(group, &descriptor, &mut batch) {
                ops += more_ops;
                bytes += more_bytes;
                tidying += if tidies_up { batch.writes.len() - before } else { 0 };
            }
            next = self.take();
        }
        let writes = batch.writes.len();
        batch.size = EntrySize { writes, awaited: writes - tidying, ops, bytes };
        // The next entry can be gathered before this one is applied.
        self.replica.value_sizes.note_writes(&batch.writes);
        batch
    }

    /// Whether the next entry is known to meet only small values. Entries of an earlier leader may write large ones.
    fn has_small_values(&self) -> bool {
        let applied = *self.replica.proposals.applied_leadership.lock();
        applied.is_some()
            && applied == self.replica.leadership()
            && self.replica.value_sizes.are_small()
    }

    /// Adds the requests of `group` that can be served to `batch`. Returns whether there were any.
    fn add(
        &mut self,
        group: WriteProposal,
        descriptor: &RangeDescriptor,
        batch: &mut Batch,
    ) -> bool {
        let sent = Sent { version: group.version, deadline: group.deadline, ticket: group.ticket };
        let mut waiter = Waiter { response: group.response, proposed: 0, others: Vec::new(), sent };
        let may_be_reserved =
            sent.ticket.is_none() && self.replica.proposals.reservations.are_any();
        for (position, request) in group.requests.into_iter().enumerate() {
            if may_be_reserved
                && let Some(key_lock) = self.replica.proposals.reservations.hold(&request)
            {
                // With intents elsewhere it yields, because the owner of the reservation may wait for those.
                let held = match request.as_step().and_then(TxnStep::spanning) {
                    Some(_) => no_capacity(&request),
                    None => propose_later(&self.replica, request, sent, key_lock),
                };
                waiter.others.push((position, held));
                continue;
            }
            match self.check_write(&request, descriptor) {
                Ok(()) if batch.enforcement.check(&request).is_err() => {
                    waiter.others.push((position, reconsider(&self.replica, request, sent)));
                }
                Ok(()) if self.replica.lacks_memory_for(&request) => {
                    waiter.others.push((position, no_capacity(&request)));
                }
                Ok(()) if sent.ticket.is_none() && self.is_held(&request) => {
                    waiter.others.push((position, park(&self.replica, request, sent, None)));
                }
                Ok(()) => {
                    waiter.proposed += 1;
                    batch.writes.push(request);
                }
                Err(error) => waiter.others.push((position, Progress::Done(Err(error)))),
            }
        }
        if waiter.proposed == 0 {
            waiter.respond(std::iter::empty());
            return false;
        }
        batch.waiters.push(waiter);
        batch.timers.extend(group.timer);
        true
    }

    /// Whether `request` has to stay behind a parked write.
    fn is_held(&self, request: &WriteRequest) -> bool {
        request.as_step().is_some_and(|step| self.replica.proposals.parking.lock().holds(step))
    }

    /// Refuses a request for reasons that do not concern the rest of its group.
    fn check_write(
        &mut self,
        request: &WriteRequest,
        descriptor: &RangeDescriptor,
    ) -> Result<(), RangeError> {
        let (since, rules) = (request.since().max(ClusterVersion::OLDEST), self.replica.version());
        if !request.is_well_formed() {
            let why =
                "guards and gets need a transaction, and a transaction must be within its limits";
            Err(RangeError::Invalid(why.into()))
        } else if !request.keys().all(|key| descriptor.span.contains(key)) {
            Err(self.replica.epoch_mismatch())
        } else if since > rules {
            Err(self.unsupported(since, rules))
        } else if adds_many_results(request) && self.has_too_many_dedup_records() {
            // The newest results are always kept, so writes that add many of them have to wait.
            Err(RangeError::Busy { retry_after: DEDUP_PAUSE })
        } else {
            Ok(())
        }
    }

    /// Whether the deduplication records take several times the memory that a range may use for them.
    /// Only an entry that adds results removes old ones, so writes pass again after a pause without such an entry.
    fn has_too_many_dedup_records(&mut self) -> bool {
        let max = self.replica.ctx.tuning.session_results_max as usize;
        let count = self.replica.dedup_count.load(Ordering::Relaxed);
        if count <= max.saturating_mul(DEDUP_FACTOR_MAX) {
            return false;
        }
        let unchanged = self.too_many_results.filter(|(seen, _)| *seen == count);
        let since = unchanged.map_or_else(Instant::now, |(_, since)| since);
        self.too_many_results = Some((count, since));
        unchanged.is_none() || since.elapsed() < DEDUP_PAUSE
    }
}

/// The timestamp that the sender of `request` knew. If its entry lay below, the range could forget the result before it refuses a
/// retry as too old.
fn known_timestamp(request: &WriteRequest) -> Timestamp {
    match request.as_step() {
        Some(TxnStep::Commit { request, .. } | TxnStep::Abort { request: Some(request), .. }) => {
            request.issued_at
        }
        Some(TxnStep::Resolve { commit: Some(at), .. }) => at.ts,
        _ => request.id.issued_at,
    }
}

/// Steps that end a transaction do not count: refusing them would keep its keys locked.
fn adds_many_results(request: &WriteRequest) -> bool {
    match request.as_step() {
        Some(step) => matches!(step, TxnStep::Prepare { .. } | TxnStep::Commit { .. }),
        None => request.is_numbered(),
    }
}

/// The keys of the operations of `writes`, and how many of the first ones may be written at the entry's timestamp. Only
/// those are pending: a Prepare commits later, and reads see the intent of a Resolve and the deadline of a Sweep.
fn keys_of(writes: &[WriteRequest]) -> (Vec<&Key>, usize) {
    let (mut keys, mut prepared) = (Vec::with_capacity(writes.len()), Vec::new());
    for write in writes {
        match write.as_step() {
            None => keys.extend(write.ops.iter().map(|op| op.key())),
            Some(TxnStep::Commit { ops, .. }) => keys.extend(ops.iter().map(|op| op.op.key())),
            Some(TxnStep::Remove { keys: removed, .. }) => keys.extend(removed),
            Some(TxnStep::Prepare { ops, .. }) => prepared.extend(ops.iter().map(|op| op.op.key())),
            Some(_) => {}
        }
    }
    let written = keys.len();
    keys.append(&mut prepared);
    (keys, written)
}

fn is_small(writes: &[WriteRequest]) -> bool {
    writes.iter().map(|write| weight(write, true)).sum::<usize>() < ROUND_OPS_MAX
        && writes.iter().map(WriteRequest::size_bytes).sum::<usize>() < ROUND_BYTES_MAX
}

fn park(
    replica: &Replica,
    request: WriteRequest,
    sent: Sent,
    conflict: Option<Conflict>,
) -> Progress<WriteOutcome> {
    let parked =
        replica.proposals.parking.lock().park(request, sent, conflict, end_of_wait(sent.deadline));
    replica.intents.activate();
    parked
}

/// Queues a write again when the reservation of its key has ended. No other one begins until it has its result.
fn propose_later<T: Send>(
    replica: &Arc<Replica>,
    request: WriteRequest,
    sent: Sent,
    key_lock: impl Future<Output = T> + Send + 'static,
) -> Progress<WriteOutcome> {
    let replica = replica.clone();
    Progress::Waiting(Box::pin(async move {
        let key_lock = timeout_at(end_of_wait(sent.deadline).into(), key_lock).await;
        let key_lock = key_lock.map_err(|_| Wait::Transaction.error())?;
        let requests = vec![request];
        // The space of its first admission was returned when it was held.
        let _disk_space = replica.admit_to_disk(&requests).await?;
        let results = replica.write(sent.version, requests, sent.deadline, None).await;
        drop(key_lock);
        results?.pop().ok_or(RangeError::Indeterminate)?.finish().await
    }))
}

fn reconsider_all(replica: &Arc<Replica>, writes: Vec<WriteRequest>, waiters: Vec<Waiter>) {
    let mut writes = writes.into_iter();
    for waiter in waiters {
        let sent = waiter.sent;
        waiter.respond(writes.by_ref().map(|request| reconsider(replica, request, sent)));
    }
}

fn refuse_all(error: &RangeError, waiters: Vec<Waiter>) {
    for waiter in waiters {
        waiter.respond(std::iter::repeat_with(|| Progress::Done(Err(error.clone()))));
    }
}

fn send_results(
    replica: &Arc<Replica>,
    applied: Applied,
    writes: Vec<WriteRequest>,
    waiters: Vec<Waiter>,
) {
    let replies = match applied {
        Ok((_, RangeReply::Writes(replies))) => replies,
        Ok(_) => return refuse_all(&RangeError::Indeterminate, waiters),
        Err(error) => return refuse_all(&error, waiters),
    };
    for (reply, write) in replies.iter().zip(&writes) {
        replica.load.note_futile(write, matches!(reply, WriteReply::Blocked(_) | WriteReply::Busy));
    }
    let mut replies = replies.into_iter().zip(writes);
    let failed = |error| Progress::Done(Err(error));
    for waiter in waiters {
        let sent = waiter.sent;
        waiter.respond(replies.by_ref().map(|(reply, request)| match reply {
            WriteReply::Done(outcome) => queued::complete(replica, request, outcome, sent),
            WriteReply::Blocked(conflict) => park(replica, request, sent, Some(conflict)),
            WriteReply::Busy => no_capacity(&request),
            WriteReply::Stale => failed(RangeError::Stale),
            WriteReply::Expired => failed(RangeError::Expired),
            WriteReply::Mismatch => failed(RangeError::Invalid(
                "the request id was used for another write: nothing was written; use a new id for each write"
                    .to_owned(),
            )),
            WriteReply::TooLarge(why) => failed(RangeError::TooLarge(why)),
        }));
    }
}
