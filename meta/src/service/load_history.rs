//! The RPC for the load history.

use super::grpc::Service;
use crate::load_history::{Column, LoadColumn, LoadEvent, SpanLoad, tier_of};
use crate::recording::LoadPage;
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_types::RangeId;
use isotherm_types::limits::LISTED_BYTES_MAX;

/// Most columns in a response. One takes less than twice its stored size there.
pub(super) const fn columns_max<C: Column>() -> usize {
    LISTED_BYTES_MAX / (2 * C::BYTES_MAX)
}

/// The tier of a column that another member has sent. Older software names none.
pub(super) fn received_tier(tier: u32, seconds: u32) -> usize {
    (tier as usize).checked_sub(1).unwrap_or_else(|| tier_of(seconds))
}

fn column_message((tier, column): &(usize, LoadColumn)) -> pb::LoadColumn {
    let spans = column.spans().map(|(start, load)| pb::SpanLoad {
        start: start.to_vec().into(),
        reads: load.reads,
        writes: load.writes,
        bytes: load.bytes,
        cores: load.cores,
    });
    pb::LoadColumn {
        ends_ms: column.ends_ms,
        seconds: column.seconds,
        spans: spans.collect(),
        tier: *tier as u32 + 1,
    }
}

fn event_message(event: &LoadEvent) -> pb::LoadEvent {
    pb::LoadEvent {
        at_ms: event.at_ms,
        range_id: event.range.get(),
        key: event.key.clone().into(),
        action: event.action.clone(),
        reason: event.reason.clone(),
        failure: event.failure.clone(),
    }
}

/// The page that another member has sent.
pub(super) fn received(response: pb::LoadHistoryResponse) -> LoadPage {
    let column = |column: pb::LoadColumn| {
        let load = |span: &pb::SpanLoad| SpanLoad {
            reads: span.reads,
            writes: span.writes,
            bytes: span.bytes,
            cores: span.cores,
        };
        let spans = column.spans.iter().map(|span| (&span.start[..], load(span)));
        (
            received_tier(column.tier, column.seconds),
            LoadColumn::new(column.ends_ms, column.seconds, spans),
        )
    };
    let event = |event: pb::LoadEvent| {
        let texts = [&event.action[..], &event.reason, &event.failure];
        LoadEvent::new(event.at_ms, RangeId(event.range_id), &event.key, texts)
    };
    LoadPage {
        columns: response.columns.into_iter().map(column).collect(),
        events: response.events.into_iter().map(event).collect(),
        has_more: response.has_more,
    }
}

impl Service {
    pub(crate) fn load_history(
        &self,
        request: pb::LoadHistoryRequest,
    ) -> Result<pb::LoadHistoryResponse, WireError> {
        self.parts.meta.leading()?;
        let page =
            self.parts.recorder.history().page_after(request.after_ms, columns_max::<LoadColumn>());
        Ok(pb::LoadHistoryResponse {
            error: None,
            columns: page.columns.iter().map(column_message).collect(),
            events: page.events.iter().map(event_message).collect(),
            has_more: page.has_more,
        })
    }
}
