//! The load of all keys over time.

use super::Admin;
use crate::ClientError;
use isotherm_proto::internal as pb;
use isotherm_types::{Key, RangeId};

/// The load of all keys over time, and what the scheduler changed, both in the order of time.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LoadHistory {
    /// The load. Older columns stand for longer intervals.
    pub columns: Vec<LoadColumn>,
    /// Changes by the scheduler.
    pub events: Vec<LoadEvent>,
}

/// The average load of all keys during one interval.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct LoadColumn {
    /// End of the interval, in milliseconds since 1970.
    pub ends_ms: u64,
    /// Length of the interval.
    pub seconds: u32,
    /// The load of spans in key order, each of which reaches to the next one.
    pub spans: Vec<SpanLoad>,
}

/// The load of one span of keys: one range, or several with little load.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SpanLoad {
    /// The first key; long keys are cut.
    pub start: Key,
    /// Keys read per second.
    pub reads: f32,
    /// Writes per second.
    pub writes: f32,
    /// Bytes per second, read and written.
    pub bytes: f32,
    /// CPU at the leaders, in cores.
    pub cores: f32,
}

/// A change that the scheduler made, or tried to make.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LoadEvent {
    /// When it ended, in milliseconds since 1970.
    pub at_ms: u64,
    /// The range that was changed.
    pub range: RangeId,
    /// Where it was changed; long keys are cut.
    pub key: Key,
    /// What was done.
    pub action: String,
    /// Why it was done.
    pub reason: String,
    /// Why it failed; `None`: it succeeded.
    pub failure: Option<String>,
}

impl From<pb::LoadColumn> for LoadColumn {
    fn from(column: pb::LoadColumn) -> Self {
        let span = |span: pb::SpanLoad| SpanLoad {
            start: span.start,
            reads: span.reads,
            writes: span.writes,
            bytes: span.bytes,
            cores: span.cores,
        };
        let spans = column.spans.into_iter().map(span).collect();
        Self { ends_ms: column.ends_ms, seconds: column.seconds, spans }
    }
}

impl From<pb::LoadEvent> for LoadEvent {
    fn from(event: pb::LoadEvent) -> Self {
        Self {
            at_ms: event.at_ms,
            range: RangeId(event.range_id),
            key: event.key,
            action: event.action,
            reason: event.reason,
            failure: Some(event.failure).filter(|failure| !failure.is_empty()),
        }
    }
}

impl Admin<'_> {
    /// The load of all keys after `after_ms` (in milliseconds since 1970), for at most two days.
    pub async fn load_history(&self, after_ms: u64) -> Result<LoadHistory, ClientError> {
        let (mut history, mut after_ms) = (LoadHistory::default(), after_ms);
        loop {
            let page = self.read_meta().load_history(pb::LoadHistoryRequest { after_ms }).await?;
            history.columns.extend(page.columns.into_iter().map(LoadColumn::from));
            history.events.extend(page.events.into_iter().map(LoadEvent::from));
            match history.columns.last() {
                Some(last) if page.has_more && last.ends_ms > after_ms => after_ms = last.ends_ms,
                _ => return Ok(history),
            }
        }
    }
}
