//! Large and damaged messages with wanted columns.
#![allow(clippy::unwrap_used)]

use super::wire::{RangeWants, decode, first_message};
use isotherm_columns::Want;
use isotherm_fuzz::fuzz;
use isotherm_plan::batch::{Field, Records, Step};
use isotherm_types::limits::{BOUND_BYTES_MAX, WANTED_RANGES_MAX};
use isotherm_types::{KeyRange, RangeId, ReplicaId};
use prost::Message;

fn sample(key_bytes: usize, count: usize) -> RangeWants {
    let steps = vec![Step::Exact(b"a".to_vec()), Step::AnyCase(Vec::new()), Step::Index(0)];
    let paths = [Records::All, Records::Json, Records::Hashes]
        .map(|records| Field::Path(steps.clone(), records));
    let fields = paths.into_iter().chain([Field::Value, Field::StringValue]).collect();
    let span = KeyRange::new(vec![b'a'; key_bytes], vec![b'b'; key_bytes]).unwrap();
    let wants = vec![Want { span, fields, idle_hours: 3 }; count];
    RangeWants { range: RangeId(7), replica: ReplicaId(2), wants }
}

fn sent(ranges: &[RangeWants]) -> Vec<RangeWants> {
    decode(&first_message(ranges).encode_to_vec()).unwrap()
}

#[test]
fn message_is_bounded_in_ranges_and_in_bytes() {
    let many = vec![sample(1, 2); WANTED_RANGES_MAX + 1];
    assert_eq!(sent(&many), many[1..]);
    let large = vec![sample(BOUND_BYTES_MAX, Want::COUNT_MAX); WANTED_RANGES_MAX];
    assert_eq!(sent(&large), vec![sample(BOUND_BYTES_MAX, 3); 2]);
}

#[test]
fn damaged_wants_are_refused_or_read_the_same_again() {
    let samples = vec![first_message(&[sample(1, 2), sample(9, 1)]).encode_to_vec()];
    fuzz("wanted_columns", samples, |input| {
        let Ok(ranges) = decode(input) else { return };
        for (first, again) in ranges.iter().zip(sent(&ranges)) {
            assert!(first.wants.starts_with(&again.wants));
            Want::join(&first.wants);
        }
    });
}
