//! The pass over JSON against `serde_json`, and against itself; and stored columns.

use super::{Cell, Column, Extractor, KeyColumn, Places, Records, Step, members};
use isotherm_types::ValueKind;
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
fn known_shape_changes_no_result() {
    let samples = [
        r#"{"A":1,"a":-2.5,"a_name_of_more_than_thirty_two_bytes":"x","a_name_of_two_words":[{}],"B":null}"#,
        r#" { "b" : true } "#,
    ];
    let mut extractor = Extractor::default();
    let slots = [Step::AnyCase("a".into()), Step::Exact("a".into()), Step::AnyCase("b".into())]
        .map(|step| extractor.add(&[step], Records::All));
    isotherm_fuzz::fuzz("json_shape", samples, |input| {
        let after = |earlier: &[&[u8]]| {
            let mut places = Places::default();
            earlier.iter().for_each(|row| _ = extractor.find(row, ValueKind::String, &mut places));
            (
                extractor.find(input, ValueKind::String, &mut places),
                slots.map(|slot| extractor.cell(slot, input, ValueKind::String, &places)),
            )
        };
        for earlier in [input, samples[0].as_bytes(), samples[1].as_bytes()] {
            assert_eq!(after(&[earlier, earlier]), after(&[]));
        }
    });
}

#[test]
fn any_decoded_column_can_be_read_and_spliced() {
    let texts = [
        "1.5,-300,null",
        r#""7",12345678901"#,
        r#""0001-01-01","9999-12-31""#,
        r#""0001-01-01T00:00Z","9999-12-31 23:59:59.123456789+05:30","2026-01-01T00:00-05",null"#,
        r#""2026-01-01T00:00:01Z""#,
        "1.5e-07,0.30000000000000004,null",
        r#""123e4567-e89b-12d3-a456-426614174000","""#,
        "true,false,true,true",
        r#""a\n",[],{}"#,
    ];
    let of_text =
        |text: &str| Column::of(&text.split(',').map(|own| Cell::Json(own.as_bytes())).collect());
    let keys = Vec::from_iter((0..20).map(|at| format!("a/rather/long/prefix/{at:02}")));
    let keys = Column::Keys(KeyColumn::of(keys.iter().map(String::as_bytes)));
    let samples = texts.map(of_text).into_iter().chain([keys]).map(|column| {
        assert!(Column::decode(&column.encode(), column.count()).is_some(), "{column:?}");
        [vec![column.count() as u8], column.encode()].concat()
    });
    isotherm_fuzz::fuzz("stored_column", samples, |input| {
        let [rows, bytes @ ..] = input else { return };
        let (rows, mut buffer) = (usize::from(*rows), Vec::new());
        let Some(column) = Column::decode(bytes, rows) else { return };
        let halves = [rows / 2..rows, 0..rows / 2];
        let spliced = match &column {
            Column::Keys(keys) => {
                keys.cells(None)
                    .iter()
                    .filter_map(Cell::bytes)
                    .for_each(|key| assert!(keys.rank(key) <= rows));
                Column::Keys(KeyColumn::splice(&halves.map(|half| (keys, half))))
            }
            _ => Column::splice(&halves.map(|half| (&column, half)), usize::MAX).expect("no limit"),
        };
        for column in [column, spliced] {
            assert_eq!(column.count(), rows);
            column.traits();
            (0..rows).for_each(|row| drop(column.cell(row, &mut buffer).value()));
        }
    });
}
