//! Writes to tables in memory. The gateway has the tests of guards, blocks and parts.

use super::pieces::pieces;
use super::{
    Arguments, Effect, Found, Rights, StatementKind, WRITE_BYTES_MAX, WritePlan, split_statements,
};
use crate::ddl::{Change, Ddl};
use crate::tests::table::{Table, WHOLE, shown};
use crate::{Allowance, Context, Postgres, Statement};
use isotherm_pgtypes::{Datum, PgError, SqlState, Type, WireFormat, Zone, decode};
use isotherm_plan::value::Time;
use isotherm_schema::Tables;
use isotherm_types::Timestamp;
use std::collections::BTreeMap;

const NOW_MS: u64 = 1_780_000_000_000;
const TABLES: [&str; 2] = [
    "CREATE TABLE t (c text, id integer, n bigint NOT NULL DEFAULT 7 CHECK (n >= 0), price numeric(6,2), note varchar(5), \
     seen timestamptz DEFAULT now(), data jsonb, PRIMARY KEY (c, id))",
    "CREATE TABLE prices (c text PRIMARY KEY, price numeric(6,2))",
];

struct AllRights;

impl Rights for AllRights {
    fn check_table(&self, _: &str) -> Result<(), PgError> {
        Ok(())
    }

    fn check_source(&self, _: &Statement) -> Result<(), PgError> {
        Ok(())
    }
}

pub(super) struct Database {
    rows: Table,
    context: Context,
}

impl Clone for Database {
    fn clone(&self) -> Self {
        Self { rows: Table(self.rows.0.clone()), context: self.context.clone() }
    }
}

fn now() -> Time {
    Time::of_micros(NOW_MS as i64 * 1000).expect("a time")
}

impl Database {
    pub fn new() -> Self {
        let mut settings = BTreeMap::new();
        for sql in TABLES {
            let plan = Ddl::parse(sql)
                .and_then(|own| own.plan(&Tables::default(), now(), &Zone::default()));
            let Some(Change::Create { table, .. }) = plan.expect(sql).changes.pop() else {
                panic!("{sql}")
            };
            settings.insert(format!("table.{}", table.name()), table.to_string());
        }
        let context =
            Context { tables: Tables::of_settings(&settings).into(), ..Context::default() };
        let mut this = Self { rows: Table::default(), context };
        this.expect(
            "INSERT INTO t (c, id, n) VALUES ('a', 1, 10), ('a', 2, 20), ('b', 1, 30)",
            "INSERT 0 3",
        );
        this.expect("INSERT INTO prices VALUES ('a', 1.5)", "INSERT 0 1");
        this
    }

    fn context(&self, types: &[Type], values: Option<Vec<Datum>>, is_source: bool) -> Context {
        let (types, began) =
            (types.iter().copied().map(Some).collect(), Timestamp::from_physical_ms(NOW_MS));
        let postgres = Postgres { zone: None, began: Some(began), types, values, is_source };
        Context { postgres: Some(postgres), ..self.context.clone() }
    }

    pub fn plan(&self, sql: &str) -> Result<WritePlan, PgError> {
        WritePlan::new(sql, &self.context(&[], None, false), &AllRights)
    }

