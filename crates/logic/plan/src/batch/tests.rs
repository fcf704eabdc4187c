//! The rules for names, and columns against their cells.

use super::{Cell, Cells, Column, Extractor, Places, Records, Step};
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

#[test]
fn exact_spelling_of_a_name_wins_and_then_the_first() {
    let mut extractor = Extractor::default();
    extractor.add(&[Step::AnyCase("ab".into()), Step::AnyCase("c".into())], Records::All);
    for (json, expected) in [
        (r#"{"AB":{"C":1},"Ab":{"c":2}}"#, Cell::Json(b"1")),
        (r#"{"AB":{"c":1},"ab":{"C":2,"c":3,"c":4}}"#, Cell::Json(b"3")),
        (r#"{"AB":{"c":1},"ab":5}"#, Cell::Missing),
        (r#"{"ab":{"c":1},}"#, Cell::Missing),
    ] {
        let mut places = Places::default();
        extractor.find(json.as_bytes(), ValueKind::String, &mut places);
        assert_eq!(
            extractor.cell(0, json.as_bytes(), ValueKind::String, &places),
            expected,
            "{json}"
        );
    }
}

fn spellings() -> impl Strategy<Value = Vec<(String, u8)>> {
    let patterns = [
        r"-?(0|[1-9][0-9]{0,18})(\.[0-9]{1,4})?|null",
        r"[-.01]{0,4}",
        r#""[0-9]{4}-0[1-3]-[0-3]1"|"""#,
        "2024-01-0[12]|",
        r"[ab\x00]{0,2}|c{7,9}",
    ];
    prop::sample::select(patterns.to_vec()).prop_flat_map(|pattern| {
        prop::collection::vec((pattern, 0..8_u8), 0..if pattern.contains('c') { 200 } else { 6 })
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn columns_keep_every_spelling(texts in spellings()) {
        let cells: Cells = texts.iter().map(|(text, variant)| match variant {
            0 => Cell::Missing,
            1..4 => Cell::Plain(text.as_bytes()),
            _ => Cell::Json(text.as_bytes()),
        }).collect();
        let (column, mut buffer) = (Column::of(&cells), Vec::new());
        for (row, cell) in cells.iter().enumerate() {
            prop_assert_eq!(column.cell(row, &mut buffer), cell);
        }
    }
}
