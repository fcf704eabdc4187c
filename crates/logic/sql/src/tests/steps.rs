//! Planning has a limit on its steps, and ends when its caller says so.

use super::described::postgres_with;
use super::table::Table;
use crate::error::Result;
use crate::steps::STEPS_PER_CHECKPOINT;
use crate::{Checkpoint, Context, Statement};
use isotherm_pgtypes::{Datum, PgError, Scalar, SqlState};
use isotherm_plan::value::Value;
use std::cell::Cell;

thread_local! {
    static CHECKPOINTS: Cell<usize> = const { Cell::new(0) };
    static CHECKPOINTS_MAX: Cell<usize> = const { Cell::new(usize::MAX) };
}

/// Parses and plans a statement. Returns its steps, as far as its checkpoints show them.
pub(super) fn planned(sql: &str, context: &Context) -> (usize, Result<()>) {
    let checkpoint = Checkpoint(|| {
        CHECKPOINTS.set(CHECKPOINTS.get() + 1);
        CHECKPOINTS.get() <= CHECKPOINTS_MAX.get()
    });
    CHECKPOINTS.set(0);
    let outcome = Statement::parse(sql, Context { checkpoint, ..context.clone() })
        .and_then(|statement| Table::default().plan(&statement).map(drop));
    (CHECKPOINTS.get() * STEPS_PER_CHECKPOINT, outcome)
}

#[test]
fn planning_ends_soon_after_any_checkpoint_that_refuses() {
    let keys = String::from_iter((0..100).map(|n| format!(" OR _key = 't/{n}'")));
    let sql = format!("SELECT count(*) FROM t WHERE _key = 't/'{keys}");
    let (steps, outcome) = planned(&sql, &Context::default());
    assert_eq!(outcome, Ok(()));
    assert!(steps > 10 * STEPS_PER_CHECKPOINT, "{steps}");
    // The last checkpoint can come after the last check.
    for allowed in 0..steps / STEPS_PER_CHECKPOINT - 1 {
        CHECKPOINTS_MAX.set(allowed);
        let (steps, outcome) = planned(&sql, &Context::default());
        assert_eq!(outcome.expect_err("cancelled").0, "the query was cancelled", "{allowed}");
        assert!(steps <= (allowed + 6) * STEPS_PER_CHECKPOINT, "{steps} steps after {allowed}");
    }
}

#[test]
fn longest_array_is_planned_but_not_for_every_pair_of_many_tables_and_conditions() {
    let mut context = postgres_with("qty:bigint");
    let postgres = context.postgres.as_mut().expect("its dialect");
    postgres.types = vec![Some(Scalar::Int8.array())];
    postgres.values = Some(vec![Datum::Array((0..8192_u64).map(Value::from).collect())]);
    let outcome = |count: usize| {
        let tables = String::from_iter((1..count).map(|n| format!(", t t{n}")));
        let conditions = " AND qty = ANY($1)".repeat(count);
        planned(&format!("SELECT 1 FROM t{tables} WHERE TRUE{conditions}"), &context).1
    };
    assert_eq!(outcome(1), Ok(()));
    let error = PgError::from(outcome(60).expect_err("too much work"));
    assert_eq!(error.state, SqlState::STATEMENT_TOO_COMPLEX, "{error}");
}

#[test]
fn copies_of_spans_count_as_steps() {
    let keys = String::from_iter((0..200).map(|n| format!(", 't/{n}'")));
    let bounds = String::from_iter((0..100).map(|n| format!(" AND _key > 'a{n}'")));
    for alternative in ["", " OR _key = 't/b'"] {
        let steps = |keys: &str, bounds: &str| {
            let sql = format!("SELECT 1 FROM t WHERE _key IN ('t/a'{keys}){bounds}{alternative}");
            planned(&sql, &Context::default()).0
        };
        // Each bound is intersected with all keys.
        let (both, apart) = (steps(&keys, &bounds), steps(&keys, "") + steps("", &bounds));
        assert!(both >= apart + 100 * STEPS_PER_CHECKPOINT, "{both} and {apart}");
    }
}
