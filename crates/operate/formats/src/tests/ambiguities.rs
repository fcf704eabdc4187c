//! What may mean something else is refused until a flag decides. A list of keys and values keeps its bytes, as an export needs.

use super::{csv, expect, expect_refusal, outcome_of, piped, record_by};
use crate::{Options, Thousands};

#[test]
fn marks_in_a_list_are_converted_only_by_flags() {
    for (cell, flags, decimal, thousands, plain) in [
        ("1,300", "--thousands ,", None, Some(','), "1300"),
        ("1,300", "--decimal ,", Some(','), None, "1.300"),
        ("-12,50", "--decimal ,", Some(','), None, "-12.50"),
        ("1.300,5", "--decimal , --thousands .", Some(','), Some('.'), "1300.5"),
        ("1\u{a0}300,5", "--decimal , --thousands space", Some(','), Some(' '), "1300.5"),
        ("1'300.5", "--thousands apostrophe", None, Some('\''), "1300.5"),
        ("1,00,000", "--thousands ,", None, Some(','), "100000"),
    ] {
        let file = format!("{cell}\t{cell}\n");
        let (kept, read) = (format!("{cell}={cell}"), format!("{cell}={plain}"));
        let advice = format!("`{flags}` reads it as {plain};");
        expect(piped(), file.as_str(), &[kept.as_str()], &advice);
        let thousands = thousands.map(Thousands::Mark);
        expect(Options { decimal, thousands, ..piped() }, file, &[read.as_str()], "");
    }
}

#[test]
fn number_that_contradicts_the_flags_is_refused() {
    let with = |thousands| Options { thousands: Some(thousands), ..piped() };
    expect_refusal(with(Thousands::Mark(',')), "a\t12,50\n", "line 1: \"12,50\"");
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
    expect_refusal(piped(), file, "line 3: \"Total\"");
    expect(Options { skip_total: Some(false), ..piped() }, file, &all, "");
    expect(Options { skip_total: Some(true), ..piped() }, file, &all[..2], "line 3");
}

#[test]
fn quotes_in_tsv_stay_until_a_flag_removes_them() {
    let file = "\"a\"\t\"1\"\n";
    expect(piped(), file, &["\"a\"=\"1\""], "--quotes");
    expect_refusal(record_by("id"), "id\ta\n1\t\"x\"\n", "line 2: \"\\\"x\\\"\" has quotes");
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
fn first_row_of_tsv_that_may_be_a_header_or_a_title_needs_a_flag() {
    let (named, titled) = ("Key\tValue\na\t1\n", "Trees\t\n\t\na\t1\n");
    expect_refusal(piped(), named, "--header");
    expect(Options { header: Some(false), ..piped() }, named, &["Key=Value", "a=1"], "");
    expect_refusal(piped(), titled, "--skip-lines 1");
    expect(Options { skip_lines: Some(0), ..piped() }, titled, &["Trees=", "a=1"], "empty rows");
    expect(piped(), "{\"a\":1}\tx\ry\0\n", &["{\"a\":1}=x\ry\0"], "");
}

#[test]
fn repeated_header_is_left_out() {
    let rows = [r#"1={"id":1,"n":5}"#, r#"2={"id":2,"n":6}"#];
    for again in ["id,n", "ID, N", "\u{feff}\"id\",\"n\""] {
        expect(record_by("id"), format!("id,n\n1,5\n{again}\n2,6\n"), &rows, "the header again");
    }
    expect_refusal(
        record_by("id"),
        "id,n\n1,5\nn,id\n6,2\n",
        "line 3: \"n\" begins the header again",
    );
    expect_refusal(record_by("id"), "id,n\n1,5\nTotal,5\nid,n\n2,6\n", "line 3: \"Total\"");
    expect(record_by("id"), "id\nid\n", &[r#"id={"id":"id"}"#], "header in line 1");
    expect(csv(), "key,value\nb,1\nkey,value\na,2\n", &["b=1", "a=2"], "the header again");
    expect_refusal(csv(), "key,value\na,1\nkey,value\nz,2\n", "a key of an export");
}

#[test]
fn value_gets_the_marks_that_its_column_proves() {
    expect(csv(), "key;value\na;1.300\nb;2,5\n", &["a=1300", "b=2.5"], "--decimal , --thousands .");
    expect_refusal(csv(), "key;value\na;1.300\nb;2\n", "line 2: \"1.300\" needs its marks named");
}

#[test]
fn subtotals_and_notes_are_no_records_unless_a_flag_says_so() {
    let rows = [r#"1={"id":1,"n":5}"#, r#"2={"id":2,"n":6}"#];
    for (file, cause) in [
        ("id,n\n1,5\nSubtotal,5\n2,6\n", "line 3: \"Subtotal\""),
        ("id,n\n1,5\n2,6\n\nEstimated,\nby us\n", "line 5: \"Estimated\""),
        ("id,n\n1,5\n2,6\nTotal,11\nEstimated,\n", "line 4: \"Total\""),
    ] {
        expect_refusal(record_by("id"), file, cause);
        expect(Options { skip_total: Some(true), ..record_by("id") }, file, &rows, "left out");
    }
}

#[test]
fn odd_spaces_give_way_to_the_spelling_of_other_cells() {
    let ordinary = [r#"1={"id":1,"a":"Acme GmbH"}"#, r#"2={"id":2,"a":"Acme GmbH"}"#];
    for odd in ["Acme GmbH ", "Acme\u{a0}GmbH"] {
        let (alone, row) = (format!("id,a\n1,{odd}\n"), format!(r#"1={{"id":1,"a":"{odd}"}}"#));
        expect(record_by("id"), &alone, &[&row], "space");
        let file = alone + "2,Acme GmbH\n";
        expect(record_by("id"), &file, &ordinary, "--no-trim");
        expect_refusal(record_by("a"), &file, "line 3: \"Acme GmbH\" in the column a differs");
        let kept = Options { trim: Some(false), ..record_by("id") };
        assert_eq!(outcome_of(&kept, file.as_bytes()).0[0], row);
    }
    let notes = outcome_of(&record_by("id"), "{\"id\":1,\"a\":\"b\u{a0}c\"}".as_bytes()).1;
    assert!(notes.contains("no-break space"), "{notes}");
}

#[test]
fn empty_file_gets_a_warning() {
    expect(csv(), "key,value\n", &[], "no rows");
    expect(csv(), "", &[], "no rows");
}

#[test]
fn row_shifted_by_a_comma_in_a_number_is_bad() {
    let (rows, _) = outcome_of(&csv(), "key,value,note\na,1,\nb,1,300,\n".as_bytes());
    assert!(rows[1].starts_with("line 3: it has 4 columns"), "{rows:?}");
    expect_refusal(csv(), "key,value,note\nb,1,300,\na,1,\n", "fewer separators than line 2");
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
    expect_refusal(piped(), file, "line 2: \"Total\"");
    expect(skip.clone(), file, &["a=1", "Estimated="], "line 2");
    expect(skip, format!("{file}b\t2\n"), &["a=1", "Total=1", "Estimated=", "b=2"], "");
}

#[test]
fn utf8_that_is_read_in_another_encoding_is_refused() {
    for name in ["ascii", "latin1"] {
        let options = Options { charset: name.parse().ok(), ..piped() };
        expect_refusal(options, "a\tBern\nb\tZürich\n", "line 2: \"ZÃ¼rich\"");
    }
}
