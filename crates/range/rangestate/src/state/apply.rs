//! Applies log entries to the state and to the rows of a range.

use super::applied_entry::Observation;
use super::evaluate::KEYS_PER_READ;
use super::members::descriptor_after;
use super::{ApplyRules, ChangeConsumer, ReplicaState, Step, Structural, Work, refused};
use crate::command::{Body, Envelope, NotApplied, RangeReply};
use crate::locks::{Locks, Table};
use isotherm_codec as codec;
use isotherm_columns::ColumnCache;
use isotherm_index::RangeIndexes;
use isotherm_raft::types::StoredMembership;
use isotherm_storage::{DataBatch, LocalKey, Overlay, RowBuffer, RowCount, StorageError};
use isotherm_types::{ClusterVersion, Timestamp};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// Most keys that are read ahead.
const PREFETCH_KEYS_MAX: usize = 64;

impl ReplicaState {
    /// Applies `steps` in order and returns one reply per entry. The changes wait in `rows`; of many, parts of about
    /// `bytes_max` that end between entries are written. The indexes and all `consumers` get the changed rows.
    ///
    /// A split or a merge must be the last entry. Its effect on other ranges is returned, and the caller
    /// flushes before it publishes that effect. For a merge the caller passes the state of the `right`
    /// neighbour, under its lock.
    ///
    /// After an error the state and `rows` must not be used any more.
    pub fn apply(
        &mut self,
        rows: &mut RowBuffer,
        steps: Vec<Step>,
        mut right: Option<&mut ReplicaState>,
        rules: ApplyRules,
        bytes_max: usize,
        consumers: &mut [&mut dyn ChangeConsumer],
    ) -> Result<(Vec<RangeReply>, Option<Structural>), StorageError> {
        let mut replies = Vec::with_capacity(steps.len());
        let mut structural = None;
        self.load_row_count(rows)?;
        self.record_changes(rows.parts().0, !consumers.is_empty());
        let right_deadlines = right.as_ref().map(|right| right.deadlines.clone());
        let right_indexes = right.as_ref().map(|right| right.indexes.clone());
        let right_columns = right.as_ref().map(|right| right.columns.clone());
        let right_locks = right.as_ref().map(|right| right.locks.clone());
        // Locked until the end, so that an intent vanishes only when readers can see its effect.
        let locks = self.needs_locks(&steps).then(|| self.locks.clone());
        let (mut editing, mut no_intents) = (locks.as_deref().map(Locks::edit), Table::default());
        let table = editing.as_mut().map_or(&mut no_intents, |editing| &mut *editing.table);
        let mut steps = VecDeque::from(steps);
        // Number of next steps whose values were read ahead.
        let mut prefetched = 0;
        loop {
            if prefetched == 0 {
                prefetched = prefetch(&steps, rows.parts().0, bytes_max)?;
            }
            prefetched = prefetched.saturating_sub(1);
            let Some(mut step) = steps.pop_front() else { break };
            assert!(structural.is_none(), "a split or a merge is the last entry of a batch");
            let absorbed = right.as_deref().filter(|_| step.work.absorbs().is_some());
            let right_rows =
                absorbed.map(|right| right.stored_row_count(rows)).transpose()?.flatten();
            let (overlay, batch) = rows.parts();
            let right = (&mut right, right_rows);
            let observation = Observation::begin(&mut step);
            let (reply, effect) = self.apply_step(step, right, overlay, batch, table, rules)?;
            if let Some(observation) = observation {
                observation.end(self, table, &reply, effect.as_ref());
            }
            if let Some(effect) = &effect {
                // Before the entry can reach the engine, which must get the new bounds with it.
                self.end_entries(rows, consumers);
                self.reshape_deadlines(effect, right_deadlines.as_deref(), rows.parts().1);
            }
            structural = effect;
            replies.push(reply);
            let is_too_much_read = prefetched == 0 && rows.size_bytes() > bytes_max;
            if rows.pending_bytes() > bytes_max || is_too_much_read {
                self.end_entries(rows, consumers);
                rows.write()?;
            }
        }
        self.end_entries(rows, consumers);
        if let Some(structural) = &structural {
            self.reshape_indexes(structural, right_indexes.as_deref());
            self.reshape_columns(structural, right_columns.as_deref());
            self.reshape_locks(structural, table, right_locks.as_deref());
        }
        table.awaited.trim(self.applied.last_ts);
        Ok((replies, structural))
    }

