//! Recent results that are too large for a deduplication record.
//!
//! A node repeats a request when a split or a new leader cuts off its response, and the value that `GETDEL` has deleted
//! cannot be read again. Every replica computes that result, so every node keeps it for a while, apart from its ranges:
//! whichever of them leads next can complete the recorded reply. Nodes differ in what they keep, so apply only writes here.

use crate::command::{OpResult, WriteOutcome, WriteRequest};
use crate::locks::{RESPONSE_BYTES_MAX, ResultId, Ticket};
use crate::txn::StepReply;
use bytes::Bytes;
use isotherm_types::{Key, Timestamp};
use isotherm_values::ValueResult;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Results up to this size and larger ones each have half of the memory, so that a few large ones cannot evict all others.
const SMALL_BYTES_MAX: usize = 8 << 10;
/// Approximate memory of a result, beside its key and values.
const OVERHEAD_BYTES: usize = 256;

/// The large results of all replicas of a node.
#[derive(Debug)]
pub struct LargeResults {
    bytes_max: usize,
    retention_ms: u64,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    results: BTreeMap<ResultId, (Key, OpResult)>,
    classes: [SizeClass; 2],
}

#[derive(Debug, Default)]
struct SizeClass {
    /// Timestamp, id and size of each result, oldest first.
    arrivals: VecDeque<(Timestamp, ResultId, usize)>,
    bytes: usize,
}

impl LargeResults {
    /// Keeps the newest results of the last `retention_ms` that fit into `bytes_max`.
    pub fn new(bytes_max: usize, retention_ms: u64) -> Self {
        Self { bytes_max, retention_ms, kept: Mutex::default() }
    }

    /// The memory in use.
    pub fn size_bytes(&self) -> usize {
        self.kept.lock().classes.iter().map(|class| class.bytes).sum()
    }

    /// Keeps the result of an operation on `key` that executed in the entry at `now`.
    pub(crate) fn keep(&self, id: ResultId, key: &[u8], result: &OpResult, now: Timestamp) {
        let (result, result_bytes) = detached(result);
        let bytes = OVERHEAD_BYTES + key.len() + result_bytes;
        let Kept { results, classes } = &mut *self.kept.lock();
        // A replica that replays its log executes an operation again.
        if results.insert(id, (Key::copy_from_slice(key), result)).is_none() {
            let class = &mut classes[usize::from(bytes > SMALL_BYTES_MAX)];
            class.arrivals.push_back((now, id, bytes));
            class.bytes += bytes;
        }
        for class in classes {
            while let Some(&(ts, id, bytes)) = class.arrivals.front()
                && (class.bytes > self.bytes_max / 2 || ts < now.minus_ms(self.retention_ms))
            {
                class.arrivals.pop_front();
                class.bytes -= bytes;
                results.remove(&id);
            }
        }
    }

    /// Completes the results that apply has forgotten in the `outcome` of `request`, as far as they fit into a response.
    pub fn restore(&self, request: &WriteRequest, outcome: &mut WriteOutcome) {
        if !outcome.results.iter().any(has_forgotten) {
            return;
        }
        // The caller has rights to the keys that it names, but it can choose the identity of another request.
        let named: BTreeSet<&Key> = request.keys().collect();
        let (ticket, mut capacity) = (Ticket::of(request), RESPONSE_BYTES_MAX);
        ticket.visit(outcome, |_, result| capacity = capacity.saturating_sub(result.value_bytes()));
        let kept = self.kept.lock();
        ticket.visit(outcome, |id, result| {
            if has_forgotten(result)
                && let Some((key, whole)) = kept.results.get(&id)
                && named.contains(key)
            {
                *result = whole.clone().within(&mut capacity);
            }
        });
    }
}

fn has_forgotten(result: &OpResult) -> bool {
    match result {
        OpResult::Forgotten | OpResult::CasLost => true,
        OpResult::Earlier { result, .. } => has_forgotten(result),
        OpResult::Txn(reply) => match &**reply {
            StepReply::Decided { results, .. } | StepReply::Resolved { results } => {
                results.iter().any(|(_, result)| has_forgotten(result))
            }
            _ => false,
        },
        _ => false,
    }
}

/// A copy and its size. The values of the original keep the whole row or block in memory that they are a part of.
fn detached(result: &OpResult) -> (OpResult, usize) {
    let (mut result, mut bytes) = (result.clone(), result.value_bytes());
    let copy = |value: &mut Bytes| *value = Bytes::copy_from_slice(value);
    match &mut result {
        OpResult::Cas { current: Some(value), .. } | OpResult::Got { value: Some(value), .. } => {
            copy(value);
        }
        OpResult::Value(returned) => match &mut **returned {
            ValueResult::Value(value) => copy(value),
            ValueResult::Values(values) => {
                bytes += size_of_val(&values[..]);
                values.iter_mut().flatten().for_each(copy);
            }
            _ => {}
        },
        _ => {}
    }
    (result, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txn::AttemptId;

    #[test]
    fn results_are_evicted_by_age_and_by_newer_ones_of_their_size() {
        let large = LargeResults::new(200_000, 1000);
        let keep = |number, bytes, ms| {
            let result = OpResult::Got { value: Some(vec![0; bytes].into()), expires_at: None };
            let id = ResultId { owner: AttemptId(1, 1), number };
            large.keep(id, b"k", &result, Timestamp::from_physical_ms(ms));
            large.kept.lock().results.keys().map(|id| id.number).collect::<Vec<_>>()
        };
        keep(1, 100, 1);
        assert_eq!(keep(2, 60_000, 2), [1, 2]);
        assert_eq!(keep(3, 60_000, 3), [1, 3]);
        assert_eq!(keep(3, 60_000, 3), [1, 3]);
        assert_eq!(keep(4, 100, 1002), [3, 4]);
    }
}
