//! Every ordinary form of a file gives the rows of the clean one, and a note says what was recognized.

use super::{csv, expect, gzip, piped, utf16, zstd_of};
use crate::{LineEnds, Options};

const CLEAN: &str = "key,value\nash,5\nelm,8\n";
const ASH: &str = r#"{"key":"ash","value":5}"#;
const ELM: &str = r#"{"key":"elm","value":8}"#;

fn selecting(key: &str, value: &str, options: Options) -> Options {
    Options { key: Some(key.to_owned()), value: Some(value.to_owned()), ..options }
}

macro_rules! forms {
    ($($name:ident: $options:expr, $file:expr, $note:expr;)*) => {$(
        #[test]
        fn $name() {
            expect($options, $file, &["ash=5", "elm=8"], $note);
        }
    )*};
}

forms! {
    clean_csv: csv(), CLEAN, "";
    clean_tsv: piped(), "ash\t5\nelm\t8\n", "";
    csv_in_a_pipe: piped(), CLEAN, "separator \",\"";
    semicolons: csv(), CLEAN.replace(',', ";"), "separator \";\"";
    tabs_in_csv: csv(), CLEAN.replace(',', "\t"), "separator \"\\t\"";
    bars: csv(), CLEAN.replace(',', "|"), "separator \"|\"";
    named_separator: Options { separator: Some(b':'), ..csv() }, CLEAN.replace(',', ":"), "";
    sep_line: csv(), "sep=:\r\nkey:value\r\nash:5\r\nelm:8\r\n", "sep=:";
    spaces_after_commas: csv(), CLEAN.replace(',', ", "), "--no-trim";
    spaces_before_quotes: csv(), "\"key\", \"value\"\n\"ash\", \"5\"\nelm, 8\n", "--no-trim";
    all_quoted: csv(), "\"key\";\"value\"\n\"ash\";\"5\"\n\"\";\"\"\n\"elm\";\"8\"\n", "empty";
    crlf: csv(), CLEAN.replace('\n', "\r\n"), "";
    cr: csv(), CLEAN.replace('\n', "\r"), "CR";
    cr_in_tsv: piped(), "ash\t5\relm\t8\r", "CR";
    cr_before_crlf: csv(), CLEAN.replace('\n', "\r\r\n"), "CR";
    late_cr: Options { line_ends: Some(LineEnds::Cr), ..csv() }, "key,value\nash,5\relm,8", "";
    mixed_line_ends: csv(), "key,value\r\nash,5\nelm,8", "";
    capitals: csv(), "Key,VALUE\nash,5\nelm,8\n", "spelling";
    exact_name_beside_capitals: csv(), "Key,key,value\nx,ash,5\ny,elm,8\n", "";
    spaces_after_names: csv(), "key ,value \nash,5\nelm,8\n", "";
    names_as_words: selecting("tree_id", "n", csv()), "Tree Id,n\nash,5\nelm,8\n", "spelling";
    tsv_with_header: selecting("tree", "n", piped()), "tree\tn\nash\t5\nelm\t8\n", "header";
    csv_without_header: Options { header: Some(false), ..csv() }, "ash,5\nelm,8\n", "";
    title: csv(), format!("Trees, by kind\n\n{CLEAN}"), "line 3";
    title_with_separators: csv(), format!("Trees,\n,\n{CLEAN}"), "line 3";
    title_and_numbered_columns: selecting("1", "2", csv()), format!("Trees,\n,\n{CLEAN}"), "line 3";
    comments: csv(), format!("# May 1, noon\n# park\n{CLEAN}"), "line 3";
    two_header_rows: csv(), "Tree,,Size\nkey,x,value\nash,,5\nelm,,8\n", "line 2";
    skipped_lines: Options { skip_lines: Some(1), ..piped() }, "a\tb\nash\t5\nelm\t8\n", "";
    line_of_spaces: piped(), "  \nash\t5\n  \nelm\t8\n", "empty rows";
    empty_rows: csv(), ",\nkey,value\nash,5\n,\nelm,8\n,\n", "empty rows";
    trailing_tab: piped(), "ash\t5\t\nelm\t8\n", "end of rows";
    trailing_commas: csv(), CLEAN.replace('\n', ",\n"), "";
    utf8_mark: csv(), format!("\u{feff}{CLEAN}"), "UTF-8";
    utf16_little_endian: piped(), utf16("\u{feff}ash\t5\r\nelm\t8\r\n"), "UTF-16LE";
    utf16_big_endian: piped(), b"\xfe\xff\0a\0s\0h\0\t\x005\0\n\0e\0l\0m\0\t\x008", "UTF-16BE";
    named_utf16: Options { charset: "utf-16le".parse().ok(), ..csv() }, utf16(CLEAN), "";
    latin1_in_unused_column: csv(), b"key,value,x\nash,5,\xe9\nelm,8,\n", "";
    gzip_members: csv(), [gzip(&CLEAN[..12]), gzip(&CLEAN[12..])].concat(), "gzip";
    gzip_with_padding: csv(), [gzip(CLEAN), vec![0; 100_000]].concat(), "gzip";
    zstd_long: piped(), b"\x28\xb5\x2f\xfd\x00\x88\x61\0\0ash\t5\nelm\t8\n", "zstd";
    zstd_frames: csv(), [zstd_of(&CLEAN[..12]), zstd_of(&CLEAN[12..])].concat(), "zstd";
    json_lines_in_a_pipe: piped(), format!("{ASH}\n{ELM}\n"), "JSON Lines";
    json_lines_with_cr: piped(), format!("{ASH}\r{ELM}\r"), "CR";
    json_names_in_capitals: piped(), format!("{ASH}\n{ELM}").replace("key", "Key"), "case";
    json_array: piped(), format!("[{ASH},{ELM}]"), "array";
    indented_json_array: piped(), format!("[\n\t{ASH},\n\t{ELM}\n]\n"), "array";
    indented_json_objects: piped(), format!("{ASH}\n{ELM}\n").replace('{', "{\n "), "indented";
}
