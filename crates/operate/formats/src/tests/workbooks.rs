//! Workbooks of other programs, and damaged ones.

use super::{
    expect, expect_refusal, fixture, outcome_of, piped, read_profiled, record_by, refusal,
};
use crate::Options;
use std::io::{Cursor, Write};

const SHEET: &str = "xl/worksheets/sheet1.xml";

fn sheet(name: &str) -> Options {
    Options { sheet: Some(name.to_owned()), ..record_by("order_id") }
}

#[test]
fn sheet_with_title_gaps_errors_and_dates_from_1904() {
    let rows = [
        r#"007={"order_id":"007","amount":30.25,"when":"2026-03-01T00:00:00","took":"09:30:00"}"#,
        r#"8={"order_id":"8","amount":60.5,"when":"2026-03-02T23:59:59","took":"30:00:00"}"#,
        r#"9={"order_id":"9","amount":null,"when":null,"took":null}"#,
    ];
    let file = fixture("libreoffice.xlsx");
    expect_refusal(sheet("1"), &file, "line 8: \"Total\"");
    let skipping = Options { skip_total: Some(true), ..sheet("sales") };
    expect_refusal(
        skipping.clone(),
        &file,
        "line 7: \"#DIV/0!\" in the column amount is the error of a formula",
    );
    for note in ["header in line 3", "total in line 8"] {
        expect(
            Options { nulls: vec!["#DIV/0!".to_owned()], ..skipping.clone() },
            &file,
            &rows,
            note,
        );
    }
}

