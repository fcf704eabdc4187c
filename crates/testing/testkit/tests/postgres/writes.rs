//! Writes in sequences of messages that drivers seldom send.

use super::wire::{Wire, bind, describe, execute, flush, framed, parse, query, sync};

const IDS: &str = "SELECT id FROM written ORDER BY id";

fn insert(id: &str) -> Vec<u8> {
    [bind("", "insert", &[id]), execute("", 0)].concat()
}

pub async fn only_sync_commits(wire: &mut Wire, other: &mut Wire) {
    wire.rows("CREATE TABLE written (id integer PRIMARY KEY)").await;
    let prepare = parse("insert", "INSERT INTO written VALUES ($1)");
    let described = "parsed, parameters(23), no data, ready I";
    wire.check(&[prepare, describe(b'S', "insert"), sync()], described).await;
    wire.check(&[insert("1"), flush()], "bound, INSERT 0 1").await;
    assert_eq!(other.rows(IDS).await, "");
    wire.check(&[sync()], "ready I").await;
    assert_eq!(other.rows(IDS).await, "1");

    let failed = "bound, INSERT 0 1, error 22P02, ready I";
    wire.check(&[insert("2"), insert("two"), insert("3"), sync()], failed).await;
    // The key is taken between the statement and its commit.
    wire.check(&[insert("4"), insert("5")], "bound, INSERT 0 1, bound, INSERT 0 1").await;
    other.rows("INSERT INTO written VALUES (5)").await;
    wire.check(&[sync()], "error 23505, ready I").await;
    assert_eq!(wire.rows(IDS).await, "1, 5");
}

pub async fn portal_writes_once(wire: &mut Wire) {
    let returning = parse("", "INSERT INTO written VALUES (6), (7), (8) RETURNING id");
    let pieces = [returning, bind("p", "", &[]), execute("p", 2), execute("p", 2), sync()];
    wire.check(&pieces, "parsed, bound, row 6, row 7, suspended, row 8, INSERT 0 3, ready I").await;
    let twice = [insert("9"), execute("", 0), sync()];
    wire.check(&twice, "bound, INSERT 0 1, error 55000, ready I").await;
    assert_eq!(wire.rows(IDS).await, "1, 5, 6, 7, 8");
}

pub async fn copy_ends_only_with_its_last_message(wire: &mut Wire, mut lost: Wire) {
    const COPY: &str = "COPY written FROM STDIN";
    let (data, done) = (|bytes: &[u8]| framed(b'd', bytes), || framed(b'c', b""));
    wire.rows("DELETE FROM written").await;
    let begin = [parse("", COPY), bind("", "", &[]), execute("", 0), sync()];
    wire.check(&begin, "parsed, bound, copy").await;
    let pieces = [data(b"1"), data(b""), flush(), data(b"0\n11"), done(), sync()];
    wire.check(&pieces, "COPY 2, ready I").await;

    let bad = [query(COPY), data(b"12\nx\n"), data(b"13\n"), done()];
    wire.check(&bad, "copy, error 22P02, ready I").await;
    let given_up = [query(COPY), data(b"14\n"), framed(b'f', b"no more\0")];
    wire.check(&given_up, "copy, error 57014, ready I").await;
    lost.check(&[query(COPY), data(b"15\n")], "copy").await;
    lost.finish().await;
    assert_eq!(wire.rows(IDS).await, "10, 11");
    wire.rows("DROP TABLE written").await;
}
