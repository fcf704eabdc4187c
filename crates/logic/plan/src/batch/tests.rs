//! The rules for names, and columns against their cells.

use super::cell::NULLS;
use super::{Cell, Cells, Column, Extractor, KeyColumn, Places, Records, Step};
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

#[test]
fn fields_of_events_take_few_bytes() {
    let bytes_per_row = |text: fn(u32) -> String| {
        let texts = Vec::from_iter((0..4096).map(|at| (text(at), u8::MAX)));
        Column::of(&cells_of(&texts)).size_bytes() / texts.len()
    };
    assert_eq!(
        bytes_per_row(|at| format!(r#""2026-03-01T10:{:02}:00.{:03}Z""#, at % 60, at % 997)),
        4
    );
    assert_eq!(bytes_per_row(|at| format!(r#""{}.{:02}""#, at / 100, at % 100)), 2);
    assert_eq!(bytes_per_row(|at| (f64::from(at) * 0.1).to_string()), 9);
    assert_eq!(bytes_per_row(|at| format!(r#""{at:08x}-0000-4000-8000-000000000000""#)), 16);
    assert_eq!(bytes_per_row(|at| (at % 2 == 0).to_string()), 1);
    assert_eq!(bytes_per_row(|_| r#""eu""#.to_owned()), 0);
}

fn spellings() -> impl Strategy<Value = Vec<(String, u8)>> {
    let patterns = [
        r"-?(0|[1-9][0-9]{0,18})(\.[0-9]{1,4})?|null",
        r"[-.01]{0,4}",
        r#""[0-9]{4}-0[1-3]-[0-3]1"|"""#,
        "2024-01-0[12]|",
        r#""-?[0-9]{1,2}(\.[0-9]{1,2})?"|7|"""#,
        r"-?[0-9]{1,2}(\.[0-9]{15,18})?|-?[0-9](\.[0-9]{1,16})?[eE]-[01]?[0-9]|null",
        r#""(0001|1969|2026)-01-0[12][T ][01][0-9]:[0-5]9(:0[0-9](\.[0-9]{1,9})?)?(Z|| UTC|[-+]0[05](:30)?)"|null"#,
        r#""[0-9a-f]{8}-0000-4000-8000-00000000000[0-9a-fA]"|"""#,
        r"[ab\x00]{0,2}|c{7,9}",
    ];
    prop::sample::select(patterns.to_vec()).prop_flat_map(|pattern| {
        prop::collection::vec((pattern, 0..8_u8), 0..if pattern.contains('c') { 200 } else { 6 })
    })
}

fn cells_of(texts: &[(String, u8)]) -> Cells {
    let cells = texts.iter().map(|(text, variant)| match variant {
        0 => Cell::Missing,
        1..4 => Cell::Plain(text.trim_matches('"').as_bytes()),
        _ => Cell::Json(text.as_bytes()),
    });
    cells.collect()
}

fn assert_round_trip(column: &Column) {
    let (bytes, rows) = (column.encode(), column.count());
    assert!(bytes.len() <= column.size_bytes());
    assert_eq!(format!("{:?}", Column::decode(&bytes, rows)), format!("{:?}", Some(column)));
    assert!(Column::decode(&bytes[..bytes.len() - 1], rows).is_none());
    assert!(Column::decode(&[&bytes[..], &[0]].concat(), rows).is_none());
}

#[test]
fn null_does_not_keep_the_integer_of_a_deleted_row() {
    let column = |texts: [&str; 2]| {
        Column::of(&texts.map(|text| Cell::Json(text.as_bytes())).into_iter().collect())
    };
    let [a, b] = ["5", "6"].map(|deleted| {
        let (old, new) = (column([deleted, "null"]), column(["1", "9"]));
        Column::splice(&[(&old, 1..2), (&new, 0..2)], usize::MAX).expect("no limit").encode()
    });
    assert_eq!(a, b);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn stored_keys_come_back(keys in prop::collection::btree_set("[ab]{0,6}(c{130})?", 0..90), cut: prop::sample::Index) {
        let (all, cut) = (KeyColumn::of(keys.iter().map(String::as_bytes)), cut.index(keys.len() + 1));
        assert_round_trip(&Column::Keys(KeyColumn::splice(&[(&all, 0..cut / 2), (&all, cut..keys.len())])));
        assert_round_trip(&Column::Keys(all));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn spliced_column_has_the_cells_of_its_runs(
        texts in [spellings(), spellings()],
        picks in prop::collection::vec((0..2_usize, any::<[prop::sample::Index; 2]>()), 0..4),
    ) {
        let columns = texts.map(|texts| (Column::of(&cells_of(&texts)), cells_of(&texts)));
        let (mut runs, mut expected) = (Vec::new(), Vec::new());
        for (source, bounds) in picks {
            let (column, cells) = &columns[source];
            let [a, b] = bounds.map(|bound| bound.index(cells.count() + 1));
            runs.push((column, a.min(b)..a.max(b)));
            expected.extend((a.min(b)..a.max(b)).map(|row| cells.get(row)));
        }
        let (spliced, mut buffer) = (Column::splice(&runs, usize::MAX).expect("no limit"), Vec::new());
        for (row, cell) in expected.iter().enumerate() {
            prop_assert_eq!(spliced.cell(row, &mut buffer), *cell);
        }
        assert_round_trip(&spliced);
        if let Column::Integers(integers) = spliced {
            let nulls = integers.nulls(None).unwrap_or(vec![false; expected.len()]);
            prop_assert!(nulls.into_iter().eq(expected.iter().map(|cell| NULLS.contains(cell))));
        }
    }

    #[test]
    fn columns_keep_every_spelling(texts in spellings()) {
        let cells = cells_of(&texts);
        let (column, mut buffer) = (Column::of(&cells), Vec::new());
        assert_round_trip(&column);
        for (row, cell) in cells.iter().enumerate() {
            prop_assert_eq!(column.cell(row, &mut buffer), cell);
        }
    }
}
