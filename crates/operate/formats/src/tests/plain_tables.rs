//! Columns, quotes and bad lines of CSV and TSV.

use super::{lines_of, numbers_of};
use crate::Format::{Csv, Tsv};

fn ok(row: &str) -> Result<String, u64> {
    Ok(row.to_owned())
}

#[test]
fn line_numbers_count_empty_and_multiline_rows() {
    let blank = numbers_of(Tsv, "a\t1\n\n\nbad\nc\t3\n");
    assert_eq!(blank, [ok("p/a=1"), Err(4), ok("p/c=3")]);
    let returns = numbers_of(Tsv, "a\t1\r\nb\t2\r\nbad\r\n\r\nworse");
    assert_eq!(returns, [ok("p/a=1"), ok("p/b=2"), Err(3), Err(5)]);
    let csv = numbers_of(Csv, "\r\nkey,value\r\n\r\na,\"1\r\n2\"\r\nbad\r\nb,3");
    assert_eq!(csv, [ok("p/a=1\\r\\n2"), Err(6), ok("p/b=3")]);
}

#[test]
fn unexpected_columns_are_reported_unless_selected() {
    assert_eq!(numbers_of(Tsv, "a\tx\ty\nb\tz\n"), [Err(1), ok("p/b=z")]);
    assert_eq!(numbers_of(Csv, "key,value\na,x,y\nb,z\n"), [Err(2), ok("p/b=z")]);
    let chosen = lines_of(Tsv, Some("1"), Some("3"), b"a\tx\ty\n");
    assert_eq!(chosen[0], Ok("p/a=y".into()));
    assert_eq!(lines_of(Tsv, Some("2"), None, b"a\tx\n")[0], Ok("p/x=a".into()));
    assert!(lines_of(Tsv, Some("name"), None, b"a\tx\n")[0].is_err());
}

#[test]
fn misplaced_quote_makes_only_its_line_bad() {
    let text = "key,value\n1a,plain\n2a,\"two b\" is the string\n3a,\"open quote\n4a,found\n";
    let found = numbers_of(Csv, text);
    assert_eq!(found, [ok("p/1a=plain"), Err(3), Err(4), ok("p/4a=found")]);
    let long = format!("key,value\na,\"open\n{}b,2\n", "x,y\n".repeat(1 << 20));
    let found = numbers_of(Csv, &long);
    assert_eq!((found[0].clone(), found.last().unwrap().clone()), (Err(2), ok("p/b=2")));
    assert_eq!(found.len(), (1 << 20) + 2);
    let found = numbers_of(Csv, "key,value\n\"a\"\"b\",\"1,2\"\nc,5\" disk\n\"\",\n");
    assert_eq!(found, [ok("p/a\\\"b=1,2"), ok("p/c=5\\\" disk"), ok("p/=")]);
    assert_eq!(numbers_of(Tsv, "a\t\"x\n"), [ok("p/a=\\\"x")], "tsv has no quoting");
}

#[test]
fn columns_are_selected_by_header_name_or_number() {
    assert_eq!(numbers_of(Csv, "value,key\n1,a\n"), [ok("p/a=1")]);
    assert_eq!(numbers_of(Csv, "value,other,key\n1,x,a\n"), [ok("p/a=1")]);
    let text = b"size,name\n10,vim\n20,git\n";
    assert_eq!(lines_of(Csv, Some("name"), None, text)[0], Ok("p/vim=10".into()));
    assert_eq!(lines_of(Csv, Some("1"), None, text)[1], Ok("p/20=git".into()));
    for (key, why) in [
        (None, "--key NAME"),
        (Some("nothing"), "the columns are size, name"),
        (Some("3"), "the columns are size, name"),
    ] {
        let found = lines_of(Csv, key, None, text);
        let (number, error) = found[0].clone().unwrap_err();
        assert!(found.len() == 1 && number == 1 && error.contains(why), "{found:?}");
    }
    let twice = lines_of(Csv, Some("a"), Some("b"), b"a,a,b\n1,2,3\n");
    assert!(twice[0].clone().unwrap_err().1.contains("two columns"));
}
