//! Client writes: many of them in one entry.

use super::completions::Completions;
use super::limits::weight;
use super::proposal::{Response, WriteGroup, WriteResults};
use super::{Applied, Proposal, Proposer};
use crate::context::RangeError;
use crate::replica::Replica;
use crate::stage_timer::{Stage, StageTimer};
use isotherm_rangestate::command::{
    Body, RangeReply, WriteEntry, WriteOutcome, WriteReply, WriteRequest,
};
use isotherm_types::RangeDescriptor;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tracing::Instrument;

/// Numbered writes are refused while a range remembers this many times the results that it may. This can
/// happen because the results of the newest seconds are always kept.
const REMEMBERED_FACTOR_MAX: usize = 8;

struct Batch {
    /// Version of the range that all writes were checked against.
    version: u64,
    writes: Vec<WriteRequest>,
    waiters: Vec<Waiter>,
    timers: Vec<Arc<StageTimer>>,
}

/// Waits for the results of one group.
struct Waiter {
    response: Response<WriteResults>,
    /// Number of its requests in the entry.
    proposed: usize,
    /// The others, by their positions in the group, ascending.
    refused: Vec<(usize, RangeError)>,
}

impl Waiter {
    /// Responds with its share of `results`, which are those of the entry.
    fn respond(self, results: impl Iterator<Item = Result<WriteOutcome, RangeError>>) {
        let mut all: WriteResults = results.take(self.proposed).collect();
        all.resize(self.proposed, Err(RangeError::Indeterminate));
        for (position, error) in self.refused {
            all.insert(position, Err(error));
        }
        // The client may have given up.
        let _ = self.response.send(Ok(all));
    }
}

impl Proposer {
    /// Proposes the queued writes, of which `first` is the first. Returns when the entry is in flight.
    pub(super) async fn propose_writes(&mut self, first: Proposal, completions: &Completions) {
        let Batch { version, writes, waiters, timers } = self.gather(first);
        if writes.is_empty() {
            return;
        }
        timers.iter().for_each(|timer| timer.end(Stage::Queue));
        let in_flight = self.replica.in_flight.begin(writes.len());
        let keys: Vec<_> = writes.iter().flat_map(|w| &w.ops).map(|op| op.key()).collect();
        self.replica.load.note_proposed(keys.iter().copied());
        let mut context = match self.prepare(keys.iter().map(|key| &key[..])).await {
            Ok(context) => context,
            Err(error) => return refuse_all(&error, waiters),
        };
        timers.iter().for_each(|timer| timer.end(Stage::Timestamp));
        context.timers = timers;
        let body = Body::Writes(WriteEntry { writes });
        let applied = match self.propose(context, version, body).await {
            Ok(applied) => applied,
            Err(error) => return refuse_all(&error, waiters),
        };
        let finish = async move {
            let applied = applied.await;
            drop(in_flight);
            send_results(applied, waiters);
        };
        // The receiver outlives the proposer.
        let _ = completions.send(Box::pin(finish.instrument(self.replica.request_span("entry"))));
    }

    /// Collects queued writes for one entry, and refuses those that cannot be served.
    fn gather(&mut self, first: Proposal) -> Batch {
        let tuning = &self.replica.ctx.tuning;
        let (ops_max, bytes_max) = (tuning.entry_ops_max, tuning.entry_bytes_max);
        let now = Instant::now();
        let descriptor = self.replica.descriptor();
        // After the descriptor, so that it covers the rows of a merge that led to this version.
        let has_small_values = self.has_small_values();
        let (mut ops, mut bytes) = (0, 0);
        let version = descriptor.epoch.version;
        let writes = Vec::with_capacity(self.replica.queued_writes().min(ops_max));
        let mut batch = Batch { version, writes, waiters: Vec::new(), timers: Vec::new() };
        let mut next = Some(first);
        while let Some(proposal) = next.take() {
            let Proposal::Write(group) = proposal else {
                self.buffered = Some(proposal);
                break;
            };
            let more_ops: usize =
                group.requests.iter().map(|request| weight(request, has_small_values)).sum();
            let more_bytes: usize = group.requests.iter().map(WriteRequest::size_bytes).sum();
            let fits = ops + more_ops <= ops_max && bytes + more_bytes <= bytes_max;
            if !fits && !batch.writes.is_empty() {
                self.buffered = Some(Proposal::Write(group));
                break;
            }
            if group.response.is_closed() {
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
            }
            next = self.take();
        }
        // The next entry can be gathered before this one is applied.
        self.replica.value_sizes.note_writes(&batch.writes);
        batch
    }

    /// Whether the next entry is known to meet only small values. Entries of an earlier leader may write large ones.
    fn has_small_values(&self) -> bool {
        let applied = *self.replica.applied_leadership.lock();
        applied.is_some()
            && applied == self.replica.leadership()
            && self.replica.value_sizes.are_small()
    }

    /// Adds the requests of `group` that can be served to `batch`. Returns whether there were any.
    fn add(&self, group: WriteGroup, descriptor: &RangeDescriptor, batch: &mut Batch) -> bool {
        let mut waiter = Waiter { response: group.response, proposed: 0, refused: Vec::new() };
        for (position, request) in group.requests.into_iter().enumerate() {
            match self.check_write(&request, descriptor) {
                Ok(()) => {
                    waiter.proposed += 1;
                    batch.writes.push(request);
                }
                Err(error) => waiter.refused.push((position, error)),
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

    /// Refuses a request for reasons that do not concern the rest of its group.
    fn check_write(
        &self,
        request: &WriteRequest,
        descriptor: &RangeDescriptor,
    ) -> Result<(), RangeError> {
        let rules = self.replica.version();
        if !request.ops.iter().all(|op| descriptor.span.contains(op.key())) {
            Err(self.replica.epoch_mismatch())
        } else if request.since() > rules {
            Err(self.unsupported(request.since(), rules))
        } else if request.is_numbered() && self.remembers_too_much() {
            // The newest results are always kept, so writes that add many of them have to wait.
            Err(RangeError::Busy { retry_after: Duration::from_secs(1) })
        } else {
            Ok(())
        }
    }

    /// Whether the remembered results take several times the memory that a range may use for them.
    fn remembers_too_much(&self) -> bool {
        let max = self.replica.ctx.tuning.session_results_max as usize;
        self.replica.remembered.load(Ordering::Relaxed) > max.saturating_mul(REMEMBERED_FACTOR_MAX)
    }
}

fn refuse_all(error: &RangeError, waiters: Vec<Waiter>) {
    for waiter in waiters {
        waiter.respond(std::iter::repeat_with(|| Err(error.clone())));
    }
}

fn send_results(applied: Applied, waiters: Vec<Waiter>) {
    let replies = match applied {
        Ok((_, RangeReply::Writes(replies))) => replies,
        Ok(_) => return refuse_all(&RangeError::Indeterminate, waiters),
        Err(error) => return refuse_all(&error, waiters),
    };
    let mut results = replies.into_iter().map(|reply| match reply {
        WriteReply::Done(outcome) => Ok(outcome),
        WriteReply::Stale => Err(RangeError::Stale),
        WriteReply::Expired => Err(RangeError::Expired),
        WriteReply::TooLarge(why) => Err(RangeError::TooLarge(why)),
    });
    for waiter in waiters {
        waiter.respond(&mut results);
    }
}
