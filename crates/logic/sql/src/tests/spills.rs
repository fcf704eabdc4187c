//! What goes through temporary files gives the same answers, in bounded memory.

#![allow(clippy::unwrap_used)]

use super::files::Files;
use super::table::{SPILLED, Table, WHOLE, shown};
use crate::{Allowance, Context};
use fastrand::Rng;
use isotherm_types::ValueKind;
use std::cell::Cell;
use std::sync::atomic::Ordering::Relaxed;

const KEYS: [&str; 4] = [
    "0 1 2 3 4 5 6 7 8 9 null",
    r#"1 2 "2" "2.0" 3.0 3 true "t" null"#,
    r#""a" "b" "c" "d" "e" "10" "9" """#,
    r#""2026-03-01" "2026-03-01T00:00:00Z" "2026-03-01T01:00:00+01:00" "2026-03-02" null"#,
];

fn tables(random: &mut Rng) -> Table {
    let (mut table, keys) =
        (Table::default(), Vec::from_iter(random.choice(KEYS).unwrap().split(' ')));
    for name in ["a", "b", "c"] {
        for n in 0..random.choice([1, 4, 12, 30]).unwrap() {
            let [k, j] = [(); 2].map(|()| random.choice(&keys).unwrap());
            table.put(
                &format!("{name}/{n:02}"),
                format!(r#"{{"n":{n},"k":{k},"j":{j}}}"#).into(),
                ValueKind::String,
            );
        }
    }
    table
}

fn statement(random: &mut Rng) -> String {
    let mut pick = |all: &[&'static str]| *random.choice(all).unwrap();
    let inputs = [
        "#",
        "#",
        "(SELECT * FROM # LIMIT 99)",
        "(SELECT * FROM # LIMIT 1)",
        "(SELECT k, min(j) j, count(*) n FROM # GROUP BY k)",
    ];
    let [a, b, c] =
        ["a", "b", "c"].map(|name| format!("{} {name}", pick(&inputs).replace('#', name)));
    let kinds = ["JOIN", "LEFT JOIN"];
    let on = pick(&[
        "a.k = b.k",
        "a.k = b.k AND a.n > b.n",
        "b.j = a.j AND b.k = a.k",
        "a.n % 5 = b.n % 3",
        "a.k = b.k AND b.n > 2",
        "a.n < b.n",
    ]);
    let last = pick(&[
        "c.k = a.k",
        "c.k = b.k",
        "c.j = b.j",
        "c.k = coalesce(b.k, 1)",
        "c.k = coalesce(b.k, a.k)",
        "c.n = 0",
    ]);
    let from = format!("{a} {} {b} ON {on} {} {c} ON {last}", pick(&kinds), pick(&kinds));
    let condition =
        pick(&["TRUE", "TRUE", "a.n > 1", "b.n IS NULL", "b.k = c.k", "a.k IN (SELECT j FROM c)"]);
    let (outputs, end) = pick(&[
        "a.n, b.n, c.n|",
        "a.n, b.k, c.n|ORDER BY b.k DESC LIMIT 9 OFFSET 2",
        "count(*), sum(a.n * c.n), max(b.j)|",
        "a.j, b.k, count(*), min(c.j), count(DISTINCT c.k)|GROUP BY ALL",
        "b.j, sum(c.n)|GROUP BY 1 HAVING count(*) > 1 ORDER BY 2, 1 LIMIT 3 OFFSET 1",
        "DISTINCT count(*)|GROUP BY a.n, c.n",
        "DISTINCT ON (a.k) a.n, c.n|ORDER BY a.k, c.n",
    ])
    .split_once('|')
    .unwrap();
    format!("SELECT {outputs} FROM {from} WHERE {condition} {end}")
}

#[test]
fn joins_of_large_tables_give_the_answers_of_small_ones() {
    let (mut in_buckets, mut rows) = (0, 0);
    for seed in 0..800 {
        let mut random = Rng::with_seed(seed);
        let (table, sql) = (tables(&mut random), statement(&mut random));
        let [whole, spilled] = [WHOLE, SPILLED]
            .map(|division| table.answer(&sql, Context::default(), division).expect(&sql));
        assert_eq!(spilled.rows, whole.rows, "seed {seed}: {sql}");
        // Which keys of different types meet depends on the order of the joins and on the buckets.
        if let Some(error) = whole.failure.as_ref().filter(|own| !own.0.contains("different types"))
        {
            assert!(spilled.failure.is_some(), "seed {seed}: {sql} lacks in files: {error}");
        }
        let ran =
            table.answer(&format!("EXPLAIN ANALYZE {sql}"), Context::default(), SPILLED).unwrap();
        let ran = String::from_iter(ran.rows.iter().flatten().map(shown));
        (in_buckets, rows) =
            (in_buckets + usize::from(ran.contains("temporary files")), rows + whole.rows.len());
    }
    assert!(in_buckets > 250 && rows > 3000, "{in_buckets} joins in buckets gave {rows} rows");
}

#[test]
fn words_among_the_numbers_of_a_key_fail_no_join_in_any_place() {
    let id = |n: usize| if n.is_multiple_of(7) { format!(r#""old-{n}""#) } else { n.to_string() };
    let joined = |of_events: &dyn Fn(usize) -> String, of_customers: &dyn Fn(usize) -> String| {
        let mut table = Table::default();
        for (name, id) in [("e", of_events), ("c", of_customers)] {
            for n in 0..60 {
                let row = format!(r#"{{"id":{}}}"#, id(n));
                table.put(&format!("{name}/{n:02}"), row.into(), ValueKind::String);
            }
        }
        ["e JOIN c", "c JOIN e"]
            .map(|from| table.ask(&format!("SELECT count(*) FROM {from} USING (id)")).ok())
    };
    let counts = |count: &str| [(); 2].map(|()| Some(count.to_owned()));
    assert_eq!(joined(&|n| id(n + 30), &id), counts("30"));
    assert_eq!(joined(&|n| (n + 30).to_string(), &id), counts("26"));
    assert_eq!(joined(&|n| format!(r#""old-{n}""#), &id), counts("9"));
    assert_eq!(joined(&|n| format!(r#""old-{n}""#), &|n| n.to_string()), [None, None]);
}

/// Half of the events are those of one customer.
fn customers_and_events() -> Table {
    let mut table = Table::default();
    for n in 0..20_000 {
        table.put(
            &format!("c/{n:05}"),
            format!(r#"{{"id":"customer{n}","plan":{}}}"#, n % 3).into(),
            ValueKind::String,
        );
    }
    for n in 0..80_000 {
        let row = format!(
            r#"{{"customer":"customer{}","feature":{},"units":2}}"#,
            n % 2 * (n / 2 % 20_000),
            n % 7
        );
        table.put(&format!("e/{n:05}"), row.into(), ValueKind::String);
    }
    table
}

const INVOICE: &str = "WITH used AS (SELECT e.customer, c.plan, e.feature, sum(e.units) units FROM e JOIN c ON c.id = e.customer GROUP BY ALL),
    lines AS (SELECT u.customer, u.feature, sum(u.units * r.price) amount FROM used u LEFT JOIN (VALUES (0, 1), (1, 1), (2, 1)) r(plan, price) ON r.plan = u.plan GROUP BY ALL)
    SELECT count(DISTINCT l.feature), sum(l.amount) FROM lines l";

#[test]
fn memory_of_a_large_join_follows_the_limit_and_not_its_tables() {
    let (table, files) =
        (customers_and_events(), Files { kept_bytes: 1 << 20, ..Files::default() });
    let peak = |files: Option<&Files>| {
        let peak = Cell::new(0);
        let admits = |bytes| peak.replace(peak.get().max(bytes)) < usize::MAX;
        let allowance =
            Allowance { admits: &admits, files: files.map(|own| own as _), ..Allowance::default() };
        let rows = table
            .answer_within(INVOICE, Context::default(), (2000, 2000, usize::MAX, false), allowance)
            .unwrap()
            .rows;
        assert_eq!(Vec::from_iter(rows[0].iter().map(shown)), ["7", "160000"]);
        peak.get() >> 20
    };
    let peaks = [peak(Some(&files)), peak(None)];
    assert!(peaks[0] < 8 && peaks[1] > 16, "{peaks:?} MiB");
    assert_eq!(files.used.load(Relaxed), 0);
}

#[test]
fn full_or_damaged_files_fail_the_statement() {
    let table = Table::of((0..100).map(|n| n.to_string()));
    for (files, part) in [
        (Files { room: Some(1000), ..Files::default() }, "have no room"),
        (Files { is_damaged: true, ..Files::default() }, "its checksum is wrong"),
    ] {
        let allowance = Allowance { files: Some(&files), ..Allowance::default() };
        let sql = "SELECT count(*) FROM t a JOIN t b USING (_value)";
        let error = table.answer_within(sql, Context::default(), WHOLE, allowance).err().unwrap();
        assert!(error.0.contains(part), "{error}");
        assert_eq!(files.used.load(Relaxed), 0);
    }
}

#[test]
fn files_take_no_way_from_a_join_that_memory_has_for_it() {
    let mut table = Table::of((0..200_001).map(|n| format!(r#"{{"sub":{}}}"#, n % 10)));
    for n in 0..2000 {
        let row = format!(r#"{{"id":{n},"customer":{n},"note":"{n:x>900}"}}"#);
        table.put(&format!("u/{n:04}"), row.into(), ValueKind::String);
    }
    let files = Files { kept_bytes: 1 << 20, ..Files::default() };
    let allowance = Allowance { files: Some(&files), ..Allowance::default() };
    for (from, way) in [
        (
            "t JOIN (SELECT id, customer FROM u LIMIT 10) s ON s.id = t.sub JOIN u ON u.id = s.customer",
            r#"read "t/" in parts"#,
        ),
        (
            "t JOIN (SELECT id, note FROM u LIMIT 2000) u ON u.id = t.sub WHERE u.id < 5",
            r#"the leaders read "t/""#,
        ),
        (
            "generate_series(1, 9) a, generate_series(1, 9) b LEFT JOIN (SELECT id, note FROM u LIMIT 2000) u ON u.id = b",
            "(2000 rows)",
        ),
    ] {
        let sql = format!("EXPLAIN ANALYZE SELECT count(u.note) FROM {from}");
        let lines =
            table.answer_within(&sql, Context::default(), WHOLE, allowance).expect(&sql).rows;
        let last = shown(&lines.last().unwrap()[1]);
        assert!(last.contains(way), "{sql}: {last}");
    }
}
