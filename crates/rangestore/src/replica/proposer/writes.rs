//! Client writes: many of them in one entry.

use super::limits::weight;
use super::proposal::Response;
use super::{Applied, Proposal, Proposer};
use crate::context::RangeError;
use crate::replica::Replica;
use crate::stage_timer::{Stage, StageTimer};
use isotherm_rangestate::command::{
    Body, RangeReply, WriteEntry, WriteOutcome, WriteReply, WriteRequest,
};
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
    waiters: Vec<Response<WriteOutcome>>,
    timers: Vec<Arc<StageTimer>>,
}

impl Proposer {
    /// Proposes the queued writes, of which `first` is the first. Returns when the entry is in flight.
    pub(super) async fn propose_writes(&mut self, first: Proposal) {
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
        self.replica.ctx.tasks.spawn(finish.instrument(self.replica.request_span("entry")));
    }

    /// Collects queued writes for one entry, and refuses those that cannot be served.
    fn gather(&mut self, first: Proposal) -> Batch {
        let tuning = &self.replica.ctx.tuning;
        let (ops_max, bytes_max) = (tuning.entry_ops_max, tuning.entry_bytes_max);
        let now = Instant::now();
        let descriptor = self.replica.descriptor();
        let is_frozen = self.replica.is_frozen();
        let rules = self.replica.version();
        let (mut ops, mut bytes) = (0, 0);
        let version = descriptor.epoch.version;
        let mut batch =
            Batch { version, writes: Vec::new(), waiters: Vec::new(), timers: Vec::new() };
        let mut next = Some(first);
        while let Some(proposal) = next.take() {
            let Proposal::Write { version: routed, request, deadline, response, timer } = proposal
            else {
                self.buffered = Some(proposal);
                break;
            };
            let size = request.size_bytes();
            let fits = ops + weight(&request) <= ops_max && bytes + size <= bytes_max;
            if !fits && !batch.writes.is_empty() {
                self.buffered =
                    Some(Proposal::Write { version: routed, request, deadline, response, timer });
                break;
            }
            let inside = request.ops.iter().all(|op| descriptor.span.contains(op.key()));
            if response.is_closed() {
                // The client gave up; the write was never proposed.
            } else if routed != version || !inside {
                let _ = response.send(Err(self.replica.epoch_mismatch()));
            } else if request.since() > rules {
                let _ = response.send(Err(self.unsupported(request.since(), rules)));
            } else if is_frozen {
                // A merge takes a moment. The client retries and then learns its outcome.
                let _ = response.send(Err(Replica::frozen_error()));
            } else if request.is_numbered() && self.remembers_too_much() {
                // The newest results are always kept, so writes that add many of them have to wait.
                let later = RangeError::Busy { retry_after: Duration::from_secs(1) };
                let _ = response.send(Err(later));
            } else if deadline <= now {
                let late = RangeError::Busy { retry_after: Duration::from_millis(50) };
                let _ = response.send(Err(late));
            } else {
                ops += weight(&request);
                bytes += size;
                batch.writes.push(request);
                batch.waiters.push(response);
                batch.timers.extend(timer);
            }
            next = self.take();
        }
        batch
    }

    /// Whether the remembered results take several times the memory that a range may use for them.
    fn remembers_too_much(&self) -> bool {
        let max = self.replica.ctx.tuning.session_results_max as usize;
        self.replica.remembered.load(Ordering::Relaxed) > max.saturating_mul(REMEMBERED_FACTOR_MAX)
    }
}

fn refuse_all(error: &RangeError, waiters: Vec<Response<WriteOutcome>>) {
    for waiter in waiters {
        // The client may have given up.
        let _ = waiter.send(Err(error.clone()));
    }
}

fn send_results(applied: Applied, waiters: Vec<Response<WriteOutcome>>) {
    let replies = match applied {
        Ok((_, RangeReply::Writes(replies))) => replies,
        Ok(_) => return refuse_all(&RangeError::Indeterminate, waiters),
        Err(error) => return refuse_all(&error, waiters),
    };
    for (waiter, reply) in waiters.into_iter().zip(replies) {
        let _ = waiter.send(match reply {
            WriteReply::Done(outcome) => Ok(outcome),
            WriteReply::Stale => Err(RangeError::Stale),
            WriteReply::Expired => Err(RangeError::Expired),
            WriteReply::TooLarge(why) => Err(RangeError::TooLarge(why)),
        });
    }
}
