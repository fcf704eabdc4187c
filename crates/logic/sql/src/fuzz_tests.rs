//! Statements of users, and plans and partials of other processes.

use crate::tests::described::postgres_with;
use crate::tests::table::{DIVIDED, Table, WHOLE, fold};
use crate::{Allowance, Context, Cursor, Samples, Statement};
use isotherm_fuzz::fuzz;
use isotherm_pgtypes::{Datum, Type, WireFormat, Zone, decode};
use isotherm_plan::join::JoinKind;
use isotherm_plan::{Partial, Plan};
use isotherm_types::KeyRange;
use std::cell::Cell;

/// Together they use every operation, function and sink.
const STATEMENTS: [&str; 8] = [
    "SELECT date_trunc('month', day) m, avg(price * qty), min(day), max(zip), stddev(qty) FROM t GROUP BY 1 HAVING count(*) > 0 ORDER BY m DESC",
    "SELECT count(DISTINCT region), median(-qty), approx_count_distinct(_value), approx_quantile(qty, 0.5) FILTER (WHERE qty <> 1) FROM t",
    "SELECT *, upper(substr(region, 2, 3)) || length(zip), split_part(_key, '/', 2) FROM t WHERE region ILIKE 'n_r%' OR t.to.tags[0] IN ('a', 1e50) LIMIT 3",
    "SELECT qty::int, zip::text, qty::bool, day::date, day::timestamp, to_timestamp(qty), abs(qty % 2 / 3) FROM t ORDER BY \"price\" NULLS FIRST OFFSET 1",
    "SELECT DISTINCT extract(epoch FROM day + INTERVAL '1 day'), coalesce(ceil(qty + 1), 0) FROM t WHERE zip IS NULL AND day BETWEEN now() AND '3'",
    "SELECT starts_with(day, qty), starts_with(region, 'n_'), zip LIKE '%!_%' ESCAPE '!' FROM t WHERE starts_with(_key, 't/0')",
    "SELECT strptime(day, '%Y-%m-%d'), array_length(t.to.tags), zip FROM t WHERE qty IN (0, 1, 2, 4) OR region IN ('a', 'b', 'c', 'd') ORDER BY day",
    "SELECT zip, max(price), count(DISTINCT qty * 0) FROM t WHERE lower(zip) < '9' GROUP BY 1 SETTINGS empty_text = 'value'",
];

/// Statements with stages. Only the plan of the first read is damaged, so most join rows that need no read.
const STAGED: &[&str] = &[
    "SELECT v.n, sum(t.qty * v.p), max(v.d) FROM t JOIN (VALUES ('north', 1.5, DATE '2026-01-01'), ('north', 2, NULL), ('x', 1e50, NULL)) v(n, p, d) ON t.region = v.n AND t.qty < v.p GROUP BY 1",
    "SELECT t.zip, upper(v.n), g FROM t LEFT JOIN (VALUES (2, 'a'), ('4.0', 'b'), (TRUE, NULL)) v(qty, n) USING (qty), generate_series(0, 4, 2) g WHERE g = t.qty LIMIT 4",
    "SELECT d, t.price FROM generate_series(DATE '2026-01-30', DATE '2026-02-01', INTERVAL '1 day') d LEFT JOIN t ON t.day::date = d AND t.qty = extract(day FROM d) - 29 WHERE t.zip IS NULL OR t.qty > 0 ORDER BY 2",
    "WITH u AS (SELECT qty x FROM t WHERE qty IN (VALUES (0), (1), (2), (4)) UNION ALL SELECT _value FROM t2) SELECT x::text, count(*) FROM u GROUP BY 1",
    "WITH g AS (SELECT region, sum(qty) s FROM t GROUP BY 1) SELECT a.region, b.s FROM g a LEFT JOIN g b ON a.s < b.s WHERE EXISTS (SELECT * FROM g) UNION SELECT 'all', (SELECT max(s) FROM g)",
    "SELECT a.*, b.zip FROM t a JOIN (SELECT * FROM t WHERE _key > 't/0') b USING (region) CROSS JOIN t2 WHERE a.qty NOT IN (SELECT -qty FROM t)",
    "SELECT arg_max(zip, day), quantile_cont(qty, 0.3), quantile_disc(price, 0.5), sum(DISTINCT qty), avg(DISTINCT qty), max(greatest(qty, price)) FROM t GROUP BY trim(region, 'h')",
    "SELECT DISTINCT ON (region) least(day, zip), zip::uuid FROM t ORDER BY region, day DESC",
    "SELECT time_bucket('2 months', day), date_bin('15 min', day, '2001-01-01'), epoch(day - zip), date_diff('week', day, now()), day + qty * INTERVAL '1h', strftime(day, '%G %-d'), to_char(day, 'FMMonth HH12') FROM t",
    "SELECT date_trunc('day', t.day, z), t.day AT TIME ZONE z FROM t, (VALUES ('Asia/Kathmandu'), ('Antarctica/Troll')) v(z)",
    "SELECT rank() OVER w r, lag(zip, 2, 0) OVER w, ntile(2) OVER w, sum(price) OVER (ORDER BY day RANGE INTERVAL '9 days' PRECEDING), median(qty) OVER (w ROWS 1 PRECEDING) FROM t WINDOW w AS (PARTITION BY region ORDER BY qty) QUALIFY r < 3",
];

