//! The search for tables, and their names.

use super::described::postgres_with;
use super::table::{Table, shown};
use crate::table_name::name_of;
use crate::{Context, Samples, Statement};
use isotherm_types::{Key, KeyRange};
use sqlparser::keywords::ALL_KEYWORDS;

fn sorted(keys: impl Iterator<Item = String>, more: &str) -> Vec<Key> {
    let mut keys = Vec::from_iter(keys.chain(more.split(' ').map(str::to_owned)).map(Key::from));
    keys.sort();
    keys
}

/// The names and the code of a warning, which must not depend on the size of pages, and the number of full pages.
fn show(keys: &[Key], sql: &str, namespace: &'static str, grants: &[&str]) -> (String, usize) {
    let [single, full] = [1, usize::MAX].map(|page_max| {
        let context = Context { namespace: namespace.into(), ..Context::default() };
        let (mut statement, mut reads) = (Statement::parse(sql, context).expect(sql), 0);
        let search = statement.table_search().expect(sql);
        search.restrict(grants.iter().map(|grant| grant.as_bytes()));
        while let Some((span, limit)) = search.next_read() {
            assert!(grants.iter().any(|grant| KeyRange::prefix(grant.as_bytes()).covers(&span)));
            let rest = &keys[keys.partition_point(|key| key < span.start())..];
            let page = rest.iter().take(limit.min(page_max)).take_while(|key| span.contains(key));
            search.accept(&rest[..page.count()]);
            reads += 1;
        }
        let (mut cursor, mut words) = (Table::default().plan(&statement).expect(sql), Vec::new());
        while !cursor.is_done() {
            words.extend(cursor.take_rows().expect(sql).iter().map(|row| shown(&row[0])));
        }
        words.extend(
            cursor
                .check(&Samples::default())
                .expect("a list")
                .iter()
                .map(|one| one.code.to_owned()),
        );
        (words.join(" "), reads)
    });
    assert_eq!(single.0, full.0);
    full
}

#[test]
fn tables_are_listed_within_the_parent_the_namespace_and_the_grants() {
    let orders = (0..500).map(|n| format!("orders/ann/{n}"));
    let keys = sorted(
        orders,
        "flat orders/ orders/bob/1 orders0/1 redis/0/cart/1 redis/0/k redis/0/user:1 redis/1/other:1 user:1",
    );
    for (from, namespace, grants, expected) in [
        ("", "", &[""][..], r#"orders orders0 redis "user:""#),
        ("FROM orders;", "", &["o"], r#""orders/ann/" "orders/bob/""#),
        (r#"FROM "redis/0/""#, "", &[""], r#""redis/0/cart/" "redis/0/user:""#),
        ("FROM absent", "", &[""], ""),
        ("", "redis/0/", &["redis/"], r#"cart "user:""#),
        ("", "redis/0/", &["orders/", "redis/0/u", "redis/1/"], r#""user:""#),
        ("", "", &["user:", "orders/bob/", "empty/", "flat"], r#""orders/bob/" "user:""#),
        ("", "", &["orders/bob/", "orders/", "orders/"], "orders"),
        ("", "", &["orders/b"], "X'6f72646572732f62'"),
        ("", "", &[], ""),
    ] {
        let (names, reads) = show(&keys, &format!("SHOW TABLES {from}"), namespace, grants);
        assert_eq!(names, expected, "{from} {namespace} {grants:?}");
        assert!(reads < 8, "{reads}");
    }
}

#[test]
fn postgres_dialect_lists_declared_tables_without_reading_a_key() {
    let mut statement = Statement::parse("SHOW TABLES", postgres_with("n:text")).expect("valid");
    assert_eq!(statement.table_search().expect("a search").next_read(), None);
    let rows = Table::orders().plan(&statement).and_then(|mut cursor| cursor.take_rows());
    assert_eq!(Vec::from_iter(rows.expect("rows").iter().flatten().map(shown)), ["t", "t/"]);
}

#[test]
fn flat_keys_hide_no_table_with_another_kind_of_name() {
    let numbered = |count| (0..count).map(|n| format!("user{n}"));
    let few = sorted(numbered(5000), "user4x/1");
    assert_eq!(show(&few, "SHOW TABLES", "", &[""]).0, "user4x");
    let random = (0..200_000_u32).map(|n| format!("{:08x}", n.wrapping_mul(0x9e37_79b9)));
    let many = sorted(numbered(50_000).chain(random), "customers/1 user:1 userdata/1 zones/1");
    let (names, reads) = show(&many, "SHOW TABLES", "", &[""]);
    assert_eq!(names, r#"customers "user:" userdata zones omitted_tables"#);
    assert!(reads < 220, "{reads}");
}

#[test]
fn long_list_is_cut_with_a_warning() {
    for (count, width, end) in
        [(999, 3, "t998 z"), (1000, 3, "t999 omitted_tables"), (99, 4000, "032 omitted_tables")]
    {
        let keys = sorted((0..count).map(|n| format!("t{n:0width$}/1")), "z/1");
        assert!(show(&keys, "SHOW TABLES", "", &[""]).0.ends_with(end), "{count}");
    }
}

#[test]
fn every_name_reads_exactly_its_prefix() {
    let odd = ["", "isnull", "a\"\"b", "a\\\"", "X'ff'", "2nd", "_1", "a.b", "a b", "größe", "--"];
    let words = ALL_KEYWORDS.iter().chain(&odd).map(|word| format!("{word}/").into_bytes());
    let bytes = (0..=255).flat_map(|byte| [vec![byte, b'/'], vec![b'/', byte]]);
    for prefix in words.chain(bytes).chain([b"X'ff'".to_vec()]) {
        for start in ["SELECT * FROM", "DESCRIBE", "SHOW TABLES FROM"] {
            let sql = format!("{start} {}", name_of(&prefix));
            let statement = Statement::parse(&sql, Context::default()).expect(&sql);
            assert_eq!(statement.spans(), [KeyRange::prefix(&prefix)], "{sql}");
        }
    }
    let joined = Table::orders().ask("SELECT count(*) FROM X'742f' CROSS JOIN x'74322F'");
    assert_eq!(joined.as_deref(), Ok("5"));
}

#[test]
fn other_forms_are_refused() {
    for (sql, why) in [
        ("SHOW COLUMNS FROM t", "DESCRIBE"),
        ("SHOW TABLES LIKE 't%'", "the end of the statement"),
        ("SHOW TABLES FROM redis/0/", "double quotes"),
        ("EXPLAIN SHOW TABLES", "EXPLAIN of SHOW"),
        ("SELECT 1 FROM X'f'", "hexadecimal"),
        ("SELECT qty IS DISTINCT FROM X'ff' FROM t", "hexadecimal"),
    ] {
        let error = Table::orders().ask(sql).expect_err(sql).to_string();
        assert!(error.contains(why), "{sql}: {error}");
    }
}
