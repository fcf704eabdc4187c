//! Wanted columns as messages.

use crate::context::decode_message;
use isotherm_columns::Want;
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_proto::internal::wanted_step::Step as SentStep;
use isotherm_proto::internal::{self as pb, WantedKind};
use isotherm_types::limits::{BOUND_BYTES_MAX, WANTED_RANGES_MAX, WANTS_BYTES_MAX};
use isotherm_types::{KeyRange, RangeId, ReplicaId};
use prost::Message;

/// The tag and the length of an item of a list.
const FRAMING: usize = 4;

/// What a leader wants one replica to store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RangeWants {
    pub range: RangeId,
    pub replica: ReplicaId,
    pub wants: Vec<Want>,
}

/// The first `items` that have at most `bytes` in a list.
fn fitting<M: Message>(items: impl Iterator<Item = M>, bytes: usize) -> Vec<M> {
    let mut taken = 0;
    let fits = |item: &M| {
        taken += item.encoded_len() + FRAMING;
        taken <= bytes
    };
    items.take_while(fits).collect()
}

fn field_message(field: &Field) -> Option<pb::WantedField> {
    let (kind, steps): (_, &[Step]) = match field {
        Field::Value => (WantedKind::Value, &[][..]),
        Field::StringValue => (WantedKind::StringValue, &[][..]),
        Field::Path(steps, Records::All) => (WantedKind::Path, steps.as_slice()),
        Field::Path(steps, Records::Json) => (WantedKind::JsonPath, steps.as_slice()),
        Field::Path(steps, Records::Hashes) => (WantedKind::HashPath, steps.as_slice()),
        Field::Key | Field::Unlisted | Field::Broken | Field::WrittenAt => return None,
    };
    let sent = |step: &Step| match step {
        Step::Exact(name) => SentStep::Exact(name.clone().into()),
        Step::AnyCase(name) => SentStep::AnyCase(name.clone().into()),
        Step::Index(index) => SentStep::Index(*index as u64),
    };
    let path = steps.iter().map(|step| pb::WantedStep { step: Some(sent(step)) }).collect();
    Some(pb::WantedField { kind: kind.into(), path })
}

fn received_field(field: &pb::WantedField) -> Option<Field> {
    let records = match field.kind() {
        WantedKind::Unspecified => return None,
        WantedKind::Value => return Some(Field::Value),
        WantedKind::StringValue => return Some(Field::StringValue),
        WantedKind::Path => Records::All,
        WantedKind::JsonPath => Records::Json,
        WantedKind::HashPath => Records::Hashes,
    };
    let received = |sent: &pb::WantedStep| match sent.step.as_ref()? {
        SentStep::Exact(name) => Some(Step::Exact(name.to_vec())),
        SentStep::AnyCase(name) => Some(Step::AnyCase(name.to_vec())),
        SentStep::Index(index) => usize::try_from(*index).ok().map(Step::Index),
    };
    Some(Field::Path(field.path.iter().map(received).collect::<Option<_>>()?, records))
}

fn received_want(want: pb::ColumnWant) -> Option<Want> {
    let pb::ColumnWant { start, end, fields, idle_hours } = want;
    let fits = start.len().max(end.len()) <= BOUND_BYTES_MAX;
    let span = KeyRange::new(start, end).ok().filter(|_| fits)?;
    let fields = fields.iter().filter_map(received_field).take(Want::FIELDS_MAX).collect();
    Some(Want { span, fields, idle_hours })
}

/// One message with the first of the `ranges`, at least one. A range with very long keys loses its oldest wants.
pub(super) fn first_message(ranges: &[RangeWants]) -> pb::WantedColumns {
    let want = |want: &Want| pb::ColumnWant {
        start: want.span.start().clone(),
        end: want.span.end().clone(),
        fields: want.fields.iter().filter_map(field_message).collect(),
        idle_hours: want.idle_hours,
    };
    let range = |of: &RangeWants| pb::RangeWants {
        range_id: of.range.get(),
        replica_id: of.replica.get(),
        wants: fitting(of.wants.iter().map(want), WANTS_BYTES_MAX / 2),
    };
    let ranges = fitting(ranges.iter().take(WANTED_RANGES_MAX).map(range), WANTS_BYTES_MAX);
    pb::WantedColumns { ranges }
}

/// Leaves out the wants that it does not understand. An error is the reason of a refusal.
pub(super) fn decode(payload: &[u8]) -> Result<Vec<RangeWants>, String> {
    let pb::WantedColumns { ranges } = decode_message(payload)?;
    isotherm_proto::ConvertError::check_max("ranges", ranges.len(), WANTED_RANGES_MAX)
        .map_err(|error| error.to_string())?;
    let received = |of: pb::RangeWants| RangeWants {
        range: RangeId(of.range_id),
        replica: ReplicaId(of.replica_id),
        wants: of.wants.into_iter().filter_map(received_want).take(Want::COUNT_MAX).collect(),
    };
    Ok(ranges.into_iter().map(received).collect())
}
