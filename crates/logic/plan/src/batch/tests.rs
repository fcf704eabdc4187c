//! The pass over JSON against `serde_json`, and columns against their cells.

use super::{Cell, Cells, Column, Extractor, Places, Records, Step, members};
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde::de::IgnoredAny;

#[test]
fn pass_over_any_bytes_agrees_with_the_library() {
    let samples = [
        r#"{"a":-1.50e+2,"long_name_of_a_field":"some text, longer than a word","b":[true,{"a":null},"\u00e9\n"],"c":{"a":0}}"#,
        r#" { "\u0061" : false , "b" : [ 1 , { } ] } "#,
        "[0.5,[]]",
    ];
    let name = |name: &str| Step::Exact(name.into());
    let paths = [
        ("", vec![]),
        ("/a", vec![name("a")]),
        ("/b/1/a", vec![name("b"), Step::Index(1), name("a")]),
        ("/c", vec![name("c")]),
    ];
    let mut extractor = Extractor::default();
    let slots = paths.map(|(pointer, steps)| (pointer, extractor.add(&steps, Records::All)));
    isotherm_fuzz::fuzz("json_pass", samples, |input| {
        let mut places = Places::default();
        extractor.find(input, ValueKind::Hash, &mut places);
        let is_record = extractor.find(input, ValueKind::String, &mut places);
        assert_eq!(is_record, members(input, ValueKind::String, |_, _| ()));
        let found = |slot| extractor.cell(slot, input, ValueKind::String, &places);
        assert_eq!(found(0) != Cell::Missing, serde_json::from_slice::<IgnoredAny>(input).is_ok());
        let Ok(parsed) = serde_json::from_slice::<serde_json::Value>(input) else { return };
        // The library keeps the last of two equal names, and its pointers take a number for a name too.
        let (written, colons) =
            (parsed.to_string(), |text: &[u8]| memchr::memchr_iter(b':', text).count());
        if colons(written.as_bytes()) == colons(input)
            && !written.contains("\"1\"")
            && !input.windows(4).any(|text| text == b"u003")
        {
            for (pointer, slot) in slots {
                let own = found(slot)
                    .bytes()
                    .map(|json| serde_json::from_slice(json).expect("a part of JSON"));
                assert_eq!(own.as_ref(), parsed.pointer(pointer));
            }
        }
    });
}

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
        "[ab]",
    ];
    prop::sample::select(patterns.to_vec())
        .prop_flat_map(|pattern| prop::collection::vec((pattern, 0..8_u8), 0..6))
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
