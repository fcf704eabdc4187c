//! Damage that is not limited to one replica: the node does not start.
//!
//! The damage is recorded in the data directory and survives restarts, so that a node whose log lost votes,
//! or whose data cannot be compacted, does not join and leave again and again. Its ranges continue without
//! it, and their replicas are rebuilt on other nodes when it has been down for long enough. After a check of
//! the disk an operator passes `--clear-damage`: then every replica in the directory is treated as one that
//! lost acknowledged entries. That is refused unless their ranges have a quorum without this node.
//!
//! If only the files of the data engine are corrupt, no vote is lost. The node then needs no operator: it waits for the same
//! quorums, deletes that engine, and has its replicas rebuilt.

mod quorum;

use crate::NodeError;
use isotherm_proto::WireError;
use isotherm_proto::internal::ReportDamageRequest;
use isotherm_proto::internal::error::Code;
use isotherm_rangestore::{Store, StoreError};
use isotherm_storage::{Damage, DataDir, Identity, OnFatal, RocksLog, StorageError};
use isotherm_transport::MetaLink;
use isotherm_types::NodeId;
use isotherm_types::limits::{REPAIRED_FILES_MAX, cut_text};
use quorum::Needed;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Begins the mark of a node that could still serve, and has ended only to rebuild its data.
const TOTAL_LOSS: &str = "all replicas depend on a damaged file: ";
/// Begins the report of a node that needs no `--clear-damage`.
const WAITS: &str =
    "it rebuilds them by itself once its ranges have an intact quorum on other nodes; ";
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
const REPORT_PAUSE: Duration = Duration::from_millis(100);
/// Interval at which a node asks whether it can do without its replicas.
const REBUILD_PAUSE: Duration = Duration::from_secs(1);

/// The error with which a damaged node ends.
pub(crate) fn error(dir: &DataDir, what: String) -> NodeError {
    // An earlier mark stays, and decides what the next start does.
    let needs_restart = is_rebuilt(dir, &what) && awaits_start_over(dir).unwrap_or(false);
    NodeError::Damaged {
        path: dir.path().to_owned(),
        what,
        identity: dir.identity(),
        needs_restart,
    }
}

/// Whether the next start repairs this damage by [`start_over`].
fn is_rebuilt(dir: &DataDir, what: &str) -> bool {
    let is_of_data = what.starts_with(TOTAL_LOSS) || Damage::is_corruption_in(what, dir.data_dir());
    is_of_data && dir.identity().is_some()
}

/// Whether the directory is marked with damage that needs no operator.
pub(crate) fn awaits_start_over(dir: &DataDir) -> Result<bool, NodeError> {
    Ok(dir.damage()?.is_some_and(|damage| is_rebuilt(dir, &damage.what)))
}

/// Waits until the store has damage that costs all its replicas, and every range can do without them. Returns the damage.
pub(crate) async fn total_loss(store: &Store, meta: &MetaLink, node: NodeId) -> String {
    loop {
        tokio::time::sleep(REBUILD_PAUSE).await;
        // The permission is reserved, so of two such nodes one serves on.
        if let Some(what) = store.repairs().total_loss
            && store.replicas().iter().all(|status| quorum::survives(&status.descriptor, node))
            && meta.can_node_stop(node, true).await.is_ok()
        {
            return format!("{TOTAL_LOSS}{what}");
        }
    }
}

/// Deletes the data engine, as soon as every range has an intact quorum without this node. The mark stays until the store is open.
pub(crate) async fn start_over(
    dir: &Arc<DataDir>,
    log: &Arc<RocksLog>,
    meta: &[String],
    stop: &CancellationToken,
) -> Result<(), NodeError> {
    let (Some(damage), Some(identity)) = (dir.damage()?, dir.identity()) else { return Ok(()) };
    let refused = |why: &str| NodeError::Damaged {
        path: dir.path().to_owned(),
        what: format!("the node does not rebuild them, because {why}: {}", damage.what),
        identity: Some(identity),
        needs_restart: false,
    };
    let confirmed = async {
        loop {
            match quorum::confirm(meta, identity, Needed::Majority).await {
                Ok(ranges) => return Ok(Some(ranges)),
                // Another node has found damage meanwhile, and may need this one for its own repair.
                Err(_) if damage.what.starts_with(TOTAL_LOSS) => return Ok(None),
                Err(lack) if !lack.is_lasting => {
                    tracing::warn!(why = lack.why, "the data of this node cannot be rebuilt yet");
                    report(meta, identity, &format!("{WAITS}{}", damage.what)).await;
                    tokio::time::sleep(REBUILD_PAUSE).await;
                }
                Err(lack) => return Err(refused(&lack.why)),
            }
        }
    };
    let confirmed = stop.run_until_cancelled(confirmed).await;
    let Some(ranges) = confirmed.unwrap_or_else(|| Err(refused("it was told to stop")))? else {
        return clear(dir);
    };
    let (dir, log) = (dir.clone(), log.clone());
    let delete =
        move || isotherm_rangestore::start_over(&*log, dir.data_dir(), identity.node, &ranges);
    if !isotherm_task::blocking(delete).await.map_err(|e| NodeError::Serve(e.to_string()))?? {
        return Err(refused(&format!("over {REPAIRED_FILES_MAX} files were damaged within a day")));
    }
    tracing::warn!(error = damage.what, "the damaged data are deleted: every replica is rebuilt");
    Ok(())
}

