//! Types cost a usual total nothing, and a value that does not fit cannot change an answer silently.

use super::described::postgres_with;
use super::table::{Table, WHOLE, shown};
use crate::{Allowance, Context, Statement};
use isotherm_pgtypes::{Datum, PgError};
use isotherm_plan::batch::{Bounds, Cell, Outline};
use isotherm_plan::expr::{Evaluation, Expr, ExprId, Input, Op, Vector};
use isotherm_plan::value::Value;
use isotherm_plan::{Fold, Partial, Plan, Sink};
use isotherm_types::ValueKind;

const ROW: &str = r#"{"customer":"a","qty":2,"price":"1.50","paid":true,"day":"2026-03-01","ts":"2026-03-01T10:00:00Z"}"#;

fn postgres() -> Context {
    postgres_with("customer:text qty:numeric price:numeric paid:boolean day:date ts:timestamptz")
}

fn plan(sql: &str, context: Context) -> Plan {
    let statement = Statement::parse(sql, context).expect(sql);
    let mut cursor = Table::of([ROW]).plan(&statement).expect(sql);
    cursor.begin(Allowance::default()).expect(sql);
    cursor.next_read().expect(sql).0.clone()
}

/// The evaluator reads the spelling of a column of texts as it reads their values, and compares numbers and times in place.
fn tree(plan: &Plan, id: ExprId) -> String {
    match &plan.program.0[id] {
        Expr::Column(at) | Expr::Spelling(at) => format!("#{at}"),
        Expr::Constant(value) => value
            .ordinal()
            .to_time()
            .map_or(shown(value), |own| format!("{own} {}", matches!(value, Value::Time(_)))),
        Expr::Call(Op::OnlyDate | Op::CastTimestamp, all) => tree(plan, all[0]),
        Expr::Call(op, all) => {
            let name = op.comparison().map_or(format!("{op:?}"), |own| format!("{own:?}"));
            format!("{name}({})", Vec::from_iter(all.iter().map(|id| tree(plan, *id))).join(", "))
        }
        other => format!("{other:?}"),
    }
}

#[test]
fn usual_totals_have_the_plans_of_the_native_dialect() {
    for sql in [
        "SELECT customer, count(*), sum(price), avg(qty * price) FROM t GROUP BY 1",
        "SELECT date_trunc('hour', ts), sum(qty) FROM t WHERE ts >= '2026-03-01' AND ts < now() - interval '1 day' GROUP BY 1",
        "SELECT floor(extract(epoch FROM ts) / 3600) * 3600, sum(qty) FROM t WHERE ts BETWEEN '2026-03-01T00:00:00Z' AND '2026-03-02T00:00:00Z' GROUP BY 1",
        "SELECT sum(qty) FROM t WHERE day >= '2026-03-01' AND day < now() AND qty = 2 AND customer = 'a' AND price IS NOT NULL",
        "SELECT split_part(_key, '/', 2), sum(qty) FROM t WHERE _key LIKE 't/0%' GROUP BY 1",
        "SELECT v.name, sum(qty * rate) FROM t JOIN (VALUES ('a', 1.5)) v(name, rate) ON customer = name GROUP BY 1",
    ] {
        let [native, typed] =
            [Context { postgres: None, ..postgres() }, postgres()].map(|context| {
                let plan = plan(sql, context);
                let Sink::Groups { keys, aggregates } = &plan.sink else { panic!("{sql}") };
                let all = &plan.program.0;
                let joined = (0..all.len()).filter(|id| {
                    all[*id].arguments().iter().any(|own| matches!(all[*own], Expr::Joined { .. }))
                });
                let roots = aggregates
                    .iter()
                    .map(|one| one.argument)
                    .chain(keys.clone())
                    .chain(plan.condition)
                    .chain(joined);
                (Vec::from_iter(roots.map(|id| tree(&plan, id))), plan.fields.len())
            });
        assert_eq!(native, typed, "{sql}");
    }
}

