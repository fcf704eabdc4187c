//! Statements, their plans, and what queries read afterwards.

use super::{Change, Ddl};
use crate::tests::table::{DIVIDED, Table as Rows, WHOLE};
use crate::{Context, Postgres, Statement};
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_plan::value::Time;
use isotherm_schema::{Table, Tables};
use isotherm_types::{KeyRange, ValueKind};
use std::collections::BTreeMap;

const DECLARATIONS: [&str; 7] = [
    "CREATE TABLE quotas (customer text, units bigint NOT NULL, PRIMARY KEY (customer))",
    "create table if not exists public.t (n integer DEFAULT 0 NOT NULL CHECK (n >= 0), customer varchar(9), id bigint,
        price numeric(6, 2) NULL, data jsonb DEFAULT '{}'::jsonb, sent timestamp with time zone DEFAULT CURRENT_TIMESTAMP,
        CONSTRAINT k PRIMARY KEY (customer, id), CHECK (n < 100 OR price IS NOT NULL));",
    "CREATE TABLE u (id uuid DEFAULT gen_random_uuid(), day date) WITH (key = 'by/{day}/{id}')",
    "CREATE COUNTER used ON t (customer) COUNT MAX 5, SUM (n) MIN -1 MAX quotas.units WHERE n > 0",
    "ALTER TABLE ONLY t ADD COLUMN note text DEFAULT 'it''s', ALTER price TYPE numeric(8, 2), DROP CONSTRAINT IF EXISTS x",
    "ALTER TABLE t RENAME price TO \"Cost\"",
    "TRUNCATE TABLE t, u RESTART IDENTITY",
];

#[derive(Clone, Default)]
struct Catalog(BTreeMap<String, String>);

impl Catalog {
    fn of(statements: &[&str]) -> Self {
        let mut catalog = Self::default();
        for sql in statements {
            catalog.run(sql).expect(sql);
        }
        catalog
    }

    fn tables(&self) -> Tables {
        Tables::of_settings(&self.0)
    }

    /// Stores the new declarations. Returns a word for each change, and the number of notices.
    fn run(&mut self, sql: &str) -> Result<String, PgError> {
        let now = Time::of_micros(1_780_000_000_000_000).expect("a time");
        let plan = Ddl::parse(sql)?.plan(&self.tables(), now, &Zone::default())?;
        let (setting, mut words) = (|table: &Table| format!("table.{}", table.name()), Vec::new());
        for change in &plan.changes {
            let (word, old, new) = match change {
                Change::Create { table, .. } => ("create", None, Some(table)),
                Change::Alter { old, new, validates: true } => ("validate", Some(old), Some(new)),
                Change::Alter { old, new, .. } => ("alter", Some(old), Some(new)),
                Change::Drop { table } => ("drop", Some(table), None),
                Change::Truncate { .. } => ("truncate", None, None),
                Change::CreateCounter { new, .. }
                | Change::AlterCounter { new, .. }
                | Change::DropCounter { new, .. } => ("counter", None, Some(new)),
            };
            self.0.retain(|name, _| old.is_none_or(|old| *name != setting(old)));
            if let Some(new) = new {
                assert_eq!(new.to_string().parse::<Table>().as_ref(), Ok(new), "{sql}");
                self.0.insert(setting(new), new.to_string());
            }
            words.push(word);
        }
        words.extend(plan.notices.iter().map(|_| "notice"));
        Ok(words.join(" "))
    }

    fn context(&self, is_postgres: bool) -> Context {
        let postgres = Postgres { values: Some(Vec::new()), ..Postgres::default() };
        let postgres = is_postgres.then_some(postgres);
        Context { tables: self.tables().into(), postgres, ..Context::default() }
    }
}

#[test]
fn statements_have_the_changes_and_codes_of_postgres() {
    let catalog = Catalog::of(&DECLARATIONS);
    for line in include_str!("outcomes.txt").lines().filter(|line| !line.starts_with('#')) {
        let (expected, sql) = line.split_once(" | ").expect(line);
        let outcome = catalog.clone().run(sql);
        let found = outcome.as_ref().map_or_else(|error| error.state.0, String::as_str);
        assert_eq!(found, expected.trim(), "{sql}: {outcome:?}");
    }
}

