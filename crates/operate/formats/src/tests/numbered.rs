//! Rows without a key are numbered.

use super::{csv, expect, expect_refusal, outcome_of};
use crate::Options;

const ROWS: [&str; 2] = [r#"7-0000000001={"a":"x","b":5}"#, r#"7-0000000002={"a":"x","b":5}"#];

fn records() -> Options {
    Options { record: true, import_id: 7, ..csv() }
}

fn with_template(template: &str) -> Options {
    Options { key_template: Some(template.parse().unwrap()), ..records() }
}

#[test]
fn equal_rows_stay_apart_in_every_form() {
    for file in [
        "a,b\nx,5\nx,5\n",
        ",\na,b\nx,5\n\nx,5\n",
        "a, b\nx, 5\nx, 5\n",
        "a\tb\nx\t5\nx\t5\n",
        "Trees, by kind\n\na;b\nx;5\nx;5\n",
        "Trees,\n,\na,b\nx,5\nx,5\n",
        "# ash, elm, oak\na,b\nx,5\nx,5\n",
        "{\"a\":\"x\",\"b\":5}\n{\"a\":\"x\",\"b\":5}\n",
        r#"[{"a":"x","b":5},{"a":"x","b":5}]"#,
    ] {
        for options in [records(), with_template("{}")] {
            assert_eq!(
                outcome_of(&Options { format_by_name: None, ..options }, file.as_bytes()).0,
                ROWS
            );
        }
    }
}

#[test]
fn cells_are_not_taken_for_the_header_or_its_separator() {
    for (file, first) in [
        ("a,b\nx,5\ny,1,300\nz,1,400\nw,1,500\n", r#"{"a":"x","b":5}"#),
        ("a,b\nx,5\nkey,6\n", r#"{"a":"x","b":5}"#),
        ("a;b\n1,5;2,5\n1,5;2,5\n", r#"{"a":1.5,"b":2.5}"#),
        ("a\nx\ny;z\nw\n", r#"{"a":"x"}"#),
    ] {
        assert_eq!(outcome_of(&records(), file.as_bytes()).0[0], format!("7-0000000001={first}"));
    }
}

#[test]
fn header_that_may_be_a_title_or_a_row_needs_a_flag() {
    for file in ["Trees,May\n\na,b\nx,5\n", "Tree,,Size\na,b,c\nx,y,5\n", "tags\nx|y\nx|z\n"] {
        expect_refusal(records(), file, "may be the header or a title");
    }
    for file in ["Trees\na,b\nx,5\nx,5\n", "a,b\n\nx,5\nx,5\n", "Trees\na;b\nx;5\nx;5\n"] {
        assert_eq!(outcome_of(&records(), file.as_bytes()).0, ROWS);
    }
}

#[test]
fn bad_row_keeps_its_number() {
    assert_eq!(outcome_of(&records(), "a,b\nx\nx,5\n".as_bytes()).0[1], ROWS[1]);
}

#[test]
fn column_named_key_is_the_key() {
    expect(records(), "key,b\nx,5\n", &[r#"x={"key":"x","b":5}"#], "");
    let json = Options { format_by_name: None, ..records() };
    let rows = [r#"x={"Key":"x"}"#, "line 2: there is no field \"key\""];
    expect(json, "{\"Key\":\"x\"}\n{}\n", &rows, "JSON");
}

#[test]
fn template_puts_the_number_beside_columns() {
    for (template, row) in [("{a}/{}", "x/7-0000000001=5"), ("{}", "7-0000000001=5")] {
        let options = Options { record: false, value: Some("b".into()), ..with_template(template) };
        expect(options, "a,b\nx,5\n", &[row], "");
    }
}

#[test]
fn second_line_of_names_or_units_is_refused() {
    for file in ["Tree,Size\na,b\nx,5\ny,6\n", "a,b\n,m2\nx,5\ny,6\n"] {
        expect_refusal(records(), file, "line 2");
    }
}

#[test]
fn record_with_a_key_among_numbered_ones_is_bad() {
    let json = Options { format_by_name: None, ..records() };
    let (rows, _) = outcome_of(&json, "{}\n{\"key\":1}\n".as_bytes());
    assert!(rows[1].starts_with("line 2: it has a field \"key\""), "{rows:?}");
}

#[test]
fn refusal_of_a_row_that_became_the_header_says_how_to_number_all() {
    for (file, header, count) in
        [("x,5\nx,6\n", Some(false), 2), ("word\nash\nkey\nelm\n", None, 3)]
    {
        expect_refusal(records(), file, "--key-template");
        let advised = Options { header, ..with_template("{}") };
        assert_eq!(outcome_of(&advised, file.as_bytes()).0.len(), count, "{file}");
    }
}
