//! The types of columns.

use super::{expect, expect_refusal, outcome_of, record_by, summary_of};
use crate::{DataProfile, ImportedType, Kind, Options};
use std::sync::Arc;

fn with(flags: &[&str]) -> Options {
    let (formats, types): (Vec<&str>, _) = flags.iter().partition(|flag| flag.contains('%'));
    Options {
        types: types.iter().map(|flag| flag.parse().unwrap()).collect(),
        date_formats: formats.iter().map(|flag| flag.parse().unwrap()).collect(),
        separator: Some(b','),
        header: Some(true),
        ..record_by("id")
    }
}

/// A table whose column `a` has these cells, between bars.
fn table(cells: &str) -> String {
    let rows = cells.split('|').enumerate().map(|(id, cell)| format!("{id},\"{cell}\"\n"));
    format!("id,a\n{}", rows.collect::<String>())
}

/// The stored cells with `'` for quotes, and the notes.
fn stored(options: &Options, cells: &str) -> (String, String) {
    let (rows, notes) = outcome_of(options, table(cells).as_bytes());
    let cells: Vec<_> = rows.iter().map(|row| row.split_once("\"a\":").unwrap().1).collect();
    (cells.join("|").replace('}', "").replace('"', "'"), notes)
}

#[track_caller]
fn expect_cells(flags: &[&str], cells: &str, expected: &str, note: &str) {
    let (found, notes) = stored(&with(flags), cells);
    assert_eq!(found, expected, "{notes}");
    assert!(notes.contains(note) && notes.is_empty() == note.is_empty(), "{cells}: {notes}");
}

#[track_caller]
fn expect_text(flags: &[&str], cells: &str, note: &str) {
    expect_cells(flags, cells, &format!("'{}'", cells.replace('|', "'|'")), note);
}

#[track_caller]
fn expect_refused(flags: &[&str], cells: &str, cause: &str) {
    expect_refusal(with(flags), table(cells), cause);
}

#[test]
fn ids_and_words_are_text_in_every_cell() {
    for cells in [
        "12345678|309944e2|a81f3c2d",
        "66e47927",
        "10001|02134|94105",
        &("Emma|Dune|".repeat(10) + "1984"),
        "May 10-15|June 3 - 20",
        "1.13.10|2024.1.5",
        "+4179|4178",
        "192.168.100.200|10.100.100.100",
        "2024-01-05|2024-02",
    ] {
        expect_text(&[], cells, "");
    }
    expect_cells(&[], "t|f|", "'t'|'f'|null", "");
}

#[test]
fn column_of_numbers_has_nothing_else() {
    expect_cells(&[], "N/A|null|-||2.50|1e5", "null|null|null|null|2.50|1e5", "'N/A' as null");
    expect_cells(&[], " 1|+2.5|\u{2212}3", "1|2.5|-3", "");
    expect_refused(&[], "1|open|2", "line 3: \"open\" in the column a is no number");
    expect_refused(
        &[],
        "open|open|2.5",
        "--null 'open', or keep the column as text with --type 'a=text'",
    );
    expect_refused(&[], "1|#DIV/0!|2", "--null '#DIV/0!'");
    expect_refused(&[], "1.5|07", "--type 'a=number'");
    expect_text(&[], "open|free|2.5", "");
    for cells in ["$5|$7", "2.20|2.2|2.1.4", "12|14|12a"] {
        expect_text(&[], cells, "cannot be added up");
    }
    for cells in ["1.5|(2.5)", "7|$5", "1.5|about 2.5"] {
        expect_refused(&[], cells, "line 3");
    }
}

