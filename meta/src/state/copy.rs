//! The copy of the state that nodes keep, and the state that continues from it (ADR 0035).

use super::catalog::{Catalog, Entry};
use super::command::Command;
use super::members::MemberTable;
use super::meta_state::MetaState;
use super::moves::Moves;
use super::nodes::NodeDetails;
use super::operations::Operations;
use super::revision::Revision;
use super::window::LeaderId;
use isotherm_types::limits::META_COPY_BYTES_MAX;
use isotherm_types::{HighWater, RangeDescriptor, RangeMap, Timestamp};

/// Nodes do not know the ids of operations, so each generation has its own.
const OPERATIONS_PER_GENERATION: u64 = 1_000_000_000;

/// What a new generation begins with, besides the newest copy.
pub struct NextGeneration {
    pub members: MemberTable,
    pub ranges: RangeMap,
    /// Above all that can have been issued.
    pub marks: HighWater,
    pub safe_point: Timestamp,
}

impl MetaState {
    pub fn revision(&self) -> Revision {
        Revision { generation: self.members.generation, number: self.revision }
    }

    /// A snapshot without what grows with the ranges, and without the catalog, which nodes have anyway.
    pub fn to_copy(&self) -> Vec<u8> {
        // Names every field, so that a new one cannot be forgotten.
        let mut copy = Self {
            cluster: self.cluster,
            timing: self.timing,
            founding: self.founding,
            members: self.members.clone(),
            recoveries: self.recoveries.clone(),
            nodes: self.nodes.clone(),
            last_range_id: self.last_range_id,
            window: self.window,
            clock_leads: self.clock_leads.clone(),
            settings: self.settings.clone(),
            safe_point: self.safe_point,
            version: self.version,
            revision: self.revision,
            ranges: RangeMap::default(),
            automatic: Default::default(),
            seeds: Vec::new(),
            catalog: Catalog::default(),
            operations: Operations::default(),
        };
        let whole = copy.to_snapshot();
        if whole.len() <= META_COPY_BYTES_MAX {
            return whole;
        }
        // Hundreds of nodes with long labels. They report them again at their next start.
        for record in copy.nodes.by_id.values_mut() {
            let address = std::mem::take(&mut record.details.address);
            record.details = NodeDetails { address, ..NodeDetails::default() };
        }
        copy.to_snapshot()
    }

    /// Reads a copy, with the entries of the catalog as settings.
    pub fn from_copy(
        copy: &[u8],
        catalog: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let parse = |(name, text): (String, String)| match Entry::parse(&name, &text) {
            Some(entry) => Ok((name, entry)),
            // Skipping it could undo a revocation.
            None => Err(format!("its entry {name} is not valid")),
        };
        let entries = catalog.into_iter().map(parse).collect::<Result<_, String>>()?;
        Ok(Self { catalog: Catalog::new(entries), ..Self::from_snapshot(copy)? })
    }

    /// Whether this copy has all that was committed of the changes of `survivor`. A deposed leader can reach a higher revision
    /// by entries that were never committed, but it lacks the window of its successor.
    pub fn supersedes(&self, survivor: &Self) -> bool {
        let leader = |state: &Self| (state.members.generation, state.window.leader_id);
        self.revision() >= survivor.revision() || leader(self) > leader(survivor)
    }

    /// The ranges of this survivor that count for a recovery from `newest`. A former generation may have gone on with a
    /// history of its own, whose versions say nothing about the present ranges.
    pub fn ranges_for(&self, newest: &Self) -> Vec<RangeDescriptor> {
        if self.members.generation < newest.members.generation {
            return Vec::new();
        }
        self.ranges.iter().cloned().collect()
    }

    /// Takes what copies lack from the state of a surviving member, however old that is.
    pub fn complete_from(&mut self, survivor: &Self) {
        self.automatic.clone_from(&survivor.automatic);
        self.safe_point = self.safe_point.max(survivor.safe_point);
        let positions = survivor.nodes.log_positions.clone().into_iter().collect();
        self.nodes.note_log_positions(positions);
    }

