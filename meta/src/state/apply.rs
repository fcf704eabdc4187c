//! Applies commands to the state.

use super::catalog::{CatalogCommand, Kind};
use super::command::Command;
use super::meta_state::MetaState;
use super::reply::{Reply, refused};
use super::revision::Revision;
use super::window::LeaderId;
use isotherm_codec as codec;
use isotherm_raft::StateMachine;
use isotherm_types::limits::RANGES_MAX;
use isotherm_types::{
    ClusterVersion, HighWater, KeyRange, NodeId, RangeDescriptor, RangeId, Timestamp,
};

impl StateMachine for MetaState {
    /// # Panics
    /// If the command cannot be read: it is from newer software, and the state would diverge from that of
    /// the other members if it were skipped. The member does not run until it is upgraded.
    fn apply(&mut self, term: u64, index: u64, command: &[u8]) -> Vec<u8> {
        let command = match codec::decode::<Command, _>(command) {
            Ok(command) => command,
            Err(error) => {
                tracing::error!(term, index, %error, "a command cannot be read, this member stops");
                panic!("meta command {index} cannot be read: {error}");
            }
        };
        codec::encode(&self.apply_command(term, command))
    }

    fn snapshot(&self) -> Vec<u8> {
        self.to_snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        *self = Self::from_snapshot(snapshot)?;
        Ok(())
    }
}

impl MetaState {
    /// Applies one command of an entry of `term`.
    pub(crate) fn apply_command(&mut self, term: u64, command: Command) -> Reply {
        let counts = Revision::counts(&command);
        let reply = self.execute(term, command);
        if counts
            && self.version >= ClusterVersion::META_COPIES
            && !matches!(reply, Reply::Refused(_))
        {
            self.revision = Revision::after(self.revision, self.window.high);
        }
        reply
    }

    fn execute(&mut self, term: u64, command: Command) -> Reply {
        if let Command::Found { cluster, timing, founding } = command {
            // Two leaders may both have found no cluster: the first entry counts.
            if self.cluster.is_none() {
                self.cluster = Some(cluster);
                self.timing = Some(timing);
                self.founding = Some(founding);
            }
            return Reply::Done;
        }
        if self.cluster.is_none() {
            return refused("the cluster does not exist yet");
        }
        match command {
            Command::Found { .. } => Reply::Done,
            Command::Bootstrap { ranges } => self.bootstrap(ranges),
            Command::SetMembers(table) => self.members.replace(table),
            Command::SeedingDone => {
                self.seeds.clear();
                Reply::Done
            }
            Command::RegisterNode { node, details } => {
                self.nodes.register(node, details, &self.ranges)
            }
            Command::TakeDescriptors { changes } => {
                let taken = changes.iter().filter(|c| self.ranges.apply(c).is_ok()).count();
                Reply::Taken { taken }
            }
            Command::AllocateIds { count } => {
                let first = RangeId(self.last_range_id + 1);
                self.last_range_id += u64::from(count);
                Reply::Ids { first }
            }
            Command::ExtendTimestamps { member, to, by } => {
                self.extend(LeaderId { term, member }, to, by)
            }
            Command::Catalog(command) => self.change_catalog(command),
            // Its proposer may not have known of the catalog yet.
            Command::SetSetting { name, value }
                if self.has_catalog() && Kind::of(&name).is_some() =>
            {
                self.change_catalog(CatalogCommand::set(name, &value, None))
            }
            Command::SetSetting { name, value } => {
                if value.is_empty() {
                    // A dropped index, or a setting that returns to its default.
                    self.settings.remove(&name);
                } else {
                    self.settings.insert(name, value);
                }
                Reply::Done
            }
            Command::Move(command) => {
                self.operations.apply_move(command, &self.ranges, &self.nodes)
            }
            Command::RaiseSafePoint { to } if to > self.window.high => {
                refused("no timestamp as high as that can have been issued")
            }
            Command::RaiseSafePoint { to } => {
                self.safe_point = self.safe_point.max(to);
                Reply::Done
            }
            Command::SetIntent { node, intent } => {
                self.nodes.set_intent(node, intent, &self.ranges)
            }
            Command::Recovery(command) => {
                self.recoveries.apply(command, &mut self.nodes, &mut self.operations, &self.ranges)
            }
            Command::Merge(command) => self.operations.apply_merge(command, &self.ranges),
            Command::RaiseVersion { to, starts } => self.raise_version(to, starts),
            Command::NoteLogPositions { positions } => self.nodes.note_log_positions(positions),
            Command::NoteClockLeads(leads) => {
                self.clock_leads = leads;
                Reply::Done
            }
            Command::SkipTo(marks) => self.skip_to(marks),
            Command::AdoptNode { node, record } => self.nodes.adopt(node, record),
            Command::MarkAutomatic { ranges } => self.mark_automatic(ranges),
        }
    }

