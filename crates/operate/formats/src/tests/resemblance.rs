//! A first row that resembles the mark of another form stays a row.

use super::{csv, expect, piped, record_by};
use crate::Options;

fn numbered(value: &str, options: Options) -> Options {
    Options { key: Some("1".to_owned()), value: Some(value.to_owned()), ..options }
}

#[test]
fn key_may_begin_like_a_signature() {
    for key in ["PK\x03\x04", "P*M\x18", "BZh91AY&SY", "PAR1\x15", "REDIS0011", "a\0b\0c\0"] {
        expect(piped(), format!("{key}\t1\n"), &[format!("{key}=1").as_str()], "");
    }
}

#[test]
fn header_may_begin_like_a_signature() {
    for name in ["SQLite", "BZh"] {
        expect(csv(), format!("{name},key,value\nx,a,1\n"), &["a=1"], "");
    }
}

#[test]
fn sep_line_with_a_tab_is_a_row_unless_a_header_follows() {
    expect(piped(), "sep=\t\nz\t2\n", &["sep==", "z=2"], "--skip-lines 1");
    expect(record_by("id"), "sep=\t\nid\ta\n1\t2\n", &[r#"1={"id":1,"a":2}"#], "sep=");
}

#[test]
fn header_with_one_name_above_an_empty_line_is_no_title() {
    expect(numbered("2", csv()), "x,\n\na,1\nb,2\n", &["a=1", "b=2"], "");
}

#[test]
fn numbered_column_may_hold_json() {
    expect(numbered("1", piped()), "{}\n", &["{}={}"], "");
}

#[test]
fn cr_between_numbered_columns_ends_only_whole_rows() {
    expect(numbered("3", piped()), "a\tx\ry\tz\n", &["a=z"], "");
    expect(numbered("2", piped()), "a\t1\tx\ry\tz\n", &["a=1"], "");
    expect(numbered("2", piped()), "a\t1\rb\t2\n", &["a=1", "b=2"], "CR");
}
