//! What may mean something else is stored as written, with a warning, until a flag decides.

use super::{csv, expect, outcome_of, piped};
use crate::{Options, Thousands};

#[test]
fn marks_in_numbers_are_converted_only_by_flags() {
    for (cell, flags, decimal, thousands, plain) in [
        ("1,300", "--thousands ,", None, Some(','), "1300"),
        ("1,300", "--decimal ,", Some(','), None, "1.300"),
        ("-12,50", "--decimal ,", Some(','), None, "-12.50"),
        ("1.300", "--decimal , --thousands .", Some(','), Some('.'), "1300"),
        ("1.300", "--decimal .", Some('.'), None, "1.300"),
        ("1\u{a0}300,5", "--decimal , --thousands space", Some(','), Some(' '), "1300.5"),
        ("1'300.5", "--thousands apostrophe", None, Some('\''), "1300.5"),
        ("1,00,000", "--thousands ,", None, Some(','), "100000"),
    ] {
        let semicolons = Options { separator: Some(b';'), ..csv() };
        let file = format!("key;value\n{cell};{cell}\n");
        let (kept, read) = (format!("{cell}={cell}"), format!("{cell}={plain}"));
        let advice = format!("`{flags}` reads it as {plain};");
        expect(semicolons.clone(), file.as_str(), &[kept.as_str()], &advice);
        let thousands = thousands.map(Thousands::Mark);
        expect(Options { decimal, thousands, ..semicolons }, file, &[read.as_str()], "");
    }
}

#[test]
fn number_that_contradicts_the_flags_is_not_converted() {
    let with = |thousands| Options { thousands: Some(thousands), ..piped() };
    expect(with(Thousands::Mark(',')), "a\t12,50\n", &["a=12,50"], "line 1: \"12,50\"");
    expect(with(Thousands::None), "a\t12,50\n", &["a=12,50"], "");
}

#[test]
fn column_is_warned_about_once() {
    let (_, notes) = outcome_of(&piped(), "a\t1\nb\t1,5\nc\t2,5\n".as_bytes());
    assert!(notes.starts_with("warning: line 2") && notes.lines().count() == 1, "{notes}");
}

#[test]
fn only_a_last_row_is_a_total() {
    let (file, all) = ("total\t1\nb\t2\nTotal\t3\n\n", ["total=1", "b=2", "Total=3"]);
    expect(piped(), file, &all, "line 3: \"Total\"");
    expect(Options { skip_total: Some(false), ..piped() }, file, &all, "");
    expect(Options { skip_total: Some(true), ..piped() }, file, &all[..2], "line 3");
}

#[test]
fn quotes_in_tsv_stay_until_a_flag_removes_them() {
    let file = "\"a\"\t\"1\"\n";
    expect(piped(), file, &["\"a\"=\"1\""], "--quotes");
    expect(Options { quotes: Some(false), ..piped() }, file, &["\"a\"=\"1\""], "");
    expect(Options { quotes: Some(true), ..piped() }, file, &["a=1"], "");
}

#[test]
fn spaces_stay_unless_the_header_has_them() {
    expect(csv(), "key,value\na, 1\n", &["a= 1"], "--trim");
    expect(Options { trim: Some(true), ..csv() }, "key,value\na , \" 1\"\n", &["a= 1"], "");
    expect(Options { trim: Some(false), ..csv() }, "key, value\na, 1\n", &["a= 1"], "");
}

#[test]
fn first_row_of_tsv_stays_a_row() {
    expect(piped(), "Key\tValue\na\t1\n", &["Key=Value", "a=1"], "--header");
    expect(piped(), "Trees\t\n\t\na\t1\n", &["Trees=", "a=1"], "--skip-lines 1");
    expect(piped(), "{\"a\":1}\tx\ry\0\n", &["{\"a\":1}=x\ry\0"], "");
}

#[test]
fn repeated_header_and_empty_file_get_a_warning() {
    expect(csv(), "key,value\nkey,value\n", &["key=value"], "repeats the header");
    expect(csv(), "key,value\n", &[], "no rows");
    expect(csv(), "", &[], "no rows");
}

#[test]
fn row_shifted_by_a_comma_in_a_number_is_bad() {
    let (rows, _) = outcome_of(&csv(), "key,value,note\na,1,\nb,1,300,\n".as_bytes());
    assert!(rows[1].starts_with("line 3: it has 4 columns"), "{rows:?}");
}

#[test]
fn bad_lines_name_their_cause() {
    for (file, cause) in [
        ("\"a\nb\"\t1\n", "--quotes"),
        ("\"a\tb\"\t1\n", "--quotes"),
        ("{\"key\":1,}\n", "comma at column"),
        ("a;1\n", "--separator ';'"),
        ("```\n", "code fence"),
        ("Trees\n", "--skip-lines 1"),
    ] {
        let (rows, _) = outcome_of(&piped(), file.as_bytes());
        assert!(rows[0].contains(cause), "{rows:?}");
    }
}

#[test]
fn latin1_is_converted_when_it_is_named() {
    expect(Options { charset: "latin-1".parse().ok(), ..piped() }, b"\xe9\t1\n", &["é=1"], "");
}

#[test]
fn total_above_a_footnote_is_found() {
    let file = "a\t1\nTotal\t1\n\nEstimated\t\n";
    let skip = Options { skip_total: Some(true), ..piped() };
    expect(piped(), file, &["a=1", "Total=1", "Estimated="], "line 2: \"Total\"");
    expect(skip.clone(), file, &["a=1", "Estimated="], "line 2");
    expect(skip, format!("{file}b\t2\n"), &["a=1", "Total=1", "Estimated=", "b=2"], "");
}

#[test]
fn utf8_that_is_read_in_another_encoding_gets_a_warning() {
    for name in ["ascii", "latin1"] {
        let options = Options { charset: name.parse().ok(), ..piped() };
        expect(options, "a\tBern\nb\tZürich\n", &["a=Bern", "b=ZÃ¼rich"], "line 2: \"ZÃ¼rich\"");
    }
}
