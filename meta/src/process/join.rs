//! How a member without data becomes part of the group.

use super::follow_members::ask_for_table;
use crate::error::MetaError;
use crate::member::{
    JoinOutcome, MemberClient, Meta, VoterReadmission, ask_all, was_admitted_with,
};
use crate::state::MetaState;
use crate::upgrade::too_old;
use isotherm_raft::Group;
use isotherm_storage::LogEngine;
use isotherm_types::{ClusterVersion, NodeId};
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

/// Fails if another member of the cluster has software that is too old. As the leader, this member would refuse the
/// nodes of that release, and they would all end.
pub(super) async fn check_releases(
    meta: &Meta,
    client: &dyn MemberClient,
) -> Result<(), MetaError> {
    if meta.state().version() >= ClusterVersion::OLDEST {
        return Ok(());
    }
    for (id, report) in ask_all(client, meta.others()).await {
        let is_own = |of| meta.cluster().is_none_or(|own| own == of);
        let report = report.ok().filter(|r| r.member == id && r.cluster.is_none_or(is_own));
        let name = format!("meta member {}", id.get());
        if let Some(why) = report.and_then(|report| too_old(&name, report.supports)) {
            return Err(MetaError::OldMember(why));
        }
    }
    Ok(())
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
        Some(Ok(JoinOutcome::New)) => initialize(group, ids, me, stop).await,
        Some(Ok(JoinOutcome::OtherMembers(actual))) => {
            return Err(MetaError::OtherMembers { actual, configured: ids });
        }
        Some(Err(error)) => tracing::error!(%error, "this member cannot be readmitted"),
        Some(Ok(JoinOutcome::Readmitted)) | None => {}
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::member::MemberReport;
    use futures::future::BoxFuture;
    use isotherm_local_net::Net;
    use isotherm_raft::{GroupOptions, MemberRole};
    use isotherm_storage::{LogOptions, RocksLog};
    use isotherm_types::RaftTiming;

    struct Other(MemberReport);

    impl MemberClient for Other {
        fn report<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<MemberReport, String>> {
            Box::pin(async { Ok(self.0.clone()) })
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn member_ends_if_another_one_is_too_old() {
        let (dir, me) = (tempfile::tempdir().unwrap(), NodeId(1));
        let log: Arc<dyn LogEngine> =
            Arc::new(RocksLog::open(dir.path(), LogOptions::default()).unwrap());
        let (timing, role) = (RaftTiming::META, MemberRole::Votes);
        let options = GroupOptions { member: me, timing, snapshot_every: 50, role };
        let sender = Arc::new(Net::default()).sender(me);
        let group =
            Group::<MetaState>::open(options, log.clone(), Arc::default(), sender).await.unwrap();
        let members = [1, 2].map(|id| (NodeId(id), format!("meta:{id}"))).into();
        let meta = Meta::new(me, members, group.clone(), Arc::default());
        let other = |supports| Other(MemberReport { member: NodeId(2), supports, ..meta.report() });

        check_releases(&meta, &other(ClusterVersion::OLDEST)).await.unwrap();
        let old = other(ClusterVersion(ClusterVersion::OLDEST.0 - 1));
        let refused = check_releases(&meta, &old).await.unwrap_err().to_string();
        assert!(refused.contains("meta member 2") && refused.contains("c3300c34"), "{refused}");
        group.shutdown().await;
        drop((meta, group));
        crate::process::close_log(log).await;
    }
}
