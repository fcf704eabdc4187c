//! Writes, and the other commands of PostgreSQL that the port does not have.

use super::tokens::{Token, Tokens};
use isotherm_pgtypes::{PgError, SqlState};

const WRITES: &[&str] = &[
    "insert", "update", "delete", "merge", "truncate", "create", "alter", "drop", "comment",
    "grant", "revoke", "reassign", "refresh", "import", "security", "reindex", "cluster", "vacuum",
    "analyze", "analyse",
];

pub(super) fn write(what: &str) -> PgError {
    SqlState::READ_ONLY_SQL_TRANSACTION.error(format!(
        "cannot execute {} in a read-only transaction: the PostgreSQL port only reads; write \
         through a gRPC client, the Redis port or `isotherm import`",
        what.to_uppercase()
    ))
}

pub(super) fn unsupported(what: &str, advice: &str) -> PgError {
    SqlState::FEATURE_NOT_SUPPORTED.error(format!("{what} is not supported: {advice}"))
}

pub(super) fn two_phases() -> PgError {
    unsupported("a prepared transaction", "the port only reads, so use a plain COMMIT")
}

/// Returns `sql` unless it is known not to be a query. This only improves the error, because the
/// planner cannot write and refuses what it does not know.
pub(super) fn query(sql: &str) -> Result<String, PgError> {
    let mut tokens = Tokens::new(sql);
    let first = tokens.next().ok_or_else(|| tokens.ahead.is_not("a query"))?;
    if first.is_any(WRITES) {
        return Err(write(first.text));
    }
    let word = first.text.to_ascii_uppercase();
    let advice = match word.as_str() {
        "PREPARE" if tokens.eat("transaction") => return Err(two_phases()),
        "PREPARE" | "EXECUTE" => "send the query itself, or let your driver prepare it",
        "LISTEN" | "NOTIFY" => "follow changes with `isotherm watch` or a gRPC client",
        "LOCK" => "for one snapshot of all tables, use BEGIN ISOLATION LEVEL REPEATABLE READ",
        "DO" | "CALL" | "LOAD" => "there are no procedures, so send each query by itself",
        "CHECKPOINT" => "leave it out, because a write is durable when it is acknowledged",
        _ => {
            return inner_write(first, tokens)
                .map_or_else(|| Ok(sql.to_owned()), |what| Err(write(what)));
        }
    };
    Err(unsupported(&word, advice))
}

/// A write in a statement that begins like a query. Words such as `update` also name fields, so
/// they count only where a statement can begin.
fn inner_write<'a>(first: Token<'a>, mut tokens: Tokens<'a>) -> Option<&'a str> {
    let mut is_before_verb = first.is_any(&["with", "explain"]);
    let mut depth = i32::from(first.is("("));
    let (mut before_last, mut last) = (first, first);
    while let Some(token) = tokens.next() {
        let begins_statement = is_before_verb
            && match depth {
                0 => last.is_any(&[")", "explain", "analyze", "analyse", "verbose"]),
                _ => last.is("(") && before_last.is_any(&["as", "materialized"]),
            };
        if begins_statement && token.is_any(&["insert", "update", "delete", "merge", "create"]) {
            return Some(token.text);
        }
        if depth == 0 && !last.is_any(&[".", "as"]) {
            is_before_verb &= !token.is_any(&["select", "values", "table"]);
            if token.is("into") && first.is_any(&["select", "with", "explain"]) {
                return Some("SELECT INTO");
            }
            if token.is("for") && tokens.ahead.is_any(&["update", "share", "no", "key"]) {
                return Some("SELECT FOR UPDATE/SHARE");
            }
        }
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        (before_last, last) = (last, token);
    }
    None
}
