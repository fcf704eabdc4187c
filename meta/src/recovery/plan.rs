//! Decides what the meta service continues with, and carries that out.

use super::directory::{self, Remains};
use super::error::{MetaRecoveryError, after_step};
use super::inventory::{NodeInventory, addresses};
use super::map;
use crate::membership::MemberOrder;
use crate::nodes::with_gap;
use crate::state::{Kind, MemberTable, MetaState, NextGeneration, NodeIntent};
use futures::future::try_join_all;
use isotherm_storage::Identity;
use isotherm_transport::check_reachable;
use isotherm_types::limits::ADDRESS_BYTES_MAX;
use isotherm_types::{
    ClusterId, ClusterVersion, HighWater, KeyRange, NodeId, RaftTiming, RangeDescriptor, RangeId,
    RangeMap,
};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The member that continues, and the way to the nodes.
#[derive(Debug, Clone)]
pub struct RecoveryOptions {
    /// Data directory of a stopped member, or an empty or new one.
    pub data_dir: PathBuf,
    /// Id of the member. Default: the one that the directory belongs to, or 1.
    pub id: Option<u64>,
    /// Address under which other processes will reach the member.
    pub address: String,
    /// Addresses of some nodes. Not needed if the directory has a state.
    pub nodes: Vec<String>,
}

/// What a recovery has found, for the operator to confirm.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RecoverySummary {
    /// The cluster of the nodes.
    pub cluster: ClusterId,
    /// The rules and formats that it uses.
    pub version: ClusterVersion,
    /// The generation that the meta service will have.
    pub generation: u64,
    /// Id of its only member.
    pub member: u64,
    /// Whether the directory has a state of this cluster.
    pub has_survivor: bool,
    /// Why the state in the directory cannot be read.
    pub damage: Option<String>,
    /// The nodes that have responded.
    pub nodes: Vec<NodeId>,
    /// The nodes that have not.
    pub missing_nodes: Vec<NodeId>,
    /// Number of ranges.
    pub ranges: usize,
    /// Keys without a known range. They are unavailable until their nodes return, or the ranges are recovered.
    pub unknown_spans: Vec<KeyRange>,
    /// Number of settings that were changed.
    pub settings: usize,
    /// Number of users.
    pub users: usize,
    /// Number of tokens.
    pub tokens: usize,
    /// Number of indexes.
    pub indexes: usize,
}

/// A recovery that is ready to be applied.
pub struct MetaRecovery {
    options: RecoveryOptions,
    summary: RecoverySummary,
    inventory: NodeInventory,
    state: MetaState,
    ranges: Vec<RangeDescriptor>,
    /// What the states and the descriptors prove.
    marks: HighWater,
}

