//! The types of columns. In tests, the sample has 4 KiB, and a pipe is held for 16 KiB.

use super::{expect, gzip, outcome_of, record_by, utf16, zstd_of};
use crate::{ColumnType, Options, Pipe, check, read, survey};
use std::io::{self, Cursor, Read, Write};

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

#[test]
fn ids_and_words_are_text_in_every_cell() {
    for cells in [
        "12345678|309944e2|a81f3c2d",
        "66e47927",
        "10001|02134|94105",
        &("Emma|Dune|".repeat(10) + "1984"),
        "May 10-15|June 3 - 20",
        "1.13.10|2024.1.5",
    ] {
        expect_text(&[], cells, "");
    }
    expect_text(&[], "t|f|", "--null ''");
}

#[test]
fn numbers_stay_numbers_beside_other_cells() {
    expect_cells(&[], "N/A|null|-||2.50|1e5", "'N/A'|'null'|'-'|''|2.50|1e5", "--null 'N/A'");
    expect_cells(&[], "1|open|2", "1|'open'|2", "--type 'a=text'");
    expect_cells(&[], "open|open|2.5", "'open'|'open'|2.5", "--type 'a=text'");
    expect_text(&[], "open|free|2.5", "--type 'a=number'");
    expect_cells(&[], "1,300|2,400|5", "'1,300'|'2,400'|5", "--thousands");
    expect_cells(&[], "1.5|07", "1.5|'07'", "--type 'a=number'");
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
fn table_stores_missing_cells_as_null_but_no_errors() {
    let options = Options { drops_missing: true, ..with(&[]) };
    let (cells, notes) = stored(&options, "1||N/A|NA|2");
    assert!(cells == "1|null|null|null|2" && notes.contains("'N/A' as null"), "{cells} {notes}");
    assert_eq!(stored(&options, "eu||NULL|NA|Nan|Null").0, "'eu'|null|null|'NA'|'Nan'|'Null'");
    let (cells, notes) = stored(&options, "1|#DIV/0!|2");
    assert!(cells == "1|'#DIV/0!'|2" && notes.contains("--null"), "{cells} {notes}");
}

#[test]
fn dates_in_a_proven_order_become_iso() {
    expect_cells(&[], "11/8/2024||11/20/2024", "'2024-11-08'|''|'2024-11-20'", "recognized");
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
    for cell in [
        "9/25/2024 1:05 PM",
        "25/Sep/2024:15:05:00 +0200",
        "Wed Sep 25 13:05:00 UTC 2024",
        "25-09-2024 13:05:00.000",
    ] {
        expect_cells(&[], cell, "'2024-09-25T13:05:00Z'", "recognized");
    }
}

#[test]
fn iso_times_and_keys_keep_their_bytes() {
    expect_text(&[], "2024-01-05|2024-01-05 10:00|2024-01-05T10:00:00.123456789+02:00", "");
    expect(with(&[]), "id,a\n1/13/2024,1\n", &[r#"1/13/2024={"id":"2024-01-13","a":1}"#], "dates");
}

#[test]
fn doubtful_dates_stay_text_with_a_warning() {
    expect_text(
        &[],
        "1/2/2024|3/4/2024",
        "--date-format 'a=%d/%m/%Y' or --date-format 'a=%m/%d/%Y'",
    );
    expect_text(&[], "13/2/2024|2/13/2024|1/2/2024", "both orders");
    for cell in
        ["20/11/24", "10.15.20", "1/13/2024 9:00-11:00", "1/13/2024 10:00 EST", "5. März 2024"]
    {
        expect_text(&[], cell, "--date-format");
    }
}

#[test]
fn serial_number_of_a_date_gets_a_warning() {
    let (file, row) = ("id,due_date\n45604,45605\n", r#"45604={"id":45604,"due_date":45605}"#);
    expect(with(&[]), file, &[row], "\"45605\" may be");
    expect(with(&["due_date=number"]), file, &[row], "");
}

#[test]
fn flags_set_types_and_formats() {
    expect_text(&["a=text"], "1.10|1,300|1/13/2024", "");
    expect_cells(&["2=number"], "007|+41|-00.5|00|+-1", "7|41|-0.5|0|'+-1'", "line 6");
    expect_cells(&["%d/%m/%Y"], "1/2/2024|2024-03-04", "'2024-02-01'|'2024-03-04'", "");
    expect_cells(&["A=%Y%m%d"], "20240201", "'2024-02-01'", "");
    expect_cells(&["%Y%m%d"], "123411", "123411", "fits no column");
    expect_text(&["a=%d/%m/%Y"], "1/2/24", "contradicts");
    for format in ["%d/%m", "%d/%m/%Y %H:%m", "%d/%M/%Y"] {
        assert!(format.parse::<crate::DateFormat>().is_err(), "{format}");
    }
    for (flags, file, why) in [
        (&["b=text"][..], "id,a\n", "no column \"b\""),
        (&["a=text", "2=%Y"], "id,a\n", "twice"),
        (&["a=text"], "{\"id\":1}", "strptime"),
    ] {
        let error = check(&mut Cursor::new(file), &with(flags)).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn late_evidence_is_found_in_a_file_and_within_a_bound_in_a_pipe() {
    let sorted = |count| "1/2/2024|".repeat(count) + "1/13/2024";
    assert!(stored(&with(&[]), &sorted(600)).0.starts_with("'2024-01-02'"));
    expect_text(&[], &sorted(2000), "--date-format");
    for (cells, part) in [(sorted(2000), "'2024-01-02'"), ("|".repeat(4000) + "12|07", "'12'")] {
        let survey = survey(&mut Cursor::new(gzip(&table(&cells))), &with(&[])).unwrap();
        assert!(stored(&Options { survey, ..with(&[]) }, &cells).0.contains(part));
    }
}

#[test]
fn cell_that_contradicts_the_sample_gets_a_warning() {
    for (early, late, end, note) in [
        ("1/13/2024|", "soon|13/1/2024", "'13/1/2024'", "contradicts"),
        ("2024-01-13|", "1/2/2024", "'1/2/2024'", "contradicts"),
        ("12345678|", "309944e2", "309944e2", "looks like an id"),
        ("open|", "5", "'5'", "--type 'a=number'"),
    ] {
        let (cells, notes) = stored(&with(&[]), &(early.repeat(600) + late));
        assert!(cells.ends_with(end) && notes.contains(note), "{late}: {notes}");
    }
}

#[test]
fn summary_has_the_types() {
    let file = "id,a,b\x1b,c,\nx,1,1/13/2024 10:00,,\ny,N/A,,,\n";
    let summary = read(file.as_bytes(), &with(&[]), |_| true, |_| {}).unwrap();
    let line = "types: id text, a number (1 as text), b\\u{1b} timestamp, c empty";
    assert_eq!(ColumnType::line(&summary.columns).unwrap(), line);
}

#[test]
fn rows_of_a_slow_pipe_do_not_wait_for_a_full_sample() {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(b"id,a\n1,2\n3,\"x\n").unwrap();
    let summary = read(Pipe::new(reader), &with(&[]), |_| false, |_| {}).unwrap();
    assert_eq!(summary.columns[1].kind, "number");
}

/// Pauses before each byte.
struct Halting<'a>(&'a [u8], bool);

impl Read for Halting<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.1 ^= true;
        if self.1 { Err(io::ErrorKind::Interrupted.into()) } else { self.0.read(&mut into[..1]) }
    }
}

#[test]
fn pauses_lose_no_byte() {
    for text in [table(&"é\nx|".repeat(50)), "[\n{\"id\":1},\n{\"id\":2}]".to_owned()] {
        let members = [gzip(&text), gzip("\n"), vec![0; 3]].concat();
        for file in [members, zstd_of(&text), utf16(&format!("\u{feff}{text}")), text.into_bytes()]
        {
            assert_eq!(
                outcome_of(&with(&[]), Halting(&file, false)),
                outcome_of(&with(&[]), &file[..])
            );
        }
    }
}

#[test]
fn rows_before_damage_in_the_sample_are_sent() {
    let file = [gzip("id,a\n1,2\n3,4\n5,"), gzip("6\n")[..5].to_vec()].concat();
    let mut rows = 0;
    let send = |_| {
        rows += 1;
        true
    };
    assert!(read(&file[..], &with(&[]), send, |_| {}).is_err());
    assert_eq!(rows, 2);
}
