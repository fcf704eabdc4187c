//! The metrics that alerts are based on. Only the leader knows them; on other members they are 0.

use crate::metrics as names;
use crate::oracle::wall_us;
use crate::outlook::token_ends;
use crate::parts::Parts;
use crate::registry::{NodeState, RangeCounts};
use crate::state::NodeIntent;
use crate::zones::ZoneReport;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(5);

/// The health of the cluster in numbers.
#[derive(Default)]
pub(super) struct HealthGauges {
    ranges: RangeCounts,
    down_nodes: usize,
    zones: ZoneReport,
    impaired: usize,
    members_not_voting: usize,
    tolerated_member_failures: u64,
    problems: usize,
    /// When the first valid token expires; 0: there is none.
    token_expiry: u64,
}

impl HealthGauges {
    /// Keeps the metrics up to date, until dropped.
    pub async fn run(parts: &Parts) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            Self::measure(parts).publish();
        }
    }

    fn measure(parts: &Parts) -> Self {
        let not_voting = parts.voters.not_voting();
        let impaired_members = parts.links.view().impaired();
        let view = parts.registry.view();
        let states = view.node_states();
        let ranges = view.range_counts(&states);
        let down = states.iter().filter(|(id, state)| {
            **state == NodeState::Down && view.state.intent(**id) != NodeIntent::Decommissioned
        });
        Self {
            down_nodes: down.count(),
            zones: ZoneReport::of(&view, &parts.meta, &parts.roster, &not_voting)
                .unwrap_or_default(),
            impaired: view.reports.health.impaired() + impaired_members,
            members_not_voting: not_voting.len(),
            tolerated_member_failures: parts.voters.tolerated_failures(not_voting.len()),
            problems: parts.problems.find(&view, &states, &ranges, &not_voting).len(),
            token_expiry: token_ends(&view.state, wall_us() / 1_000_000, u64::MAX)
                .first()
                .map_or(0, |first| first.expires),
            ranges,
        }
    }

    pub fn publish(&self) {
        for (name, value) in [
            (names::UNAVAILABLE_RANGES, self.ranges.unavailable),
            (names::UNDER_REPLICATED_RANGES, self.ranges.under_replicated),
            (names::CATCHING_UP_REPLICAS, self.ranges.catching_up),
            (names::TOLERATED_NODE_FAILURES, self.ranges.tolerated_failures),
            (names::DOWN_NODES, self.down_nodes as u64),
            (names::IMPAIRED_PROCESSES, self.impaired as u64),
            (names::MEMBERS_NOT_VOTING, self.members_not_voting as u64),
            (names::TOLERATED_MEMBER_FAILURES, self.tolerated_member_failures),
            (names::ZONES_CRITICAL_FOR_RANGES, self.zones.ranges.critical.len() as u64),
            (names::ZONES_CRITICAL_FOR_MEMBERS, self.zones.meta.critical.len() as u64),
            (names::PROCESSES_WITHOUT_ZONE, self.zones.without_zone as u64),
            (names::PROBLEMS, self.problems as u64),
            (names::TOKEN_EXPIRY_SECONDS, self.token_expiry),
        ] {
            metrics::gauge!(name).set(value as f64);
        }
    }
}
