//! What DuckDB cannot check: mixed types, hashes, warnings, and the division of rows.

use super::table::{Table, WHOLE};
use crate::{Context, Statement};
use isotherm_plan::value::Value;
use isotherm_types::{KeyRange, Timestamp};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

fn check(cases: &[(&str, &str)]) {
    for (sql, expected) in cases {
        assert_eq!(Table::orders().ask(sql).as_deref(), Ok(*expected), "{sql}");
    }
}

#[test]
fn records_and_hashes_are_one_table() {
    check(&[
        (
            "SELECT region, date_trunc('month', day) AS month, sum(price * qty) AS revenue FROM t WHERE qty > 0 GROUP BY 1, 2 ORDER BY revenue DESC",
            "north,2026-01-01,21|south,NULL,10.5|south,2026-01-01,1",
        ),
        (
            "SELECT date_trunc('month', day) AS day, count(*) FROM t GROUP BY date_trunc('month', day)",
            "2026-01-01,3|2026-02-01,1|NULL,1",
        ),
        ("SELECT upper(Region), sum(qty) qty FROM t GROUP BY region HAVING qty > 2", "SOUTH,5"),
        ("SELECT o.to.tags[1], _value['to'] FROM t o LIMIT 1", r#"b,{"tags":["a","b"]}"#),
        ("SELECT _value FROM t OFFSET 4", r#"{"price":"10.5","qty":"1","region":"south"}"#),
        (r#"SELECT count(*), count("price"), count(price), count(zip) FROM "t""#, "5,4,5,2"),
        ("SELECT DISTINCT count(*) FROM t GROUP BY region", "1|2"),
        ("SELECT * FROM t2", "t2/0,7"),
        ("DESCRIBE t2", "_key,text,0,t2/0|_value,number,0,7"),
    ]);
}

#[test]
fn text_converts_where_needed_and_wrong_types_are_counted() {
    check(&[
        (
            "SELECT sum(price), avg(price), median(price) FROM t",
            "24.25,6.0625,6.75|invalid_values 1",
        ),
        ("SELECT min(price), max(price), min(day) FROM t", "3,10.5,2026-01-05|invalid_values 2"),
        ("SELECT DISTINCT price FROM t", "3|10.5|0.25|N/A"),
        ("SELECT count(*) FROM t WHERE price <> 'N/A'", "4"),
        ("SELECT count(*) FROM t WHERE price > 1", "3|invalid_values 1"),
        ("SELECT count(*) FILTER (WHERE price > 1) FROM t", "3|invalid_values 1"),
        ("SELECT count(*) FROM t WHERE price > 1 AND qty >= 0", "3"),
        ("SELECT count(TRY_CAST(price AS DECIMAL)) FROM t", "4"),
        ("SELECT price || '' FROM t WHERE zip = '8001'", "10.50"),
        ("SELECT 1 / qty FROM t LIMIT 3", "0.5|0.25|NULL|invalid_values 1"),
    ]);
}

#[test]
fn numbers_are_exact() {
    check(&[
        (
            "SELECT 0.1 + 0.2, 2 / 3, 1 / 3000, round(-2.5), round(1250, -2)",
            "0.3,0.666666666666666667,0.000333333333333333333,-3,1300",
        ),
        ("SELECT sum(qty * 1e40 + 1e-20) - 6e40 FROM t", "5e-20"),
        (
            "SELECT DATE '2024-01-31' + INTERVAL '1' MONTH, DATE '1998-12-01' - INTERVAL '90' DAY (3)",
            "2024-02-29,1998-09-02",
        ),
        (
            "SELECT stddev(qty), approx_count_distinct(qty), approx_quantile(qty, 1) FROM t",
            "1.923538406167134475,5,4",
        ),
    ]);
}

#[test]
fn missing_columns_and_rows_are_named() {
    check(&[
        ("SELECT sum(prize) FROM t", "NULL|unknown_column 5"),
        ("SELECT prize FROM t LIMIT 1", "NULL|unseen_column 1"),
        ("SELECT count(zip) FROM t WHERE _key > 't/2'", "0|unseen_column 2"),
        ("SELECT count(zip) FROM t WHERE qty < 0", "0"),
        ("SELECT count(x) FROM u", "0|empty_table 0"),
        ("SELECT qty FROM t WHERE _key = '1'", "empty_table 0"),
    ]);
    let table =
        Table::of((0..1001).map(|at| if at == 999 { r#"{"a":2,"late":1}"# } else { r#"{"a":1}"# }));
    assert_eq!(
        table.ask("SELECT * FROM t WHERE late = 1").as_deref(),
        Ok("t/999,2|omitted_columns 0")
    );
}

#[test]
fn parameters_stay_values_and_the_namespace_stays_hidden() {
    let parameters = ["' OR ''='", "1"].map(Value::text).into();
    let context =
        Context { parameters, at: Timestamp::from_physical_ms(1500), namespace: "t/".into() };
    let sql = r#"SELECT _key, $1, now() FROM "" WHERE _key > $2 ORDER BY _key DESC LIMIT $2"#;
    assert_eq!(
        Table::orders().run(sql, context, WHOLE).as_deref(),
        Ok("4,' OR ''=',1970-01-01T00:00:01.5Z")
    );
}

#[test]
fn conditions_on_keys_narrow_the_span_and_keep_the_result() {
    for (condition, start, end) in [
        ("_key BETWEEN 't/1' AND 't/3' AND qty > 0", "t/1", "t/3\0"),
        ("'t/1' < _key", "t/1\0", "t0"),
        ("_key IN ('t/3', 't/1')", "t/1", "t/3\0"),
        ("_key LIKE 't/1%'", "t/1", "t/2"),
        ("_key LIKE 't/1_'", "t/1", "t/2"),
        ("_key < 't/1' OR _key >= 't/4'", "t/", "t0"),
        ("_key = 't/1' OR qty = 2", "t/", "t0"),
        ("_key < ''", "t/", "t0"),
    ] {
        let sql = format!("SELECT _key FROM t WHERE {condition}");
        assert_eq!(
            Statement::parse(&sql, Context::default()).expect("valid").span(),
            KeyRange::new(start, end).ok().as_ref(),
            "{sql}"
        );
        assert_eq!(
            Table::orders().ask(&sql),
            Table::orders().ask(&format!("SELECT _key FROM t WHERE NOT NOT ({condition})"))
        );
    }
}

#[test]
fn usual_spellings_mean_what_they_mean_elsewhere() {
    check(&[
        ("SELECT _key FROM t WHERE day BETWEEN '2026-01-31 23:00' AND '2026-01-31 23:59'", "t/2"),
        ("SELECT 1 || 2 * 3, 2 + 3 || 4, 0e99999999999", "16,54,0"),
        ("SELECT sum(CASE WHEN price > 5 THEN 1 ELSE 0 END) FROM t", "2|invalid_values 1"),
        ("SELECT substr(_key, 2, 1) AS _key FROM t GROUP BY substr(_key, 2, 1)", "/"),
        (
            "SELECT min(coalesce(day, DATE '2099-01-01')), 'a' LIKE 'a' = TRUE FROM t",
            "2026-01-05,true",
        ),
        ("SELECT qty FROM t ORDER BY (1) LIMIT 1", "-1"),
    ]);
    let context = Context { parameters: ["50", ""].map(Value::text).into(), ..Context::default() };
    let prices = Table::of([r#"{"p":"9.50"}"#, r#"{"p":"100.00"}"#]);
    assert_eq!(
        prices.run("SELECT p FROM t WHERE p > $1 OR p = $2", context, WHOLE).as_deref(),
        Ok("100.00")
    );
    let statement =
        Statement::parse("SELECT 1 FROM a_b WHERE _key LIKE 'a_b/c_%'", Context::default())
            .expect("valid");
    assert_eq!(statement.span(), Some(&KeyRange::prefix(b"a_b/c")));
}

#[test]
fn constants_are_typed_beside_whatever_passes_on_a_field() {
    let table = Table::of([
        r#"{"seen":"2026-01-05T09:00:00Z","p":"9.50","code":"007","day":"2026/01/05"}"#,
        r#"{"seen":"2026-01-05T13:00:00Z","p":"100.00","code":7,"day":"2026/01/20"}"#,
    ]);
    for (condition, expected) in [
        ("coalesce(seen, day) < '2026-01-05 12:30'", "t/0"),
        ("CASE WHEN p > 0 THEN seen END < '2026-01-05 12:30'", "t/0"),
        ("TRUE GROUP BY _key HAVING max(seen) < '2026-01-05 12:30'", "t/0"),
        ("CASE WHEN p > 10 THEN seen::DATE ELSE 'never' END = 'never'", "t/0"),
        ("coalesce(nullif(day, ''), '') = '' OR day = '2026/01/05'", "t/0"),
        ("day::TEXT > '2026/01/10'", "t/1"),
        ("code = '007'", "t/0"),
        ("code <> '007'", "t/1"),
        ("coalesce(code, 0) IN ('007', '008')", "t/0"),
        ("nullif(code, '007') IS NULL", "t/0"),
        ("code = '7.0'", "t/1"),
    ] {
        let sql = format!("SELECT _key FROM t WHERE {condition}");
        assert_eq!(table.ask(&sql).as_deref(), Ok(expected), "{sql}");
    }
    let context = Context { parameters: ["20"].map(Value::text).into(), ..Context::default() };
    assert_eq!(
        table.run("SELECT p FROM t WHERE coalesce(p, 0) > $1", context, WHOLE).as_deref(),
        Ok("100.00")
    );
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
    ];
    select(patterns.to_vec()).prop_flat_map(|pattern| {
        prop::collection::vec(prop::string::string_regex(pattern).expect("valid"), 100)
    })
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
            "SELECT _key, a FROM t ORDER BY a DESC, b LIMIT 3 OFFSET 1",
            "SELECT _key, 1 / b FROM t WHERE b <> 2 ORDER BY a NULLS FIRST LIMIT 2",
            "SELECT _key, b FROM t WHERE a > 1 LIMIT 7 OFFSET 2",
        ] {
            table.ask(sql)?;
        }
    }
}
