//! Entries with client writes: which writes are evaluated, and which are answered from memory.

use super::entry_results::EntryResults;
use super::evaluate::evaluate_all;
use super::{ApplyRules, ReplicaState, bounds, refused};
use crate::command::{
    NotApplied, OpResult, RangeReply, WriteEntry, WriteOp, WriteOutcome, WriteReply, WriteRequest,
};
use isotherm_codec as codec;
use isotherm_storage::{DataBatch, LocalKey, Overlay, StorageError};
use isotherm_types::{ClusterVersion, SessionId, Timestamp, WriteId, numbered_seq};

impl ReplicaState {
    /// Applies an entry. Its reply is complete only if it `is_awaited`.
    pub(super) fn apply_writes(
        &mut self,
        entry: WriteEntry,
        ts: Timestamp,
        overlay: &mut Overlay,
        batch: &mut DataBatch,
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
        if checks_span
            && !entry.writes.iter().flat_map(|w| &w.ops).all(|op| span.contains(op.key()))
        {
            // The entry was proposed for a version that its writes were not checked against. They would write
            // rows in the span of another range.
            let current = Box::new((*self.descriptor).clone());
            return Ok(RangeReply::NotApplied(NotApplied::StaleVersion(current)));
        }
        self.value_sizes.note_writes(&entry.writes);
        let mut index = 0u32;
        let (mut here, mut weight) = (EntryResults::new(entry.writes.len()), 0u32);
        let mut replies = Vec::with_capacity(if is_awaited { entry.writes.len() } else { 0 });
        for write in entry.writes {
            here.begin_request();
            let first = index;
            index += write.ops.len() as u32;
            if write.is_numbered() {
                let remembered = here.row.len();
                replies.push(self.apply_numbered(write, ts, first, overlay, &mut here, rules)?);
                weight =
                    weight.saturating_add(bounds::weight_numbered(here.row.len() - remembered));
                continue;
            }
            if let Some(reply) = self.deduplicate(&write, &here, rules).filter(|_| !rules.no_dedup)
            {
                replies.push(reply);
                continue;
            }
            let is_limited = bounded && !rules.no_result_bound;
            if is_limited && let Err(why) = bounds::check(&write.ops, overlay)? {
                replies.push(WriteReply::TooLarge(why));
                continue;
            }
            let count = write.ops.len();
            let results = evaluate_all(write.ops, ts, first, overlay)?;
            let outcome = WriteOutcome { ts, index: first, results };
            if is_awaited {
                replies.push(WriteReply::Done(outcome.clone()));
            }
            let known = if bounded { bounds::remembered(outcome) } else { outcome };
            weight = weight.saturating_add(if bounded { bounds::weight(count) } else { 1 });
            here.row.push((write.id.session, write.id.seq, known));
        }
        let row = here.row;
        if !row.is_empty() {
            let key = LocalKey::Dedup { origin: self.descriptor.id, ts };
            batch.put_local(&key, &codec::encode(&row));
            self.sessions.insert(ts, row);
            let memory = &mut self.applied.memory;
            let keeps_a_slot = self.applied.apply_version >= ClusterVersion::NUMBERED_WRITES;
            let slots_min = if keeps_a_slot { 2 } else { 1 };
            memory.remember(ts, weight, rules.retention_ms, rules.results_max, slots_min);
            self.sessions.forget(memory.floor);
        }
        Ok(RangeReply::Writes(replies))
    }

    /// The reply to a write that must not be evaluated (again): a retry, or one that is too old. `here` has
    /// the results of this entry so far, because two attempts of one write can be in the same entry.
    fn deduplicate(
        &self,
        write: &WriteRequest,
        here: &EntryResults,
        rules: ApplyRules,
    ) -> Option<WriteReply> {
        let id = &write.id;
        if id.seq < id.lowest_outstanding_seq {
            return Some(WriteReply::Stale);
        }
        if self.is_expired(id, rules) {
            return Some(WriteReply::Expired);
        }
        let known = here.get(id.session, id.seq);
        let remembered = || self.remembered(id.session, id.seq, rules);
        known.or_else(remembered).cloned().map(WriteReply::Done)
    }

    /// Whether results as old as this write are forgotten already.
    fn is_expired(&self, id: &WriteId, rules: ApplyRules) -> bool {
        id.issued_at < self.applied.memory.floor && !rules.no_session_floor
    }

    /// The result of an earlier entry, if it is still valid. Replicas differ in which invalid results they
    /// still hold, so those must not be used. Versions before [`ClusterVersion::CONDITIONAL_REMOVALS`] do not
    /// check this. They need not: there, a write is always issued before its first attempt, so its result is
    /// newer than the floor.
    fn remembered(&self, session: SessionId, seq: u64, rules: ApplyRules) -> Option<&WriteOutcome> {
        let is_exact = self.applied.apply_version >= ClusterVersion::CONDITIONAL_REMOVALS
            && !rules.use_expired_results;
        let floor = if is_exact { self.applied.memory.floor } else { Timestamp::default() };
        self.sessions.get(session, seq, floor)
    }

    /// Applies a request whose operations are remembered one by one. Operations that took effect in an
    /// earlier attempt return that result; the others are evaluated, all or none of them. `here` has the
    /// results of the entry so far, and gets the new ones.
    fn apply_numbered(
        &self,
        write: WriteRequest,
        ts: Timestamp,
        first: u32,
        overlay: &mut Overlay,
        here: &mut EntryResults,
        rules: ApplyRules,
    ) -> Result<WriteReply, StorageError> {
        if self.is_expired(&write.id, rules) {
            return Ok(WriteReply::Expired);
        }
        let session = write.id.session;
        let seq = |op: &WriteOp| op.number.map_or(write.id.seq, numbered_seq);
        let earlier = {
            let known = |op: &WriteOp| {
                let seq = seq(op);
                let outcome =
                    here.get(session, seq).or_else(|| self.remembered(session, seq, rules));
                let outcome = outcome.filter(|_| !rules.no_dedup)?;
                let result = Box::new(outcome.results.first()?.clone());
                Some(OpResult::Earlier { ts: outcome.ts, result })
            };
            write.ops.iter().map(known).collect::<Vec<_>>()
        };
        let is_new =
            |(op, earlier): (WriteOp, &Option<OpResult>)| earlier.is_none().then(|| (seq(&op), op));
        let (seqs, new): (Vec<_>, Vec<_>) =
            write.ops.into_iter().zip(&earlier).filter_map(is_new).unzip();
        if let Err(why) = bounds::check(&new, overlay)? {
            return Ok(WriteReply::TooLarge(why));
        }
        let done = evaluate_all(new, ts, first, overlay)?;
        for ((index, seq), result) in (first..).zip(seqs).zip(&done) {
            let outcome = WriteOutcome { ts, index, results: vec![result.clone()] };
            here.row.push((session, seq, bounds::remembered(outcome)));
        }
        let mut done = done.into_iter();
        let results = earlier.into_iter().filter_map(|earlier| earlier.or_else(|| done.next()));
        Ok(WriteReply::Done(WriteOutcome { ts, index: first, results: results.collect() }))
    }
}
