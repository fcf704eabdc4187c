//! Finds the replicas on disk, and finishes what a crash interrupted.
//!
//! The data engine has no WAL: a crash rolls `data` back to the last flush, while the log keeps every synced
//! vote and entry. Replicas are therefore looked up in both. A range with a descriptor in `data` starts from
//! its applied row; a replica that only the log knows starts from its creation record. An interrupted
//! snapshot install is repeated from its first step, before any replica starts.

use super::create::CreationRecord;
use super::destroy::finish_destructions;
use super::file_repair::log_only_descriptor;
use crate::context::{StoreContext, StoreError};
use crate::replica::{
    DAMAGED, InstallMarker, clear_away, has_tombstone, is_install_error, roll_forward,
};
use isotherm_codec as codec;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{LocalKey, ReplicaKey, StateKind, StorageError};
use isotherm_types::{RangeDescriptor, RangeId, ReplicaId};
use std::collections::{HashMap, HashSet};

/// A replica that was found on disk.
pub struct Found {
    /// Id of the replica.
    pub id: ReplicaId,
    /// Its state. If that is damaged, it has at most the position in the log.
    pub state: ReplicaState,
    /// Why its data cannot be read, if it is damaged.
    pub damage: Option<String>,
}

/// Finishes interrupted installs and destructions, and returns all replicas on disk. Blocking.
pub fn find_replicas(ctx: &StoreContext) -> Result<Vec<Found>, StoreError> {
    let keys = ctx.log.replicas()?;
    finish_destructions(ctx, &keys)?;
    let mut search = Search { ctx, found: HashMap::new(), in_log: HashMap::new() };
    for key in keys {
        if !has_tombstone(ctx, key)? {
            search.in_log.entry(key.range).or_default().push(key);
            search.finish_install(key)?;
        }
    }
    clear_staging(ctx)?;
    for range in ctx.data.local_ranges()? {
        if !search.found.contains_key(&range) {
            search.find_in_data(range)?;
        }
    }
    search.find_log_only()?;
    search.find_created()?;
    Ok(search.found.into_values().collect())
}

struct Search<'a> {
    ctx: &'a StoreContext,
    found: HashMap<RangeId, Found>,
    /// The replicas in the log that were not removed.
    in_log: HashMap<RangeId, Vec<ReplicaKey>>,
}

