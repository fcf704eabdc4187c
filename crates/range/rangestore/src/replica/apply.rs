//! Applies batches of entries to the state of a replica.
//!
//! Rules (ARCHITECTURE.md, "Apply"):
//! * the work of a replaced instance is refused: every step checks the generation under the lock of the
//!   state;
//! * a split or a merge is flushed before it is published, starts its children or deletes a log
//!   (`publish.rs`).

use super::Replica;
use super::publish::{publish_absorbed, publish_own, publish_split};
use super::state_lock::StateGuard;
use isotherm_rangestate::command::{RangeReply, SHARING_BYTES_MIN, WriteRequest};
use isotherm_rangestate::state::{
    ApplyRules, ReplicaState, Step, Structural, TxnFaults, lacks_frozen_range,
};
use isotherm_storage::{LocalKey, RowBuffer};
use isotherm_types::{Fault, RangeId, fault};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Checksums that a replica keeps for the callers that ordered them.
const CHECKSUMS_MAX: usize = 4;

fn rules(replica: &Replica) -> ApplyRules {
    let tuning = &replica.ctx.tuning;
    ApplyRules {
        retention_ms: match replica.ctx.faults.get(Fault::SessionRetentionMs) {
            0 => tuning.session_retention.as_millis() as u64,
            ms => ms,
        },
        results_max: tuning.session_results_max,
        no_dedup: replica.ctx.faults.is_on(Fault::NoDedup),
        no_session_floor: replica.ctx.faults.is_on(Fault::NoSessionFloor),
        no_span_check: replica.ctx.faults.is_on(Fault::NoSpanCheck),
        no_result_bound: replica.ctx.faults.is_on(Fault::NoResultBound),
        use_expired_results: fault!(UseExpiredResults),
        txn_faults: TxnFaults::of(&replica.ctx.faults),
        suite: replica.ctx.faults.is_on(Fault::Suite)
            || replica.ctx.faults.is_on(Fault::NoGenerations),
    }
}

/// Prepares the state for apply. One that was just loaded or split off does not know its node yet.
fn attach(replica: &Replica, state: &mut ReplicaState) {
    state.large_results.get_or_insert_with(|| replica.ctx.large_results.clone());
}

/// Whether the instance of `generation` applies entries from `first` on. It does not if the range is a part of another
/// one after a merge: then they have no effect, and the instance is about to end.
fn applies(
    replica: &Replica,
    state: &ReplicaState,
    generation: u64,
    first: u64,
) -> io::Result<bool> {
    if replica.ctx.faults.is_on(Fault::NoGenerations) {
        return Ok(true);
    }
    if replica.is_retired() {
        return Ok(false);
    }
    if state.generation != generation {
        return Err(io::Error::other("a newer consensus instance owns this replica"));
    }
    if first != state.applied.index() + 1 && !replica.ctx.faults.is_on(Fault::Suite) {
        let at = state.applied.index();
        return Err(io::Error::other(format!("entry {first} does not follow the applied {at}")));
    }
    Ok(true)
}

/// Applies entries that concern only the rows and members of the range. Returns no replies if the entries have no effect
/// any more. The caller locks the state, because it knows whether it may block.
pub fn apply_plain(
    replica: &Arc<Replica>,
    mut state: StateGuard<'_, ReplicaState>,
    generation: u64,
    work: Vec<Step>,
) -> io::Result<Vec<RangeReply>> {
    let first = work.first().map_or(0, |step| step.log_id.index);
    let (ops, bytes) = written(&work);
    attach(replica, &mut state);
    if !applies(replica, &state, generation, first)? {
        return Ok(Vec::new());
    }
    let tuning = &replica.ctx.tuning;
    let mut recorder = replica.record_changes(false);
    let apply = |rows: &mut RowBuffer| {
        let mut consumer = recorder.consumer();
        state.apply(
            rows,
            work,
            None,
            rules(replica),
            tuning.apply_bytes_max,
            consumer.as_mut_slice(),
        )
    };
    let applied = replica.rows.change(tuning.row_buffer_bytes, apply).and_then(|applied| {
        // A row that stays in memory would keep the whole entry with which it shares its value.
        if bytes >= SHARING_BYTES_MIN as u64 {
            replica.rows.write_and_forget()?;
        }
        Ok(applied)
    });
    let (replies, structural) = applied.map_err(|e| replica.apply_failed(e))?;
    recorder.end(&state);
    assert!(structural.is_none(), "splits and merges are applied as structural changes");
    replica.dedup_count.store(state.sessions.count(), Ordering::Relaxed);
    replica.load.note_applied(ops, bytes);
    publish_own(replica, &state);
    replica.applied.send_replace(state.applied.index());
    Ok(replies)
}

