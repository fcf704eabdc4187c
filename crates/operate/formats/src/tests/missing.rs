//! Cells that stand for no value.

use super::{expect, outcome_of, record_by, refusal};
use crate::Options;

fn nulls(cells: &[&str]) -> Options {
    let nulls = cells.iter().map(|cell| (*cell).to_owned()).collect();
    Options { nulls, separator: Some(b','), header: Some(true), ..record_by("id") }
}

#[test]
fn missing_cell_is_null_unless_a_flag_keeps_it() {
    for (cell, other) in [("", "declined"), ("NULL", "declined"), ("N/A", "7"), ("-", "2026-03-01")]
    {
        let file = format!("id,a\n1,{cell}\n2,{other}\n");
        let first = |options: Options| outcome_of(&options, file.as_bytes()).0.remove(0);
        assert_eq!(first(nulls(&[])), r#"1={"id":1,"a":null}"#);
        assert_eq!(
            first(Options { keeps_missing: true, ..nulls(&[]) }),
            format!(r#"1={{"id":1,"a":"{cell}"}}"#)
        );
    }
}

#[test]
fn words_among_words_stay() {
    for cell in ["none", "NA", "Nan", "-"] {
        let first = format!(r#"1={{"id":1,"plan":"{cell}"}}"#);
        expect(
            nulls(&[]),
            format!("id,plan\n1,{cell}\n2,pro\n"),
            &[&first, r#"2={"id":2,"plan":"pro"}"#],
            "",
        );
    }
}

#[test]
fn quotes_tell_empty_text_from_null_as_in_postgresql() {
    expect(
        nulls(&[]),
        "id,a\n1,\"\"\n2,\n",
        &[r#"1={"id":1,"a":""}"#, r#"2={"id":2,"a":null}"#],
        "",
    );
    expect(
        nulls(&[]),
        "id,a\n1,\"\"\n2,\"x\"\n",
        &[r#"1={"id":1,"a":null}"#, r#"2={"id":2,"a":"x"}"#],
        "",
    );
}

#[test]
fn null_says_nothing_about_the_type() {
    let rows =
        [r#"1={"id":1,"a":null}"#, r#"2={"id":2,"a":null}"#, r#"3={"id":3,"a":"2026-03-01"}"#];
    expect(nulls(&["never"]), "id,a\n1,never\n2,never\n3,1 March 2026\n", &rows, "dates such as");
}

#[test]
fn json_is_not_changed() {
    let options = Options { nulls: vec![String::new()], ..record_by("id") };
    assert!(refusal(options, b"{\"id\":1}\n").contains("leave out --null"));
}
