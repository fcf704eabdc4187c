//! The tail of a log: the entries that are not applied. A recovery applies them without a quorum, because followers learn
//! late what is committed, and the last acknowledged write is usually among them.
//!
//! An entry that changes the version of the range concerns other ranges, too. It is applied only if it is known to be
//! committed, which a later entry for the new version proves. Without such an entry no write after it has any effect.
//!
//! The tail also ends before a merge or split that would cost a whole copy. A plan promises only the applied writes.

use super::Replica;
use super::apply::{apply_plain, apply_structural};
use super::state_machine::decode;
use isotherm_proto::internal as pb;
use isotherm_raft::entry_codec::decode_entry;
use isotherm_raft::log_store::{READ_BYTES_MAX, is_damage};
use isotherm_raft::types::LogId;
use isotherm_rangestate::command::Body;
use isotherm_rangestate::state::{AppliedState, Step, Work, descriptor_after};
use isotherm_types::{Key, KeyRange, RangeDescriptor, RangeEpoch, Timestamp};
use std::io;
use std::sync::Arc;

/// What the entries of a tail lead to.
struct Outlook {
    /// With the last members, and all keys whose rows the replica has then. A split removes no rows.
    logged: RangeDescriptor,
    version: u64,
    last_ts: Timestamp,
    last: Option<LogId>,
    /// Index of the entry that ends `version`, with the new end of the range if it is a merge.
    unproven: Option<(u64, Option<Key>)>,
    /// Whether the `unproven` entry is a merge whose right half has no readable rows here. It would damage the left half, too.
    is_blocked: bool,
}

impl Outlook {
    fn new(descriptor: &RangeDescriptor, applied: &AppliedState) -> Self {
        Self {
            logged: descriptor.clone(),
            version: descriptor.epoch.version,
            last_ts: applied.last_ts,
            last: applied.log_id,
            unproven: None,
            is_blocked: false,
        }
    }

    fn add(&mut self, replica: &Replica, step: Step) -> io::Result<()> {
        self.last = Some(step.log_id);
        let absorbs = step.work.absorbs();
        let envelope = match step.work {
            Work::Blank => return Ok(()),
            Work::Membership(members) => {
                self.logged = descriptor_after(&self.logged, &members);
                return Ok(());
            }
            Work::Envelope(_) if self.is_blocked => return Ok(()),
            Work::Envelope(envelope) => envelope,
        };
        if envelope.range_version > self.version {
            self.version = envelope.range_version;
            if let Some((_, Some(end))) = self.unproven.take() {
                let start = self.logged.span.start().clone();
                self.logged.span = KeyRange::new(start, end).map_err(io::Error::other)?;
                self.logged.epoch.version = self.version;
            }
        }
        if self.unproven.is_some()
            || envelope.range_version < self.version
            || envelope.ts <= self.last_ts
        {
            return Ok(());
        }
        self.last_ts = envelope.ts;
        let (epoch, end) = match envelope.body {
            Body::Split(split) => (split.epoch, None),
            Body::Freeze(freeze) => (freeze.epoch, None),
            Body::Thaw(thaw) => (thaw.epoch, None),
            Body::Fence(fence) => (fence.epoch, None),
            Body::Absorb(absorb) => (absorb.epoch, Some(absorb.right.span.end().clone())),
            Body::Writes(_) | Body::Checksum | Body::Raise(_) | Body::Rehearsal => return Ok(()),
        };
        let current = RangeEpoch { version: self.version, ..self.logged.epoch };
        if epoch == current {
            self.unproven = Some((step.log_id.index, end));
            if let Some(right) = absorbs {
                let right = replica.host().and_then(|host| host.neighbour(right));
                self.is_blocked = right.is_none_or(|right| !right.has_rows());
            }
        }
        Ok(())
    }
}

impl Replica {
    /// Whether the replica has the rows of its span, and can read them.
    pub(crate) fn has_rows(&self) -> bool {
        self.applied_index() > 0 && !self.is_damaged()
    }

    /// The descriptor and the progress at one moment. Blocking.
    pub(crate) fn applied_now(&self) -> (Arc<RangeDescriptor>, AppliedState) {
        let state = self.state.blocking_lock();
        (state.descriptor.clone(), state.applied.clone())
    }

