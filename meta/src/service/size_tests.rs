//! Limits of responses: what does not fit is cut.
#![allow(clippy::unwrap_used)]

use crate::bootstrap;
use isotherm_proto::internal as pb;
use isotherm_proto::sizes::{Bound, FIELDS};
use isotherm_types::limits::{
    BOOTSTRAP_RANGES_MAX, HOT_MAX, KEY_BYTES_MAX, LISTED_BYTES_MAX, TEXT_BYTES_MAX,
};
use isotherm_types::{NodeId, RangeDescriptor, RangeId};
use prost::Message;
use std::collections::BTreeMap;

#[test]
fn texts_for_operators_are_cut() {
    let long = "x".repeat(TEXT_BYTES_MAX + 1);
    let decision = isotherm_scheduler::Decision {
        range: RangeId(1),
        rule: isotherm_scheduler::Rule::Split,
        action: Some(isotherm_scheduler::Action::Split {
            range: RangeId(1),
            keys: vec![vec![0; 4096].into(); 8],
        }),
        reason: long.clone(),
    };
    let message = super::hot::decision_message(&decision, std::time::Duration::ZERO, long.clone());
    for text in [&message.action, &message.reason, &message.outcome] {
        assert!(text.len() <= TEXT_BYTES_MAX, "{} bytes", text.len());
    }
    assert!(message.outcome.ends_with('…'));
    let failed = crate::state::OperationState::Failed(long);
    let (_, reason) = super::operations::state_of(&failed, "");
    assert!(reason.len() <= TEXT_BYTES_MAX && reason.ends_with('…'));
}

#[test]
fn number_and_size_of_listed_hot_ranges_are_limited() {
    let listed = |count: usize, limit: usize| {
        let hot = std::iter::repeat_n(pb::HotRange::default(), count);
        super::hot::listed(hot, u32::try_from(limit).unwrap_or(u32::MAX)).len()
    };
    assert_eq!(listed(HOT_MAX, HOT_MAX), HOT_MAX);
    assert_eq!(listed(HOT_MAX + 1, HOT_MAX + 1), HOT_MAX);
    assert_eq!(listed(HOT_MAX + 1, usize::MAX), HOT_MAX);
    assert_eq!(listed(HOT_MAX, 0), 20);
    // Ranges with large samples.
    let key = bytes::Bytes::from(vec![b'k'; KEY_BYTES_MAX]);
    let sample = vec![pb::KeySample { key: key.clone(), ..Default::default() }; 8];
    let load = Some(pb::RangeLoad { sample, ..Default::default() });
    let hot = pb::HotRange { start: key.clone(), end: key, load, ..Default::default() };
    let fit = LISTED_BYTES_MAX / hot.encoded_len();
    assert!(fit < HOT_MAX);
    for count in [fit, fit + 1] {
        let listed = super::hot::listed(std::iter::repeat_n(hot.clone(), count), u32::MAX);
        let bytes: usize = listed.iter().map(Message::encoded_len).sum();
        assert!(listed.len() == fit && bytes <= LISTED_BYTES_MAX, "{} of {count}", listed.len());
    }
}

#[test]
fn initial_ranges_fit_into_one_response() {
    let nodes: Vec<_> = (0..9).map(|n| (NodeId(u64::MAX - n), BTreeMap::new(), None)).collect();
    let seeds: Vec<_> = (1..)
        .zip(bootstrap::plan(BOOTSTRAP_RANGES_MAX, 9, &nodes))
        .map(|(id, (span, nodes))| RangeDescriptor::first(RangeId(id), span, &nodes))
        .collect();
    let seed = seeds.iter().map(Into::into).collect();
    let response = pb::HeartbeatResponse { seed, ..Default::default() };
    let seed = "isotherm.internal.v1.HeartbeatResponse.seed";
    let bound = FIELDS.into_iter().flatten().find(|(field, _, _)| *field == seed);
    let (_, Bound::Within(max), _) = bound.unwrap() else { panic!("another kind of bound") };
    assert!(response.encoded_len() <= *max, "{} bytes", response.encoded_len());
}
