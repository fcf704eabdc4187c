//! The quick ways to a group against a look-up of each row.

use super::{Aggregate, Function, GroupFinder, Groups, Summary};
use crate::batch::{Cell, Cells, Column};
use crate::expr::Vector;
use crate::value::Value;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::rc::Rc;

/// Enough for UUIDs and texts that are not a small dictionary.
const ROWS: usize = 400;

fn key(kind: u8, choices: u64, has_nulls: bool, mut state: u64) -> Rc<Vector> {
    let text = |_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let n = (state >> 33) % choices;
        match kind {
            _ if has_nulls && state >> 61 == 0 => "null".to_owned(),
            0 => n.to_string(),
            1 => format!("{}.{}", n / 10, n % 10),
            2 => (n << 30).to_string(),
            3 => format!("\"{}{}\"", n / 2, if n.is_multiple_of(2) { "" } else { ".0" }),
            4 => format!("\"00000000-0000-0000-0000-{n:012x}\""),
            _ => format!("\"word {n}\""),
        }
    };
    let texts = Vec::from_iter((0..ROWS).map(text));
    let cells = Cells::from_iter(texts.iter().map(|text| Cell::Json(text.as_bytes())));
    Vector::of_column(&Column::of(&cells).into(), None).into()
}

#[test]
fn many_groups_keep_their_states_through_a_split_and_a_merge() -> crate::Result<()> {
    let aggregates = [Aggregate { function: Function::Count, argument: 0 }];
    let [mut all, mut other] = [Groups::default(), Groups::default()];
    for n in 0..1000 {
        for (groups, rows) in [(&mut all, n), (&mut other, n + 500)] {
            groups.add_summary(
                &[Value::from(rows)],
                &Summary { rows, ..Summary::default() },
                &aggregates,
            )?;
        }
    }
    for part in other.split(50_000, &aggregates)? {
        assert!(part.size_bytes() <= 50_000);
        all.merge(part, &aggregates)?;
    }
    assert_eq!(all.count(), 1500);
    for n in 0..1500_u64 {
        let count = if (500..1000).contains(&n) { 2 * n } else { n };
        assert_eq!(all.row(n as usize, 1, &aggregates)?, [n, count].map(Value::from));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn remembered_groups_are_those_of_the_encoded_keys(
        count in prop::sample::select(&[1_usize, 2, 2, 3, 4, 11]),
        forms in prop::collection::vec((0..6_u8, prop::sample::select(&[1, 3, 20, 180]), any::<bool>()), 33),
        batches in prop::collection::vec((0..3_usize, 0..2_u64), 5),
    ) {
        let (mut finder, mut groups, mut expected) = (GroupFinder::default(), Groups::default(), Groups::default());
        for (form, seed) in batches {
            let forms = forms[form * count..][..count].iter().zip(100 * seed..);
            let keys = Vec::from_iter(forms.map(|(&(kind, choices, has_nulls), seed)| key(kind, choices, has_nulls, seed)));
            let found = finder.find(&mut groups, 0, &keys, ROWS)?;
            prop_assert_eq!(found.len(), ROWS);
            for (row, group) in found.into_iter().enumerate() {
                let mut encoded = Vec::new();
                keys.iter().for_each(|key| key.push_key(row, &mut encoded));
                prop_assert_eq!(group, expected.find(&encoded, 0)?);
            }
        }
    }
}
