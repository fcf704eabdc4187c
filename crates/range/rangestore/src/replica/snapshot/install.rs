//! Makes a staged snapshot the state of a replica.
//!
//! Steps (ARCHITECTURE.md, "Snapshots"): marker synced in the log → delete the old and new span → flush →
//! ingest → `local` rows → flush → clear the marker. After a crash in between, the install is rolled forward
//! from the delete before any replica starts.

use super::{DedupRecord, InstallMarker, SnapshotData, StagedSnapshot};
use crate::context::{StoreContext, StoreEvent};
use crate::metrics as names;
use crate::replica::Replica;
use crate::replica::rows::Rows;
use crate::replica::tombstone::clear_away;
use isotherm_codec as codec;
use isotherm_raft::entry_codec::encode_message;
use isotherm_raft::types::SnapshotMeta;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{
    DataBatch, LocalKey, LogOp, ReplicaKey, SnapshotFile, StateKind, StorageError,
};
use isotherm_types::{Fault, RangeDescriptor, RangeId, fault};
use std::io;
use std::sync::atomic::Ordering;

/// Makes a staged snapshot the state of `replica`. Blocking; durable when it returns.
pub fn install(
    replica: &Replica,
    generation: u64,
    meta: &SnapshotMeta,
    data: SnapshotData,
) -> io::Result<()> {
    let staged = match data {
        SnapshotData::Staged(staged) => *staged,
        // openraft's storage suite passes a snapshot on without a network in between.
        SnapshotData::Outgoing(outgoing) if replica.ctx.faults.is_on(Fault::Suite) => {
            StagedSnapshot {
                header: outgoing.header,
                dir: replica.ctx.staging.join("suite"),
                files: Vec::new(),
                dedup_files: Vec::new(),
            }
        }
        // At a start, openraft installs the current snapshot if it is newer than the applied state. It never
        // is, because both are read from the same row.
        SnapshotData::Virtual | SnapshotData::Outgoing(_) => {
            return Err(io::Error::other("a snapshot without files cannot be installed"));
        }
    };
    let ctx = &replica.ctx;
    let _installing = replica.snapshots.installing.lock();
    let mut state = replica.state.blocking_lock();
    if replica.is_retired() {
        // The range is a part of another one after a merge, and this instance is about to end.
        return Ok(());
    }
    if state.generation != generation {
        return Err(io::Error::other("a newer consensus instance owns this replica"));
    }
    if meta.last_log_id != staged.header.applied.log_id {
        return Err(io::Error::other("the files and the metadata of a snapshot do not match"));
    }
    let host = replica.host();
    // Their instances were ended before the snapshot was staged (`receive.rs`).
    let replicas = host.map(|host| host.superseded_by(&staged.header.descriptor));
    let replicas = replicas.unwrap_or_default();
    for absorbed in &replicas {
        // Locked left before right, as everywhere.
        let _state = absorbed.state.blocking_lock();
        absorbed.retired.store(true, Ordering::Release);
    }
    let absorbed = replicas.iter().map(|r| (r.key(), r.descriptor().span.clone())).collect();
    let old_span = Some(state.descriptor.span.clone());
    let marker = InstallMarker { old_span, staged, absorbed };
    write_marker(ctx, replica.key(), Some(codec::encode(&marker)))?;
    // What waits in memory must not be written over the rows of the snapshot.
    replicas.iter().map(|absorbed| &absorbed.rows).chain([&replica.rows]).for_each(Rows::reset);
    state.columns.clear();
    // A compaction of the old rows may not fit. But dropped files vanish from snapshots too, and an earlier leadership
    // may have left a read.
    if replica.expects_smaller_snapshot() && !ctx.data.has_snapshots() {
        ctx.data.drop_files(&state.descriptor.span).map_err(io::Error::other)?;
    }
    replica.set_expects_smaller_snapshot(false);
    let loaded = roll_forward(ctx, replica.key(), &marker).map_err(io::Error::other)?;
    state.replace(ReplicaState { generation, ..loaded });
    replica.note_gap(&state);
    let descriptor = state.descriptor.clone();
    let index = state.applied.index();
    withdraw_absorbed(replica, &descriptor, &marker)?;
    replica.publish(&state);
    replica.snapshots.has_replaced_rows.store(true, Ordering::Release);
    replica.durable.fetch_max(index, Ordering::AcqRel);
    drop(state);
    replica.applied.send_replace(index);
    ctx.events.descriptor_changed(descriptor);
    metrics::counter!(names::SNAPSHOTS_INSTALLED).increment(1);
    tracing::info!(range_id = %replica.range, replica_id = %replica.id, index, "snapshot installed");
    Ok(())
}

/// Completes an install that failed half way while the process kept running: its rows are deleted already,
/// but the applied state is still the old one. `None`: there is no such install. Blocking.
pub fn finish_install(replica: &Replica) -> Result<Option<ReplicaState>, StorageError> {
    if fault!(IgnoreFailedInstalls) {
        return Ok(None);
    }
    let (ctx, key) = (&replica.ctx, replica.key());
    let Some(bytes) = ctx.log.state(key, StateKind::InstallMarker)? else { return Ok(None) };
    let marker: InstallMarker = codec::decode(&bytes)?;
    let state = roll_forward(ctx, key, &marker)?;
    withdraw_absorbed(replica, &state.descriptor, &marker)?;
    Ok(Some(state))
}

