//! The RPC for the partition map and the leaders of its ranges.

use super::addresses::{cluster_named, node_addresses};
use super::error::invalid;
use super::first_within::first_within;
use super::grpc::Service;
use super::loads::load_message;
use crate::registry::{NodeState, RangeHealth, View};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_transport::Principal;
use isotherm_types::limits::{BOUND_BYTES_MAX, LISTED_BYTES_MAX};
use isotherm_types::{ClusterId, Key, KeyRange, NodeId, RangeDescriptor, RangeId, RangeMap};
use std::collections::HashMap;

/// Maximum ranges per response.
const RANGES_MAX: usize = 10_000;
/// Maximum bytes of the ranges in a response. The client continues after the last of them.
const RESPONSE_BYTES_MAX: usize = LISTED_BYTES_MAX;
/// Time after which a client may ask again while the cluster has no ranges.
const BOOTSTRAP_PAUSE_MS: u64 = 100;

fn span(requested: Option<pb::KeyRange>) -> Result<KeyRange, WireError> {
    match requested {
        None => Ok(KeyRange::all()),
        Some(span) if span.start.len().max(span.end.len()) > BOUND_BYTES_MAX => {
            Err(invalid(format!("a bound of a span has more than {BOUND_BYTES_MAX} bytes")))
        }
        Some(span) => span.try_into().map_err(|e| invalid(format!("{e}"))),
    }
}

fn not_bootstrapped() -> WireError {
    let why = "the cluster has no ranges yet: it waits for its first nodes";
    let mut error = WireError::new(Code::Unavailable, why);
    error.0.retry_after_ms = BOOTSTRAP_PAUSE_MS;
    error
}

fn location(
    d: &RangeDescriptor,
    view: &View<'_>,
    states: &HashMap<NodeId, NodeState>,
) -> pb::RangeLocation {
    let reports = &view.reports;
    let health = RangeHealth::of(d, reports, states, 0);
    pb::RangeLocation {
        descriptor: Some(d.into()),
        leader_node: health.leader.map_or(0, |l| l.node.get()),
        leader_term: health.leader.map_or(0, |l| l.term),
        live_replicas: health.live.iter().map(|r| r.get()).collect(),
        size_bytes: reports.leaders.of(d.id).map_or(0, |l| l.size_bytes),
        load: reports.served_load(d.id).map(|s| load_message(d.id, &s.load, false)),
    }
}

/// The candidates for a lookup of `span` that `sender` may see. Skips each run of hidden ranges in one step.
fn visible<'a>(
    map: &'a RangeMap,
    span: &KeyRange,
    sender: &'a Principal,
) -> impl Iterator<Item = &'a RangeDescriptor> {
    let first_from = move |key: &Key| {
        let range = map.locate(key)?;
        sender.hidden_until(&range.span).map_or(Some(range), |end| map.last_before(&end))
    };
    let candidates = sender.candidates(span);
    let ranges = std::iter::successors(first_from(span.start()), move |range| {
        let end = range.span.end();
        if end.is_empty() { None } else { first_from(end) }
    });
    ranges.take_while(move |range| candidates.is_before_end(range.span.start()))
}

impl Service {
    pub(crate) fn get_ranges(
        &self,
        request: pb::GetRangesRequest,
        sender: &Principal,
    ) -> Result<pb::GetRangesResponse, WireError> {
        self.parts.meta.leading()?;
        self.parts.meta.check_cluster(cluster_named(request.cluster_id))?;
        let span = span(request.span)?;
        let limit = match request.limit as usize {
            0 => RANGES_MAX,
            limit => limit.min(RANGES_MAX),
        };
        let view = self.parts.registry.view();
        if !view.state.is_bootstrapped() {
            return Err(not_bootstrapped());
        }
        let states = view.node_states();
        let locate = |d: &RangeDescriptor| sender.clip_route(location(d, &view, &states), &span);
        let map = view.state.ranges();
        let ranges = match RangeId(request.range_id) {
            RangeId::META => first_within(
                visible(map, &span, sender).filter_map(locate).take(limit),
                RESPONSE_BYTES_MAX,
            ),
            id => {
                let missing = || WireError::new(Code::NotFound, format!("there is no range {id}"));
                vec![map.get(id).and_then(locate).ok_or_else(missing)?]
            }
        };
        let cluster_id = view.state.cluster().map_or(0, ClusterId::get);
        let nodes = node_addresses(&view.state);
        Ok(pb::GetRangesResponse { error: None, ranges, nodes, cluster_id })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message;

    #[test]
    fn size_of_a_response_is_limited() {
        let range = |n: u64| {
            let span = KeyRange::new(vec![b'a'; 4_000], vec![b'b'; 4_000]).expect("ordered");
            RangeDescriptor::first(RangeId(n), span, &[NodeId(1)])
        };
        let located = |n| pb::RangeLocation {
            descriptor: Some((&range(n)).into()),
            ..pb::RangeLocation::default()
        };
        let first = first_within((1..=2_000).map(located), RESPONSE_BYTES_MAX);
        assert_eq!(first.len(), RESPONSE_BYTES_MAX / located(1).encoded_len());
        assert_eq!(first_within((1..=2_000).map(located), 1).len(), 1, "at least one");
    }
}
