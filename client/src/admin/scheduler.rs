//! Decisions of the scheduler about a range, with their reasons.

use super::load::{HotKey, hot_keys_of};
use super::{Admin, RangeLoad};
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::RangeId;
use std::time::Duration;

words! {
    /// A rule of the scheduler.
    pub enum Rule {
        /// Rebuilds replicas of dead nodes on other nodes.
        Repair = "Repair",
        /// Moves leaders off draining nodes, and replicas too off decommissioned ones.
        Evacuate = "Evacuate",
        /// Spreads the replicas of a range over failure domains.
        Placement = "Placement",
        /// Splits hot or large ranges.
        Split = "Split",
        /// Merges cold neighbours.
        Merge = "Merge",
        /// Spreads the leaders of hot ranges over nodes.
        LeaderLoad = "LeaderLoad",
        /// Spreads the replicas of hot ranges over nodes.
        ReplicaLoad = "ReplicaLoad",
        /// Balances the numbers of replicas and of leaders per node.
        Count = "Count",
        /// Balances disk usage.
        Disk = "Disk",
    }
}

/// A decision of the scheduler about a range.
#[derive(Debug, Clone, PartialEq)]
pub struct Decision {
    /// Rule that made the decision; `None`: the rules are not evaluated at present, for the reason below.
    pub rule: Option<Rule>,
    /// The ordered action; `None`: the rule decided to do nothing.
    pub action: Option<String>,
    /// Reason for the decision.
    pub reason: String,
    /// Time since the decision.
    pub age: Duration,
    /// Outcome of the action, once it is known.
    pub outcome: Option<String>,
}

/// The recent decisions about a range, and its load.
#[derive(Debug, Clone, PartialEq)]
pub struct Explanation {
    /// Decisions, the newest first.
    pub decisions: Vec<Decision>,
    /// Current load of the range.
    pub load: RangeLoad,
}

impl From<pb::Decision> for Decision {
    fn from(decision: pb::Decision) -> Self {
        let stated = |text: String| Some(text).filter(|text| !text.is_empty());
        Self {
            rule: stated(decision.rule).map(Rule::from),
            action: stated(decision.action),
            reason: decision.reason,
            age: Duration::from_millis(decision.ms_ago),
            outcome: stated(decision.outcome),
        }
    }
}

impl Admin<'_> {
    /// The recent decisions of the scheduler about a range, including decisions to do nothing.
    pub async fn explain(&self, range: RangeId) -> Result<Explanation, ClientError> {
        Ok(self.explain_with_hot_keys(range).await?.0)
    }

    /// Like [`Self::explain`], and the hot keys of the range, the one with the highest demand first.
    pub async fn explain_with_hot_keys(
        &self,
        range: RangeId,
    ) -> Result<(Explanation, Vec<HotKey>), ClientError> {
        let request = pb::ExplainRangeRequest { range_id: range.get() };
        let response = self.read_meta().explain_range(request).await?;
        let hot_keys = hot_keys_of(range, response.load.as_ref());
        let explanation = Explanation {
            decisions: response.decisions.into_iter().map(Decision::from).collect(),
            load: response.load.map(RangeLoad::from).unwrap_or_default(),
        };
        Ok((explanation, hot_keys))
    }
}