    /// # Panics
    /// If this software does not support the version: it cannot apply the entries that follow.
    fn raise_version(&mut self, to: ClusterVersion, starts: u64) -> Reply {
        if starts != self.nodes.starts() {
            return refused("a node has started in the meantime: try again");
        }
        if to > ClusterVersion::newest() {
            tracing::error!(
                cluster_version = to.0,
                supports = ClusterVersion::newest().0,
                "the cluster uses a version that this software does not know, this member stops: \
                 upgrade it"
            );
            panic!("cluster version {to} is not known to this software");
        }
        self.version = self.version.max(to);
        if self.has_catalog() {
            self.catalog.migrate(&mut self.settings);
        }
        Reply::Done
    }

    fn change_catalog(&mut self, command: CatalogCommand) -> Reply {
        match self.catalog.apply(command) {
            Ok(()) => Reply::Done,
            Err(why) => refused(why),
        }
    }

    fn mark_automatic(&mut self, ranges: Vec<RangeId>) -> Reply {
        // Marks of merged ranges do no harm, because ids are not used twice. They are removed rarely, since that
        // also takes those of new ranges that the map lacks.
        if self.automatic.len() >= RANGES_MAX.min(2 * self.ranges.len() + 1000) {
            self.automatic.retain(|range| self.ranges.get(*range).is_some());
        }
        let capacity = RANGES_MAX.saturating_sub(self.automatic.len());
        self.automatic.extend(ranges.into_iter().take(capacity));
        Reply::Done
    }

    fn skip_to(&mut self, marks: HighWater) -> Reply {
        super::replica_count::stop_removals(
            &mut self.settings,
            self.founding.as_mut().map(|f| &mut f.replicas),
        );
        self.last_range_id = self.last_range_id.max(marks.range.get());
        self.nodes.last_id = self.nodes.last_id.max(marks.node.get());
        self.nodes.last_incarnation = self.nodes.last_incarnation.max(marks.incarnation.get());
        self.window.low = self.window.low.max(marks.timestamp.next());
        self.window.high = self.window.high.max(self.window.low);
        Reply::Done
    }

    fn bootstrap(&mut self, ranges: Vec<(KeyRange, Vec<NodeId>)>) -> Reply {
        if self.is_bootstrapped() {
            return refused("the cluster has its ranges already");
        }
        if let Some(unknown) = ranges
            .iter()
            .flat_map(|(_, nodes)| nodes)
            .find(|node| !self.nodes.by_id().contains_key(node))
        {
            return refused(format!("node {unknown} is not registered"));
        }
        let descriptors: Vec<_> = (self.last_range_id + 1..)
            .zip(ranges)
            .map(|(id, (span, nodes))| RangeDescriptor::first(RangeId(id), span, &nodes))
            .collect();
        if let Err(error) = self.ranges.apply(&descriptors) {
            return refused(error.to_string());
        }
        self.last_range_id += descriptors.len() as u64;
        self.seeds = descriptors;
        Reply::Done
    }

    fn extend(&mut self, leader_id: LeaderId, to: Timestamp, by: u64) -> Reply {
        let Some(least) = self.window.high.get().checked_add(by.max(1)) else {
            return refused("there are no timestamps left");
        };
        if self.window.leader_id != leader_id {
            self.window.leader_id = leader_id;
            self.window.low = self.window.high.next();
        }
        self.window.high = to.max(Timestamp(least));
        Reply::Window(self.window)
    }
}