/// Number of write operations in `work`, and their bytes.
fn written(work: &[Step]) -> (u64, u64) {
    let writes = work.iter().flat_map(|step| step.work.writes());
    let ops =
        |write: &WriteRequest| write.as_step().map_or(write.ops.len(), |step| step.ops().len());
    let sizes = writes.map(|write| (ops(write) as u64, write.size_bytes() as u64));
    sizes.fold((0, 0), |(ops, bytes), (o, b)| (ops + o, bytes + b))
}

/// Whether the node of `replica` has no data of `range`. A replica that has only not started yet has some.
fn is_erased(replica: &Replica, range: RangeId) -> bool {
    matches!(replica.ctx.data.local(&LocalKey::Descriptor(range)), Ok(None))
}

/// Applies a batch whose last entry is a split, a step of a merge or a checksum order, as [`apply_plain`] does. Blocking:
/// it flushes.
pub fn apply_structural(
    replica: &Arc<Replica>,
    generation: u64,
    work: Vec<Step>,
) -> io::Result<Vec<RangeReply>> {
    let first = work.first().map_or(0, |step| step.log_id.index);
    let ctx = &replica.ctx;
    let to_absorb = work.last().and_then(|step| step.work.absorbs());
    let right = to_absorb.and_then(|range| replica.host()?.neighbour(range));
    let mut state = replica.state.blocking_lock();
    attach(replica, &mut state);
    if !applies(replica, &state, generation, first)? {
        return Ok(Vec::new());
    }
    // Locked left before right everywhere, so that there is no deadlock.
    let mut right_state = right.as_ref().map(|right| right.state.blocking_lock());
    let mut recorder = replica.record_changes(to_absorb.is_some());
    let applied = right.as_ref().map_or(Ok(()), |right| right.rows.write_and_forget());
    let applied = applied.and_then(|()| {
        let apply = |rows: &mut RowBuffer| {
            let (bytes_max, mut consumer) = (ctx.tuning.apply_bytes_max, recorder.consumer());
            let right = right_state.as_deref_mut();
            state.apply(rows, work, right, rules(replica), bytes_max, consumer.as_mut_slice())
        };
        let applied = replica.rows.change(0, apply)?;
        // From now on, other ranges write the rows that left this one.
        replica.rows.write_and_forget()?;
        Ok(applied)
    });
    if let Err(error) = &applied
        && lacks_frozen_range(error)
        && (right.as_ref().is_some_and(|right| right.is_damaged())
            || to_absorb.is_some_and(|range| is_erased(replica, range)))
    {
        // No further attempt could pass this entry.
        replica.found_damage(error);
        replica.stop_applying();
    }
    let (replies, structural) = applied.map_err(|e| replica.apply_failed(e))?;
    recorder.end(&state);
    match structural {
        Some(Structural::Split(children)) => publish_split(replica, &state, children)?,
        Some(Structural::Absorbed(absorbed)) => {
            let right = right.as_ref().expect("an absorbed range has a replica here");
            right.retired.store(true, Ordering::Release);
            drop(right_state);
            publish_absorbed(replica, &state, &absorbed)?;
        }
        None => drop(right_state),
    }
    publish_own(replica, &state);
    let index = state.applied.index();
    if matches!(replies.last(), Some(RangeReply::ChecksumOrdered)) {
        let snapshot = replica.rows.snapshot().map_err(|e| replica.apply_failed(e))?;
        let span = state.descriptor.span.clone();
        let counted = replica.rows.count_at(state.applied.last_ts);
        drop(state);
        replica.applied.send_replace(index);
        let sum = snapshot.checksum(&span).map_err(|e| replica.apply_failed(e))?;
        if counted.is_some_and(|counted| counted != sum.rows) {
            replica.report_wrong_count(counted, sum.rows);
        }
        let mut checksums = replica.checksums.lock();
        checksums.push_back((index, sum));
        while checksums.len() > CHECKSUMS_MAX {
            checksums.pop_front();
        }
    } else {
        replica.applied.send_replace(index);
    }
    Ok(replies)
}