    /// Whether `steps` can read or change an intent or a record.
    fn needs_locks(&self, steps: &[Step]) -> bool {
        let needs = |Step { work, .. }: &Step| {
            work.ends_batch() || work.writes().any(|write| write.as_step().is_some())
        };
        self.locks.concerns_writes() || steps.iter().any(needs)
    }

    /// Divides or joins the intents and records in memory. The stored ones lie under their keys, and stay there.
    fn reshape_locks(&self, structural: &Structural, table: &mut Table, right: Option<&Locks>) {
        match structural {
            Structural::Split(children) => {
                let whole = table.replace(Table::default());
                table.copy_from(&whole, &self.descriptor.span);
                for (child, state) in children {
                    state.locks.edit().table.copy_from(&whole, &child.span);
                }
            }
            Structural::Absorbed(absorbed) => {
                let right = right.expect("an absorbed range has a state");
                table.copy_from(&right.edit().table, &absorbed.span);
            }
        }
    }

    /// Gives the children of a split their parts of the indexes, or takes those of the absorbed range. The indexes must
    /// have the changes of all earlier entries.
    fn reshape_indexes(&self, structural: &Structural, right: Option<&Mutex<RangeIndexes>>) {
        let mut indexes = self.indexes.lock();
        match structural {
            Structural::Split(children) => {
                for (child, state) in children.iter().rev() {
                    *state.indexes.lock() =
                        indexes.split_off(child.span.start(), self.applied.last_ts);
                }
            }
            Structural::Absorbed(_) => {
                let right = right.expect("an absorbed range has a state");
                indexes.absorb(&mut right.lock(), &self.descriptor.span);
            }
        }
    }

    /// Gives the children of a split their parts of the cached columns, or takes those of the absorbed range.
    fn reshape_columns(&self, structural: &Structural, right: Option<&ColumnCache>) {
        match structural {
            Structural::Split(children) => {
                for (child, state) in children.iter().rev() {
                    self.columns.hand_over(child.span.start(), &state.columns);
                }
            }
            Structural::Absorbed(absorbed) => right
                .expect("an absorbed range has a state")
                .hand_over(absorbed.span.start(), &self.columns),
        }
    }

    /// Adds the progress to the changes, and delivers the changed rows. Reads do not see them before the replica
    /// publishes the index of the last applied entry.
    fn end_entries(&self, rows: &mut RowBuffer, consumers: &mut [&mut dyn ChangeConsumer]) {
        let applied = (LocalKey::Applied(self.descriptor.id), codec::encode(&self.applied));
        self.update_stats_in(rows);
        rows.end_entries([applied].into_iter().chain(self.row_count_row(rows)).collect());
        self.deliver_changes(rows.parts().0, consumers);
        self.deliver_deadlines(rows);
    }