    /// Visits the entries after `index` that the log has now.
    pub(super) fn visit_after(
        &self,
        mut index: u64,
        mut visit: impl FnMut(Step) -> io::Result<()>,
    ) -> io::Result<()> {
        let last = self.ctx.log.last(self.key()).map_err(io::Error::other)?;
        let last = last.map_or(0, |record| record.index);
        while index < last {
            let records = self.ctx.log.entries(self.key(), index + 1, last + 1, READ_BYTES_MAX);
            let records = records.map_err(io::Error::other)?;
            index = records.last().map_or(last, |record| record.index);
            for record in records {
                let entry = decode_entry(record.bytes)?;
                visit(Step { log_id: entry.log_id, work: decode(&entry)?, is_awaited: false })?;
            }
        }
        Ok(())
    }

    /// What a recovery can get from this replica. Blocking.
    pub(crate) fn describe_copy(self: &Arc<Self>) -> io::Result<pb::ReplicaCopy> {
        let (descriptor, applied) = self.applied_now();
        let mut outlook = Outlook::new(&descriptor, &applied);
        // Also if it is damaged, because its vote depends on its last entry.
        if self.applied_index() > 0 {
            match self.visit_after(applied.index(), |step| outlook.add(self, step)) {
                Err(error) if is_damage(&error) => self.found_damage(&error),
                visited => visited?,
            }
        }
        Ok(pb::ReplicaCopy {
            replica_id: self.id.get(),
            applied: Some((&*descriptor).into()),
            logged: Some((&outlook.logged).into()),
            last_term: outlook.last.map_or(0, |id| id.leader_id.term),
            last_leader: outlook.last.map_or(0, |id| id.leader_id.node_id),
            last_index: outlook.last.map_or(0, |id| id.index),
            applied_ts: applied.last_ts.get(),
            has_rows: self.has_rows(),
            is_damaged: self.is_damaged(),
            voting_disabled: self.is_voting_disabled(),
            leads: self.leadership().is_some(),
            interim_from: self.interim_from().unwrap_or(0),
            frozen_into: applied.frozen.map_or(0, |frozen| frozen.into.get()),
        })
    }

    /// Whether `work` is a split with a child of which `taken` has some keys, but not the first. That child can have a
    /// quorum elsewhere: once started, its replica must not be deleted, and a snapshot can remove the rows that are needed.
    fn starts_foreign_child(&self, work: &Work, taken: &[KeyRange]) -> bool {
        let Work::Envelope(envelope) = work else { return false };
        let Body::Split(split) = &envelope.body else { return false };
        let own = self.descriptor();
        let parts = own.span.split_at(&split.keys).unwrap_or_default();
        split.epoch == own.epoch
            && parts.iter().skip(1).any(|child| {
                taken.iter().any(|span| span.overlaps(child))
                    && !taken.iter().any(|span| span.contains(child.start()))
            })
    }

    /// Applies the tail of a replica that has ended, and writes its rows to the engine. `taken`: the spans of the new
    /// ranges. Blocking.
    pub(crate) fn apply_tail(self: &Arc<Self>, taken: &[KeyRange]) -> io::Result<()> {
        self.refuse_changes();
        let generation = self.state.blocking_lock().generation;
        let (descriptor, applied) = self.applied_now();
        let mut outlook = Outlook::new(&descriptor, &applied);
        self.visit_after(applied.index(), |step| outlook.add(self, step))?;
        let mut end = outlook.unproven.map_or(u64::MAX, |(index, _)| index);
        self.visit_after(applied.index(), |step| {
            if self.starts_foreign_child(&step.work, taken) {
                end = end.min(step.log_id.index);
            }
            if step.log_id.index >= end {
                Ok(())
            } else if step.work.ends_batch() {
                apply_structural(self, generation, vec![step]).map(drop)
            } else {
                apply_plain(self, self.state.blocking_lock(), generation, vec![step]).map(drop)
            }
        })?;
        self.rows.write_and_forget().map_err(io::Error::other)
    }
}