#[test]
fn constraints_get_the_names_of_postgres_and_follow_a_rename() {
    let mut catalog = Catalog::of(&DECLARATIONS);
    catalog
        .run("ALTER TABLE t ADD CHECK (n <> 7 AND lower(customer) NOT IN ('n', 'id'))")
        .expect("new");
    catalog.run("ALTER TABLE t RENAME COLUMN id TO number").expect("a part");
    let tables = catalog.tables();
    let table = tables.get("t").expect("declared");
    let checks = table.declaration().checks.iter();
    let checks = Vec::from_iter(checks.map(|own| format!("{} {}", own.name, own.predicate.text)));
    let expected = [
        "t_check n < 100 OR \"Cost\" IS NOT NULL",
        "t_check1 n <> 7 AND lower(customer) NOT IN ('n', 'id')",
        "t_n_check n >= 0",
    ];
    assert_eq!(checks, expected);
    assert_eq!(table.key().to_string(), "t/{customer}/{number}");
    for (key, value, expected) in [
        ("t/a/1", r#"{"n":100,"price":1}"#, None),
        ("t/a/1", r#"{"n":100,"Cost":1}"#, Some("t_check")),
        ("t/ID/1", r#"{"n":1}"#, Some("t_check1")),
        ("t/a/1", r#"{"n":-1}"#, Some("t_n_check")),
    ] {
        let refusal = table.check(key.as_bytes(), value.as_bytes(), ValueKind::String).err();
        assert_eq!(refusal.map(|own| own.constraint), expected.map(|own| Some(own.to_owned())));
    }
}

#[test]
fn new_table_does_not_get_the_rows_of_a_renamed_one() {
    let create = "CREATE TABLE a (id text PRIMARY KEY)";
    let mut catalog = Catalog::of(&[create, "ALTER TABLE a RENAME TO b", create]);
    let keys = Vec::from_iter(catalog.tables().iter().map(|own| own.key().to_string()));
    assert_eq!(keys, ["a~2/{id}", "a/{id}"]);
    catalog.0.insert("table.view".to_owned(), r#"{"key":"a/x{id}","columns":[]}"#.to_owned());
    assert_eq!(catalog.run("TRUNCATE b").map_err(|error| error.state.0), Err("2BP01"));
    assert_eq!(catalog.run("DROP TABLE b, view").as_deref(), Ok("drop drop"));
}

#[test]
fn older_rows_follow_added_dropped_and_renamed_columns() {
    let catalog = Catalog::of(&[
        "CREATE TABLE t (a smallint, gone text, id text PRIMARY KEY)",
        "ALTER TABLE t RENAME a TO b",
        "ALTER TABLE t DROP gone, ADD gone text, ADD a integer DEFAULT 5, ADD s text DEFAULT '',
            ADD j jsonb DEFAULT '{\"k\":\"v\"}', ADD seen timestamptz DEFAULT now()",
        "ALTER TABLE t ALTER a SET DEFAULT 6",
    ]);
    let mut rows = Rows::default();
    for (key, value) in [
        ("t/%empty", r#"{"a":1,"gone":"old"}"#),
        ("t/x", r#"{"a":2,"gone~2":"new","a~2":null,"s":null,"j":{},"seen":null}"#),
        ("t/y%2F", r#"{"a~2":7,"s":"z","j":null}"#),
    ] {
        rows.put(key, value.into(), ValueKind::String);
    }
    for (sql, expected) in [
        (
            "SELECT b, id, gone, a, s FROM t ORDER BY id",
            "1,,NULL,5,|2,x,new,NULL,NULL|NULL,y/,NULL,7,z",
        ),
        ("SELECT * FROM t WHERE id = ''", r#"1,,NULL,5,,{"k": "v"},2026-05-28T20:26:40Z"#),
        ("SELECT sum(a), count(s), count(j->>'k'), count(seen) FROM t", "12,2,1,2"),
        ("SELECT id FROM t WHERE a = 5 OR a IS NULL ORDER BY id", "|x"),
        ("SELECT count(*) FROM t WHERE a < 6 AND seen > '2026-01-01'", "1"),
        ("SELECT a, count(*) FROM t GROUP BY a ORDER BY a", "5,1|7,1|NULL,1"),
        ("SELECT r.a FROM t l LEFT JOIN t r ON r.b = l.b - 1 ORDER BY l.id", "NULL|5|NULL"),
    ] {
        for (is_postgres, division) in [(false, WHOLE), (true, WHOLE), (true, DIVIDED[0])] {
            let found = rows.run(sql, catalog.context(is_postgres), division);
            assert_eq!(found.as_deref(), Ok(expected), "{sql}, {is_postgres}");
        }
    }
}

#[test]
fn typed_parts_narrow_the_span_only_if_they_have_one_spelling() {
    const UUID: &str = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
    let mut catalog = Catalog::of(&[
        "CREATE TABLE t (org integer, u uuid, sent timestamptz, p numeric(4,2), id text, PRIMARY KEY (org, u, sent, p, id))",
    ]);
    let older = r#"{"key":"o/{org}/{id}","columns":["org:bigint"]}"#;
    catalog.0.insert("table.older".to_owned(), older.to_owned());
    let all =
        format!("t WHERE org = 42.0 AND u = '{UUID}' AND sent = '2026-01-02 03:00+01' AND p = 1.5");
    for (source, prefix) in [
        ("t WHERE org = '042'", "t/42/".to_owned()),
        ("t WHERE org = 1.5", "t/".to_owned()),
        (all.as_str(), format!("t/42/{UUID}/2026-01-02T02:00:00Z/1.50/")),
        ("older WHERE org = 7", "o/".to_owned()),
    ] {
        for is_postgres in [false, true] {
            let sql = format!("SELECT count(*) FROM {source}");
            let spans = Statement::parse(&sql, catalog.context(is_postgres)).expect(source).spans();
            assert_eq!(spans, [KeyRange::prefix(prefix.as_bytes())], "{sql}, {is_postgres}");
        }
    }
}

#[test]
fn any_declaration_is_refused_or_can_be_stored() {
    let catalog = Catalog::of(&[DECLARATIONS[0], DECLARATIONS[1]]);
    let others = ["ALTER COUNTER used SUM (n) MAX 1e3", "DROP TABLE IF EXISTS t, x CASCADE"];
    isotherm_fuzz::fuzz("declaring", DECLARATIONS.into_iter().chain(others), |input| {
        for mut catalog in [Catalog::default(), catalog.clone()] {
            if let Err(error) = catalog.run(&String::from_utf8_lossy(input)) {
                assert_ne!(error.state, SqlState::INTERNAL_ERROR, "{error}");
            }
        }
    });
}