    /// The returned rows and the tag, separated by `|`. After an error some rows can have changed.
    pub fn write(&mut self, sql: &str, texts: &[&str]) -> Result<String, PgError> {
        let (mut plan, zone) = (self.plan(sql)?, Zone::default());
        let types = plan.description().parameters.clone();
        let value = |(at, kind): (usize, &Type)| match texts.get(at) {
            Some(text) => decode(*kind, WireFormat::Text, text.as_bytes(), &zone),
            None => Ok(Datum::NULL),
        };
        let values: Vec<Datum> = types.iter().enumerate().map(value).collect::<Result<_, _>>()?;
        if plan.needs_values() {
            plan = WritePlan::new(
                sql,
                &self.context(&types, Some(values.clone()), false),
                &AllRights,
            )?;
        }
        let source = self.context(&types, Some(values.clone()), true);
        let arguments = Arguments { values, now: now(), zone, random: || 1 };
        let candidates = match plan.candidates(&arguments)? {
            Some(all) => all,
            None => {
                // A damaged statement can ask for a long series or a large join.
                let allowance =
                    Allowance { admits: &|bytes| bytes < 256 << 10, ..Allowance::default() };
                let answer = self.rows.answer_within(sql, source, WHOLE, allowance)?;
                let rows = answer.checked()?.rows.into_iter();
                rows.map(|row| plan.candidate(row, &arguments)).collect::<Result<_, _>>()?
            }
        };
        let (mut lines, mut count) = (Vec::new(), 0);
        for candidate in candidates {
            let at = self.rows.0.iter().position(|own| own.0.as_bytes() == &candidate.key[..]);
            let stored = at.map(|at| &self.rows.0[at]);
            let found =
                stored.map(|(_, value, kind)| Found { value, kind: *kind, is_newer: false });
            let (new, returned) = match plan.effect(&candidate, found, &arguments)? {
                Effect::None => continue,
                Effect::Duplicate => return Err(SqlState::UNIQUE_VIOLATION.error("")),
                Effect::Outdated => panic!("no row is newer"),
                Effect::Written(new, returned) => (new, returned),
            };
            at.into_iter().for_each(|at| drop(self.rows.0.remove(at)));
            if let Some(new) = new {
                self.rows.put(&String::from_utf8_lossy(&new.key), new.value.to_vec(), new.kind);
            }
            lines.extend(returned.map(|row| Vec::from_iter(row.iter().map(shown)).join(",")));
            count += 1;
        }
        lines.push(plan.verb().tag(count));
        Ok(lines.join("|"))
    }

    /// `expected` is the result, or the code of the error.
    #[track_caller]
    fn expect(&mut self, sql: &str, expected: &str) {
        let outcome = self.write(sql, &[]);
        let found = outcome.as_ref().map_or_else(|error| error.state.0, String::as_str);
        assert_eq!(found, expected, "{sql}: {outcome:?}");
    }
}

#[test]
fn statements_have_the_results_of_postgres() {
    for (sql, expected) in [
        (
            "INSERT INTO t VALUES ('c', '5') RETURNING id, n, note, seen = now()",
            "5,7,NULL,true|INSERT 0 1",
        ),
        (
            "INSERT INTO public.t AS x (id, c, n) VALUES (1.5, 3, DEFAULT), (3, 'c', 2 * 2) RETURNING x.c, id, n",
            "3,2,7|c,3,4|INSERT 0 2",
        ),
        (
            "INSERT INTO t (c, id, price) VALUES ('c', 1, 1.255) RETURNING price::text",
            "1.26|INSERT 0 1",
        ),
        (
            "INSERT INTO t (c, id, n) VALUES ('c', (SELECT max(id) + 1 FROM t), DEFAULT) RETURNING id, n",
            "3,7|INSERT 0 1",
        ),
        (
            "INSERT INTO t (c, id, seen) SELECT 'c', n, '2026-01-02' FROM t WHERE c = 'a' RETURNING id",
            "10|20|INSERT 0 2",
        ),
        ("WITH s AS (SELECT 9 AS id) INSERT INTO t SELECT 'c', id FROM s", "INSERT 0 1"),
        ("INSERT INTO t SELECT 'a', 1 ON CONFLICT DO NOTHING", "INSERT 0 0"),
        (
            "INSERT INTO t VALUES ('a', 1), ('a', 3) ON CONFLICT (id, c) DO NOTHING RETURNING id",
            "3|INSERT 0 1",
        ),
        (
            "INSERT INTO t VALUES ('a', 1, 5), ('a', 2, 5) ON CONFLICT ON CONSTRAINT t_pkey DO UPDATE SET n = t.n + excluded.n WHERE t.n > 10 RETURNING n",
            "25|INSERT 0 1",
        ),
        (
            "UPDATE t SET n = n + 1, note = 12 WHERE c = 'a' AND id = 2 RETURNING n, note",
            "21,12|UPDATE 1",
        ),
        ("UPDATE t SET n = 1 WHERE c = 'a' AND id = 2 AND n = 0", "UPDATE 0"),
        ("UPDATE t SET n = 1 WHERE c = 'a' AND id = 9999999999", "UPDATE 0"),
        ("UPDATE t SET n = 1 WHERE c = 'a' AND id = 1.4", "UPDATE 0"),
        ("UPDATE ONLY t SET n = 1", "UPDATE 3"),
        ("UPDATE t SET (n, id) = (DEFAULT, n) WHERE c = 'a' RETURNING id, n", "10,7|20,7|UPDATE 2"),
        (
            "UPDATE t x SET price = p.price * x.n FROM prices p WHERE p.c = x.c RETURNING x.price::text",
            "15.00|30.00|UPDATE 2",
        ),
        (
            "WITH t AS (SELECT 1 AS id) UPDATE t SET n = 0 WHERE id IN (SELECT id FROM t)",
            "UPDATE 2",
        ),
        ("DELETE FROM t WHERE n > (SELECT min(n) FROM t) RETURNING c, id", "a,2|b,1|DELETE 2"),
        ("DELETE FROM t WHERE _key > 't/a/1' AND data->>'x' IS NULL", "DELETE 2"),
        ("DELETE FROM t USING prices WHERE t.c = prices.c", "DELETE 2"),
        ("DELETE FROM prices RETURNING *", "a,1.5|DELETE 1"),
    ] {
        Database::new().expect(sql, expected);
    }
}