#[test]
fn bounds_of_a_chunk_decide_a_condition_on_a_field_with_a_type() {
    for condition in ["qty > 2", "price < 1", "day > '2026-03-01'", "ts < '2026-03-01'"] {
        let plan = plan(&format!("SELECT count(*) FROM t WHERE {condition}"), postgres());
        let mut builder = plan.builder();
        for _ in 0..100 {
            builder.push(b"t/0", ROW.as_bytes(), ValueKind::String).expect("a small row");
        }
        let batch = builder.take();
        let mut rows = Evaluation::new(&plan.program, Input::Batch(&batch), 0..100);
        let found = rows.vector(plan.condition.expect(condition)).expect(condition);
        assert!(matches!(*found, Vector::Constant(Value::Bool(false))), "{condition}");
    }
}

#[test]
fn bounds_skip_local_times_only_where_no_offset_could_matter() {
    let row = br#"{"ts":"2026-03-01 10:00:00"}"#;
    for (condition, is_skipped) in [
        ("ts >= '2026-03-03'", true),
        ("ts >= '2026-03-02'", false),
        ("ts < '2026-03-01'", false),
        ("ts < '2026-02-28'", true),
    ] {
        let sql = format!("SELECT count(*) FROM t WHERE {condition}");
        let plan = plan(&sql, postgres_with("ts:timestamp"));
        let mut builder = plan.builder();
        builder.push(b"t/0", row, ValueKind::String).expect("a small row");
        let batch = builder.take();
        let all = Vec::from_iter(batch.columns.iter().map(|column| Bounds::of(column)));
        let outline = Outline { rows: 1, hidden: 0, bounds: &|field| &all[field] };
        assert_eq!(Fold::default().skip(&plan, &[outline]), is_skipped, "{condition}");
    }
}

#[test]
fn group_of_an_index_gets_the_key_that_its_rows_would() {
    for (field, cell, key) in [
        ("customer", "1.50", Value::text("1.50")),
        ("qty", "\"2.0\"", 2.into()),
        ("qty", "\"\"", Value::Null),
        ("qty", "true", Value::Invalid),
        ("paid", "\"True\"", Value::Bool(true)),
        ("ts", "\"2026-03-01\"", Value::text("2026-03-01T00:00:00Z").ordinal()),
    ] {
        let plan = plan(&format!("SELECT {field}, sum(price) FROM t GROUP BY 1"), postgres());
        assert_eq!(Partial::default().key_of(Cell::Json(cell.as_bytes()), &plan), Some(key));
    }
}

#[test]
fn value_that_does_not_fit_is_an_error() {
    let mut table = Table::of([ROW]);
    table.put("t/x", br#"{"qty":"N/A","paid":5,"day":"soon","ts":7}"#.into(), ValueKind::String);
    let answer = |sql: &str| table.answer(sql, postgres(), WHOLE);
    for part in [
        "qty",
        "max(qty)",
        "count(qty)",
        "qty = 1",
        "qty <> 1",
        "qty IN (1, 2, 3, 4)",
        "coalesce(qty, 0)",
        "paid",
        "paid IS TRUE",
        "day",
        "ts > now()",
        "rank() OVER (ORDER BY ts)",
    ] {
        let sql = format!("SELECT {part} FROM t WHERE _key = 't/x'");
        let error = table.run(&sql, postgres(), WHOLE).expect_err(part);
        assert!(error.0.contains("cannot be computed"), "{part}: {error}");
    }
    for tables in ["t", "t, t other"] {
        let found = answer(&format!(
            "SELECT t.qty::text, t.paid::text, t.day::text, TRY_CAST(t.qty AS numeric), TRY_CAST(t.day AS date) FROM {tables} WHERE t._key = 't/x' LIMIT 1"
        ))
        .expect(tables);
        assert_eq!(
            Vec::from_iter(found.rows[0].iter().map(shown)),
            ["N/A", "5", "soon", "NULL", "NULL"]
        );
        assert_eq!((found.warnings, found.failure), (Vec::new(), None));
    }
}

#[test]
fn parameters_are_bounded_in_number_and_size() {
    let code = |sql, elements| {
        let array = |_, _| Ok(Datum::Array((0..elements).map(Value::from).collect()));
        Table::of([ROW])
            .bind(sql, postgres(), array)
            .err()
            .map(|error| PgError::from(error).state.0)
    };
    assert_eq!(code("SELECT $99999999999", 0), Some("54000"));
    assert_eq!(code("SELECT qty = ANY($1) FROM t", 8192), None);
    assert_eq!(code("SELECT qty = ANY($1) FROM t", 8193), Some("54000"));
}
