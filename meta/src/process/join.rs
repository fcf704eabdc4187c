//! How a member without data becomes part of the group.

use super::follow_members::ask_for_table;
use crate::error::MetaError;
use crate::member::{Admission, MemberClient, Meta, VoterReadmission, was_admitted_with};
use crate::state::MetaState;
use isotherm_raft::Group;
use isotherm_storage::LogEngine;
use isotherm_types::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How much longer each member waits than the one before it until it initializes the group itself.
const INITIALIZE_STEP: Duration = Duration::from_secs(2);

/// Refuses a `--join` that no change of the members explains: its operator expects members that would never vote.
pub(super) async fn check_members(
    meta: &Meta,
    log: &dyn LogEngine,
    client: &dyn MemberClient,
    ids: &[NodeId],
) -> Result<(), MetaError> {
    let actual = meta.group().voters().await;
    let is_explained = || {
        let table = meta.member_table();
        // A recovery does not know the members that were lost.
        table.generation > 0 || (table.is_stored() && ids.iter().all(|id| table.knows(*id)))
    };
    if actual.is_empty() || actual == ids || is_explained() || was_admitted_with(log, ids) {
        return Ok(());
    }
    // The members may have changed while this one was down.
    ask_for_table(meta, client).await;
    if is_explained() {
        return Ok(());
    }
    Err(MetaError::OtherMembers { actual, configured: ids.to_vec() })
}

/// Readmits member `me`, whose data directory is empty, or initializes a new group of `ids`.
pub(super) async fn join_group(
    readmission: VoterReadmission,
    ids: Vec<NodeId>,
    me: NodeId,
    stop: CancellationToken,
) -> Result<(), MetaError> {
    let group = readmission.group.clone();
    match stop.run_until_cancelled(readmission.run(&ids)).await {
        Some(Ok(Admission::New)) => initialize(group, ids, me, stop).await,
        Some(Ok(Admission::OtherMembers(actual))) => {
            return Err(MetaError::OtherMembers { actual, configured: ids });
        }
        Some(Err(error)) => tracing::error!(%error, "this member cannot be readmitted"),
        Some(Ok(Admission::Readmitted)) | None => {}
    }
    Ok(())
}

/// Initializes a new group with its members. Every member may do it, and each then campaigns: so the
/// member with the lowest id does it at once, and the others only if no leader is elected in time.
async fn initialize(
    group: Arc<Group<MetaState>>,
    ids: Vec<NodeId>,
    me: NodeId,
    stop: CancellationToken,
) {
    let rank = ids.iter().filter(|id| **id < me).count();
    let delay = INITIALIZE_STEP * u32::try_from(rank).unwrap_or(u32::MAX);
    let initialize = async {
        let mut leadership = group.leadership();
        let led = leadership.wait_for(|l| l.leader.is_some());
        if tokio::time::timeout(delay, led).await.is_err()
            && let Err(error) = group.initialize(&ids).await
        {
            tracing::error!(%error, "the meta group cannot be initialized");
        }
    };
    stop.run_until_cancelled(initialize).await;
}
