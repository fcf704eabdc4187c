//! Damaged writes are refused, or run without a panic.

use super::tests::Database;
use super::{StatementKind, split_statements};
use isotherm_fuzz::fuzz;
use isotherm_pgtypes::SqlState;

const WRITES: [&str; 8] = [
    "INSERT INTO t AS x (c, id, n, seen) VALUES ('c', $1, DEFAULT, now()), (E'\\'', 2.5, $2 + 1, 'today') RETURNING x.*, n / 2 AS half",
    "INSERT INTO public.t VALUES ('a', 1, 5) ON CONFLICT (c, id) DO UPDATE SET n = t.n + excluded.n, note = DEFAULT WHERE t.n > 0",
    "WITH s(id) AS (VALUES (7), (8)) INSERT INTO t (id, c, data) SELECT id, $$c$$, '{\"a\": 1}' FROM s ON CONFLICT ON CONSTRAINT t_pkey DO NOTHING",
    "UPDATE t SET (n, note) = (n * 2, left(c, 1)), price = 1.005 WHERE c = 'a' AND id = $1 RETURNING price::text",
    "UPDATE t x SET id = id + 10, price = p.price FROM prices p WHERE p.c = x.c AND x.n IN (SELECT n FROM t)",
    "DELETE FROM t USING prices WHERE t.c = prices.c AND data->>'a' IS NULL /* /* */ */ RETURNING t.id;",
    "DELETE FROM t WHERE id = ANY('{1,2}') AND seen > now() - INTERVAL '1 day' -- all",
    "INSERT INTO prices VALUES ((SELECT max(c) FROM t), NULL)",
];

#[test]
fn any_write_is_refused_or_runs() {
    let database = Database::new();
    for sql in WRITES {
        database.clone().write(sql, &["1", "2"]).expect(sql);
    }
    fuzz("write", WRITES, |input| {
        let sql = String::from_utf8_lossy(input);
        let statements = split_statements(&sql);
        assert!(statements.iter().all(|own| split_statements(own).len() == 1));
        match database.clone().write(&sql, &["1", "2"]) {
            // The parser also knows white space beyond ASCII.
            Ok(_) if !sql.is_ascii() => {}
            Ok(_) => {
                assert_eq!((StatementKind::of(&sql), statements.len()), (StatementKind::Write, 1))
            }
            Err(error) => assert_ne!(error.state, SqlState::INTERNAL_ERROR, "{error}"),
        }
    });
}
