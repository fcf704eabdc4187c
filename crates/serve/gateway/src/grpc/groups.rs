//! The result of an aggregate as messages of the public API.

use crate::streams::{AggregateMessage, StreamMessage};
use isotherm_aggregate::{Figure, Function, GroupResult};
use isotherm_client::{AggregateProgress, AggregatedGroups};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::aggregate_response::Part;
use isotherm_types::Timestamp;
use isotherm_types::limits::GROUPS_BYTES_MAX;
use prost::Message;
use tonic::Status;

/// Most groups in one message, because each takes some time to compute.
const MESSAGE_GROUPS: usize = 500;

impl StreamMessage for pb::AggregateResponse {
    type Error = Status;

    fn bytes(&self) -> usize {
        self.encoded_len()
    }
}

impl AggregateMessage for pb::AggregateResponse {
    fn header(at: Timestamp) -> Self {
        Self { part: Some(Part::Header(pb::AggregateHeader { at: at.get() })) }
    }

    fn progress(progress: AggregateProgress) -> Self {
        let AggregateProgress { rows, ranges, ranges_all, .. } = progress;
        Self { part: Some(Part::Progress(pb::AggregateProgress { rows, ranges, ranges_all })) }
    }

    fn groups(left: &mut AggregatedGroups) -> Option<Self> {
        let groups = take(left);
        (!groups.is_empty())
            .then_some(Self { part: Some(Part::Groups(pb::AggregateGroups { groups })) })
    }

    fn totals(done: &AggregatedGroups) -> Self {
        let AggregatedGroups { ranges, rows, skipped, rows_read, .. } = *done;
        Self { part: Some(Part::Totals(pb::AggregateTotals { ranges, rows, skipped, rows_read })) }
    }
}

/// Takes the groups of the next message.
fn take(groups: &mut impl Iterator<Item = GroupResult>) -> Vec<pb::AggregateGroup> {
    let (mut taken, mut bytes) = (Vec::new(), 0);
    while taken.len() < MESSAGE_GROUPS
        && bytes < GROUPS_BYTES_MAX
        && let Some(group) = groups.next()
    {
        let group = aggregate_group(group);
        bytes += group.encoded_len() + 8;
        taken.push(group);
    }
    taken
}

fn aggregate_group(group: GroupResult) -> pb::AggregateGroup {
    let figure = |(function, figure): (Function, Figure)| pb::AggregateFigure {
        name: function.to_string(),
        digits: match figure {
            Figure::None => None,
            Figure::Number(digits) => Some(digits),
            Figure::Special(name) => Some(name.to_owned()),
        },
        approximate: matches!(function, Function::Distinct | Function::Quantile(_)),
    };
    pb::AggregateGroup {
        name: group.name.map(Into::into),
        rows: group.rows,
        skipped: group.skipped,
        figures: group.figures.into_iter().map(figure).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_limited_in_bytes_and_in_groups() {
        let groups = |count: usize, name: usize| {
            let group = move |n: usize| GroupResult {
                name: Some(vec![n as u8; name]),
                rows: 1,
                skipped: 0,
                figures: vec![(Function::Count, Figure::Number("1".to_owned()))],
            };
            let mut left = (0..count).map(group);
            let mut messages = Vec::new();
            loop {
                let groups = take(&mut left);
                if groups.is_empty() {
                    return messages;
                }
                messages.push(pb::AggregateGroups { groups });
            }
        };
        let sizes = |messages: &[pb::AggregateGroups]| {
            messages.iter().map(Message::encoded_len).max().unwrap_or_default()
        };
        let long = groups(300, 30_000);
        assert!(long.len() >= 9 && sizes(&long) < 2 << 20, "{} of {}", long.len(), sizes(&long));
        assert_eq!(long.iter().map(|message| message.groups.len()).sum::<usize>(), 300);
        let longest = groups(3, 1 << 20);
        assert!(longest.len() == 3 && sizes(&longest) < 3 << 20);
        assert_eq!(groups(1_200, 3).len(), 3);
    }
}
