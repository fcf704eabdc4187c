//! The RPCs for the activity of the nodes: its history, and its diagnosis.

use super::grpc::Service;
use super::load_history::{columns_max, received_tier};
use crate::diagnosis::{Evidence, Finding, diagnose};
use crate::load_history::{ActivityColumn, ClusterEvent, EventKind, HotPrefix, LoadEvent};
use crate::recording::ActivityPage;
use crate::registry::NodeActivity;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::limits::{FINDINGS_MAX, SHOWN_TEXT_BYTES_MAX, cut_text, cut_to};
use isotherm_types::{NodeId, RangeId};

fn column_message((tier, column): (usize, ActivityColumn)) -> pb::ActivityColumn {
    let hot = |HotPrefix { range, prefix, is_key, share, cores }| pb::HotPrefix {
        range_id: range.get(),
        prefix: prefix.into(),
        is_key,
        share,
        cores,
    };
    pb::ActivityColumn {
        ends_ms: column.ends_ms,
        seconds: column.seconds,
        tier: tier as u32 + 1,
        cluster: Some(column.cluster.into()),
        nodes: column.nodes.into_iter().map(Into::into).collect(),
        hot: column.hot.into_iter().map(hot).collect(),
    }
}

fn event_message(ClusterEvent { at_ms, kind, node, text }: ClusterEvent) -> pb::ClusterEvent {
    pb::ClusterEvent {
        at_ms,
        kind: kind.as_str().to_owned(),
        node_id: node.map_or(0, NodeId::get),
        text,
    }
}

fn action_message(
    LoadEvent { at_ms, action, reason, failure, .. }: &LoadEvent,
) -> pb::ClusterEvent {
    let mut text = match failure.is_empty() {
        true => format!("{action}: {reason}"),
        false => format!("{action} has failed: {failure}"),
    };
    cut_to(&mut text, SHOWN_TEXT_BYTES_MAX);
    pb::ClusterEvent { at_ms: *at_ms, kind: "scheduler".to_owned(), node_id: 0, text }
}

/// The page that another member has sent, without the actions of the scheduler: the load history has those.
pub(super) fn received(response: pb::ActivityHistoryResponse) -> ActivityPage {
    let hot = |pb::HotPrefix { range_id, prefix, is_key, share, cores }| HotPrefix {
        range: RangeId(range_id),
        prefix: prefix.to_vec(),
        is_key,
        share,
        cores,
    };
    let column = |sent: pb::ActivityColumn| {
        let column = ActivityColumn {
            ends_ms: sent.ends_ms,
            seconds: sent.seconds,
            cluster: sent.cluster.unwrap_or_default().into(),
            nodes: sent.nodes.into_iter().map(Into::into).collect(),
            hot: sent.hot.into_iter().map(hot).collect(),
        };
        (received_tier(sent.tier, sent.seconds), column.bounded())
    };
    let event = |sent: pb::ClusterEvent| {
        let kind = EventKind::ALL.into_iter().find(|kind| kind.as_str() == sent.kind)?;
        Some(ClusterEvent::new(
            sent.at_ms,
            kind,
            (sent.node_id != 0).then_some(NodeId(sent.node_id)),
            sent.text,
        ))
    };
    ActivityPage {
        columns: response.columns.into_iter().map(column).collect(),
        events: response.events.into_iter().filter_map(event).collect(),
        has_more: response.has_more,
    }
}

fn finding_message(
    Finding { cause, mut what, mut remedy, node, range, key }: Finding,
) -> pb::Finding {
    cut_text(&mut what);
    cut_text(&mut remedy);
    pb::Finding {
        cause: cause.as_str().to_owned(),
        what,
        remedy,
        node_id: node.map_or(0, NodeId::get),
        range_id: range.map_or(0, RangeId::get),
        key: key.unwrap_or_default(),
    }
}

impl Service {
    pub(crate) fn activity_history(
        &self,
        pb::ActivityHistoryRequest { after_ms }: pb::ActivityHistoryRequest,
    ) -> Result<pb::ActivityHistoryResponse, WireError> {
        self.parts.meta.leading()?;
        let page =
            self.parts.recorder.activity().page_after(after_ms, columns_max::<ActivityColumn>());
        let until_ms = page
            .columns
            .last()
            .filter(|_| page.has_more)
            .map_or(u64::MAX, |(_, last)| last.ends_ms);
        let mut events: Vec<_> = page.events.into_iter().map(event_message).collect();
        let load = self.parts.recorder.history();
        events.extend(
            load.events_after(after_ms)
                .filter(|action| action.at_ms <= until_ms)
                .map(action_message),
        );
        events.sort_by_key(|event| event.at_ms);
        let columns = page.columns.into_iter().map(column_message).collect();
        Ok(pb::ActivityHistoryResponse { error: None, columns, events, has_more: page.has_more })
    }

    pub(crate) fn diagnose(&self) -> Result<pb::DiagnoseResponse, WireError> {
        self.parts.meta.leading()?;
        let oracle = &self.parts.oracle;
        let clock_problem = oracle.clock_problem().filter(|_| oracle.check_clock().is_err());
        let view = self.parts.registry.view();
        let evidence = Evidence::gather(&view, clock_problem.or_else(|| view.outdated_state()));
        drop(view);
        Ok(pb::DiagnoseResponse {
            error: None,
            findings: diagnose(&evidence)
                .into_iter()
                .take(FINDINGS_MAX)
                .map(finding_message)
                .collect(),
            cluster: Some(NodeActivity::cluster_figures(&evidence.nodes).into()),
            nodes: evidence.nodes.iter().map(|node| (node.id, node.figures()).into()).collect(),
        })
    }
}