/// A workbook with a label and an amount in each row. An amount can be a formula and its result, as in `B2+1=11`.
fn amounts(rows: &[(&str, &str)]) -> Vec<u8> {
    let text =
        |at: String, text: &str| format!(r#"<c r="{at}" t="inlineStr"><is><t>{text}</t></is></c>"#);
    let mut xml =
        format!(r#"<row r="1">{}{}</row>"#, text("A1".into(), "who"), text("B1".into(), "amount"));
    for (n, (label, amount)) in (2..).zip(rows) {
        let value = match amount.split_once('=') {
            Some((formula, result)) => format!("<f>{formula}</f><v>{result}</v>"),
            None => format!("<v>{amount}</v>"),
        };
        xml += &format!(
            r#"<row r="{n}">{}<c r="B{n}">{value}</c></row>"#,
            text(format!("A{n}"), label)
        );
    }
    with_parts(&[(SHEET, &format!("<worksheet><sheetData>{xml}</sheetData></worksheet>"))])
}

/// A workbook in which these parts are replaced.
fn with_parts(parts: &[(&str, &str)]) -> Vec<u8> {
    let mut old = zip::ZipArchive::new(Cursor::new(fixture("pandas.xlsx"))).unwrap();
    let mut new = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for at in 0..old.len() {
        let file = old.by_index(at).unwrap();
        if parts.iter().all(|(name, _)| file.name().unwrap() != *name) {
            new.raw_copy_file(file).unwrap();
        }
    }
    for (name, content) in parts {
        new.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        new.write_all(content.as_bytes()).unwrap();
    }
    new.finish().unwrap().into_inner()
}

#[test]
fn amount_with_a_bare_unit_is_a_number() {
    let sheet = r#"<worksheet><sheetData><row r="1"><c r="A1" t="inlineStr"><is><t>amount</t></is></c></row>
        <row r="2"><c r="A2" s="1"><v>1234.56</v></c></row></sheetData></worksheet>"#;
    for unit in ["USD", "&quot;USD&quot;"] {
        let styles = format!(
            r#"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="0.00 {unit}"/></numFmts>
            <cellXfs><xf numFmtId="0"/><xf numFmtId="164"/></cellXfs></styleSheet>"#
        );
        let file = with_parts(&[(SHEET, sheet), ("xl/styles.xml", &styles)]);
        expect(record_by("amount"), file, &[r#"1234.56={"amount":1234.56}"#], "the sheet");
    }
}

#[test]
fn row_that_adds_up_its_column_is_a_total_whatever_its_name() {
    let plain = |skip_total| Options {
        skip_total,
        key: Some("who".into()),
        value: Some("amount".into()),
        ..piped()
    };
    let file = amounts(&[("a", "10"), ("b", "B2+15=25"), ("All (USD)", "SUM(B2:B3)=35")]);
    expect_refusal(plain(None), &file, "line 4: \"All (USD)\" begins a row that adds up");
    expect(plain(Some(true)), &file, &["a=10", "b=25"], "a total in line 4");
    let file = amounts(&[
        ("a", "10"),
        ("a Total", "SUBTOTAL(9,B2:B2)=10"),
        ("b", "5"),
        ("Grand Total", "SUBTOTAL(9,B2:B4)=15"),
    ]);
    expect(plain(Some(true)), &file, &["a=10", "b=5"], "a total in line 3");
    expect(
        plain(Some(false)),
        &file,
        &["a=10", "a Total=10", "b=5", "Grand Total=15"],
        "the sheet",
    );
}

#[test]
fn merged_cell_and_rounded_number_need_a_flag() {
    let long = amounts(&[("a", "12345678901234567")]);
    expect_refusal(
        record_by("who"),
        &long,
        "line 2: \"amount\" has a number of more than 15 digits",
    );
    let confirmed = Options { types: vec!["amount=number".parse().unwrap()], ..record_by("who") };
    assert_eq!(outcome_of(&confirmed, &long).0.len(), 1);
    let merged = with_parts(&[(
        SHEET,
        r#"<worksheet><sheetData><row r="1"><c r="A1" t="inlineStr"><is><t>id</t></is></c><c r="B1" t="inlineStr"><is><t>n</t></is></c></row>
        <row r="2"><c r="A2"><v>1</v></c><c r="B2"><v>5</v></c></row><row r="3"><c r="A3"><v>2</v></c></row></sheetData>
        <mergeCells><mergeCell ref="B2:B3"/></mergeCells></worksheet>"#,
    )]);
    expect_refusal(record_by("id"), &merged, "line 3: \"2\" begins a row into which a merged cell");
    let rows = [r#"1={"id":1,"n":5}"#, r#"2={"id":2,"n":null}"#];
    expect(Options { fill_rows: true, ..record_by("id") }, merged, &rows, "the sheet");
}

#[test]
fn formula_without_a_result_is_a_bad_line() {
    let rows = outcome_of(
        &Options { skip_total: Some(true), ..sheet("1") },
        &fixture("openpyxl.xlsx")[..],
    )
    .0;
    assert!(rows[1].starts_with("line 6: the column \"Amount\" has a formula without"), "{rows:?}");
}

#[test]
fn one_of_several_sheets_must_be_selected() {
    let file = fixture("libreoffice.xlsx");
    assert!(refusal(piped(), &file).contains("sheets Sales, Notes: select"));
    assert!(refusal(sheet("x"), &file).contains("no sheet \"x\""));
    assert!(refusal(sheet("x"), b"a\t1\n").contains("--sheet"));
    expect(
        Options { header: Some(false), sheet: Some("2".to_owned()), ..piped() },
        file,
        &["a=true"],
        "Notes",
    );
    let options =
        Options { key_template: "{key}/{at}".parse().ok(), value: Some("2".to_owned()), ..piped() };
    let expected: Vec<_> =
        (0..40).map(|n| format!("k{n}/1969-12-31T01:{n:02}:00={}", f64::from(n) / 4.0)).collect();
    assert_eq!(outcome_of(&options, &fixture("pandas.xlsx")[..]).0, expected);
}

#[test]
fn damage_changes_no_row() {
    let file = fixture("pandas.xlsx");
    let whole = outcome_of(&record_by("key"), &file[..]).0;
    for at in (5..file.len()).step_by(97) {
        let mut file = file.clone();
        file[at] ^= 4;
        if read_profiled(&file, &record_by("key"), |_| true, |_| {}).is_ok() {
            assert_eq!(outcome_of(&record_by("key"), &file[..]).0, whole);
        }
    }
}

#[test]
fn small_archive_that_needs_much_memory_is_refused() {
    let text = "x".repeat(1 << 20);
    for (xml, why) in [
        (format!("<si><t>{text}</t><t>{text}</t></si>"), "2 MiB"),
        ("<a>".repeat(100), "64 levels"),
        (format!("<name val='{text}'/>{}", "<xf/>".repeat(1000)), "512 MiB"),
    ] {
        let mut zip = zip::ZipWriter::new_append(Cursor::new(fixture("pandas.xlsx"))).unwrap();
        let options = zip::write::SimpleFileOptions::default().compression_level(Some(1));
        zip.start_file("styles.xml", options).unwrap();
        zip.write_all(xml.as_bytes()).unwrap();
        assert!(refusal(piped(), zip.finish().unwrap().get_ref()).contains(why));
    }
}
