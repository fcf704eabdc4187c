//! RPCs for hot ranges and for decisions of the scheduler.

use super::first_within::first_within;
use super::grpc::Service;
use super::loads::load_message;
use super::waits::wait_messages;
use crate::scheduling::JournalEntry;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_scheduler::Decision;
use isotherm_types::limits::{self, HOT_MAX, LISTED_BYTES_MAX};
use isotherm_types::{NodeId, RangeId};
use std::time::Duration;

/// Default number of ranges in a response.
const HOT_DEFAULT: usize = 20;

pub(super) fn decision_message(
    decision: &Decision,
    ago: Duration,
    outcome: String,
) -> pb::Decision {
    let mut message = pb::Decision {
        range_id: decision.range.get(),
        rule: format!("{:?}", decision.rule),
        action: decision.action.as_ref().map(ToString::to_string).unwrap_or_default(),
        reason: decision.reason.clone(),
        ms_ago: u64::try_from(ago.as_millis()).unwrap_or(u64::MAX),
        outcome,
    };
    for text in [&mut message.action, &mut message.reason, &mut message.outcome] {
        limits::cut_text(text);
    }
    message
}

fn entry_message(entry: &JournalEntry) -> pb::Decision {
    let outcome = match &entry.outcome {
        None => String::new(),
        Some(Ok(what) | Err(what)) => what.clone(),
    };
    decision_message(&entry.decision, entry.at.elapsed(), outcome)
}

/// The first `limit` ranges of `hot` (0: the default), or fewer if they do not fit into a response: sampled
/// keys can be long.
pub(super) fn listed(hot: impl IntoIterator<Item = pb::HotRange>, limit: u32) -> Vec<pb::HotRange> {
    let limit = match limit as usize {
        0 => HOT_DEFAULT,
        limit => limit.min(HOT_MAX),
    };
    first_within(hot.into_iter().take(limit), LISTED_BYTES_MAX)
}

impl Service {
    pub(crate) fn explain_range(
        &self,
        request: pb::ExplainRangeRequest,
    ) -> Result<pb::ExplainRangeResponse, WireError> {
        self.parts.meta.leading()?;
        let range = RangeId(request.range_id);
        if self.parts.meta.state().ranges().get(range).is_none() {
            let why = format!("there is no range {range}: it may have been merged into another");
            return Err(WireError::new(Code::NotFound, why));
        }
        let message = |d: &Decision| decision_message(d, Duration::ZERO, String::new());
        let current = self.parts.dispatcher.explain(range);
        let mut decisions: Vec<_> = current.iter().flatten().map(message).collect();
        if current.is_none() {
            let reason = "this meta leader took over a moment ago and decides nothing yet";
            let (range_id, reason) = (range.get(), reason.to_owned());
            decisions.push(pb::Decision { range_id, reason, ..pb::Decision::default() });
        }
        let known: Vec<String> = decisions.iter().map(|d| d.reason.clone()).collect();
        let earlier = self.parts.dispatcher.decisions(range);
        let earlier = earlier.iter().map(entry_message);
        decisions.extend(earlier.filter(|d| !known.contains(&d.reason)));
        let view = self.parts.registry.view();
        let load = view.reports.served_load(range);
        let load = load.map(|known| load_message(range, &known.load, true));
        Ok(pb::ExplainRangeResponse { error: None, decisions, load })
    }

    pub(crate) fn hot(&self, request: pb::HotRequest) -> Result<pb::HotResponse, WireError> {
        self.parts.meta.leading()?;
        let view = self.parts.registry.view();
        let waits = wait_messages(&view);
        let mut hot: Vec<_> = view.hottest().into_iter().map(|(d, load)| (d, Some(load))).collect();
        // A range in which everything waits has no load.
        for waiting in waits.iter().filter_map(|w| view.state.ranges().get(RangeId(w.range_id))) {
            if hot.iter().all(|(d, _)| d.id != waiting.id) {
                hot.push((waiting, None));
            }
        }
        let hot = hot.into_iter().map(|(d, load)| {
            let leader = view.live_leader(d.id);
            let decision = self.parts.dispatcher.newest_decision(d.id);
            pb::HotRange {
                range_id: d.id.get(),
                start: d.span.start().clone(),
                end: d.span.end().clone(),
                leader_node: leader.map_or(0, NodeId::get),
                load: load.map(|load| load_message(d.id, load, true)),
                decision: decision.as_ref().map(entry_message),
            }
        });
        Ok(pb::HotResponse { error: None, ranges: listed(hot, request.limit), waits })
    }
}