/// Statements in PostgreSQL's dialect.
const TYPED: [&str; 6] = [
    r#"SELECT public.t.zip COLLATE "C", concat_ws(E'\t', left(region, -1), $a$b$a$), _value->'to'->>'tags' FROM ONLY public.t ORDER BY zip::text DESC FETCH FIRST 2 ROWS ONLY"#,
    "SELECT substr(region, -1, 4) s, pg_catalog.bool_or(zip ISNULL), max(position('o' IN region)), trunc(sum(qty), 1) FROM (TABLE t) u GROUP BY s /* /* */ */",
    "SELECT qty::int / $1, round(avg(qty), $2)::numeric(9,2)::text, coalesce(max(day), $3), 1.50::float8::int2 FROM t WHERE zip = ANY($4) OR qty <> ALL('{1,2}') GROUP BY 1 LIMIT $5",
    "SELECT date_trunc($1, day) + $2, nullif(qty, $3) IS NULL, $4::numeric(5,2), CASE WHEN $5 THEN 1.0 ELSE $6 END FROM t WHERE _key LIKE $7",
    "SELECT g, $1 FROM generate_series(1, $2) g UNION SELECT lag(qty, $3) OVER (), (SELECT min(day)::date FROM t) FROM t",
    "SELECT * FROM t LEFT JOIN (VALUES ($1, 'a'::varchar(1)), (2, NULL)) v(qty, n) USING (qty) WHERE n = ANY(ARRAY[$2, 'a'])",
];

/// A value that most places take.
fn parameter(_: usize, kind: Type) -> crate::error::Result<Datum> {
    let texts = ["day", "1", "2026-01-31", "{1,NULL}"].into_iter();
    let mut values =
        texts.flat_map(|text| decode(kind, WireFormat::Text, text.as_bytes(), &Zone::default()));
    Ok(values.next().unwrap_or(Datum::NULL))
}

fn cases() -> impl Iterator<Item = &'static str> {
    STATEMENTS.into_iter().chain(STAGED.iter().copied())
}

fn prepare(sql: &str) -> (Cursor, Plan) {
    let mut cursor = Statement::parse(sql, Context::default())
        .and_then(|statement| Table::default().plan(&statement))
        .expect(sql);
    cursor.begin(Allowance::default()).expect(sql);
    let plan = cursor.next_read().expect("a query").0.clone();
    (cursor, plan)
}

fn partial_of(plan: &Plan) -> isotherm_plan::Result<Partial> {
    fold(plan, &Table::orders().rows(Some(&KeyRange::all())), 4)
}

fn encoded(case: &str) -> [Vec<u8>; 2] {
    let (_, plan) = prepare(case);
    [plan.encode(), partial_of(&plan).and_then(|partial| partial.encode())]
        .map(|bytes| bytes.expect("encodes"))
}

