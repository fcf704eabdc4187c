//! Which members count for a quorum now. Only responses after the question count: a member may just have stopped.

use crate::member::{MemberClient, MemberReport, Meta, ask_all};
use crate::state::MemberTable;
use isotherm_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use thiserror::Error;

/// Time that a member has to store the last entry.
const PATIENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(20);

/// Why a member does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub(crate) enum MemberFault {
    #[error("does not respond: start it; with --certs it needs a node certificate for its address")]
    Silent,
    #[error("has the address of a process with another --id")]
    OtherId,
    #[error(
        "belongs to another cluster: start it with an empty data directory, and with the present members in --join"
    )]
    OtherCluster,
    #[error("has a state from before a recovery: start it with an empty data directory")]
    Replaced,
    #[error("has older software than the cluster needs: upgrade it")]
    OldSoftware,
    #[error("has not reached the other members: its --join must name them")]
    Unaware,
    #[error("is catching up")]
    Behind,
}

pub(super) type Faults = BTreeMap<NodeId, MemberFault>;

fn fault_in(meta: &Meta, id: NodeId, report: &MemberReport) -> Option<MemberFault> {
    if report.member != id {
        Some(MemberFault::OtherId)
    } else if report.cluster.is_some() && report.cluster != meta.cluster() {
        Some(MemberFault::OtherCluster)
    } else if report.is_replaced_by(meta.generation()) {
        Some(MemberFault::Replaced)
    } else if report.supports < meta.state().version() {
        Some(MemberFault::OldSoftware)
    } else if report.cluster.is_none() && !report.table.is_stored() {
        Some(MemberFault::Unaware)
    } else {
        report.is_learning.then_some(MemberFault::Behind)
    }
}

/// On the leader: the members of `table` that do not count.
pub(crate) async fn find_faults(
    meta: &Meta,
    client: &dyn MemberClient,
    table: &MemberTable,
) -> Faults {
    let (asked, last) = (Instant::now(), meta.last_log_index());
    let others = table.addresses.clone().into_iter().filter(|(id, _)| *id != meta.me()).collect();
    let mut faults = Faults::new();
    for (id, response) in ask_all(client, others).await {
        let fault =
            response.map_or(Some(MemberFault::Silent), |report| fault_in(meta, id, &report));
        faults.extend(fault.map(|fault| (id, fault)));
    }
    loop {
        let mut behind = meta.members_behind(last, PATIENCE * 2);
        behind.retain(|id| !faults.contains_key(id));
        if behind.is_empty() || asked.elapsed() >= PATIENCE {
            faults.extend(behind.into_iter().map(|id| (id, MemberFault::Behind)));
            return faults;
        }
        tokio::time::sleep(POLL).await;
    }
}

pub(super) fn has_quorum(voters: &BTreeSet<NodeId>, faults: &Faults) -> bool {
    voters.iter().filter(|id| !faults.contains_key(*id)).count() > voters.len() / 2
}
