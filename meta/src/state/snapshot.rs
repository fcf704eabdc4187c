//! Snapshots of the replicated state: a format byte, then one of the layouts below. The newest layout that
//! the cluster version allows is written, so that members with older software can read it until the upgrade
//! is finalized.

use super::catalog::{Catalog, Entry, Kind};
use super::clock_leads::ClockLeads;
use super::command::Founding;
use super::ledger::OperationList;
use super::members::MemberTable;
use super::merges::Merge;
use super::meta_state::MetaState;
use super::moves::Moves;
use super::nodes::{LogPosition, NodeIntent, NodeRecord, Nodes};
use super::operations::Operations;
use super::recovery::Recoveries;
use super::window::Window;
use isotherm_codec as codec;
use isotherm_types::{
    ClusterId, ClusterVersion, NodeId, RaftTiming, RangeDescriptor, RangeId, RangeMap, Timestamp,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The newest layout. It is layout 8 with declared tables among the entries of the catalog, which older software cannot decode.
const FORMAT: u8 = 9;

/// Layout 1.
#[derive(Serialize, Deserialize)]
pub(super) struct V1 {
    cluster: Option<ClusterId>,
    timing: Option<RaftTiming>,
    founding: Option<Founding>,
    ranges: Vec<RangeDescriptor>,
    seeds: Vec<RangeDescriptor>,
    nodes: BTreeMap<NodeId, NodeRecord>,
    last_node_id: u64,
    last_range_id: u64,
    last_incarnation: u64,
    window: Window,
    settings: BTreeMap<String, String>,
}

/// Layout 2: adds operations and the safe point.
#[derive(Serialize, Deserialize)]
pub(super) struct V2 {
    base: V1,
    moves: Moves,
    safe_point: Timestamp,
}

/// Layout 3: adds the intents of nodes.
#[derive(Serialize, Deserialize)]
pub(super) struct V3 {
    base: V2,
    intents: BTreeMap<NodeId, NodeIntent>,
}

/// Layout 4: adds merges.
#[derive(Serialize, Deserialize)]
pub(super) struct V4 {
    base: V3,
    merges: OperationList<Merge>,
}

/// Layout 5, from [`ClusterVersion::BOUNDED_WRITES`] on: adds the cluster version.
#[derive(Serialize, Deserialize)]
pub(super) struct V5 {
    base: V4,
    version: ClusterVersion,
}

/// Layout 6, from [`ClusterVersion::NODE_LOGS`] on: adds how far the logs of nodes were synced.
#[derive(Serialize, Deserialize)]
pub(super) struct V6 {
    base: V5,
    log_positions: BTreeMap<NodeId, LogPosition>,
}

/// Layout 7, from [`ClusterVersion::CATALOG`] on: adds the catalog, the automatic boundaries, the members and the recoveries.
#[derive(Serialize, Deserialize)]
pub(super) struct V7 {
    base: V6,
    revision: u64,
    catalog: BTreeMap<String, Entry>,
    automatic: BTreeSet<RangeId>,
    members: MemberTable,
    recoveries: Recoveries,
}

/// Layout 8, from [`ClusterVersion::CONTAINMENT`] on: adds the leads of the members' clocks.
#[derive(Serialize, Deserialize)]
pub(super) struct V8 {
    base: V7,
    clock_leads: ClockLeads,
}

impl From<V5> for V6 {
    fn from(base: V5) -> Self {
        Self { base, log_positions: BTreeMap::new() }
    }
}

impl From<V4> for V5 {
    fn from(base: V4) -> Self {
        Self { base, version: ClusterVersion::FIRST }
    }
}

impl From<V3> for V4 {
    fn from(base: V3) -> Self {
        Self { base, merges: OperationList::default() }
    }
}

impl From<V2> for V3 {
    fn from(base: V2) -> Self {
        Self { base, intents: BTreeMap::new() }
    }
}

impl From<V1> for V2 {
    fn from(base: V1) -> Self {
        Self { base, moves: Moves::default(), safe_point: Timestamp::ZERO }
    }
}

impl MetaState {
    pub(super) fn to_snapshot(&self) -> Vec<u8> {
        let base = V1 {
            cluster: self.cluster,
            timing: self.timing,
            founding: self.founding,
            ranges: self.ranges.iter().cloned().collect(),
            seeds: self.seeds.clone(),
            nodes: self.nodes.by_id.clone(),
            last_node_id: self.nodes.last_id,
            last_range_id: self.last_range_id,
            last_incarnation: self.nodes.last_incarnation,
            window: self.window,
            settings: self.settings.clone(),
        };
        let base = V2 { base, moves: self.operations.moves.clone(), safe_point: self.safe_point };
        let base = V3 { base, intents: self.nodes.intents.clone() };
        let base = V4 { base, merges: self.operations.merges.clone() };
        let layout = |format: u8, state: Vec<u8>| [vec![format], state].concat();
        if self.version == ClusterVersion::FIRST {
            return layout(4, codec::encode(&base));
        }
        let base = V5 { base, version: self.version };
        if self.version < ClusterVersion::NODE_LOGS {
            return layout(5, codec::encode(&base));
        }
        let base = V6 { base, log_positions: self.nodes.log_positions.clone() };
        if !self.has_catalog() {
            return layout(6, codec::encode(&base));
        }
        let base = V7 {
            base,
            revision: self.revision,
            catalog: self.catalog.entries().clone(),
            automatic: self.automatic.clone(),
            members: self.members.clone(),
            recoveries: self.recoveries.clone(),
        };
        if self.version < ClusterVersion::CONTAINMENT {
            return layout(7, codec::encode(&base));
        }
        let format = if self.catalog.of_kind(Kind::Table).next().is_some() { FORMAT } else { 8 };
        layout(format, codec::encode(&V8 { base, clock_leads: self.clock_leads.clone() }))
    }

    pub(super) fn from_snapshot(bytes: &[u8]) -> Result<Self, String> {
        let (format, rest) = bytes.split_first().ok_or("the snapshot is empty")?;
        let mut members = MemberTable::default();
        let mut catalog = Catalog::default();
        let mut automatic = BTreeSet::new();
        let mut recoveries = Recoveries::default();
        let mut revision = 0;
        let mut clock_leads = ClockLeads::default();
        let state: V6 = match *format {
            1 => {
                let first = codec::decode::<V1, _>(rest).map_err(|e| e.to_string())?;
                V5::from(V4::from(V3::from(V2::from(first)))).into()
            }
            2 => {
                let second = codec::decode::<V2, _>(rest).map_err(|e| e.to_string())?;
                V5::from(V4::from(V3::from(second))).into()
            }
            3 => {
                let third = codec::decode::<V3, _>(rest).map_err(|e| e.to_string())?;
                V5::from(V4::from(third)).into()
            }
            4 => V5::from(codec::decode::<V4, _>(rest).map_err(|e| e.to_string())?).into(),
            5 => codec::decode::<V5, _>(rest).map_err(|e| e.to_string())?.into(),
            6 => codec::decode::<V6, _>(rest).map_err(|e| e.to_string())?,
            7..=FORMAT => {
                let (seventh, since) = if *format >= 8 {
                    let eighth = codec::decode::<V8, _>(rest).map_err(|e| e.to_string())?;
                    clock_leads = eighth.clock_leads;
                    (eighth.base, ClusterVersion::CONTAINMENT)
                } else {
                    let seventh = codec::decode::<V7, _>(rest).map_err(|e| e.to_string())?;
                    (seventh, ClusterVersion::CATALOG)
                };
                if seventh.base.base.version < since {
                    return Err("the snapshot is newer than its cluster version".to_owned());
                }
                members = seventh.members;
                catalog = Catalog::new(seventh.catalog);
                automatic = seventh.automatic;
                recoveries = seventh.recoveries;
                revision = seventh.revision;
                seventh.base
            }
            newer => {
                return Err(format!("snapshot format {newer} is not known, only 1 to {FORMAT}"));
            }
        };
        let V6 { base: V5 { base, version }, log_positions } = state;
        let V4 { base: V3 { base, intents }, merges } = base;
        let known = ClusterVersion::newest();
        if version > known {
            return Err(format!(
                "the cluster uses version {version}, this software knows up to {known}: upgrade it"
            ));
        }
        let V2 { base: state, moves, safe_point } = base;
        let mut ranges = RangeMap::default();
        if !state.ranges.is_empty() {
            ranges.apply(&state.ranges).map_err(|e| e.to_string())?;
        }
        Ok(Self {
            cluster: state.cluster,
            timing: state.timing,
            founding: state.founding,
            members,
            ranges,
            automatic,
            seeds: state.seeds,
            nodes: Nodes {
                by_id: state.nodes,
                last_id: state.last_node_id,
                last_incarnation: state.last_incarnation,
                intents,
                log_positions,
            },
            last_range_id: state.last_range_id,
            window: state.window,
            clock_leads,
            settings: state.settings,
            catalog,
            operations: Operations { moves, merges },
            recoveries,
            safe_point,
            version,
            revision,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::Incarnation;

    #[test]
    fn leads_of_clocks_are_stored_and_copied_from_their_version_on() {
        let released = MetaState { version: ClusterVersion::CATALOG, ..MetaState::default() };
        assert_eq!(released.to_snapshot()[0], 7, "members with older software can read it");
        let clock_leads = ClockLeads([(NodeId(1), 7200)].into());
        let state = MetaState { version: ClusterVersion::CONTAINMENT, clock_leads, ..released };
        assert_eq!(MetaState::from_snapshot(&state.to_copy()), Ok(state));
    }

    #[test]
    fn snapshots_of_older_layouts_are_read() {
        let mut meta_state = MetaState::default();
        meta_state.settings.insert("read.confirm".to_owned(), "quorum".to_owned());
        meta_state.safe_point = Timestamp(7);
        meta_state.nodes.intents.insert(NodeId(2), NodeIntent::Draining);
        let raised = MetaState { version: ClusterVersion::BOUNDED_WRITES, ..meta_state.clone() };
        let fifth = raised.to_snapshot();
        assert_eq!(fifth[0], 5);
        assert_eq!(MetaState::from_snapshot(&fifth), Ok(raised));
        let position = LogPosition { start: Incarnation(3), synced: 9 };
        let mut newest = MetaState { version: ClusterVersion::NODE_LOGS, ..meta_state.clone() };
        newest.nodes.log_positions.insert(NodeId(2), position);
        assert_eq!(newest.to_snapshot()[0], 6);
        assert_eq!(MetaState::from_snapshot(&newest.to_snapshot()), Ok(newest));
        let fourth = meta_state.to_snapshot();
        assert_eq!(fourth[0], 4, "members with older software can read it");
        assert_eq!(MetaState::from_snapshot(&fourth), Ok(meta_state.clone()));
        let V4 { base: third, .. } = codec::decode(&fourth[1..]).expect("just encoded");
        let read = |format: u8, bytes: Vec<u8>| {
            MetaState::from_snapshot(&[vec![format], bytes].concat()).expect("an older layout")
        };
        assert_eq!(read(3, codec::encode(&third)), meta_state);
        let base = third.base;
        let mut second = meta_state;
        second.nodes.intents.clear();
        assert_eq!(read(2, codec::encode(&base)), second);
        let first = MetaState { safe_point: Timestamp::ZERO, ..second };
        assert_eq!(read(1, codec::encode(&base.base)), first);
        assert!(MetaState::from_snapshot(&[FORMAT + 1, 1]).is_err());
        let unknown = ClusterVersion(ClusterVersion::CURRENT.0 + 1);
        let unknown = MetaState { version: unknown, ..MetaState::default() };
        let refused = MetaState::from_snapshot(&unknown.to_snapshot());
        assert!(refused.is_err_and(|why| why.contains("upgrade it")));
    }
}
