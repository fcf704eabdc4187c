#![allow(clippy::unwrap_used)]

use super::*;

#[test]
fn semicolons_in_quotes_and_comments_do_not_split() {
    let statements =
        [r"a ';''\'", r"b E'\';'", "\";\"\"\"", "$é$;$$;$é$ $1", "a$$", "c /*;/*;*/;*/ --;\n d"];
    assert_eq!(split(&statements.join(" ; /**/;")).unwrap(), statements);
    assert_eq!(Command::parse("; -- ping"), Ok(Command::Empty));
}

#[test]
fn fields_may_be_named_like_writes() {
    for sql in [
        "SELECT update, (delete), t.into, 1 AS into, substring(a FOR share), 'for update' FROM t",
        "WITH update AS (SELECT max(insert) delete FROM t) SELECT count(*) delete FROM update",
        "EXPLAIN ANALYZE SELECT 1",
        "(VALUES (1))",
        "SHOW TABLES",
        "DESCRIBE t",
        "CHOOSE",
    ] {
        assert_eq!(Command::parse(&format!("/**/ {sql};")), Ok(Command::Query(sql.into())));
    }
}

pub(super) const REFUSED: [(&str, &[&str]); 3] = [
    ("3F000", &["COPY sales.t FROM STDIN"]),
    (
        "0A000",
        &[
            "SELECT 1 INTO t",
            "COPY (DELETE FROM t RETURNING a) TO STDOUT",
            "DECLARE c CURSOR FOR SELECT * FROM t FOR UPDATE",
            "DECLARE c CURSOR FOR WITH a AS (DELETE FROM t RETURNING *) SELECT 1",
            "VACUUM t",
            "COPY t FROM 'file'",
            "COPY t FROM STDIN CSV WHERE a",
            "COPY t FROM STDIN (FORCE_NULL (a))",
            "COPY t TO STDOUT CSV FORCE NOT NULL a",
            "LISTEN a",
            "PREPARE a AS SELECT 1",
            "COMMIT PREPARED 'a'",
            "DO $$;$$",
            "COPY t TO 'file'",
            "COPY t TO STDOUT (FORMAT csv, FORCE_QUOTE (a))",
            "DECLARE c SCROLL CURSOR FOR SELECT 1",
            "FETCH -1 c",
            "MOVE ABSOLUTE 0 IN c",
            "SET TRANSACTION SNAPSHOT 'a'",
        ],
    ),
    (
        "42601",
        &[
            "SELECT 1; SELECT 2",
            "SELECT 'a",
            "/*/",
            "$a$ $b$",
            "COPY () TO STDOUT",
            "COPY (SELECT (1)",
            "COPY t TO STDOUT WHERE a",
            "DECLARE c CURSOR FOR",
            "FETCH 1.5 c",
            "CLOSE \"\"",
            r"SET a = E'\0'",
        ],
    ),
];

#[test]
fn refusals_have_their_codes() {
    for (code, statements) in REFUSED {
        for sql in statements {
            let error = Command::parse(sql).expect_err(sql);
            assert_eq!(error.state.0, code, "{sql}: {error}");
        }
    }
}

#[test]
fn copy_has_two_spellings() {
    let csv = [("format", "csv"), ("header", "true"), ("delimiter", "\t"), ("force_quote", "*")];
    let binary = [("format", "binary")];
    for (sql, query, options) in [
        ("public.\"T\" (a, \"B\") TO STDOUT", "SELECT a, \"B\" FROM public.\"T\"", &[][..]),
        ("(SELECT (')')) TO STDOUT (FORMAT \"binary\")", "SELECT (')')", &binary),
        ("BINARY t TO STDOUT", "SELECT * FROM t", &binary),
        (r"t TO STDOUT WITH CSV HEADER DELIMITER AS E'\t' FORCE QUOTE *", "SELECT * FROM t", &csv),
        (
            "t TO STDOUT (FORMAT CSV, HEADER, DELIMITER '\t', FORCE_QUOTE *)",
            "SELECT * FROM t",
            &csv,
        ),
    ] {
        let options: Vec<_> = options
            .iter()
            .map(|(name, value)| (name.to_string(), Some(value.to_string())))
            .collect();
        let expected =
            Command::Copy { query: query.into(), options: CopyOptions::new(&options).unwrap() };
        assert_eq!(Command::parse(&format!("COPY {sql}")), Ok(expected));
    }
}

#[test]
fn copy_from_has_two_spellings() {
    let csv = [("format".to_owned(), Some("csv".to_owned()))];
    let columns = vec!["a".to_owned(), "B".to_owned()];
    let options = CopyOptions::for_input(&csv, columns.clone(), vec!["a".into()]).unwrap();
    let expected = Command::CopyFrom(CopyFrom { table: "T".into(), columns, options });
    for options in [
        "(FORMAT csv, FORCE_NULL (a, \"B\"), FORCE_NOT_NULL (A), FREEZE)",
        "WITH CSV FORCE NULL a, \"B\" FORCE NOT NULL a",
    ] {
        let sql = format!("COPY public.\"T\" (A, \"B\") FROM stdin {options}");
        assert_eq!(Command::parse(&sql).as_ref(), Ok(&expected));
    }
}

#[test]
fn cursors_and_statements_are_named() {
    let fetch = |name: &str, count, is_move| Command::Fetch { name: name.into(), count, is_move };
    let declare = |is_binary, is_held| Command::Declare {
        name: "c".into(),
        is_binary,
        is_held,
        query: "TABLE t".into(),
    };
    for (sql, expected) in [
        ("DECLARE C BINARY NO SCROLL CURSOR WITHOUT HOLD FOR TABLE t", declare(true, false)),
        ("DECLARE c CURSOR WITH HOLD FOR TABLE t", declare(false, true)),
        ("FETCH next", fetch("next", Some(1), false)),
        ("FETCH NEXT FROM c", fetch("c", Some(1), false)),
        ("FETCH FORWARD 20 FROM \"C\"", fetch("C", Some(20), false)),
        ("FETCH ALL c", fetch("c", None, false)),
        ("MOVE 0 IN c", fetch("c", Some(0), true)),
        ("CLOSE ALL", Command::Close(None)),
        ("DEALLOCATE PREPARE \"all\"", Command::Deallocate(Some("all".into()))),
        ("SHOW ALL", Command::Show(None)),
    ] {
        assert_eq!(Command::parse(sql), Ok(expected), "{sql}");
    }
}
