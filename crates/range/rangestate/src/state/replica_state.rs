//! The applied state of one replica, in memory and on disk.

use super::members::membership_of;
use super::{
    AppliedState, Deadlines, DedupRecords, DedupRow, LargeResults, SessionMemory, ValueSizes,
};
use crate::locks::{Locks, Table};
use isotherm_codec as codec;
use isotherm_columns::ColumnCache;
use isotherm_index::RangeIndexes;
use isotherm_raft::types::{StoredMembership, seed_log_id};
use isotherm_storage::{DataBatch, DataEngine, LocalKey, StorageError};
use isotherm_types::{ClusterVersion, RangeDescriptor, RangeId, Timestamp};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// Descriptor, applied state and deduplication records of one replica.
pub struct ReplicaState {
    /// Generation of the consensus instance that may change this state.
    pub generation: u64,
    /// The descriptor as of `applied`.
    pub descriptor: Arc<RangeDescriptor>,
    /// Progress, persisted with the data.
    pub applied: AppliedState,
    /// Results of writes that took effect.
    pub sessions: DedupRecords,
    /// Gets the results that are too large for `sessions`, once the store has set it.
    pub large_results: Option<Arc<LargeResults>>,
    /// The intents and records of transactions.
    pub locks: Arc<Locks>,
    /// The indexes of the replica, which learn of every change of a row. Their definitions change only between two
    /// applies.
    pub indexes: Arc<Mutex<RangeIndexes>>,
    /// The cached columns, which learn of every change too.
    pub columns: Arc<ColumnCache>,
    /// The earliest deadlines of the rows.
    pub deadlines: Arc<Deadlines>,
    /// Whether the rows may have a large value.
    pub value_sizes: Arc<ValueSizes>,
}

impl ReplicaState {
    /// The state of a new range. Its rules have the first version, so that all of its replicas start alike
    /// whatever software they run; an entry of its log raises the version before the first write.
    pub fn seed(descriptor: RangeDescriptor, last_ts: Timestamp, memory: SessionMemory) -> Self {
        let membership = StoredMembership::new(Some(seed_log_id()), membership_of(&descriptor));
        let state = Self::first(descriptor, membership, last_ts, memory);
        state.value_sizes.reset(true);
        state
    }

    /// The state of an empty replica, which will receive a snapshot.
    pub fn empty(descriptor: RangeDescriptor) -> Self {
        let nothing = StoredMembership::default();
        Self::first(descriptor, nothing, Timestamp::ZERO, SessionMemory::default())
    }

    /// The state right after the entry of `membership`.
    fn first(
        descriptor: RangeDescriptor,
        membership: StoredMembership,
        last_ts: Timestamp,
        memory: SessionMemory,
    ) -> Self {
        let applied = AppliedState {
            log_id: *membership.log_id(),
            membership,
            last_ts,
            apply_version: ClusterVersion::FIRST,
            memory,
            frozen: None,
            absorbed: VecDeque::new(),
        };
        Self::new(descriptor, applied, DedupRecords::default())
    }

    fn new(descriptor: RangeDescriptor, applied: AppliedState, sessions: DedupRecords) -> Self {
        let indexes = Arc::new(Mutex::new(RangeIndexes::new(descriptor.span.clone())));
        Self {
            generation: 0,
            descriptor: Arc::new(descriptor),
            applied,
            sessions,
            large_results: None,
            locks: Arc::default(),
            indexes,
            columns: Arc::default(),
            deadlines: Arc::default(),
            value_sizes: Arc::default(),
        }
    }

    /// Replaces the state by one with other rows. The indexes keep their definitions, and are to be rebuilt.
    pub fn replace(&mut self, mut other: Self) {
        let loaded = std::mem::replace(&mut other.locks, self.locks.clone());
        let loaded = loaded.edit().table.replace(Table::default());
        let earliest = std::mem::replace(&mut other.deadlines, self.deadlines.clone()).earliest();
        self.value_sizes.include(&other.value_sizes);
        *self = Self {
            indexes: self.indexes.clone(),
            columns: self.columns.clone(),
            value_sizes: self.value_sizes.clone(),
            ..other
        };
        self.indexes.lock().reset(&self.descriptor.span);
        self.columns.clear();
        self.deadlines.reset(earliest);
        // Last, so that no reader misses an intent and then uses the old indexes.
        self.locks.edit().table.replace(loaded);
    }

    /// Loads the state from disk; `None` if the range is not there.
    pub fn load(data: &DataEngine, range: RangeId) -> Result<Option<Self>, StorageError> {
        let Some(descriptor) = data.local(&LocalKey::Descriptor(range))? else { return Ok(None) };
        let Some(applied) = data.local(&LocalKey::Applied(range))? else { return Ok(None) };
        let descriptor: RangeDescriptor = codec::decode(&descriptor)?;
        let applied = AppliedState::decode(&applied)?;
        let mut sessions = DedupRecords::default();
        let snapshot = data.snapshot();
        let floor = applied.memory.floor;
        let origins = applied.memory.origins.iter().map(|o| (o.range, o.upto));
        for (origin, upto) in origins.chain([(range, Timestamp::MAX)]) {
            for row in snapshot.dedup_rows(origin, floor) {
                let (ts, bytes) = row?;
                if ts > upto {
                    break;
                }
                sessions.insert(ts, codec::decode::<DedupRow, _>(&bytes)?);
            }
        }
        let locks = Arc::new(Locks::load(&snapshot, &descriptor.span)?);
        let state = Self { locks, ..Self::new(descriptor, applied, sessions) };
        state.load_deadlines(data)?;
        state.load_value_sizes(data)?;
        Ok(Some(state))
    }

    /// Loads only what consensus needs to keep the log and the vote of a damaged replica: its members, and its last applied
    /// entry. The rest is empty, so no entry may be applied to this state.
    pub fn load_log_position(
        data: &DataEngine,
        descriptor: RangeDescriptor,
    ) -> Result<Option<Self>, StorageError> {
        let Some(applied) = data.local(&LocalKey::Applied(descriptor.id))? else { return Ok(None) };
        let AppliedState { log_id, membership, .. } = AppliedState::decode(&applied)?;
        let mut state = Self::empty(descriptor);
        (state.applied.log_id, state.applied.membership) = (log_id, membership);
        Ok(Some(state))
    }

    /// Adds the rows of descriptor and applied state to `batch`.
    pub fn persist_into(&self, batch: &mut DataBatch) {
        self.persist_descriptor_into(batch);
        self.persist_applied_into(batch);
    }

    pub(super) fn persist_descriptor_into(&self, batch: &mut DataBatch) {
        let range = self.descriptor.id;
        batch.put_local(&LocalKey::Descriptor(range), &codec::encode(&*self.descriptor));
    }

    fn persist_applied_into(&self, batch: &mut DataBatch) {
        let range = self.descriptor.id;
        batch.put_local(&LocalKey::Applied(range), &codec::encode(&self.applied));
    }
}
