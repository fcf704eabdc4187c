//! The commands of PostgreSQL that the port does not have.

use super::tokens::{Token, Tokens};
use isotherm_pgtypes::{PgError, SqlState};

pub(super) fn unsupported(what: &str, advice: &str) -> PgError {
    SqlState::FEATURE_NOT_SUPPORTED.error(format!("{what} is not supported: {advice}"))
}

pub(super) fn two_phases() -> PgError {
    unsupported("a prepared transaction", "use a plain COMMIT")
}

fn nested_write() -> PgError {
    unsupported("a write within another statement", "send it by itself, with RETURNING")
}

/// Returns `sql` unless it is known not to be a query. This only improves the error, because the
/// planner cannot write and refuses what it does not know.
pub(super) fn query(sql: &str) -> Result<String, PgError> {
    let mut tokens = Tokens::new(sql);
    let first = tokens.next().ok_or_else(|| tokens.ahead.is_not("a query"))?;
    let word = first.text.to_ascii_uppercase();
    let advice = match word.as_str() {
        "PREPARE" if tokens.eat("transaction") => return Err(two_phases()),
        "PREPARE" | "EXECUTE" => "send the query itself, or let your driver prepare it",
        "LISTEN" | "NOTIFY" => "follow changes with `isotherm watch` or a gRPC client",
        "LOCK" => "for one snapshot of all tables, use BEGIN ISOLATION LEVEL REPEATABLE READ",
        "DO" | "CALL" | "LOAD" => "there are no procedures, so send each query by itself",
        "CHECKPOINT" => "leave it out, because a write is durable when it is acknowledged",
        "INSERT" | "UPDATE" | "DELETE" | "MERGE" | "CREATE" | "ALTER" | "DROP" | "TRUNCATE" => {
            return Err(nested_write());
        }
        "GRANT" | "REVOKE" | "REASSIGN" | "SECURITY" => "give rights to keys with `isotherm user`",
        "VACUUM" | "ANALYZE" | "ANALYSE" | "REINDEX" | "CLUSTER" => {
            "leave it out, because tables need no maintenance"
        }
        "COMMENT" | "REFRESH" | "IMPORT" => "the catalog has no such objects, so leave it out",
        _ => return inner_write(first, tokens).map_or_else(|| Ok(sql.to_owned()), Err),
    };
    Err(unsupported(&word, advice))
}

/// A write in a statement that begins like a query. Words such as `update` also name fields, so
/// they count only where a statement can begin.
fn inner_write<'a>(first: Token<'a>, mut tokens: Tokens<'a>) -> Option<PgError> {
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
            return Some(nested_write());
        }
        if depth == 0 && !last.is_any(&[".", "as"]) {
            is_before_verb &= !token.is_any(&["select", "values", "table"]);
            if token.is("into") && first.is_any(&["select", "with", "explain"]) {
                return Some(unsupported(
                    "SELECT INTO",
                    "use CREATE TABLE, and then INSERT with SELECT",
                ));
            }
            if token.is("for") && tokens.ahead.is_any(&["update", "share", "no", "key"]) {
                return Some(unsupported(
                    "SELECT FOR UPDATE or FOR SHARE",
                    "leave it out, because COMMIT checks each row that was read by its whole primary key",
                ));
            }
        }
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        (before_last, last) = (last, token);
    }
    None
}