#[test]
fn mistakes_have_the_codes_of_postgres() {
    for (sql, expected) in [
        ("INSERT INTO absent VALUES (1)", "42P01"),
        ("INSERT INTO t (c, absent) VALUES (1, 1)", "42703"),
        ("INSERT INTO t (c, c) VALUES (1, 1)", "42701"),
        ("INSERT INTO t (c, id) VALUES (1)", "42601"),
        ("INSERT INTO prices SELECT 1, 2, 3", "42601"),
        ("INSERT INTO t VALUES ('c', 1), ('c')", "42601"),
        ("INSERT INTO t VALUES ('c', id)", "42703"),
        ("INSERT INTO t VALUES ('c', 'x')", "22P02"),
        ("INSERT INTO t VALUES ('c', '1'::text)", "42804"),
        ("INSERT INTO t VALUES ('c', 3000000000)", "22003"),
        ("INSERT INTO t (c, id, note) VALUES ('c', 1, 'abcdef')", "22001"),
        ("INSERT INTO t DEFAULT VALUES", "23502"),
        ("INSERT INTO t VALUES ('a', 1, -1) ON CONFLICT DO NOTHING", "23514"),
        ("INSERT INTO t VALUES ('a', 1)", "23505"),
        ("INSERT INTO t VALUES ('a', 1) ON CONFLICT (c) DO NOTHING", "42P10"),
        ("INSERT INTO t VALUES ('a', 1) ON CONFLICT DO UPDATE SET n = 1", "42601"),
        ("INSERT INTO t VALUES ('a', 1) ON CONFLICT (c, id) DO UPDATE SET n = n + 1", "42702"),
        ("INSERT INTO t VALUES ('c', 1) RETURNING (SELECT 1)", "0A000"),
        ("UPDATE t SET n = 1, n = 2", "42601"),
        ("UPDATE t SET n = absent", "42703"),
        ("UPDATE t SET n = sum(n)", "42803"),
        ("UPDATE t SET n = n / (id - 1)", "22012"),
        ("UPDATE t SET n = n / (id - 1) WHERE c = 'a' AND id = 1", "22012"),
        ("DELETE FROM t WHERE c = 'a' AND id = 1 AND 1 / (n - 10) = 1", "22012"),
        ("UPDATE t SET n = 1 FROM prices RETURNING *", "0A000"),
        ("DELETE FROM t LIMIT 1", "42601"),
        ("DELETE FROM t; DELETE FROM prices", "0A000"),
    ] {
        Database::new().expect(sql, expected);
    }
}

