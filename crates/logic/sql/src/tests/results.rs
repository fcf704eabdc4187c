//! Results over generated tables.

use super::table::{Table, WHOLE};
use crate::Context;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

#[test]
fn star_fails_for_a_field_that_the_sample_lacks() {
    let table =
        Table::of((0..1001).map(|at| if at == 999 { r#"{"a":2,"late":1}"# } else { r#"{"a":1}"# }));
    let error = table.ask("SELECT * FROM t WHERE late = 1").expect_err("it lacks a field");
    assert!(error.0.contains("would leave out \"late\""), "{error}");
    assert_eq!(table.ask("SELECT * FROM t WHERE _key = 't/999'").as_deref(), Ok("t/999,2,1"));
}

#[test]
fn join_on_a_missing_field_fails_also_through_files() {
    let sql = "SELECT a.*, b.zip FROM t a JOIN (SELECT * FROM t WHERE _key > 't/0') b USING (ron) \
               CROSS JOIN t2 WHERE a.qty NOT IN (SELECT -qty FROM t)";
    assert!(Table::orders().ask(sql).is_err_and(|error| error.0.contains("column ron")));
}

fn column() -> impl Strategy<Value = Vec<String>> {
    let patterns = [
        "[0-3]",
        "-?[1-9][0-9]?|null",
        r"[1-9](\.[05])?",
        "9{18}|-1",
        r#""2024-0[12]-1[0-9]"|"""#,
        r#"[12]|"[1x]"|true|null"#,
        "[1-9]0{0,6}",
        r#""[1-9][0-9]?(\.50?)?"|7"#,
        r#""2024-01-01T1[01]:00:00(\.[0-9])?(Z|\+01:00)"|null"#,
        r"[1-9]\.[0-9]{16}(e-5)?",
        r#""[0-9a-f]{2}000000-0000-0000-0000-000000000000"|"""#,
        r#""[0-9a]{1,2}""#,
    ];
    select(patterns.to_vec()).prop_flat_map(|pattern| {
        prop::collection::vec(prop::string::string_regex(pattern).expect("valid"), 100)
    })
}

#[test]
fn groups_of_a_customer_and_a_day_are_found_in_every_batch() {
    let event = |at: usize| {
        format!(
            r#"{{"id":"{:08x}-0000-4000-8000-000000000000","ts":"2026-03-0{}T10:00:00Z"}}"#,
            at % 200,
            1 + at % 3
        )
    };
    let table = Table::of((0..1200).map(event));
    for keys in ["id, ts::DATE", "ts::DATE, id"] {
        let counts = table.ask(&format!("SELECT count(*) FROM t GROUP BY {keys}"));
        assert_eq!(counts, Ok(["2"; 600].join("|")));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn results_do_not_depend_on_the_division_of_rows(a in column(), b in column()) {
        let table = Table::of(a.iter().zip(b).map(|(a, b)| format!(r#"{{"a":{a},"b":{b}}}"#)));
        for sql in [
            "SELECT count(a), sum(a * b), min(a), max(b), stddev(a), count(DISTINCT b), median(a), approx_quantile(a, 0.9) FROM t",
            "SELECT a, count(*), count(b), sum(b), min(b), max(b), approx_count_distinct(b) FROM t GROUP BY a",
            "SELECT a, b > 1, b, count(*) FROM t GROUP BY ALL ORDER BY 4 DESC LIMIT 20",
            "SELECT arg_max(a, b), arg_min(b, a), quantile_disc(a, 0.3), quantile_cont(a, 0.3), sum(DISTINCT a), sum(greatest(a, b)) FROM t",
            "SELECT DISTINCT ON (a) _key, 1 / b FROM t ORDER BY a, b DESC",
            "SELECT DISTINCT ON (a > 1) _key FROM t ORDER BY b NULLS FIRST, a LIMIT 2",
            "SELECT _key, a FROM t ORDER BY a DESC, b LIMIT 3 OFFSET 1",
            "SELECT _key, 1 / b FROM t WHERE b <> 2 ORDER BY a NULLS FIRST LIMIT 2",
            "SELECT _key, b FROM t WHERE a > 1 LIMIT 7 OFFSET 2",
        ] {
            table.answer(sql, Context::default(), WHOLE)?;
            // It also compares the rows of a statement that fails its check.
            table.ask(sql).ok();
        }
    }
}