/// Reports the damage to the meta service, which shows it in the cluster status. Gives up after
/// `REPORT_TIMEOUT`: the next start reports it again.
pub(crate) async fn report(meta: &[String], identity: Identity, what: &str) {
    let link = MetaLink::new(meta.to_vec());
    link.pin(identity.cluster.get());
    let mut what = what.to_owned();
    cut_text(&mut what);
    let request = ReportDamageRequest {
        cluster_id: identity.cluster.get(),
        node_id: identity.node.get(),
        what,
    };
    let send = async || {
        let mut leader = link.leader().await?;
        let response = leader.report_damage(request.clone()).await;
        let response = response
            .map_err(|status| WireError::new(Code::Unavailable, status.message().to_owned()))?;
        link.check(response.into_inner().error)
    };
    let reported = async {
        while let Err(error) = send().await {
            tracing::debug!(%error, "damage report failed, retrying");
            link.forget_leader();
            tokio::time::sleep(REPORT_PAUSE).await;
        }
    };
    if tokio::time::timeout(REPORT_TIMEOUT, reported).await.is_err() {
        tracing::warn!("the damage could not be reported to the meta service");
    }
}

/// Refuses a directory that is marked as damaged, unless the operator passed `--clear-damage`.
pub(crate) fn check(dir: &DataDir, clear_damage: bool) -> Result<(), NodeError> {
    match dir.damage()? {
        Some(damage) if damage.is_failed_write() => clear(dir),
        Some(damage) if !clear_damage => Err(error(dir, damage.what)),
        _ => Ok(()),
    }
}

/// Refuses to clear damage unless every range of this node has a quorum without it. Must precede the opening of
/// the log, which deletes what follows a damaged record.
pub(crate) async fn check_quorums(
    dir: &DataDir,
    meta: &[String],
    stop: &CancellationToken,
) -> Result<(), NodeError> {
    // A node without an identity has no replicas.
    let (Some(damage), Some(identity)) = (dir.damage()?, dir.identity()) else { return Ok(()) };
    tracing::info!("checking that the ranges of this node have a quorum without it");
    let confirmed = stop.run_until_cancelled(quorum::confirm(meta, identity, Needed::Leader)).await;
    let confirmed = confirmed.map(|ended| ended.map(drop).map_err(|lack| lack.why));
    let confirmed = confirmed.unwrap_or_else(|| Err("the node was told to stop".to_owned()));
    let path = dir.path().to_owned();
    confirmed.map_err(|why| NodeError::DamageNotCleared { path, what: damage.what, identity, why })
}

/// Removes the damage mark. After real damage the store must be open first.
pub(crate) fn clear(dir: &DataDir) -> Result<(), NodeError> {
    if dir.damage()?.is_some() {
        tracing::warn!(path = %dir.path().display(), "damage mark cleared");
        dir.clear_damage()?;
    }
    Ok(())
}

/// Converts an error of opening the databases: if its cause is damage, marks the directory as damaged.
pub(crate) fn mark_if_damage(dir: &DataDir, failed: NodeError) -> NodeError {
    let is_damage = match &failed {
        NodeError::Storage(error) => error.is_damage(),
        NodeError::Store(error) => StoreError::is_damage(error),
        _ => false,
    };
    if !is_damage {
        return failed;
    }
    let what = failed.to_string();
    if let Err(error) = dir.note_damage(&what) {
        tracing::error!(%error, "the damage cannot be recorded in the data directory");
    }
    error(dir, what)
}

/// Handler for a failed write of the log: aborts the process, as the default handler does, and marks the
/// directory as damaged before if the cause is damage.
pub(crate) fn on_fatal(dir: Arc<DataDir>) -> OnFatal {
    Arc::new(move |error: &StorageError| {
        if error.is_damage()
            && let Err(error) = dir.note_damage(&error.to_string())
        {
            tracing::error!(%error, "the damage cannot be recorded in the data directory");
        }
        tracing::error!(%error, "writing the log failed: the process ends. Check the disk, and start the node again");
        std::process::abort();
    })
}
