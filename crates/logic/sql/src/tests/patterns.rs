//! `starts_with` and `LIKE … ESCAPE`, for names that contain wildcards.

use super::table::{Table, WHOLE};
use crate::{Context, Sample, Statement};
use isotherm_plan::value::Value;
use isotherm_types::{KeyRange, ValueKind};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::BTreeSet;

/// Each row has its own decimal place, so that a sum shows which ones were found.
fn customers() -> Table {
    let rows = [
        ("a%b/1", "1"),
        ("a-b/1", "10"),
        (r"a\_b/1", "100"),
        ("a_b/1", "1000"),
        ("a_b/2", "10000"),
    ];
    Table(rows.map(|(key, units)| (format!("t/{key}"), units.into(), ValueKind::String)).into())
}

fn with(parameter: &str) -> Context {
    Context { parameters: vec![Value::text(parameter)], ..Context::default() }
}

fn sum_where(condition: &str) -> String {
    format!("SELECT sum(_value) FROM t WHERE {condition}")
}

#[test]
fn prefixes_and_escaped_patterns_narrow_the_span() {
    for (condition, parameter, sum, (start, end)) in [
        ("starts_with(_key, $1)", "t/a_b/", "11000", ("t/a_b/", "t/a_b0")),
        ("starts_with(_key, 't/' || $1 || '/')", "a%b", "1", ("t/a%b/", "t/a%b0")),
        ("starts_with(_key, $1)", "", "11111", ("t/", "t0")),
        ("starts_with(_key, $1) OR starts_with(_key, 't/a%')", r"t/a\", "101", ("t/a%", "t/a]")),
        ("NOT starts_with(_key, $1)", "t/a_", "111", ("t/", "t0")),
        ("starts_with($1, _key)", "t/a-b/12", "10", ("t/", "t0")),
        (r"_key LIKE $1 ESCAPE '\'", r"t/a\_b/%", "11000", ("t/a_b/", "t/a_b0")),
        (r"_key LIKE $1 ESCAPE '\'", r"t/a\\\_b/1", "100", (r"t/a\_b/1", "t/a\\_b/1\0")),
        ("_key LIKE 't/a!_%2' ESCAPE $1", "!", "10000", ("t/a_", "t/a`")),
        ("_key LIKE $1 ESCAPE '!'", "t/a!%", "NULL", ("t/a%", "t/a%\0")),
        ("_key ILIKE $1 ESCAPE '!'", "T/A!%B%", "1", ("t/", "t0")),
    ] {
        let sql = sum_where(condition);
        let statement = Statement::parse(&sql, with(parameter)).expect(condition);
        assert_eq!(statement.span(), KeyRange::new(start, end).ok().as_ref(), "{sql}");
        assert_eq!(customers().run(&sql, with(parameter), WHOLE).as_deref(), Ok(sum), "{sql}");
    }
}

#[test]
fn backslash_without_escape_matches_itself_and_warns() {
    for (condition, parameter, expected) in [
        ("_key LIKE $1", r"t/a\_b/%", "100|literal_backslash 0"),
        ("_key ILIKE $1", r"T/B\%", "NULL|literal_backslash 0"),
        ("_key LIKE $1 ESCAPE ''", r"t/a\_b/%", "100"),
        ("_key LIKE $1", r"t/a\b%", "NULL"),
    ] {
        let found = customers().run(&sum_where(condition), with(parameter), WHOLE);
        assert_eq!(found.as_deref(), Ok(expected), "{condition} with {parameter}");
    }
}

#[test]
fn pattern_of_a_row_that_ends_with_its_escape_is_invalid() {
    let found = Table::of(["a!", "a!!"]).ask("SELECT 'a!' LIKE _value ESCAPE '!' FROM t");
    assert_eq!(found.as_deref(), Ok("NULL|true|invalid_values 1"));
}

#[test]
fn only_unusual_patterns_need_the_second_format() {
    for (condition, format) in [
        ("starts_with(_key, 't/a_') OR starts_with(name, '%')", 1),
        ("_key LIKE 't/a!_%' ESCAPE '!' OR name LIKE 'a!%' ESCAPE '!'", 1),
        ("name LIKE '%!!_' ESCAPE '!'", 1),
        ("name LIKE '%!_' ESCAPE '!'", 2),
        ("starts_with(_key, name)", 2),
    ] {
        let cursor = Statement::parse(&sum_where(condition), Context::default())
            .and_then(|statement| statement.plan(&Sample::default()))
            .expect(condition);
        let (plan, _) = cursor.next_read().expect("a query");
        assert_eq!(plan.encode().expect("encodes")[0], format, "{condition}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn spans_and_older_operations_agree_with_the_match_of_each_row(
        keys in prop::collection::vec("t_/[é%_!]{0,3}", 30),
        pattern in "t!?_/([é%_]|![%_!]){0,3}",
    ) {
        let table = Table(BTreeSet::from_iter(keys).into_iter().map(|key| (key, pattern.clone().into(), ValueKind::String)).collect());
        let found = |condition: String| {
            let rows = table.ask(&format!("SELECT _key FROM t_ WHERE {condition}")).expect("valid");
            rows.replace("empty_table 0", "")
        };
        for form in ["_key LIKE _value ESCAPE '!'", "starts_with(_key, _value)"] {
            let (expected, constant) = (found(form.to_owned()), form.replace("_value", &format!("'{pattern}'")));
            prop_assert_eq!(&found(format!("NOT NOT {constant}")), &expected);
            prop_assert_eq!(found(constant), expected);
        }
    }
}