    /// Applies one entry. Returns its reply and its effect on other ranges. `right`: the state of the right neighbour for a
    /// merge, and its number of rows.
    fn apply_step(
        &mut self,
        Step { log_id, work, is_awaited }: Step,
        (right, right_rows): (&mut Option<&mut ReplicaState>, Option<u64>),
        overlay: &mut Overlay,
        batch: &mut DataBatch,
        table: &mut Table,
        rules: ApplyRules,
    ) -> Result<(RangeReply, Option<Structural>), StorageError> {
        if rules.suite {
            self.applied.log_id = Some(log_id);
        } else {
            self.applied.advance(log_id);
        }
        let nothing = RangeReply::Writes(Vec::new());
        let Envelope { ts, range_version, body, .. } = match work {
            Work::Blank => return Ok((nothing, None)),
            Work::Membership(m) => {
                self.descriptor = Arc::new(descriptor_after(&self.descriptor, &m));
                self.persist_descriptor_into(batch);
                self.applied.membership = StoredMembership::new(Some(log_id), m);
                return Ok((nothing, None));
            }
            Work::Envelope(envelope) => envelope,
        };
        if let Err(why) = self.admit(ts, range_version) {
            return Ok((RangeReply::NotApplied(why), None));
        }
        let reply = match body {
            Body::Checksum | Body::Rehearsal => RangeReply::ChecksumOrdered,
            Body::Writes(entry) => {
                let replies =
                    self.apply_writes(entry, ts, (overlay, batch), table, rules, is_awaited)?;
                if is_awaited { replies } else { nothing }
            }
            // The absorbing range adopts such a version, so all replicas must have that of the freeze.
            Body::Raise(to)
                if to >= ClusterVersion::TRANSACTIONS && self.applied.frozen.is_some() =>
            {
                refused("the range is about to be merged")
            }
            Body::Raise(to) => {
                let version = &mut self.applied.apply_version;
                *version = to.max(*version);
                RangeReply::Raised(*version)
            }
            Body::Split(split) => {
                let (reply, children) = self.apply_split(split, ts, batch);
                if children.is_some() {
                    *overlay.count_mut() = Some(RowCount::new(None, ts));
                }
                return Ok((reply, children.map(Structural::Split)));
            }
            Body::Freeze(freeze) => self.apply_freeze(freeze, ts, batch),
            Body::Thaw(thaw) => self.apply_thaw(thaw, batch),
            Body::Fence(fence) => self.apply_fence(fence, batch),
            Body::Absorb(absorb) => {
                let (reply, absorbed) = self.apply_absorb(absorb, ts, right.take(), batch)?;
                if absorbed.is_some() {
                    let known = overlay.row_count().zip(right_rows);
                    *overlay.count_mut() =
                        Some(RowCount::new(known.map(|(own, right)| own + right), ts));
                }
                return Ok((reply, absorbed.map(Structural::Absorbed)));
            }
        };
        Ok((reply, None))
    }

    /// Refuses an entry with an old timestamp or for another version of the range. Otherwise its timestamp
    /// becomes the newest.
    fn admit(&mut self, ts: Timestamp, range_version: u64) -> Result<(), NotApplied> {
        if ts <= self.applied.last_ts {
            return Err(NotApplied::OldTimestamp);
        }
        if range_version != self.descriptor.epoch.version {
            return Err(NotApplied::StaleVersion(Box::new((*self.descriptor).clone())));
        }
        self.applied.last_ts = ts;
        Ok(())
    }
}

/// Reads ahead the keys of the first `steps`, a few keys together, until there are many keys or more than
/// `bytes_max`. Returns the number of steps that are covered. Requests with many operations are left out:
/// their keys are read when they are applied, after a check of their size.
fn prefetch(
    steps: &VecDeque<Step>,
    overlay: &mut Overlay,
    bytes_max: usize,
) -> Result<usize, StorageError> {
    let (mut keys, mut total, mut covered) = (Vec::new(), 0, 0);
    for step in steps {
        let mut wanted: Vec<&[u8]> = Vec::new();
        for write in step.work.writes() {
            // A Resolve meets the rows that its Prepare has read.
            let (plain, of_step) = match write.as_step() {
                Some(step) => (&[][..], step.ops()),
                None => (&write.ops[..], &[][..]),
            };
            if plain.len() + of_step.len() <= KEYS_PER_READ {
                wanted.extend(plain.iter().map(|op| &op.key()[..]));
                wanted.extend(of_step.iter().map(|op| &op.op.key()[..]));
            }
        }
        if keys.len() + wanted.len() > KEYS_PER_READ {
            overlay.prefetch(keys.drain(..))?;
        }
        let is_enough =
            total + wanted.len() > PREFETCH_KEYS_MAX || overlay.size_bytes() > bytes_max;
        if covered > 0 && is_enough {
            break;
        }
        total += wanted.len();
        keys.extend(wanted);
        covered += 1;
    }
    overlay.prefetch(keys.into_iter())?;
    Ok(covered)
}
