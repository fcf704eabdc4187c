//! Two blocks at two nodes, statement by statement.

use crate::postgres::fixture::connect;
use crate::postgres::wire::{Wire, query};
use isotherm_testkit::{Member, ProcessCluster};

async fn tag(wire: &mut Wire, sql: &str, expected: &str) {
    wire.check(&[query(sql)], &format!("{expected}, ready T")).await;
}

async fn block_reads_its_own_writes(one: &mut Wire, other: &mut Wire) {
    one.rows("INSERT INTO uses VALUES ('a', 'e2', 2), ('a', 'e4', 4), ('a', 'e6', 6)").await;
    one.rows("BEGIN").await;
    tag(one, "INSERT INTO uses VALUES ('a', 'e1', 1), ('a', 'e2', 9), ('a', 'e5', 5) ON CONFLICT DO NOTHING", "INSERT 0 2").await;
    tag(one, "INSERT INTO uses VALUES ('a', 'e1', 1) ON CONFLICT DO NOTHING", "INSERT 0 0").await;
    tag(one, "DELETE FROM uses WHERE units = 4", "DELETE 1").await;
    tag(one, "UPDATE uses SET units = units * 10 WHERE units < 3", "UPDATE 2").await;
    one.rows("SAVEPOINT s; DELETE FROM uses; INSERT INTO uses VALUES ('a', 'e9', 9)").await;
    one.refuses("INSERT INTO uses VALUES ('a', 'e9', 9)", "23505").await;
    one.rows("ROLLBACK TO s").await;
    let all = "e1 10, e2 20, e5 5, e6 6";
    for (sql, expected) in [
        ("SELECT id, units FROM uses", all),
        ("SELECT id FROM uses LIMIT 2 OFFSET 1", "e2, e5"),
        ("SELECT id FROM uses ORDER BY units DESC LIMIT 3", "e2, e1, e6"),
        ("SELECT count(*), sum(units) FROM uses", "4 41"),
        ("SELECT count, units FROM used WHERE customer = 'a'", "4 41"),
        ("SELECT units FROM uses WHERE customer = 'a' AND id = 'e5'", "5"),
        ("SELECT count(*) FROM uses WHERE customer = 'a' AND id = 'e4'", "0"),
        ("SELECT x.id, y.id FROM uses x JOIN uses y ON y.units = 2 * x.units", "e1 e2, e5 e1"),
    ] {
        assert_eq!(one.rows(sql).await, expected, "{sql}");
    }
    assert_eq!(other.rows("SELECT id, units FROM uses").await, "e2 2, e4 4, e6 6");
    one.rows("COMMIT").await;
    assert_eq!(other.rows("SELECT id, units FROM uses").await, all);
    assert_eq!(other.rows("SELECT count, units FROM used").await, "4 41");
}

async fn commit_fails_if_a_guarded_row_has_changed(one: &mut Wire, other: &mut Wire) {
    const ROW: &str = "WHERE customer = 'b' AND id = 'x'";
    const NEW: &str = "INSERT INTO uses VALUES ('b', 'y', 1)";
    let (read, update) =
        (format!("SELECT * FROM uses {ROW}"), format!("UPDATE uses SET units = 2 {ROW}"));
    let absent = "SELECT * FROM uses WHERE customer = 'b' AND id = 'z'";
    let third = "INSERT INTO uses VALUES ('b', 'z', 1)";
    for (before, beside, after, code) in [
        (&update[..], &update[..], "", Some("40001")),
        (&read, &update, &update[..], Some("40001")),
        (&read, &update, NEW, Some("40001")),
        (&read, &format!("DELETE FROM uses {ROW}"), NEW, Some("40001")),
        (absent, third, NEW, Some("40001")),
        (&format!("{NEW} ON CONFLICT DO NOTHING"), NEW, "", Some("40001")),
        (NEW, NEW, "", Some("23505")),
        (NEW, "INSERT INTO uses VALUES ('b', 'z', 99)", "", Some("23514")),
        (NEW, "ALTER TABLE uses ADD COLUMN note text", "", Some("40001")),
        (NEW, "CREATE TABLE unrelated (id text PRIMARY KEY)", "", None),
        (NEW, third, "", None),
        ("SELECT units FROM used WHERE customer = 'b'", third, NEW, None),
        ("SELECT sum(units) FROM uses", &update, NEW, None),
        (&read, &update, "", None),
    ] {
        other
            .rows("DELETE FROM uses WHERE customer = 'b'; INSERT INTO uses VALUES ('b', 'x', 1)")
            .await;
        one.rows(&format!("BEGIN; {before}")).await;
        other.rows(beside).await;
        one.rows(after).await;
        let found = one.try_rows("COMMIT").await.err();
        let case = format!("{before} | {beside} | {after}: {found:?}");
        assert_eq!(found.as_ref().map(|own| &own["error ".len()..][..5]), code, "{case}");
    }
    one.rows(&format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {read}; {update}; COMMIT")).await;
    one.rows("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT sum(units) FROM uses").await;
    one.refuses(&update, "0A000").await;
    one.rows("ROLLBACK").await;
}

async fn rollback_tells_that_a_declaration_stays(one: &mut Wire) {
    one.rows(
        "BEGIN; CREATE TABLE kept (id text PRIMARY KEY); INSERT INTO kept VALUES ('a'); COMMIT",
    )
    .await;
    one.rows("BEGIN; INSERT INTO kept VALUES ('b'); SAVEPOINT s").await;
    one.refuses("TRUNCATE kept", "0A000").await;
    one.rows("ROLLBACK TO s; CREATE TABLE stays (id text PRIMARY KEY)").await;
    one.refuses("ROLLBACK", "0A000").await;
    assert_eq!(one.rows("SELECT id FROM kept UNION ALL SELECT id FROM stays").await, "a");
}

pub async fn check(cluster: &ProcessCluster) {
    let mut one = connect(cluster, Member::Node(0)).await;
    let mut other = connect(cluster, Member::Node(1)).await;
    one.rows(
        "CREATE TABLE uses (customer text, id text, units bigint, PRIMARY KEY (customer, id))",
    )
    .await;
    one.rows("CREATE COUNTER used ON uses (customer) SUM (units) MAX 100").await;
    block_reads_its_own_writes(&mut one, &mut other).await;
    commit_fails_if_a_guarded_row_has_changed(&mut one, &mut other).await;
    rollback_tells_that_a_declaration_stays(&mut one).await;
}