impl MetaRecovery {
    /// Reads the directory, and asks all nodes with the credentials of this process. Changes nothing.
    pub async fn plan(options: RecoveryOptions) -> Result<Self, MetaRecoveryError> {
        check_options(&options)?;
        let remains = directory::read(options.data_dir.clone()).await?;
        let mut inventory = first_nodes(&options, &remains).await?;
        let cluster = inventory.cluster()?;
        check_owner(&options, &remains, cluster)?;
        let survivor = remains.state.filter(|state| state.cluster() == Some(cluster));
        inventory.ask(survivor.as_ref().map(addresses).unwrap_or_default(), Some(cluster)).await?;
        let state = newer(inventory.newest_copy(cluster).await?, survivor.as_ref())?;

        let generations = inventory.nodes.iter().map(|node| node.report.generation);
        let last = generations.fold(state.revision().generation, u64::max);
        let member =
            options.id.or(remains.identity.map(|identity| identity.node.get())).unwrap_or(1);
        let mut members = BTreeSet::from_iter(state.member_table().addresses.clone());
        members.insert((NodeId(member), options.address.clone()));
        inventory.check_no_leader(members, last).await?;
        // The replicas of an excluded node may have a history of their own.
        let belongs = |node: NodeId| state.intent(node) != NodeIntent::Decommissioned;
        inventory.nodes.retain(|node| belongs(node.report.node));
        // Fails if none is left.
        inventory.cluster()?;
        let lists = inventory.nodes.iter().map(|node| node.require(node.client.descriptors()));
        let mut descriptors: Vec<RangeDescriptor> =
            try_join_all(lists).await?.into_iter().flatten().collect();
        let mut marks = state.high_water();
        if let Some(survivor) = &survivor {
            descriptors.extend(survivor.ranges_for(&state));
            marks = marks.join(survivor.high_water());
        }
        let marks =
            descriptors.iter().map(|d| HighWater::of_range(d.id)).fold(marks, HighWater::join);
        let ranges = map::newest(descriptors);

        let nodes: BTreeSet<NodeId> = inventory.nodes.iter().map(|node| node.report.node).collect();
        let missing =
            state.nodes().keys().copied().filter(|id| belongs(*id) && !nodes.contains(id));
        let summary = RecoverySummary {
            cluster,
            version: state.version(),
            generation: last.saturating_add(1),
            member,
            has_survivor: survivor.is_some(),
            damage: remains.damage,
            missing_nodes: missing.collect(),
            nodes: nodes.into_iter().collect(),
            ranges: ranges.len(),
            unknown_spans: map::holes(&ranges),
            settings: state.settings().len(),
            users: state.catalog().of_kind(Kind::User).count(),
            tokens: state.catalog().of_kind(Kind::Token).count(),
            indexes: state.catalog().of_kind(Kind::Index).count(),
        };
        Ok(Self { options, summary, inventory, state, ranges, marks })
    }

    /// What the meta service would continue with.
    pub fn summary(&self) -> &RecoverySummary {
        &self.summary
    }

    /// Excludes all former members for ever, and writes the directory. The caller then starts the member. Returns where the
    /// former log of the directory is kept, if it had one.
    pub async fn apply(self) -> Result<Option<PathBuf>, MetaRecoveryError> {
        let Self { options, summary, mut inventory, mut state, ranges, marks } = self;
        let (cluster, number, member) =
            (summary.cluster, summary.generation, NodeId(summary.member));
        // The meta service may have returned while the operator read the summary.
        inventory.wait_for_silence().await?;
        let dir = directory::lock(options.data_dir.clone()).await?;
        after_step(1)?;
        // The generation keeps all former members out, so their ids are free again.
        let addresses = [(member, options.address)].into();
        let members =
            MemberTable { generation: number, revision: 1, addresses, ..MemberTable::default() };
        let adoptions =
            inventory.nodes.iter().map(|node| node.require(node.client.adopt(cluster, &members)));
        let reports = try_join_all(adoptions).await?;
        after_step(2)?;
        if reports
            .iter()
            .any(|report| report.generation != number || report.copy > state.revision())
        {
            let why = "the nodes have learned of a newer state meanwhile: run the command again";
            return Err(MetaRecoveryError::Refused(why.to_owned()));
        }
        let safe_point = reports.iter().map(|report| report.safe_point).max().unwrap_or_default();
        let marks = marks.join(HighWater { timestamp: safe_point, ..HighWater::default() });
        let mut marks =
            with_gap(reports.iter().map(|report| report.marks).fold(marks, HighWater::join));
        let ranges = tiled(ranges, &summary, state.replicas_wanted(), &mut marks)?;
        state.begin(NextGeneration { members, ranges, marks, safe_point });
        directory::write(dir, Identity { cluster, node: member, timing: RaftTiming::META }, &state)
            .await
    }
}

fn check_options(options: &RecoveryOptions) -> Result<(), MetaRecoveryError> {
    for address in options.nodes.iter().chain([&options.address]) {
        let checked = if address.len() > ADDRESS_BYTES_MAX {
            Err("it is too long")
        } else {
            check_reachable(address)
        };
        checked.map_err(|why| {
            MetaRecoveryError::Invalid(format!(
                "{address:?} is not an address of the form HOST:PORT: {why}"
            ))
        })?;
    }
    let add = Some((NodeId(options.id.unwrap_or(1)), options.address.clone()));
    MemberOrder { add, remove: None }.check().map_err(MetaRecoveryError::Invalid)
}

