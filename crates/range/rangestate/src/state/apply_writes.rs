//! Entries with client writes: which writes are evaluated, and which are answered from memory.

use super::digests::Digests;
use super::entry::OpenEntry;
use super::entry_results::EntryResults;
use super::{ApplyRules, ReplicaState, bounds, refused};
use crate::command::{
    NotApplied, OpResult, RangeReply, WriteEntry, WriteOp, WriteOutcome, WriteReply, WriteRequest,
};
use crate::locks::Table;
use crate::ops::Op;
use crate::txn::Position;
use isotherm_storage::{DataBatch, LocalKey, Overlay, StorageError};
use isotherm_types::{ClusterVersion, REQUEST_SEQ, SessionId, Timestamp, WriteId, numbered_seq};
use std::slice;

impl ReplicaState {
    /// Applies an entry. Its reply is complete only if it `is_awaited`.
    pub(super) fn apply_writes(
        &mut self,
        WriteEntry { writes }: WriteEntry,
        ts: Timestamp,
        (overlay, batch): (&mut Overlay, &mut DataBatch),
        table: &mut Table,
        rules: ApplyRules,
        is_awaited: bool,
    ) -> Result<RangeReply, StorageError> {
        if self.applied.frozen.is_some() {
            // The leader of a frozen range proposes no writes. If one did, it would be wrong to apply them.
            return Ok(refused("the range is about to be merged"));
        }
        let bounded = self.applied.apply_version >= ClusterVersion::BOUNDED_WRITES;
        let span = &self.descriptor.span;
        let checks_span = bounded && !rules.no_span_check;
        if checks_span && !writes.iter().all(|write| write.keys().all(|key| span.contains(key))) {
            // The entry was proposed for a version that its writes were not checked against. They would write
            // rows in the span of another range.
            let current = Box::new((*self.descriptor).clone());
            return Ok(RangeReply::NotApplied(NotApplied::StaleVersion(current)));
        }
        self.value_sizes.note_writes(&writes);
        let mut index = 0u32;
        let mut weight = 0u32;
        // Weighed together, because most steps leave only one or two.
        let mut results_of_steps = 0;
        let mut replies = Vec::with_capacity(if is_awaited { writes.len() } else { 0 });
        let here = EntryResults::new(writes.len());
        let (sessions, floor) = (&self.sessions, self.applied.memory.floor);
        let version = self.applied.apply_version;
        let mut entry = OpenEntry {
            ts,
            overlay,
            batch,
            table,
            sessions,
            floor,
            large_results: self.large_results.as_deref(),
            kept_bytes: 0,
            complete_since: self.applied.memory.complete_since(),
            here,
            digests: Digests::default(),
            rules,
            version,
            is_awaited,
        };
        for mut write in writes {
            entry.here.begin_request();
            let first = index;
            index += write.ops.len() as u32;
            let is_step = write.as_step().is_some();
            if is_step || write.is_numbered() {
                let before = entry.here.count();
                let reply = match write.ops.pop_if(|_| is_step) {
                    Some(WriteOp { write: Op::Txn(step), .. }) => entry.step(*step, first)?,
                    _ => Some(self.apply_numbered(write, first, &mut entry)?),
                };
                replies.extend(reply);
                let added = entry.here.count() - before;
                if is_step && version >= ClusterVersion::IMPLIED_RESULTS {
                    results_of_steps += added;
                } else {
                    weight = weight.saturating_add(bounds::weight_numbered(added));
                }
                continue;
            }
            let known = self.deduplicate(&write, &mut entry).filter(|_| !rules.no_dedup);
            if let Some(mut reply) = known {
                if let WriteReply::Done(WriteOutcome { ts, index, results }) = &mut reply {
                    for ((index, op), result) in (*index..).zip(&write.ops).zip(results) {
                        entry.update_result(
                            write.id.session,
                            op,
                            Position { ts: *ts, index },
                            result,
                        );
                    }
                }
                replies.push(reply);
                continue;
            }
            let is_limited = bounded && !rules.no_result_bound;
            if is_limited && let Err(why) = bounds::check(&write.ops, entry.overlay, ts, version)? {
                replies.push(WriteReply::TooLarge(why));
                continue;
            }
            let count = write.ops.len();
            let has_digest =
                write.id.seq == REQUEST_SEQ && version >= ClusterVersion::WRITE_DIGESTS;
            let digest = has_digest.then(|| entry.digests.of(&write.ops));
            let results = match entry.write(write.id.session, write.ops, first)? {
                Ok(results) => results,
                Err(reply) => {
                    replies.push(reply);
                    continue;
                }
            };
            let outcome = WriteOutcome { ts, index: first, results };
            let is_whole = !bounded || outcome.results.iter().all(bounds::fits_dedup_record);
            let cut = (!is_whole).then(|| bounds::dedup_outcome(outcome.clone()));
            weight = weight.saturating_add(if bounded { bounds::weight(count) } else { 1 });
            let results = &cut.as_ref().unwrap_or(&outcome).results;
            entry.here.push_parts(write.id.session, write.id.seq, (ts, first, results), digest);
            if is_awaited {
                replies.push(WriteReply::Done(outcome));
            }
        }
        self.value_sizes.note_value(entry.overlay.take_largest_set());
        let OpenEntry { here, batch, .. } = entry;
        if here.count() > 0 {
            let key = LocalKey::Dedup { origin: self.descriptor.id, ts };
            batch.put_local(&key, &here.stored());
            self.sessions.insert(ts, here);
            let memory = &mut self.applied.memory;
            let keeps_a_slot = self.applied.apply_version >= ClusterVersion::NUMBERED_WRITES;
            let slots_min = if keeps_a_slot { 2 } else { 1 };
            let weight = weight.saturating_add(bounds::weight_numbered(results_of_steps));
            memory.record(ts, weight, rules.retention_ms, rules.results_max, slots_min);
            self.sessions.forget(memory.floor);
        }
        Ok(RangeReply::Writes(replies))
    }