/// Assigns the span of the snapshot to its range, and removes the absorbed replicas from the store.
fn withdraw_absorbed(
    replica: &Replica,
    descriptor: &RangeDescriptor,
    marker: &InstallMarker,
) -> io::Result<()> {
    let (ctx, host) = (&replica.ctx, replica.host());
    let absorbed: Vec<RangeId> = marker.absorbed.iter().map(|(key, _)| key.range).collect();
    let own = (replica.range, descriptor.span.clone());
    ctx.spans.take_over(own, &absorbed).map_err(io::Error::other)?;
    for range in absorbed {
        host.as_ref().and_then(|host| host.withdraw(range));
        ctx.events.publish(StoreEvent::ReplicaRemoved { range });
    }
    Ok(())
}

/// Whether an error of an install concerns only the replica whose snapshot was being installed, and not the
/// whole node.
pub fn is_install_error(error: &StorageError) -> bool {
    let is_gone = |e: &io::Error| e.kind() == io::ErrorKind::NotFound;
    match error {
        StorageError::EngineStopped { .. } => false,
        StorageError::Io(error) => is_gone(error) || error.raw_os_error() == Some(5),
        error => error.is_damage(),
    }
}

/// Performs all steps that follow the marker. Can be repeated after a failure. Blocking.
pub fn roll_forward(
    ctx: &StoreContext,
    key: ReplicaKey,
    marker: &InstallMarker,
) -> Result<ReplicaState, StorageError> {
    let StagedSnapshot { header, dir, files, dedup_files } = &marker.staged;
    ctx.erasure_watches.note_snapshot(&header.descriptor.span, header.applied.memory.floor);
    let absorbed = marker.absorbed.iter().map(|(_, span)| span);
    for span in marker.old_span.iter().chain([&header.descriptor.span]).chain(absorbed) {
        ctx.data.delete_span(span)?;
    }
    ctx.data_flushes.flush()?;
    ctx.faults.install_step(1)?;
    // Ingests hard links, so that the staged files are still there for another attempt after a crash.
    let links = dir.join("ingest");
    let _ = std::fs::remove_dir_all(&links);
    std::fs::create_dir_all(&links).map_err(StorageError::from)?;
    let mut linked = Vec::with_capacity(files.len());
    for (i, file) in files.iter().enumerate() {
        let path = links.join(format!("{i:06}.sst"));
        std::fs::hard_link(&file.path, &path).map_err(StorageError::from)?;
        linked.push(SnapshotFile { path, ..file.clone() });
    }
    let ingested = ctx.data.ingest(&linked);
    // One may have been built of the empty span.
    ctx.data.chunks().drop_span(&header.descriptor.span)?;
    ingested?;
    ctx.faults.install_step(2)?;
    let mut batch = DataBatch::new();
    batch.put_local(&LocalKey::Descriptor(key.range), &codec::encode(&header.descriptor));
    batch.put_local(&LocalKey::Applied(key.range), &codec::encode(&header.applied));
    // They describe the rows that were replaced.
    batch.delete_local(&LocalKey::Stats(key.range));
    batch.delete_local(&LocalKey::EarliestDeadline(key.range));
    for (absorbed, _) in &marker.absorbed {
        batch.delete_range(absorbed.range);
    }
    for path in dedup_files {
        let bytes = std::fs::read(path).map_err(StorageError::from)?;
        let records: Vec<DedupRecord> = codec::decode(&bytes)?;
        for (origin, ts, row) in records {
            batch.put_local(&LocalKey::Dedup { origin, ts }, &row);
        }
    }
    ctx.data.write(batch)?;
    ctx.data_flushes.flush()?;
    ctx.faults.install_step(3)?;
    for (absorbed, _) in &marker.absorbed {
        clear_away(ctx, *absorbed).map_err(StorageError::from)?;
    }
    if let Some(log_id) = header.applied.log_id {
        // Durable together with the removal of the marker. From then on, a log that ends before the applied
        // state has lost entries.
        let (upto, purged) = (log_id.index, encode_message(&log_id));
        ctx.log.submit(LogOp::Purge { replica: key, upto, purged });
    }
    write_marker(ctx, key, None).map_err(StorageError::from)?;
    let _ = std::fs::remove_dir_all(dir);
    ReplicaState::load(&ctx.data, key.range)?.ok_or_else(|| {
        StorageError::from(io::Error::other("an installed range is missing on disk"))
    })
}

/// Sets or clears the install marker, synced. Blocking.
fn write_marker(
    ctx: &StoreContext,
    replica: ReplicaKey,
    marker: Option<Vec<u8>>,
) -> io::Result<()> {
    let kind = StateKind::InstallMarker;
    ctx.sync_log_blocking(|done| match marker {
        Some(bytes) => LogOp::PutState { replica, kind, bytes, done },
        None => LogOp::DeleteState { replica, kind, done },
    })
}