impl Search<'_> {
    fn add(&mut self, id: ReplicaId, state: ReplicaState) -> Result<(), StoreError> {
        let range = state.descriptor.id;
        self.ctx.spans.reserve(range, &state.descriptor.span)?;
        self.found.insert(range, Found { id, state, damage: None });
        Ok(())
    }

    fn add_damaged(
        &mut self,
        id: ReplicaId,
        state: ReplicaState,
        why: &dyn std::fmt::Display,
    ) -> Result<(), StoreError> {
        let range = state.descriptor.id;
        self.ctx.spans.reserve(range, &state.descriptor.span)?;
        self.found.insert(range, Found { id, state, damage: Some(why.to_string()) });
        Ok(())
    }

    fn is_marked_damaged(&self, key: ReplicaKey) -> Result<bool, StorageError> {
        Ok(self.ctx.log.state(key, StateKind::Lost)?.as_deref() == Some(&[DAMAGED]))
    }

    /// Finishes the install of a snapshot, if one was interrupted.
    fn finish_install(&mut self, key: ReplicaKey) -> Result<(), StoreError> {
        let Some(bytes) = self.ctx.log.state(key, StateKind::InstallMarker)? else { return Ok(()) };
        let mut marker: InstallMarker = codec::decode(&bytes)?;
        marker.staged.move_to(&self.ctx.staging);
        tracing::info!(range_id = %key.range, replica_id = %key.replica, "finishing a snapshot install");
        match roll_forward(self.ctx, key, &marker) {
            Ok(_) => Ok(()),
            // The data of this replica is incomplete. The node starts without it.
            Err(error) if is_install_error(&error) => {
                let state = ReplicaState::empty(marker.staged.header.descriptor);
                self.add_damaged(key.replica, state, &error)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Finds the replica of a range that has a descriptor in `data`.
    fn find_in_data(&mut self, range: RangeId) -> Result<(), StoreError> {
        let loaded = match ReplicaState::load(&self.ctx.data, range) {
            Err(error) if error.is_damage() => {
                // Without the descriptor the span is unknown: the whole node is damaged.
                let row = self.ctx.data.local(&LocalKey::Descriptor(range))?;
                let row =
                    row.ok_or_else(|| StoreError::Corrupt(format!("{range} has no descriptor")))?;
                let descriptor: RangeDescriptor = codec::decode(&row)?;
                let position = ReplicaState::load_log_position(&self.ctx.data, descriptor.clone());
                let state =
                    position.ok().flatten().unwrap_or_else(|| ReplicaState::empty(descriptor));
                return match self.own_id(&state.descriptor)? {
                    Some(me) => self.add_damaged(me, state, &error),
                    None => Ok(()),
                };
            }
            loaded => loaded?,
        };
        let state = loaded.ok_or_else(|| {
            StoreError::Corrupt(format!("{range} has a descriptor but no applied state"))
        })?;
        let me = self.own_id(&state.descriptor)?.ok_or_else(|| {
            let node = self.ctx.node;
            StoreError::Corrupt(format!(
                "the descriptor of {range} contains no replica on this node ({node})"
            ))
        })?;
        self.add(me, state)
    }

    /// The replica of the range on this node: the newest one that was not destroyed. The descriptor alone is
    /// not enough: a replica that applied its own removal is no longer in it, but stays until the meta service
    /// confirms the removal.
    fn own_id(&self, descriptor: &RangeDescriptor) -> Result<Option<ReplicaId>, StoreError> {
        let in_log = self.in_log.get(&descriptor.id);
        let mut ids: Vec<_> = in_log.into_iter().flatten().map(|key| key.replica).collect();
        if let Some(named) = descriptor.replica_on(self.ctx.node) {
            let key = ReplicaKey { range: descriptor.id, replica: named.id };
            if !has_tombstone(self.ctx, key)? {
                ids.push(named.id);
            }
        }
        Ok(ids.into_iter().max())
    }

    /// Finds the damaged replicas that keep only their log (`file_repair/log_only.rs`).
    fn find_log_only(&mut self) -> Result<(), StoreError> {
        let keys = self.in_log.values().flatten().copied();
        let keys: Vec<_> = keys.filter(|key| !self.found.contains_key(&key.range)).collect();
        for key in keys {
            if let Some(descriptor) = log_only_descriptor(self.ctx, key)?
                && let Some(state) = ReplicaState::load_log_position(&self.ctx.data, descriptor)?
            {
                self.add_damaged(key.replica, state, &"it keeps only its log")?;
            }
        }
        Ok(())
    }

    /// Finds replicas that were created and have no data yet, and deletes the logs of merged ones.
    fn find_created(&mut self) -> Result<(), StoreError> {
        let of_found = || self.found.values().map(|found| &found.state);
        let absorbed: HashSet<RangeId> =
            of_found().flat_map(|state| state.applied.absorbed.iter().copied()).collect();
        let mut created = Vec::new();
        for (range, keys) in &self.in_log {
            for key in keys.iter().filter(|_| !self.found.contains_key(range)) {
                let record = self.ctx.log.state(*key, StateKind::Creation)?;
                let record =
                    record.map(|bytes| codec::decode::<CreationRecord, _>(&bytes)).transpose()?;
                let is_part_of = |state: &ReplicaState| {
                    let of = record.as_ref().map(|r| &r.descriptor);
                    of.is_some_and(|of| of.is_superseded_by(&state.descriptor))
                };
                if absorbed.contains(range) || of_found().any(is_part_of) {
                    tracing::info!(range_id = %range, replica_id = %key.replica, "deleting the log of a merged replica");
                    clear_away(self.ctx, *key).map_err(StorageError::from)?;
                } else if let Some(record) = record {
                    created.push((key.replica, record.descriptor));
                }
                // Otherwise the crash rolled back a split, and this is one of its children. The parent
                // applies the split again from its log, and the child then starts with the votes and entries
                // that it has.
            }
        }
        for (id, descriptor) in created {
            let key = ReplicaKey { range: descriptor.id, replica: id };
            match self.is_marked_damaged(key)? {
                // Its log may be for rows that it no longer has.
                true => self.add_damaged(id, ReplicaState::empty(descriptor), &"it has no data")?,
                false => self.add(id, ReplicaState::empty(descriptor))?,
            }
        }
        Ok(())
    }
}

/// Deletes the files of interrupted snapshots. Blocking.
fn clear_staging(ctx: &StoreContext) -> Result<(), StoreError> {
    let _ = std::fs::remove_dir_all(&ctx.staging);
    std::fs::create_dir_all(&ctx.staging).map_err(StorageError::from)?;
    Ok(())
}
