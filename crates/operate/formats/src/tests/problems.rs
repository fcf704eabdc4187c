//! A problem of the whole file ends the reading, with a message that names the cause.

use super::{csv, expect_refusal, gzip, piped, record_by, utf16, zstd_of};

fn rows() -> String {
    "a\t1\n".repeat(100_000)
}

fn cut(mut file: Vec<u8>) -> Vec<u8> {
    file.truncate(file.len() - 3);
    file
}

macro_rules! problems {
    ($($name:ident: $options:expr, $file:expr, $cause:expr;)*) => {$(
        #[test]
        fn $name() {
            expect_refusal($options, $file, $cause);
        }
    )*};
}

problems! {
    truncated_gzip: piped(), cut(gzip(&rows())), "gzip data is truncated";
    text_after_gzip_padding: piped(), [&gzip("a\t1\n")[..], b"\0\0b\t2\n"].concat(), "damaged";
    truncated_zstd: piped(), cut(zstd_of(&rows())), "zstd data is truncated";
    zstd_window_of_a_gibibyte: piped(), b"\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00", "window";
    truncated_utf16: piped(), cut(utf16("\u{feff}a\t1\nb\t22\n")), "line 2 is not UTF-16LE";
    truncated_array: piped(), "[{\"key\":1,\"value\":2},\n{\"key\"", "JSON is truncated";
    comma_after_last_item: piped(), "[{\"key\":1,\"value\":2},\n]", "trailing comma at line 2";
    utf16_without_mark: piped(), utf16("ash\t5\n"), "--encoding utf-16le";
    late_latin1: piped(), [rows().into_bytes(), b"\xe9\t2\n".to_vec()].concat(), "line 100001";
    bzip2: csv(), b"BZh11AY&SY\xc1\x00", "bzip2";
    xz: csv(), b"\xfd7zXZ\0\0\x04", "xz";
    sqlite: csv(), b"SQLite format 3\0\x10", "SQLite";
    old_workbook: csv(), b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\0", "xls";
    tar: csv(), [&b"a.csv"[..], &[0; 252], b"ustar\0"].concat(), "tar";
    utf32: csv(), b"\xff\xfe\0\0a\0\0\0", "UTF-32";
    workbook: csv(), b"PK\x03\x04\x14\x00", "xlsx";
    missing_column: record_by("id"), "Trees\n\na;b\n1;2\n", "line 3: there is no column \"id\"";
    columns_not_selected: csv(), "a,b,c\n1,2,3\n", "--record";
    name_that_is_a_cell: record_by("elm"), "a,b\nash,1\nelm,2\n", "--skip-lines 2";
    repeated_name_of_the_key: record_by("a"), "id,a,a\n1,2,3\n", "two columns have the name \"a\"";
    quoted_header_of_tsv: record_by("id"), "\"id\"\t\"a\"\n1\t2\n", "--quotes";
    control_characters_in_names: csv(), "\x1b[2J,b,c\n", "\\u{1b}[2J, b, c";
}
