//! What the zone and the transaction of a session do to a plan.

use super::described::postgres_with;
use super::table::{Table, WHOLE};
use crate::{Allowance, Context, Postgres, Statement};
use isotherm_plan::expr::Expr;
use isotherm_types::Timestamp;

fn session(zone: Option<&str>) -> Postgres {
    Postgres { zone: zone.map(str::to_owned), values: Some(Vec::new()), ..Postgres::default() }
}

fn program(sql: &str, postgres: Option<Postgres>) -> Vec<Expr> {
    let table = Table::of([r#"{"ts":"2026-01-01T10:00:00Z","d":"2026-01-01"}"#]);
    let context = Context { postgres, ..postgres_with("ts:timestamptz d:date") };
    let statement = Statement::parse(sql, context).expect(sql);
    let mut cursor = table.plan(&statement).expect(sql);
    cursor.begin(Allowance::default()).expect(sql);
    cursor.next_read().expect(sql).0.program.0.clone()
}

#[test]
fn a_session_in_utc_has_the_native_programs() {
    for key in [
        "date_trunc('day', ts)",
        "date_trunc('month', ts)",
        "ts::date",
        "extract(hour FROM ts)",
        "floor(extract(epoch FROM ts) / 300) * 300",
    ] {
        let sql = format!("SELECT {key}, count(*) FROM t GROUP BY 1");
        assert_eq!(program(&sql, Some(session(None))), program(&sql, None), "{key}");
    }
}

#[test]
fn a_comparison_converts_its_constant_and_not_its_column() {
    let sql = |condition| format!("SELECT count(*) FROM t WHERE {condition}");
    assert_eq!(
        program(
            &sql("ts >= date '2026-01-02' AND d < timestamptz '2026-07-01 22:00Z'"),
            Some(session(Some("Europe/Berlin")))
        ),
        program(
            &sql("ts >= '2026-01-01 23:00' AND d < timestamp '2026-07-02 00:00'"),
            Some(session(None))
        )
    );
}

#[test]
fn now_is_the_start_of_the_transaction() {
    let postgres = Some(Postgres { began: Some(Timestamp::default()), ..session(None) });
    let context = Context { postgres, at: Timestamp::from_physical_ms(2000), ..Context::default() };
    let found = Table::default().run("SELECT now(), statement_timestamp()", context, WHOLE);
    assert_eq!(found.as_deref(), Ok("1970-01-01T00:00:00Z,1970-01-01T00:00:02Z"));
}
