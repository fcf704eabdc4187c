//! A wrong expectation or a malformed file fails, and the failure names its place.

use super::files::failures;
use std::fs;

const RIGHT: &str = r#"put t/a 2
put t/b 0

span "t/" "t0"
query R
SELECT 1 / nullif(_value, 0) FROM t WHERE 1 / 3 * 3 <> 1
----
0.5
NULL
warning rounded_quotient 0: is rounded

statement error
SELECT sqrt(4)
----
function sqrt
"#;

fn report(files: &[(&str, &str)]) -> String {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, text).expect("written");
    }
    failures(folder.path()).join("\n")
}

#[test]
fn wrong_record_fails_with_its_file_and_line() {
    assert_eq!(report(&[("a.slt", RIGHT)]), "");
    for (right, wrong, line, why) in [
        ("0.5\n", "0.50\n", 4, "found:\n0.5\n"),
        ("0.5\n", "", 4, "found:"),
        ("0.5\nNULL", "NULL\n0.5", 4, "found:"),
        ("\nwarning", "\n\n# warning", 4, "found:"),
        ("quotient 0", "quotient 2", 4, "found:"),
        ("is rounded", "is exact", 4, "found:"),
        ("rounded\n\n", "rounded\n", 4, "found:"),
        ("query R", "query I", 4, "not of type I"),
        ("query R", "query T", 4, "not of type T"),
        ("query R", "query RR", 4, "number of columns"),
        ("query R", "query R rowsort", 4, "directive"),
        ("query R", "names a\nquery R", 4, "the names are"),
        ("query R", "zone UTC\nquery R", 4, "directive"),
        ("t0", "t1", 4, "the span is"),
        ("\nquery", "\n\nquery", 4, "must follow"),
        ("<> 1\n----", "<> 1", 4, "---- is missing"),
        ("1 / nullif(_value, 0)", "sqrt(1)", 4, "unexpected error"),
        ("sqrt(4)", "4", 12, "not refused"),
        ("function sqrt", "function cbrt", 12, "unexpected error"),
        ("function sqrt", "", 12, "a part of the error"),
        ("put t/b 0", "halt", 2, "directive"),
        ("put t/b", "hash t/b", 2, "a value for each field"),
        ("put t/b 0", "include a.slt", 2, "must end with"),
        ("put t/b 0", "include lost.slt.part", 2, "lost.slt.part"),
    ] {
        let found = report(&[("a.slt", &RIGHT.replace(right, wrong))]);
        assert!(
            found.contains(&format!("a.slt:{line}: ")) && found.contains(why),
            "{right:?} to {wrong:?}: {found}"
        );
    }
}

#[test]
fn folder_or_file_that_would_check_nothing_fails() {
    assert!(report(&[]).contains("no .slt file"));
    assert!(report(&[("inner/a.slt", "put t/a 1")]).contains("a.slt: it has no case"));
    assert!(report(&[("a.slt", RIGHT), ("b.stl", RIGHT)]).contains("b.stl: its name"));
}