#[test]
fn staged_samples_are_answered_and_have_every_kind_of_join() {
    let mut kinds = Vec::new();
    for sql in STAGED {
        Table::orders().answer(sql, Context::default(), WHOLE).expect(sql);
        // It also compares the rows of a statement that fails its check.
        Table::orders().ask(sql).ok();
        kinds.extend(prepare(sql).1.joins.iter().map(|join| join.kind));
    }
    assert!(
        [JoinKind::Inner, JoinKind::Left, JoinKind::Right].iter().all(|own| kinds.contains(own))
    );
}

#[test]
fn any_statement_is_refused_or_has_one_result() {
    let table = Table::orders();
    let declared =
        postgres_with("region:text day:timestamptz price:text qty:numeric zip:text to:json");
    for sql in TYPED {
        table.bind(sql, declared.clone(), parameter).expect(sql);
    }
    fuzz("statement", cases().chain(TYPED), |input| {
        // A short statement can rightly ask for a long series or a large join.
        let (sql, steps) = (String::from_utf8_lossy(input), Cell::new(0));
        let admits = |bytes| bytes < 256 << 10 && steps.replace(steps.get() + 1) < 500;
        let allowance = Allowance { admits: &admits, ..Allowance::default() };
        let small = table.answer_within(&sql, Context::default(), WHOLE, allowance);
        steps.set(0);
        let typed = table.bind(&sql, declared.clone(), parameter).and_then(|(_, context)| {
            table.answer_within(&sql, context.clone(), WHOLE, allowance)?.checked()?;
            assert_eq!(
                table.run(&sql, context.clone(), WHOLE)?,
                table.run(&sql, context, DIVIDED[1])?
            );
            Ok(())
        });
        for error in small.and_then(|_| table.ask(&sql)).err().into_iter().chain(typed.err()) {
            assert!(!error.0.starts_with("a plan or"), "{error}");
        }
    });
}

#[test]
fn damaged_plan_is_refused_or_gives_a_valid_partial() {
    fuzz("plan", cases().map(|case| encoded(case)[0].clone()), |input| {
        if let Ok(plan) = Plan::decode(input)
            && let Ok(partial) = partial_of(&plan)
        {
            Partial::decode(&partial.encode().expect("encodes"), &plan).expect("just encoded");
        }
    });
}

#[test]
fn damaged_partial_of_a_plan_causes_no_panic() {
    let plans = Vec::from_iter(cases().map(|case| (case, prepare(case).1)));
    fuzz("plan_partial", cases().map(|case| encoded(case)[1].clone()), |input| {
        for (case, plan) in &plans {
            let Ok(mut partial) = Partial::decode(input, plan) else { continue };
            let (mut cursor, _) = prepare(case);
            if partial.merge(partial_of(plan).expect("intact"), plan).is_ok()
                && cursor.accept(&KeyRange::all(), partial, Allowance::default()).is_ok()
            {
                assert!(
                    cursor
                        .take_rows()
                        .unwrap_or_default()
                        .iter()
                        .all(|row| row.len() == cursor.columns().len())
                );
                assert!(
                    cursor.check(&Samples::default()).unwrap_or_default().len()
                        <= isotherm_types::limits::SQL_WARNINGS_MAX
                );
            }
        }
    });
}

/// Nodes of two releases exchange both during an upgrade.
#[test]
fn plans_and_partials_keep_their_bytes() {
    let line = |sql| {
        let [plan, partial] = encoded(sql).map(hex::encode);
        format!("{sql} = {plan} {partial}")
    };
    isotherm_compat::Snapshot::open("sent-plans").check(&cases().map(line).collect());
}

#[test]
fn plans_of_release_5_give_the_partials_of_that_release() {
    for line in include_str!("../tests/sent/release-5.txt").lines() {
        let (sql, sent) = line.rsplit_once(" = ").expect("a statement and its bytes");
        let (plan, partial) = sent.split_once(' ').expect("a plan and a partial");
        let plan = Plan::decode(&hex::decode(plan).expect(sql)).expect(sql);
        let partial = Partial::decode(&hex::decode(partial).expect(sql), &plan).expect(sql);
        assert_eq!(partial_of(&plan).expect(sql).has_result_of(&partial, &plan), Ok(true), "{sql}");
    }
}
