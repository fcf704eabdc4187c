//! The order of messages, which is that of PostgreSQL 15. The table `small` has the numbers 1 to 5 in `n`.

use super::fixture::{FIRST, connect};
use super::wire::{Wire, bind, close, describe, execute, flush, parse, query, sync};
use crate::common::operated::Operated;

pub const ABOVE: &str = "SELECT n FROM small WHERE n > $1 ORDER BY n";

pub async fn statements_are_described_and_closed(wire: &mut Wire) {
    wire.check(
        &[parse("s", ABOVE), describe(b'S', "s"), flush()],
        "parsed, parameters(1700), columns(n:1700)",
    )
    .await;
    wire.check(
        &[bind("", "s", &["4"]), describe(b'P', ""), execute("", 0), sync()],
        "bound, columns(n:1700), row 5, SELECT 1, ready I",
    )
    .await;
    for (message, code) in [
        (parse("s", ABOVE), "42P05"),
        (parse("", "SELECT 1; SELECT 2"), "42601"),
        (bind("", "s", &[]), "08P01"),
        (bind("", "s", &["x"]), "22P02"),
        (describe(b'P', ""), "34000"),
    ] {
        wire.check(&[message, sync()], &format!("error {code}, ready I")).await;
    }
    wire.check(
        &[close(b'S', "s"), close(b'S', "s"), describe(b'S', "s"), sync()],
        "closed, closed, error 26000, ready I",
    )
    .await;
    wire.check(
        &[parse("", "-- ping"), describe(b'S', ""), bind("", "", &[]), execute("", 0), sync()],
        "parsed, parameters(), no data, bound, empty, ready I",
    )
    .await;
}

pub async fn portals_go_on_until_their_transaction_ends(wire: &mut Wire) {
    wire.check(
        &[
            parse("", ABOVE),
            bind("a", "", &["0"]),
            execute("a", 1),
            sync(),
            execute("a", 1),
            sync(),
        ],
        "parsed, bound, row 1, suspended, ready I, error 34000, ready I",
    )
    .await;
    wire.check(
        &[query("BEGIN"), parse("", ABOVE), bind("a", "", &["0"]), bind("b", "", &["3"])],
        "BEGIN, ready T",
    )
    .await;
    wire.check(
        &[execute("a", 2), execute("b", 2), sync()],
        "parsed, bound, bound, row 1, row 2, suspended, row 4, row 5, suspended, ready T",
    )
    .await;
    wire.check(
        &[execute("b", 2), execute("a", 9), close(b'P', "a"), execute("a", 0), sync()],
        "SELECT 0, row 3, row 4, row 5, SELECT 3, closed, error 34000, ready E",
    )
    .await;
    wire.check(
        &[query("SELECT 1"), query("COMMIT"), execute("b", 0), sync()],
        "error 25P02, ready E, ROLLBACK, ready I, error 34000, ready I",
    )
    .await;
}

pub async fn error_skips_only_to_the_next_sync(wire: &mut Wire) {
    let run =
        |sql, values: &[&str]| [parse("", sql), bind("", "", values), execute("", 0)].concat();
    let failing =
        [run("SET statement_timeout = '1h'", &[]), run(ABOVE, &["x"]), query("BEGIN"), sync()];
    let next = [run("SHOW statement_timeout", &[]), run(ABOVE, &["4"]), sync()];
    let expected = "parsed, bound, SET, parsed, error 22P02, ready I, \
                    parsed, bound, row 0, SHOW, parsed, bound, row 5, SELECT 1, ready I";
    let pipeline = [failing.concat(), next.concat()].concat().repeat(20);
    wire.check(&[pipeline], &[expected; 20].join(", ")).await;
    wire.check(
        &[query("SELECT count(*) FROM small; SELECT * FROM absent; BEGIN")],
        "columns(count:20), row 5, SELECT 1, error 42P01, ready I",
    )
    .await;
}

/// Such a statement starts at its Parse if its Execute has arrived too.
pub async fn unnamed_statement_reads_the_rows_of_its_execute(operator: &Operated) {
    let wire = &mut connect(&operator.cluster, FIRST).await;
    operator.ok("table create changing --key changing/{id} --column n:numeric");
    let total = || parse("", "SELECT sum(n) FROM changing");
    let put = |n: u32| operator.ok(&format!(r#"put changing/1 {{"n":{n}}}"#));
    let again = [bind("", "", &[]), execute("", 0), sync()];
    put(1);
    wire.check(
        &[total(), bind("", "", &[]), describe(b'P', ""), execute("", 0), sync()],
        "parsed, bound, columns(sum:1700), row 1, SELECT 1, ready I",
    )
    .await;
    put(2);
    wire.check(&again, "bound, row 2, SELECT 1, ready I").await;
    wire.check(&[total(), flush()], "parsed").await;
    put(3);
    wire.check(&again, "bound, row 3, SELECT 1, ready I").await;
    wire.check(
        &[total(), bind("", "", &["1"]), execute("", 0), sync()],
        "parsed, error 08P01, ready I",
    )
    .await;
    put(4);
    wire.check(&again, "bound, row 4, SELECT 1, ready I").await;
    wire.check(&[parse("above", ABOVE), sync()], "parsed, ready I").await;
    wire.check(
        &[total(), bind("", "above", &["4"]), execute("", 0), sync()],
        "parsed, bound, row 5, SELECT 1, ready I",
    )
    .await;
}
