//! What PostgreSQL cannot be asked.

use super::caller::{ask, ask_about, tables};
use crate::content::CONTENTS;
use crate::schema::relations::RELATIONS;
use crate::{Effect, concerns, constraints};

#[test]
fn the_statements_of_users_go_to_the_planner() {
    for sql in [
        "SELECT 1, now(), current_timestamp, 'FROM pg_class' /* version() */ -- FROM pg_type",
        "SELECT version, pg_x, pg_class, user, t.regclass, information_schema.tables FROM t",
        "SELECT pg_catalog.sum(x::pg_catalog.int4) FROM t GROUP BY a, pg_type ORDER BY b, pg_class",
        "SELECT extract(day FROM pg_type), a IS DISTINCT FROM pg_class FROM t pg_am JOIN u USING (a, pg_proc)",
        "SELECT * FROM public.pg_class, pg_x, tables, pg_catalog.generate_series(1, 2) AS version(n)",
        "WITH pg_type AS (SELECT 1 AS user) SELECT * FROM pg_type",
        "WITH version(n) AS (SELECT 1) SELECT * FROM version, (VALUES (1)) version(m)",
        "WITH a AS (SELECT 1), version(n, m) AS (SELECT 1, 2) SELECT * FROM version",
        "WITH pg_type(n) AS (SELECT 1), pg_am AS NOT MATERIALIZED (SELECT 1) SELECT * FROM pg_type, pg_am",
        "SELECT * FROM releases version(n)",
        "SELECT user FROM X'ff00'",
        "DESCRIBE user",
        "SHOW TABLES FROM user",
        "SELECT 'unfinished",
    ] {
        assert!(!concerns(sql), "{sql}");
    }
    for sql in [
        "select PG_CATALOG.VERSION()",
        "SELECT user",
        "SELECT quote_ident(a) AS materialized FROM (VALUES ('a')) v(a)",
        "SELECT CAST('t' AS regclass)",
        "SELECT 1 FROM (SELECT 1) a, ((\"pg_class\" JOIN t ON true))",
        "SELECT 1 FROM t JOIN u ON f(a, b), isotherm.information_schema.nothing",
        "SELECT 1 AS from, 2 AS order FROM pg_class",
    ] {
        assert!(concerns(sql), "{sql}");
    }
}

#[test]
fn what_is_not_interpreted_is_refused() {
    for (sql, reason) in [
        ("SELECT * FROM events, pg_index", "the table events: send two statements"),
        ("SELECT version() FROM public.events", "send two statements"),
        ("EXPLAIN SELECT * FROM pg_class", "EXPLAIN"),
        ("SELECT * INTO t FROM pg_class", "INTO"),
        ("SELECT * FROM pg_class FOR UPDATE", "FOR"),
        ("SELECT * FROM pg_am FULL JOIN pg_index ON true", "other joins"),
        ("SELECT avg(typlen) FROM pg_type", "function avg(smallint) does not exist"),
        ("SELECT (SELECT max(typlen)) FROM pg_type", "outer query"),
        ("SELECT typname::varchar(2) FROM pg_type", "varchar(2)"),
        ("SELECT 'a' ~ '\\ba'", "\\b"),
        ("SELECT 1 FROM pg_am WITH (nolock)", "nolock"),
        ("SELECT * FROM pg_am WITH ORDINALITY", "ORDINALITY"),
        ("SELECT * FROM pg_am a(n text)", "the alias"),
        ("SELECT 1 FROM pg_am GLOBAL JOIN pg_type ON true", "GLOBAL"),
        ("SELECT * FROM generate_series(1, 9) g TABLESAMPLE SYSTEM (1)", "TABLESAMPLE"),
        ("SELECT row_number() FILTER (WHERE false) OVER ()", "FILTER"),
        ("SELECT count(*) OVER () FROM pg_am", "OVER"),
        ("WITH RECURSIVE r AS (SELECT 1 UNION SELECT 2 FROM pg_am FOR UPDATE) SELECT 1", "FOR"),
        ("WITH a AS (SELECT 1), a AS (SELECT 2) SELECT * FROM a", "more than once"),
        ("SELECT pg_cancel_backend(n) FROM generate_series(1, 33) n", "only 32 times"),
        ("SELECT * FROM pg_am ORDER BY 'amname'", "double quotes"),
        ("SELECT pg_typeof(price) FROM events", "gdesc"),
        ("SELECT $2 FROM pg_am", "parameters is 2"),
    ] {
        let message = ask(sql).unwrap_err().message;
        assert!(message.contains(reason), "{sql}: {message}");
    }
}

#[test]
fn only_accepted_rows_have_effects() {
    let set = Effect::Set { name: "jit".to_owned(), value: Some("on".to_owned()), is_local: true };
    for (sql, row, effect) in [
        ("SELECT DISTINCT pg_terminate_backend(99) ORDER BY 1", "|t|", Effect::Terminate(99)),
        (
            "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = '8'",
            "|t|",
            Effect::Terminate(8),
        ),
        (
            "SELECT pg_cancel_backend(pid) FROM pg_stat_activity ORDER BY pid DESC LIMIT 1",
            "|t|",
            Effect::Cancel(9),
        ),
        (
            "SELECT pid FROM pg_stat_activity WHERE pg_cancel_backend(pid) AND pid = pg_backend_pid()",
            "|7|",
            Effect::Cancel(7),
        ),
        (
            "SELECT current_setting('JIT'), set_config('jit', 'on', true), current_setting('jit')",
            "|off|on|on|",
            set,
        ),
    ] {
        let answer = ask(sql).unwrap();
        assert_eq!((answer.rows, answer.effects), (vec![row.to_owned()], vec![effect]), "{sql}");
    }
}

#[test]
fn oids_are_stable_and_distinct() {
    let sql = "SELECT oid, oid::regclass FROM pg_class WHERE relnamespace = 2200";
    let rows = |names| ask_about(&tables(names), sql, &|_| true).unwrap().rows;
    assert_eq!(rows("liquid"), ["|1582181021|liquid|"]);
    // These two have the same hash.
    assert_eq!(rows("liquid\ncostarring"), ["|1582181021|costarring|", "|1582181022|liquid|"]);
    assert!(rows("pg_class")[0].ends_with("|public.pg_class|"));
}

#[test]
fn contents_fit_their_relations() {
    assert_eq!(RELATIONS.len(), include_str!("../schema/relations.txt").matches(';').count());
    for content in CONTENTS.iter().chain(constraints::CONTENTS) {
        let relation = RELATIONS.iter().find(|one| one.name == content.relation).unwrap();
        let fixed = content
            .fixed
            .split_whitespace()
            .flat_map(|entry| entry.split_once('=').unwrap().0.split(','));
        let given = [content.given, content.per_column.map_or("", |part| part.0)];
        for name in given.into_iter().flat_map(str::split_whitespace).chain(fixed) {
            assert!(
                name == "-" || relation.columns.iter().any(|column| column.0 == name),
                "{name}"
            );
        }
        let sql = format!("SELECT * FROM {}.{}", relation.schema, relation.name);
        assert!(!ask_about(&tables("keyed id:int4"), &sql, &|_| true).unwrap().rows.is_empty());
    }
}