#[test]
fn parameters_get_the_types_of_their_columns_and_most_plans_hold_for_any_values() {
    let mut database = Database::new();
    for (sql, values, types, needs_values, expected) in [
        (
            "INSERT INTO t (c, id, n, seen) VALUES ($1, $2, $3 + 1, now())",
            &["c", "1", "2"][..],
            "text,integer,integer",
            false,
            "INSERT 0 1",
        ),
        (
            "UPDATE t SET n = n + $1 WHERE id = $2 AND c = $3 RETURNING n",
            &["2", "1", "c"],
            "bigint,integer,text",
            false,
            "5|UPDATE 1",
        ),
        (
            "INSERT INTO t SELECT $1, id, $2 FROM t WHERE c = 'b' RETURNING n",
            &["d", "4"],
            "text,bigint",
            false,
            "4|INSERT 0 1",
        ),
        ("DELETE FROM t WHERE id = ANY($1)", &["{2,9}"], "integer[]", true, "DELETE 1"),
        (
            "UPDATE t SET seen = now() - $1::interval WHERE c = 'a' AND id = 1 RETURNING seen = now() - interval '2 hours'",
            &["2 hours"],
            "interval",
            true,
            "true|UPDATE 1",
        ),
    ] {
        let plan = database.plan(sql).expect(sql);
        let inferred = plan.description().parameters.iter().map(ToString::to_string);
        assert_eq!(
            (Vec::from_iter(inferred).join(","), plan.needs_values()),
            (types.to_owned(), needs_values),
            "{sql}"
        );
        assert_eq!(database.write(sql, values).as_deref(), Ok(expected), "{sql}");
    }
}

#[test]
fn only_a_whole_key_spares_the_source() {
    let arguments =
        Arguments { values: Vec::new(), now: now(), zone: Zone::default(), random: || 1 };
    for (condition, key) in [
        ("2 = id AND (c = 'a/' || 'b' AND n > 0)", Some("t/a%2Fb/2")),
        ("c = 'a'", None),
        ("c = 'a' AND id = n", None),
        ("c = 'a' OR id = 1", None),
    ] {
        let plan =
            Database::new().plan(&format!("DELETE FROM t WHERE {condition}")).expect(condition);
        let found = plan.candidates(&arguments).expect(condition).map(|all| all[0].key.clone());
        assert_eq!(found.as_deref(), key.map(str::as_bytes), "{condition}");
    }
}

#[test]
fn long_insert_is_planned_in_pieces_and_keeps_its_texts() {
    let row = |id: usize| format!("(E'\\'), (' || $x$), ($x$ /* ), ( */, {id}, ${})", id + 1);
    let rows = Vec::from_iter((0..1100).map(row)).join(", -- ), (\n");
    let sql = format!("INSERT INTO t VALUES {rows} ON CONFLICT DO NOTHING RETURNING c, id, n");
    assert!(pieces(&sql).expect("pieces").len() > 4);
    let values = Vec::from_iter((0..1100).map(|id| (2 * id).to_string()));
    let found = Database::new().write(&sql, &Vec::from_iter(values.iter().map(String::as_str)));
    let expected = Vec::from_iter((0..1100).map(|id| format!("'), (), (,{id},{}", 2 * id)));
    assert_eq!(found, Ok(format!("{}|INSERT 0 1100", expected.join("|"))));

    let text = "x".repeat(200_000);
    let sql = format!("INSERT INTO t (c, id, data) VALUES ('c', 1, '[\"{text}\"]')");
    Database::new().expect(&sql, "INSERT 0 1");
    for long in [",1".repeat(40_000), " ".repeat(WRITE_BYTES_MAX)] {
        Database::new().expect(&format!("INSERT INTO t VALUES (1{long})"), "54000");
    }
}

#[test]
fn outline_ignores_quotes_and_comments() {
    use StatementKind::{Definition, Query, Write};
    for (sql, kind) in [
        ("/* /* */ drop */ Insert", Write),
        ("with a(b) as (select 1), update as not materialized (select ')') delete from t", Write),
        ("with delete as (select 1) select 1 as update", Query),
        ("-- insert\ntruncate t", Definition),
        ("explain delete from t", Query),
        ("", Query),
    ] {
        assert_eq!(StatementKind::of(sql), kind, "{sql}");
    }
    let hidden = "delete from t -- one row\rwhere id = 1";
    assert_eq!(split_statements(hidden), [hidden]);
    let text = r#" a ';' ; ; "b;" /* ; */ $$;$$ $1 ; e'\';' -- ;"#;
    assert_eq!(split_statements(text), ["a ';'", r#""b;" /* ; */ $$;$$ $1"#, r"e'\';'"]);
}