    /// The reply to a write that must not be evaluated (again): a retry, or one that is too old. `entry` has
    /// its own results so far, because two attempts of one write can be in the same entry.
    fn deduplicate(&self, write: &WriteRequest, entry: &mut OpenEntry<'_>) -> Option<WriteReply> {
        let (id, rules) = (&write.id, entry.rules);
        if id.seq < id.lowest_outstanding_seq {
            return Some(WriteReply::Stale);
        }
        if self.is_expired(id, rules) {
            return Some(WriteReply::Expired);
        }
        let known = entry.here.get(id.session, id.seq);
        let Some(known) = known.or_else(|| self.dedup_record(id.session, id.seq, rules)) else {
            return entry.may_have_missed(id).then_some(WriteReply::Expired);
        };
        Some(
            entry
                .digests
                .verified(known, &write.ops)
                .map_or(WriteReply::Mismatch, WriteReply::Done),
        )
    }

    /// Whether results as old as this write are forgotten already.
    fn is_expired(&self, id: &WriteId, rules: ApplyRules) -> bool {
        id.issued_at < self.applied.memory.floor && !rules.no_session_floor
    }

    /// The result of an earlier entry, if it is still valid. Replicas differ in which invalid results they
    /// still hold, so those must not be used. Versions before [`ClusterVersion::CONDITIONAL_REMOVALS`] do not
    /// check this. They need not: there, a write is always issued before its first attempt, so its result is
    /// newer than the floor.
    fn dedup_record(
        &self,
        session: SessionId,
        seq: u64,
        rules: ApplyRules,
    ) -> Option<WriteOutcome> {
        let is_exact = self.applied.apply_version >= ClusterVersion::CONDITIONAL_REMOVALS
            && !rules.use_expired_results;
        let floor = if is_exact { self.applied.memory.floor } else { Timestamp::default() };
        self.sessions.get(session, seq, floor)
    }

    /// Applies a request whose operations are recorded one by one. Operations that took effect in an
    /// earlier attempt return that result; the others are evaluated, all or none of them. None is if
    /// the number of one belongs to another operation.
    fn apply_numbered(
        &self,
        write: WriteRequest,
        first: u32,
        entry: &mut OpenEntry<'_>,
    ) -> Result<WriteReply, StorageError> {
        let (ts, rules) = (entry.ts, entry.rules);
        if self.is_expired(&write.id, rules) {
            return Ok(WriteReply::Expired);
        }
        let session = write.id.session;
        let seq = |op: &WriteOp| op.number.map_or(write.id.seq, numbered_seq);
        let verified = |op: &WriteOp| {
            let here = entry.here.get(session, seq(op));
            match here.or_else(|| self.dedup_record(session, seq(op), rules)) {
                Some(known) if !rules.no_dedup => {
                    entry.digests.verified(known, slice::from_ref(op)).map(Some)
                }
                _ => Some(None),
            }
        };
        let Some(known) = write.ops.iter().map(verified).collect::<Option<Vec<_>>>() else {
            return Ok(WriteReply::Mismatch);
        };
        let result_of = |(op, outcome): (&WriteOp, Option<WriteOutcome>)| {
            let WriteOutcome { ts, index, results } = outcome?;
            let mut result = results.into_iter().next()?;
            entry.update_result(session, op, Position { ts, index }, &mut result);
            Some(OpResult::Earlier { ts, result: Box::new(result) })
        };
        let earlier: Vec<_> = write.ops.iter().zip(known).map(result_of).collect();
        if entry.may_have_missed(&write.id) && earlier.contains(&None) {
            return Ok(WriteReply::Expired);
        }
        let is_new =
            |(op, earlier): (WriteOp, &Option<OpResult>)| earlier.is_none().then(|| (seq(&op), op));
        let (seqs, new): (Vec<_>, Vec<_>) =
            write.ops.into_iter().zip(&earlier).filter_map(is_new).unzip();
        if let Err(why) = bounds::check(&new, entry.overlay, ts, entry.version)? {
            return Ok(WriteReply::TooLarge(why));
        }
        let has_digests = entry.version >= ClusterVersion::WRITE_DIGESTS;
        let digest = |op| has_digests.then(|| entry.digests.of(slice::from_ref(op)));
        let digests: Vec<_> = new.iter().map(digest).collect();
        let done = match entry.write(session, new, first)? {
            Ok(done) => done,
            Err(reply) => return Ok(reply),
        };
        for (((index, seq), result), digest) in (first..).zip(seqs).zip(&done).zip(digests) {
            let result = slice::from_ref(bounds::dedup_result(result));
            entry.here.push_parts(session, seq, (ts, index, result), digest);
        }
        let mut done = done.into_iter();
        let results = earlier.into_iter().filter_map(|earlier| earlier.or_else(|| done.next()));
        Ok(WriteReply::Done(WriteOutcome { ts, index: first, results: results.collect() }))
    }
}
