//! Checks that every range of a damaged node has a quorum without it.
//!
//! `--clear-damage` takes the votes of all replicas of the node, and only a leader on another node can replace
//! them. The meta service shows a node as up for some seconds after its end, so another node counts only if it
//! sends a heartbeat during the check. A damaged node sends none: two that start together do not count each
//! other.

use isotherm_client::{Client, ClientError, ClientOptions, NodeState, RangeLocation};
use isotherm_storage::Identity;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, ReplicaDescriptor, ReplicaRole};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Time that the other nodes have to elect leaders, and to report them.
const LEADERS_WITHIN: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(500);

/// What a range with two voters needs on the other node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Needed {
    /// The replicas of this node keep their rows, and can vote again.
    Leader,
    /// They never start again, so such a range would be lost.
    Majority,
}

/// Why a range is not known to have a quorum without the node.
pub(super) struct Lack {
    pub why: String,
    /// Whether waiting cannot help.
    pub is_lasting: bool,
}

/// Whether the other replicas of `range` are a quorum, if they are intact.
pub(super) fn survives(range: &RangeDescriptor, node: NodeId) -> bool {
    is_quorum(range, |replica| replica.node != node)
}

/// Waits until every range of the node is known to have a quorum without it, and returns them.
pub(super) async fn confirm(
    meta: &[String],
    identity: Identity,
    needed: Needed,
) -> Result<Vec<RangeDescriptor>, Lack> {
    let unknown = |error: ClientError| Lack {
        why: format!("the meta service does not say whether other nodes have a quorum: {error}"),
        is_lasting: false,
    };
    let options = ClientOptions { meta: meta.to_vec(), ..ClientOptions::default() };
    let client = Client::connect(options).map_err(unknown)?;
    client.pin(identity.cluster);
    // The replicas of a node that was cleared just before need this long to tell their leaders that they do not vote.
    let since = Instant::now() + Duration::from_millis(identity.timing.election_max_ms);
    let node = identity.node;
    loop {
        let mut others = heard_since(&client, since).await.map_err(unknown)?;
        others.remove(&node);
        let mut own = client.admin().ranges(&KeyRange::all()).await.map_err(unknown)?;
        own.retain(|range| range.descriptor.replica_on(node).is_some());
        // After the list: a recovery excludes a node before it replaces its ranges, of which it may have the newest copies.
        if needed == Needed::Majority && !is_member(&client, node).await.map_err(unknown)? {
            return Err(Lack {
                why: "it is no longer a part of the cluster".to_owned(),
                is_lasting: true,
            });
        }
        let is_possible = |range: &RangeDescriptor| {
            survives(range, node) || (needed == Needed::Leader && is_pair(range))
        };
        if let Some(range) = own.iter().map(|range| &range.descriptor).find(|d| !is_possible(d)) {
            let why = format!(
                "{} has no quorum without this node, because it has too few other replicas",
                range.id
            );
            return Err(Lack { why, is_lasting: true });
        }
        let Some(first) = own.iter().find(|range| !has_quorum_on(range, &others)) else {
            return Ok(own.into_iter().map(|range| range.descriptor).collect());
        };
        if Instant::now() >= since + LEADERS_WITHIN {
            let why = format!(
                "{} has no quorum without this node. Start the nodes that are down, wait until \
                 `isotherm status` counts no unavailable ranges, and try again",
                first.descriptor.id
            );
            return Err(Lack { why, is_lasting: false });
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn is_member(client: &Client, id: NodeId) -> Result<bool, ClientError> {
    let nodes = client.admin().nodes().await?;
    Ok(nodes.iter().any(|node| node.id == id && node.state != NodeState::Decommissioned))
}

/// The nodes whose last heartbeat arrived after `since`.
async fn heard_since(client: &Client, since: Instant) -> Result<BTreeSet<NodeId>, ClientError> {
    // Taken before the request, so that a slow response makes no heartbeat look newer.
    let period = Instant::now().saturating_duration_since(since);
    let nodes = client.admin().nodes().await?;
    let heard = nodes.iter().filter(|node| {
        matches!(node.state, NodeState::Up | NodeState::ReadOnly) && node.last_heartbeat < period
    });
    Ok(heard.map(|node| node.id).collect())
}

/// Whether one of `nodes` leads the range, with a quorum of intact replicas on `nodes`.
fn has_quorum_on(range: &RangeLocation, nodes: &BTreeSet<NodeId>) -> bool {
    range.leader.is_some_and(|leader| nodes.contains(&leader))
        && (is_pair(&range.descriptor)
            || is_quorum(&range.descriptor, |replica| {
                nodes.contains(&replica.node) && range.live_replicas.contains(&replica.id)
            }))
}

/// With two voters a leader suffices: it has every entry, and gives the other one its vote back (ADR 0013).
fn is_pair(range: &RangeDescriptor) -> bool {
    range.is_stable() && range.voters().count() == 2
}

/// Whether `counts` selects a majority of the voters; while they change, of the old and of the new ones.
fn is_quorum(range: &RangeDescriptor, counts: impl Fn(&ReplicaDescriptor) -> bool) -> bool {
    [ReplicaRole::Incoming, ReplicaRole::Outgoing].into_iter().all(|absent| {
        let voters = || range.voters().filter(move |voter| voter.role != absent);
        voters().filter(|voter| counts(voter)).count() > voters().count() / 2
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::RangeId;

    #[test]
    fn quorum_needs_a_leader_and_intact_majorities_on_the_other_nodes() {
        let nodes = [1, 2, 3, 4].map(NodeId);
        let mut descriptor = RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes);
        descriptor.replicas[2].role = ReplicaRole::Outgoing;
        descriptor.replicas[3].role = ReplicaRole::Incoming;
        let mut range = RangeLocation {
            leader: Some(NodeId(2)),
            live_replicas: descriptor.replicas.iter().map(|replica| replica.id).collect(),
            descriptor,
            size_bytes: 0,
            load: Default::default(),
        };
        let on = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        assert!(has_quorum_on(&range, &on(&[2, 3, 4])));
        assert!(!has_quorum_on(&range, &on(&[1, 3, 4])), "no leader");
        assert!(!has_quorum_on(&range, &on(&[2, 3])), "one of the new voters");
        assert!(!has_quorum_on(&range, &on(&[2, 4])), "one of the old voters");
        range.live_replicas.pop();
        assert!(!has_quorum_on(&range, &on(&[2, 3, 4])), "a replica that is not intact");
    }
}
