//! Cells that stand for no value.

use super::{expect, outcome_of, record_by, refusal};
use crate::Options;

fn nulls(cells: &[&str]) -> Options {
    let nulls = cells.iter().map(|cell| (*cell).to_owned()).collect();
    Options { nulls, separator: Some(b','), header: Some(true), ..record_by("id") }
}

#[test]
fn missing_cell_stays_text_with_a_warning_whose_flag_makes_it_null() {
    for (cell, other) in [("", "declined"), ("NULL", "declined"), ("N/A", "7"), ("-", "2026-03-01")]
    {
        let file = format!("id,a\n1,{cell}\n2,{other}\n");
        let (rows, notes) = outcome_of(&nulls(&[]), file.as_bytes());
        assert_eq!(rows[0], format!(r#"1={{"id":1,"a":"{cell}"}}"#));
        assert!(
            notes.contains(&format!(
                "column a is stored as text, which IS NULL may not find: --null '{cell}'"
            )),
            "{notes}"
        );
        expect(Options { keeps_missing: true, ..nulls(&[]) }, &file, &[&rows[0], &rows[1]], "");
        expect(nulls(&[cell]), &file, &[r#"1={"id":1,"a":null}"#, &rows[1]], "");
    }
}

#[test]
fn words_among_words_and_empty_numbers_get_no_warning() {
    let rows = [r#"1={"id":1,"plan":"none","n":""}"#, r#"2={"id":2,"plan":"pro","n":5}"#];
    expect(nulls(&[]), "id,plan,n\n1,none,\n2,pro,5\n", &rows, "");
}

#[test]
fn each_placeholder_gets_one_warning() {
    let notes = outcome_of(&nulls(&["NULL"]), &b"id,a,b\n1,NULL,x\n2,NA,NA\n3,,NA\n"[..]).1;
    assert_eq!(notes.lines().count(), 2, "{notes}");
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