    /// Makes this the first state of `next`. Running operations are dropped: the leader undoes what they have left.
    pub fn begin(&mut self, next: NextGeneration) {
        self.ranges = next.ranges;
        self.seeds.clear();
        let moves = Moves::after(next.members.generation.saturating_mul(OPERATIONS_PER_GENERATION));
        self.operations = Operations { moves, ..Operations::default() };
        self.safe_point = self.safe_point.max(next.safe_point);
        // Terms begin again, and no new leader may take the last window for its own.
        self.window.leader_id = LeaderId::default();
        self.members = next.members;
        self.apply_command(0, Command::SkipTo(next.marks));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::state::catalog_tests::migrated;
    use crate::state::{Kind, NodeIntent, NodeRecord, PossibleLoss, RecoveryCommand};
    use isotherm_types::limits::{ADDRESS_BYTES_MAX, LABELS_BYTES_MAX, NODES_MAX};
    use isotherm_types::settings::REPLICA_COUNT;
    use isotherm_types::{Incarnation, KeyRange, NodeId, RangeId};

    #[test]
    fn copy_and_catalog_give_the_state_without_its_ranges() {
        let state = migrated();
        let catalog = Kind::ALL.into_iter().flat_map(|kind| state.catalog().texts(kind));
        let read = MetaState::from_copy(&state.to_copy(), catalog).unwrap();
        assert!(read.ranges().is_empty());
        assert_eq!(
            MetaState { ranges: state.ranges.clone(), seeds: state.seeds.clone(), ..read },
            state
        );
    }

    #[test]
    fn copy_of_a_later_leader_supersedes_the_uncommitted_changes_of_a_deposed_one() {
        let (mut later, mut survivor) = (migrated(), migrated());
        survivor.revision += 5;
        assert!(!later.supersedes(&survivor), "the survivor is ahead in the same term");
        later.window.leader_id.term += 1;
        let copy = MetaState::from_copy(&later.to_copy(), []).unwrap();
        assert!(copy.supersedes(&survivor));
        survivor.members.generation += 1;
        assert!(!copy.supersedes(&survivor), "terms begin again in each generation");
    }

    #[test]
    fn survivor_of_a_former_generation_contributes_no_ranges() {
        let (mut newest, mut survivor) = (migrated(), MetaState::default());
        let ranges = [RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)])];
        survivor.ranges.apply(&ranges).unwrap();
        assert_eq!(survivor.ranges_for(&newest), ranges);
        newest.members.generation += 1;
        assert!(survivor.ranges_for(&newest).is_empty());
    }

    #[test]
    fn revision_follows_settings_but_not_timestamps() {
        let mut state = migrated();
        let first = state.revision();
        state.apply_command(
            1,
            Command::ExtendTimestamps { member: NodeId(1), to: Timestamp(1 << 60), by: 1 },
        );
        assert_eq!(state.revision(), first);
        state
            .apply_command(1, Command::SetSetting { name: "token.1".into(), value: String::new() });
        assert_eq!(state.revision().number, 1 << 60);
    }

    #[test]
    fn copy_of_the_most_nodes_fits_into_a_heartbeat() {
        let mut state = migrated();
        let labels = [("zone".to_owned(), "z".repeat(LABELS_BYTES_MAX))].into();
        let details = NodeDetails {
            address: "a".repeat(ADDRESS_BYTES_MAX),
            labels,
            ..NodeDetails::default()
        };
        let record = NodeRecord { incarnation: Incarnation(u64::MAX), details };
        state.nodes.by_id = (1..=NODES_MAX as u64).map(|id| (NodeId(id), record.clone())).collect();
        let copy = state.to_copy();
        assert!(copy.len() <= META_COPY_BYTES_MAX, "{} bytes", copy.len());
        assert_eq!(MetaState::from_copy(&copy, []).unwrap().nodes().len(), NODES_MAX);
    }

    #[test]
    fn next_generation_keeps_the_replica_count_the_exclusions_and_the_possible_loss() {
        let mut state = migrated();
        let loss = Some(PossibleLoss {
            continued: 1,
            emptied: 0,
            complete_until: Timestamp(7),
            span: KeyRange::all(),
        });
        let begin = RecoveryCommand::Begin {
            plan: 1,
            follows: 0,
            lost: vec![NodeId(3)],
            loss: loss.clone(),
            now_ms: 0,
        };
        let count = Command::SetSetting { name: REPLICA_COUNT.name.into(), value: "5".into() };
        for command in [count, Command::Recovery(begin)] {
            let before = state.revision();
            state.apply_command(1, command);
            assert!(state.revision() > before, "nodes get no new copy");
        }
        let mut next = MetaState::from_copy(&state.to_copy(), []).unwrap();
        next.complete_from(&migrated());
        next.begin(NextGeneration {
            members: MemberTable { generation: 1, revision: 1, ..MemberTable::default() },
            ranges: state.ranges.clone(),
            marks: state.high_water(),
            safe_point: Timestamp::ZERO,
        });
        let next = MetaState::from_snapshot(&next.to_snapshot()).unwrap();
        assert_eq!((next.replica_count(), next.intent(NodeId(3))), (5, NodeIntent::Decommissioned));
        assert!(next.recoveries().excluded.contains(&NodeId(3)));
        assert_eq!(next.recoveries().loss, loss);
    }
}
