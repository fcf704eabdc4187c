//! Reads the replicated state from the data directory of a member that has ended. Nothing is changed.

use crate::state::{Command, MetaState};
use isotherm_codec as codec;
use isotherm_raft::StateMachine;
use isotherm_raft::entry_codec::decode_message;
use isotherm_raft::group::Saved;
use isotherm_raft::inspect::{LogSummary, entries};
use isotherm_raft::types::EntryPayload;
use isotherm_storage::StateKind;
use isotherm_storage::inspect::{ReadOnlyDir, ReadOnlyLog};
use isotherm_types::{ClusterId, ClusterVersion, RangeId, Timestamp};
use std::io;
use std::path::Path;

/// What a member had of the replicated state when it ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSummary {
    /// Index of the last entry that the summary includes: the last one that the member is known to have
    /// committed.
    pub applied_index: u64,
    /// Index of the last log entry.
    pub last_index: u64,
    /// Term of the member's last vote.
    pub term: u64,
    /// The cluster; `None` before it is founded.
    pub cluster: Option<ClusterId>,
    /// The rules and formats that the cluster uses.
    pub version: ClusterVersion,
    /// Number of ranges in the partition map.
    pub ranges: usize,
    /// Number of registered nodes.
    pub nodes: usize,
    /// Number of moves that had not ended.
    pub moves: usize,
    /// Number of merges that had not ended.
    pub merges: usize,
    /// Number of settings that were changed.
    pub settings: usize,
    /// First and last timestamp that the last leader was allowed to issue.
    pub window: (Timestamp, Timestamp),
    /// The member that the window belongs to.
    pub window_member: u64,
    /// The oldest timestamp that can be read.
    pub safe_point: Timestamp,
}

/// Restores the state in `dir`, which must be that of a member: the last snapshot, and the entries after it
/// that are known to be committed. `None` if the member never wrote anything. Blocks, and needs as much
/// memory as a running member.
pub fn read(dir: &ReadOnlyDir) -> io::Result<Option<StoredSummary>> {
    let Some((state, found, applied)) = replay(&dir.raft_dir(), true)? else { return Ok(None) };
    let window = state.window();
    Ok(Some(StoredSummary {
        applied_index: applied.unwrap_or(0),
        last_index: found.last.or(found.purged).map_or(0, |id| id.index),
        term: found.vote.map_or(0, |vote| vote.leader_id.term),
        cluster: state.cluster(),
        version: state.version(),
        ranges: state.ranges().len(),
        nodes: state.nodes().len(),
        moves: state.moves().running().count(),
        merges: state.merges().running().count(),
        settings: state.settings().len() + state.catalog().entries().len(),
        window: (window.low, window.high),
        window_member: window.leader_id.member.get(),
        safe_point: state.safe_point(),
    }))
}

/// The state after all entries of a log. The last ones may have been acknowledged without this member knowing it, and
/// none was reported as failed.
pub(crate) fn read_whole_log(raft_dir: &Path) -> io::Result<Option<MetaState>> {
    Ok(replay(raft_dir, false)?.map(|(state, ..)| state))
}

/// Also returns the index of the last entry that was applied.
fn replay(
    raft_dir: &Path,
    only_committed: bool,
) -> io::Result<Option<(MetaState, LogSummary, Option<u64>)>> {
    let Some(log) = ReadOnlyLog::open(raft_dir).map_err(io::Error::other)? else {
        return Ok(None);
    };
    let replicas = log.replicas().map_err(io::Error::other)?;
    let Some(key) = replicas.into_iter().find(|key| key.range == RangeId::META) else {
        return Ok(None);
    };
    let found = LogSummary::read(&log, key)?;
    let mut state = MetaState::default();
    let mut applied = None;
    if let Some(bytes) = log.state(key, StateKind::StateMachine).map_err(io::Error::other)? {
        let Saved { meta, state: snapshot } = decode_message(&bytes)?;
        state.restore(&snapshot).map_err(io::Error::other)?;
        applied = meta.last_log_id.map(|id| id.index);
    }
    let committed = found.committed.map(|id| id.index);
    for entry in entries(&log, key, applied.map_or(0, |index| index + 1)) {
        let (entry, _) = entry?;
        if only_committed && committed.is_none_or(|committed| entry.log_id.index > committed) {
            break;
        }
        if let EntryPayload::Normal(command) = &entry.payload {
            let command: Command = codec::decode(&command.0).map_err(io::Error::other)?;
            state.apply_command(entry.log_id.leader_id.term, command);
        }
        applied = Some(entry.log_id.index);
    }
    Ok(Some((state, found, applied)))
}
