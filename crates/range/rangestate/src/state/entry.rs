//! The state that the requests of one log entry read and change while it is applied.

use super::digests::Digests;
use super::entry_results::EntryResults;
use super::{ApplyRules, DedupRecords, LargeResults, bounds};
use crate::command::{OpResult, WriteOutcome};
use crate::locks::{ResultId, Table};
use isotherm_storage::{DataBatch, Overlay};
use isotherm_types::limits::BATCH_OPS_MAX;
use isotherm_types::{ClusterVersion, SessionId, Timestamp, WriteId};

/// From this many deduplication records on, an entry forgets those of intents. The rest of a `DedupRow` is for the
/// requests of the entry, which must be recorded.
const INTENT_RESULTS_MAX: usize = BATCH_OPS_MAX / 4 * 3;
/// Most bytes that an entry copies to the node's large results. Thousands of queued gets can each meet a large value.
const KEPT_BYTES_MAX: usize = 16 << 20;

/// An entry with writes while it is applied.
pub(super) struct OpenEntry<'a> {
    pub ts: Timestamp,
    pub overlay: &'a mut Overlay,
    pub batch: &'a mut DataBatch,
    pub table: &'a mut Table,
    /// Results of earlier entries, which count above `floor`.
    pub sessions: &'a DedupRecords,
    pub floor: Timestamp,
    /// A request without a result is new only if it was issued from this on. Above `floor` after a recovery.
    pub complete_since: Timestamp,
    pub large_results: Option<&'a LargeResults>,
    /// Bytes of values that this entry has copied to `large_results`.
    pub kept_bytes: usize,
    /// Results of this entry so far.
    pub here: EntryResults,
    pub digests: Digests,
    pub rules: ApplyRules,
    /// The version whose rules the range follows.
    pub version: ClusterVersion,
    pub is_awaited: bool,
}

impl OpenEntry<'_> {
    /// What an earlier request has left under an identity, in this entry or before.
    pub fn recall(&self, session: SessionId, seq: u64) -> Option<WriteOutcome> {
        self.here.get(session, seq).or_else(|| self.sessions.get(session, seq, self.floor))
    }

    /// Whether undecided intents and shared queues have separate budgets (`locks/capacity.rs`).
    pub fn divides_capacity(&self) -> bool {
        self.version >= ClusterVersion::CONTAINMENT && !self.rules.txn_faults.wait_for_capacity
    }

    /// Whether a request without a result may have taken effect nevertheless.
    pub fn may_have_missed(&self, request: &WriteId) -> bool {
        request.issued_at < self.complete_since && !self.rules.no_session_floor
    }

    /// Records a result under the timestamp of this entry: that of its commit may be below the floor already.
    pub fn record_result(&mut self, session: SessionId, seq: u64, result: &OpResult) {
        let result = std::slice::from_ref(bounds::dedup_result(result));
        self.here.push_parts(session, seq, (self.ts, 0, result), None);
    }

    /// The recorded result of an operation in an intent.
    pub fn recall_result(&self, id: ResultId) -> Option<OpResult> {
        let (session, seq) = id.dedup_key();
        self.recall(session, seq)?.results.into_iter().next()
    }

    /// Keeps the result of an operation in an intent, for the request that waits and for repetitions.
    pub fn keep_result(&mut self, id: ResultId, key: &[u8], result: &OpResult) {
        self.table.awaited.deliver(id, result, self.ts);
        if self.here.count() < INTENT_RESULTS_MAX {
            let (session, seq) = id.dedup_key();
            self.record_result(session, seq, result);
            self.keep_if_large(id, key, result);
        } else {
            self.keep_on_node(id, key, result);
        }
    }

    /// Has the node keep `result` if the deduplication record omits its value.
    pub fn keep_if_large(&mut self, id: ResultId, key: &[u8], result: &OpResult) {
        if !bounds::fits_dedup_record(result) {
            self.keep_on_node(id, key, result);
        }
    }

    fn keep_on_node(&mut self, id: ResultId, key: &[u8], result: &OpResult) {
        let kept_bytes = self.kept_bytes + result.value_bytes();
        if let Some(large) = self.large_results.filter(|_| kept_bytes <= KEPT_BYTES_MAX) {
            self.kept_bytes = kept_bytes;
            large.keep(id, key, result, self.ts);
        }
    }

    /// Returns `result` for a reply. If it is queued, the proposer can collect it later.
    pub fn replied(&mut self, id: ResultId, result: OpResult) -> OpResult {
        if self.is_awaited && result == OpResult::Queued {
            self.table.awaited.register(id);
        }
        result
    }
}