#[test]
fn marks_are_those_that_the_file_proves() {
    for (cells, plain) in [
        ("12,5|0,75|44", "12.5|0.75|44"),
        ("1,200|3.5", "1200|3.5"),
        ("1.200|3,5", "1200|3.5"),
        ("1,200,000|1,300", "1200000|1300"),
        ("1\u{a0}300|5", "1300|5"),
    ] {
        expect_cells(&[], cells, plain, "recognized");
    }
    expect_cells(&[], "1.300|2", "1.300|2", "");
    expect_refused(&[], "5|1,300", "line 3: \"1,300\" in the column a needs its marks named");
    expect_refused(&[], "1.5|2,5", "line 3");
    let rows = |file: &str| outcome_of(&record_by("id"), file.as_bytes()).0;
    assert_eq!(rows("id;a;b\n1;1.300;2,5\n"), [r#"1={"id":1,"a":1300,"b":2.5}"#]);
    assert_eq!(rows("id,a,b\n1,\"1,300\",2.5\n"), [r#"1={"id":1,"a":1300,"b":2.5}"#]);
    expect_refusal(
        record_by("id"),
        "id;a\n1;1.300\n2;250\n",
        "`--decimal , --thousands .` reads it as 1300",
    );
    expect_refusal(record_by("id"), "id,a,b\n1,1.300,\"2,5\"\n", "\"1.300\"");
}

#[test]
fn objects_and_arrays_are_stored_as_json() {
    let rows = [r#"1={"id":1,"a":{"b":[1.10]}}"#, r#"2={"id":2,"a":null}"#];
    expect(with(&[]), "id,a\n1,\"{\"\"b\"\": [1.10]}\"\n2,\n", &rows, "");
    expect(with(&[]), "id,a\n1,\"{1,2}\"\n", &[r#"1={"id":1,"a":"{1,2}"}"#], "");
    expect_refused(&["a=json"], "[1]|{1,2}", "line 3");
}

#[test]
fn declared_columns_give_their_spelling_and_their_type() {
    let mut profile = DataProfile::default();
    profile.declare("label", Kind::Text);
    profile.declare("unit_count", Kind::Number);
    let options = Options { profile: Arc::new(profile), ..with(&[]) };
    let row = r#"1={"id":1,"label":"11/20/2024","unit_count":5}"#;
    expect(
        options.clone(),
        "id,Label,Unit Count\n1,11/20/2024,5\n",
        &[row],
        "\"Label\" as \"label\"",
    );
    expect_refusal(options, "id,unit_count\n1,010\n", "looks like an id");
}

#[test]
fn template_has_a_stretch_for_each_segment_with_placeholders() {
    for (text, stretches, end) in [
        ("{a}", &[("", Some("a"))][..], ""),
        ("x/y{a}/e/{}/z", &[("x/y", Some("a")), ("/e/", None)], "/z"),
        ("{a}-{b}/{c}.csv", &[("", None), ("/", None)], ""),
        ("{a}{b}/{c}x/{d}", &[("", None), ("/", None), ("/", Some("d"))], ""),
    ] {
        let template: crate::KeyTemplate = text.parse().unwrap();
        assert_eq!(template.stretches(), (stretches.to_vec(), end), "{text}");
    }
}

#[test]
fn dates_in_a_proven_order_become_iso() {
    expect_cells(&[], "11/8/2024||11/20/2024", "'2024-11-08'|null|'2024-11-20'", "recognized");
    expect_cells(&[], "11/8/2024|20/11/2024", "'2024-08-11'|'2024-11-20'", "recognized");
    expect_cells(&[], "9/25/24|25-SEP-99", "'2024-09-25'|'1999-09-25'", "no century");
    for cell in [
        "25.9.2024",
        "2024/9/25",
        "Sept. 25th, 2024",
        "Wednesday, 25 September 2024",
        "25SEP2024",
        "2024年9月25日",
    ] {
        expect_cells(&[], cell, "'2024-09-25'", "recognized");
    }
    for cell in ["9/25/2024 1:05 PM", "25-09-2024 13:05:00.000"] {
        expect_cells(&[], cell, "'2024-09-25T13:05:00'", "recognized");
    }
    expect_cells(&["a=%d/%m/%Y %H:%M"], "1/2/2024 13:05", "'2024-02-01T13:05:00'", "");
    for cell in ["25/Sep/2024:15:05:00 +0200", "Wed Sep 25 13:05:00 UTC 2024"] {
        expect_cells(&[], cell, "'2024-09-25T13:05:00Z'", "recognized");
    }
}

#[test]
fn iso_times_and_keys_keep_their_bytes() {
    expect_text(&[], "2024-01-05|2024-01-05 10:00|2024-01-05T10:00:00.123456789+02:00", "");
    expect(with(&[]), "id,a\n1/13/2024,1\n", &[r#"1/13/2024={"id":"2024-01-13","a":1}"#], "dates");
}

#[test]
fn ambiguous_dates_are_refused() {
    expect_refused(
        &[],
        "1/2/2024|3/4/2024",
        "--date-format 'a=%d/%m/%Y' or --date-format 'a=%m/%d/%Y'",
    );
    expect_refused(&[], "13/2/2024|2/13/2024|1/2/2024", "both orders");
    for cell in ["20/11/24", "10.15.20", "1/13/2024 10:00 EST", "5. März 2024"] {
        expect_refused(&[], cell, "--date-format");
    }
}

#[test]
fn serial_number_of_a_date_is_refused() {
    let (file, row) = ("id,due_date\n45604,45605\n", r#"45604={"id":45604,"due_date":45605}"#);
    expect_refusal(with(&[]), file, "\"45605\" in the column due_date may be");
    expect(with(&["due_date=number"]), file, &[row], "");
}

#[test]
fn flags_set_types_and_formats() {
    expect_text(&["a=text"], "1.10|1,300|1/13/2024", "");
    expect_cells(&["2=number"], "007|+41|-00.5|00", "7|41|-0.5|0", "");
    expect_refused(&["2=number"], "1|+-1", "line 3");
    expect_cells(&["%d/%m/%Y"], "1/2/2024|2024-03-04", "'2024-02-01'|'2024-03-04'", "");
    expect_cells(&["A=%Y%m%d"], "20240201", "'2024-02-01'", "");
    expect_cells(&["%Y%m%d"], "123411", "123411", "fits no column");
    expect_refused(&["a=%d/%m/%Y"], "1/2/24", "contradicts");
    for format in ["%d/%m", "%d/%m/%Y %H:%m", "%d/%M/%Y"] {
        assert!(format.parse::<crate::DateFormat>().is_err(), "{format}");
    }
    for (flags, file, why) in [
        (&["b=text"][..], "id,a\n", "no column \"b\""),
        (&["a=text", "2=%Y"], "id,a\n", "twice"),
        (&["a=text"], "{\"id\":1}", "strptime"),
    ] {
        expect_refusal(with(flags), file, why);
    }
}

#[test]
fn last_row_of_a_long_file_counts_as_the_first_does() {
    for (early, late, first) in [
        ("1/2/2024|", "1/13/2024", "'2024-01-02'"),
        ("1,300|", "2,5", "1.300"),
        ("2.20|", "2.1.4", "'2.20'"),
        ("12345678|", "309944e2", "'12345678'"),
    ] {
        let cells = stored(&with(&[]), &(early.repeat(2000) + late)).0;
        assert_eq!(cells.split('|').next(), Some(first));
    }
    for (early, late) in [("1/13/2024|", "soon"), ("1|10|", "07")] {
        expect_refused(&[], &(early.repeat(2000) + late), late);
    }
}

#[test]
fn summary_has_the_types() {
    let file = "id,a,b\x1b,c,\nx,1,1/13/2024 10:00,,\ny,N/A,,,\n";
    let summary = summary_of(&Options { keeps_missing: true, ..with(&[]) }, file.as_bytes());
    let line = "types: id text, a number (1 as text), b\\u{1b} timestamp, c empty";
    assert_eq!(ImportedType::line(&summary.columns).unwrap(), line);
}