/// Asks the nodes that were named, or else those that the directory knows.
async fn first_nodes(
    options: &RecoveryOptions,
    remains: &Remains,
) -> Result<NodeInventory, MetaRecoveryError> {
    let (first, cluster) = match &remains.state {
        Some(state) if options.nodes.is_empty() => (addresses(state), state.cluster()),
        _ => (options.nodes.clone(), None),
    };
    if first.is_empty() {
        let why = format!(
            "{} knows no nodes: name a running one with --node HOST:PORT",
            options.data_dir.display()
        );
        return Err(MetaRecoveryError::Invalid(why));
    }
    let mut inventory = NodeInventory::default();
    inventory.ask(first, cluster).await?;
    Ok(inventory)
}

/// Refuses the directory of another cluster, unless that never had a range: an emptied member founds such a one.
fn check_owner(
    options: &RecoveryOptions,
    remains: &Remains,
    cluster: ClusterId,
) -> Result<(), MetaRecoveryError> {
    let owner = match &remains.state {
        Some(state) => state.cluster().filter(|_| state.is_bootstrapped()),
        None => {
            remains.identity.filter(|_| remains.damage.is_some()).map(|identity| identity.cluster)
        }
    };
    match owner.filter(|owner| *owner != cluster) {
        None => Ok(()),
        Some(other) => Err(MetaRecoveryError::Refused(format!(
            "{} belongs to cluster {other}, and the nodes to {cluster}: use an empty directory, or nodes of that cluster",
            options.data_dir.display()
        ))),
    }
}

/// The newer one of both states. A survivor may have been far behind its leader, and lack revocations.
fn newer(
    copy: Option<MetaState>,
    survivor: Option<&MetaState>,
) -> Result<MetaState, MetaRecoveryError> {
    let state = match (copy, survivor) {
        (Some(mut copy), Some(survivor)) if copy.supersedes(survivor) => {
            copy.complete_from(survivor);
            Some(copy)
        }
        (copy, survivor) => survivor.cloned().or(copy),
    };
    let needed = ClusterVersion::META_COPIES;
    state.filter(|state| state.version() >= needed).ok_or_else(|| {
        MetaRecoveryError::Refused(format!(
            "no node has a copy of the state of the meta service, which nodes keep from cluster version {needed} on: start \
             the members from copies of their directories, or restore a backup into a new cluster"
        ))
    })
}

/// The map of `ranges` and of placeholders for the unknown spans, which take the ids after those of `marks`.
fn tiled(
    mut ranges: Vec<RangeDescriptor>,
    summary: &RecoverySummary,
    replicas: usize,
    marks: &mut HighWater,
) -> Result<RangeMap, MetaRecoveryError> {
    // A descriptor needs a replica. If no node is missing, it names an id that the gap keeps from being issued.
    let mut hosts: Vec<NodeId> =
        summary.missing_nodes.iter().copied().take(replicas.max(1)).collect();
    if hosts.is_empty() {
        hosts.push(marks.node);
    }
    for span in &summary.unknown_spans {
        marks.range = RangeId(marks.range.get().saturating_add(1));
        ranges.push(map::placeholder(marks.range, span.clone(), &hosts));
    }
    let mut tiled = RangeMap::default();
    tiled.apply(&ranges).map_err(|e| MetaRecoveryError::Refused(e.to_string()))?;
    Ok(tiled)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_that_could_not_be_started_is_refused() {
        let is_valid = |id: u64, address: &str| {
            let (id, address) = (Some(id), address.to_owned());
            check_options(&RecoveryOptions {
                data_dir: PathBuf::new(),
                id,
                address,
                nodes: Vec::new(),
            })
            .is_ok()
        };
        assert!(is_valid(65_535, "a:1"));
        for (id, address) in
            [(0, "a:1"), (65_536, "a:1"), (1, "a:1,b:2"), (1, "1=a:1"), (1, "http://a:1")]
        {
            assert!(!is_valid(id, address), "{id} at {address}");
        }
    }
}
