//! Makes the Raft group follow the table of members: learner, joint configuration, new voters.
//!
//! Each step follows from the table and the configuration alone, so that a later leader continues at the same point.

use super::fault::{MemberFault, find_faults, has_quorum};
use super::order::store;
use crate::member::{MemberClient, Meta};
use crate::registry::{HEARTBEAT, Registry};
use crate::state::{MemberTable, NodeIntent};
use isotherm_raft::group::Configuration;
use isotherm_types::NodeId;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(200);
/// How long a new voter waits for nodes that send no heartbeats. They learn of it from other nodes.
const NODES_TIMEOUT: Duration = Duration::from_secs(3);

/// Completes changes while this member leads in `term`, until dropped.
pub(crate) async fn drive_members(
    meta: &Meta,
    registry: &Registry,
    client: &dyn MemberClient,
    term: u64,
) {
    let (mut revision, mut since) = (0, Instant::now());
    loop {
        tokio::time::sleep(TICK).await;
        let table = meta.state().member_table().clone();
        if !table.is_stored() {
            continue;
        }
        if table.revision != revision {
            (revision, since) = (table.revision, Instant::now());
        }
        let is_announced = table.joining.is_none() || do_nodes_know(registry, since);
        if let Err(why) = Box::pin(step(meta, client, table, is_announced, term)).await {
            tracing::debug!(why, "a step of a change of the members failed, trying again");
        }
    }
}

/// Whether the nodes have got a table that is in use `since` then: they may outlive all members that they knew before.
fn do_nodes_know(registry: &Registry, since: Instant) -> bool {
    let view = registry.view();
    let knows = |node: &NodeId| {
        view.state.intent(*node) == NodeIntent::Decommissioned
            || view.reports.nodes.heartbeat(*node).is_some_and(|(at, _)| at > since + HEARTBEAT)
    };
    since.elapsed() >= NODES_TIMEOUT || view.state.nodes().keys().all(knows)
}

async fn step(
    meta: &Meta,
    client: &dyn MemberClient,
    table: MemberTable,
    is_announced: bool,
    term: u64,
) -> Result<(), String> {
    let Some((mut next, entry)) = meta.group().settled_configuration() else { return Ok(()) };
    let Some(voters) = next.voters.last().cloned() else { return Ok(()) };
    let target = table.target();
    if !voters.contains(&meta.me()) {
        // Only in the joint configuration: before it, a single member has no successor.
        meta.group().transfer_away().await;
        return Ok(());
    }
    if next.voters.len() > 1 || (voters == target && next.members != target) {
        next = Configuration { voters: vec![voters.clone()], members: voters };
    } else if voters == target {
        return finish(meta, table, term).await;
    } else {
        let faults = find_faults(meta, client, &table).await;
        let missing = target.difference(&next.members).next().copied();
        let is_ready = if let Some(id) = missing {
            next.members.insert(id);
            // Any other process must not get the log, and its term must not depose this leader.
            faults.get(&id).is_none_or(|fault| *fault == MemberFault::Behind)
        } else {
            next.voters.push(target.clone());
            is_announced
                && has_quorum(&target, &faults)
                && target.difference(&voters).all(|id| !faults.contains_key(id))
        };
        if !is_ready || meta.member_table().revision != table.revision {
            return Ok(());
        }
    }
    meta.group().configure(&next, entry, term).await.map_err(|error| error.to_string())?;
    tracing::info!(voters = ?next.voters, members = ?next.members, "the meta group has changed");
    Ok(())
}

async fn finish(meta: &Meta, mut table: MemberTable, term: u64) -> Result<(), String> {
    if !table.is_changing() {
        return Ok(());
    }
    table.joining = None;
    if let Some(id) = table.leaving.take() {
        table.addresses.remove(&id);
        table.removed.insert(id);
    }
    store(meta, table, term).await.map_err(|error| error.message)
}
