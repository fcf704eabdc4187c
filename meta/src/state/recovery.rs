//! Recoveries of ranges that have lost their quorum (ADR 0034).

use super::nodes::{NodeIntent, Nodes};
use super::operation::OperationState;
use super::operations::Operations;
use super::reply::{Reply, refused};
use isotherm_types::limits::NODES_MAX;
use isotherm_types::{KeyRange, NodeId, RangeDescriptor, RangeMap, Timestamp, fault};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};

/// Characters of a span that a problem shows.
const SPAN_CHARS_MAX: usize = 120;

/// What recoveries may have lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PossibleLoss {
    /// Number of ranges that continue from a copy.
    pub continued: u32,
    /// Number of ranges that had none.
    pub emptied: u32,
    /// The copies had all writes up to this timestamp.
    pub complete_until: Timestamp,
    /// Contains all of these ranges.
    pub span: KeyRange,
}

impl PossibleLoss {
    fn join(self, other: Self) -> Self {
        let start = self.span.start().min(other.span.start()).clone();
        let (one, two) = (self.span.end(), other.span.end());
        let end = if one.is_empty() || two.is_empty() { one.min(two) } else { one.max(two) };
        Self {
            continued: self.continued.saturating_add(other.continued),
            emptied: self.emptied.saturating_add(other.emptied),
            complete_until: self.complete_until.min(other.complete_until),
            span: KeyRange::new(start, end.clone()).unwrap_or_default(),
        }
    }

    fn problem(&self) -> String {
        let mut parts = Vec::new();
        if self.continued > 0 {
            let time = UNIX_EPOCH + Duration::from_millis(self.complete_until.physical_ms());
            let since = match self.complete_until {
                Timestamp::ZERO => "of any time".to_owned(),
                _ => format!("after {}", humantime::format_rfc3339_millis(time)),
            };
            parts.push(format!("{} ranges may lack writes {since}", self.continued));
        }
        if self.emptied > 0 {
            parts.push(format!(
                "{} spans became empty, which `isotherm restore` fills with --from and --to",
                self.emptied
            ));
        }
        let span: String = self.span.to_string().chars().take(SPAN_CHARS_MAX).collect();
        format!(
            "a recovery may have lost data in {span}: {}. Its plan lists them. Check the data, then run \
             `isotherm recover acknowledge`",
            parts.join("; ")
        )
    }
}

/// Variants are encoded by their number: new ones are added at the end. `now_ms` is the wall clock of the proposer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryCommand {
    /// Excludes the `lost` nodes. Refused unless `follows` is the last plan; no change if `plan` is.
    Begin { plan: u64, follows: u64, lost: Vec<NodeId>, loss: Option<PossibleLoss>, now_ms: u64 },
    /// The map has all new ranges.
    Finish { plan: u64, now_ms: u64 },
    /// The operator knows of the possible loss up to this plan.
    Acknowledge { plan: u64 },
}

/// What the agreed state keeps of all recoveries.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recoveries {
    /// The last plan that was begun; 0: none.
    pub plan: u64,
    pub is_running: bool,
    /// Nodes that never return. Their intent is `Decommissioned`.
    pub excluded: BTreeSet<NodeId>,
    /// What was not acknowledged yet.
    pub loss: Option<PossibleLoss>,
}

impl Recoveries {
    /// Why `node` must end, if it was excluded.
    pub fn refusal_of(&self, node: NodeId) -> Option<String> {
        (self.excluded.contains(&node) && !fault!(AdmitExcluded))
            .then(|| isotherm_transport::exclusion_of(node))
    }

    /// Sentences for the status.
    pub fn problems(&self) -> Vec<String> {
        let unfinished = "a recovery is not complete: repeat `isotherm recover apply`, or begin again with `isotherm recover plan`";
        let unfinished = self.is_running.then(|| unfinished.to_owned());
        unfinished.into_iter().chain(self.loss.as_ref().map(PossibleLoss::problem)).collect()
    }

    pub(super) fn apply(
        &mut self,
        command: RecoveryCommand,
        nodes: &mut Nodes,
        operations: &mut Operations,
        ranges: &RangeMap,
    ) -> Reply {
        match command {
            RecoveryCommand::Begin { plan, .. } if plan == self.plan => {}
            RecoveryCommand::Begin { plan, follows, mut lost, loss, now_ms }
                if follows == self.plan =>
            {
                // A later node can get an id that was not issued yet.
                lost.retain(|node| {
                    (1..=nodes.last_id).contains(&node.get()) && !self.excluded.contains(node)
                });
                if self.excluded.len() + lost.len() > NODES_MAX {
                    return refused(format!("at most {NODES_MAX} nodes can be excluded"));
                }
                nodes.intents.extend(lost.iter().map(|node| (*node, NodeIntent::Decommissioned)));
                self.excluded.extend(lost);
                (self.plan, self.is_running) = (plan, true);
                self.loss = self.loss.take().into_iter().chain(loss).reduce(PossibleLoss::join);
                self.end_merges(operations, ranges, now_ms);
            }
            RecoveryCommand::Finish { plan, now_ms } if plan == self.plan => {
                self.is_running = false;
                self.end_merges(operations, ranges, now_ms);
            }
            RecoveryCommand::Acknowledge { .. } if self.is_running => {
                return refused(
                    "the recovery is not complete: repeat `isotherm recover apply` first",
                );
            }
            RecoveryCommand::Acknowledge { plan } if plan == self.plan => self.loss = None,
            _ => return refused("another recovery has begun meanwhile: see `isotherm status`"),
        }
        Reply::Done
    }

    /// Ends the merges that cannot go on. A move ends by itself when its range is gone.
    fn end_merges(&self, operations: &mut Operations, ranges: &RangeMap, now_ms: u64) {
        let is_lost = |range: &RangeDescriptor| {
            2 * range.voters().filter(|voter| self.excluded.contains(&voter.node)).count()
                >= range.voters().count()
        };
        let stuck =
            operations.merges.running().filter(|merge| ranges.get(merge.left).is_none_or(is_lost));
        let stuck: Vec<u64> = stuck.map(|merge| merge.id).collect();
        for id in stuck {
            operations.merges.end(
                id,
                OperationState::Failed("its ranges lost their quorum".to_owned()),
                now_ms,
            );
        }
    }
}
