//! Whole rows as values, and keys from several columns.

use super::{expect, expect_refusal, piped, record_by};
use crate::{Format, KeyTemplate, Options};

fn of_csv(key: &str) -> Options {
    Options { format: Some(Format::Csv), ..record_by(key) }
}

#[test]
fn numbers_keep_every_digit_and_codes_stay_text() {
    let file = "id,a,b,c,d,e\n007,2.50,98765432109876543210.1,+41,,\"x\"\"\n\"\n";
    let row =
        r#"007={"id":"007","a":2.50,"b":98765432109876543210.1,"c":"+41","d":null,"e":"x\"\n"}"#;
    expect(of_csv("id"), file, &[row], "");
}

#[test]
fn json_record_loses_only_its_indentation() {
    let file = "[\n {\"id\": 1,\n  \"b\": [1.10, 1e400],\n  \"a\": \"\\\\\\\" x\"},\n 7]";
    let row = r#"1={"id":1,"b":[1.10,1e400],"a":"\\\" x"}"#;
    expect(record_by("id"), file, &[row, "line 5: item 2: not a JSON object: \"7\""], "array");
}

#[test]
fn column_without_a_name_keeps_its_cells() {
    expect(of_csv("id"), ",id,\nx,1,\n", &[r#"1={"column_1":"x","id":1}"#], "");
}

#[test]
fn names_follow_the_spelling_of_the_key() {
    let (file, kept) = ("Tree ID,Age\n1,2\n", r#"1={"Tree ID":1,"Age":2}"#);
    expect(of_csv("Tree ID"), file, &[kept], "");
    expect(of_csv("tree_id"), file, &[r#"1={"tree_id":1,"age":2}"#], "--field-names");
    expect(Options { lower_names: Some(false), ..of_csv("tree_id") }, file, &[kept], "spelling");
}

#[test]
fn number_with_a_currency_stays_text_with_a_warning() {
    expect(of_csv("id"), "id,a\n1,$2\n", &[r#"1={"id":1,"a":"$2"}"#], "cannot be added up");
}

#[test]
fn template_needs_all_of_its_cells() {
    let options = Options { key_template: "{{{a}}}/{b}!".parse().ok(), ..piped() };
    let rows = ["{x}/1!=5", "line 3: \"a\" is empty, and the key needs it"];
    expect(options.clone(), "a,b,value\nx,1,5\n,2,6\n", &rows, "separator");
    let json = "{\"a\":\"x\",\"b\":1,\"value\":5}\n\n{\"a\":\"\",\"b\":2,\"value\":6}\n";
    expect(options, json, &rows, "JSON");
}

#[test]
fn template_without_a_column_or_with_a_single_brace_is_refused() {
    for text in ["", "a", "{a", "{a}}", "{a{b}", "{{a}}"] {
        assert!(text.parse::<KeyTemplate>().is_err(), "{text}");
    }
}

#[test]
fn number_that_json_cannot_spell_stays_text_with_a_warning() {
    for cell in ["5%", "\u{ff11}\u{ff0e}\u{ff15}"] {
        let row = format!(r#"1={{"id":1,"a":"{cell}"}}"#);
        expect(of_csv("id"), format!("id,a\n1,{cell}\n"), &[row.as_str()], "cannot be added up");
    }
}

#[test]
fn fraction_without_a_leading_zero_is_a_number() {
    let row = r#"1={"id":1,"a":0.250,"b":-0.5e3,"c":".","d":".5.1"}"#;
    expect(of_csv("id"), "id,a,b,c,d\n1,.250,-.5e3,.,.5.1\n", &[row], "");
    let commas = Options { decimal: Some(','), ..of_csv("id") };
    expect(commas, "id,a\n1,\",5\"\n", &[r#"1={"id":1,"a":0.5}"#], "");
}

#[test]
fn repeated_name_gets_a_suffix_that_no_other_column_has() {
    let row = r#"1={"id":1,"a":2,"a_3":3,"a_2":4,"a_4":5}"#;
    expect(of_csv("id"), "id,a,a,a_2,a\n1,2,3,4,5\n", &[row], "column 3 is stored as \"a_3\"");
}

#[test]
fn short_rows_are_filled_on_request() {
    let file = "id,a,b\n1,2\n";
    let bad = "line 2: it has 2 of 3 columns: if its last cells are empty, use --fill-rows";
    expect(of_csv("id"), file, &[bad], "");
    expect(
        Options { fill_rows: true, ..of_csv("id") },
        file,
        &[r#"1={"id":1,"a":2,"b":null}"#],
        "",
    );
}

#[test]
fn rows_are_taken_from_a_wrapped_array_on_request() {
    let page = r#"{"n":2,"data":{"items":[{"id":1}]},"next":[]}"#;
    let numbered = Options { record: true, ..piped() };
    expect_refusal(numbered, page, "--rows-at data.items ");
    let named = Options { format: Some(Format::Jsonl), ..record_by("n") };
    expect(named, page, &[&format!("2={page}")], "");

    let at = |path: &str| Options { rows_at: Some(path.to_owned()), ..record_by("id") };
    let next = page.replace('1', "2");
    for pages in [format!("{page}\n{next}\n"), format!("[{page},{next}]")] {
        expect(at("data.items"), pages, &[r#"1={"id":1}"#, r#"2={"id":2}"#], "");
    }
    let cut = format!("{page}{{");
    for (path, file, why) in [
        ("data", page, "such as items"),
        ("n", page, "--rows-at"),
        ("data.items", &cut, "truncated"),
    ] {
        expect_refusal(at(path), file, why);
    }
}
