//! Tells the commands of a connection from its queries and writes.
//!
//! This runs on the async threads for every statement, so it reads tokens in linear time and builds
//! no syntax tree. Queries and writes stay text, for the planner or the catalog.

mod control;
mod copy;
#[cfg(test)]
mod fuzz_tests;
mod refusal;
#[cfg(test)]
mod tests;
mod tokens;

pub(crate) use control::{Control, Modes};
pub(crate) use copy::CopyFrom;
use copy::Copying;
use isotherm_gateway::StatementKind;
use isotherm_pgtypes::{CopyOptions, PgError, SqlState};
use isotherm_types::limits::SQL_BYTES_MAX;
use tokens::{TokenKind, Tokens};

/// One statement.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    /// Nothing but comments and semicolons.
    Empty,
    Query(String),
    /// A statement that changes rows or declarations.
    Write(String),
    /// One setting or all.
    Show(Option<String>),
    Control(Control),
    Copy {
        query: String,
        options: CopyOptions,
    },
    CopyFrom(CopyFrom),
    Declare {
        name: String,
        is_binary: bool,
        is_held: bool,
        query: String,
    },
    /// `FETCH` or `MOVE`. Without a count it takes all rows that are left.
    Fetch {
        name: String,
        count: Option<u64>,
        is_move: bool,
    },
    /// One cursor or all.
    Close(Option<String>),
    /// One prepared statement or all.
    Deallocate(Option<String>),
    DiscardAll,
}

/// The statements of `sql` that are not empty, each from its first token to its last.
pub(crate) fn split(sql: &str) -> Result<Vec<&str>, PgError> {
    let mut statements = Vec::new();
    let (mut start, mut end) = (None, 0);
    for token in Tokens::new(sql) {
        if token.kind == TokenKind::Unterminated {
            return Err(token.is_not("the end of this quote or comment"));
        } else if token.is(";") {
            statements.extend(start.take().map(|start| &sql[start..end]));
        } else {
            (start, end) = (start.or(Some(token.start)), token.end());
        }
    }
    statements.extend(start.map(|start| &sql[start..end]));
    Ok(statements)
}

impl Command {
    /// Reads at most one statement.
    pub(crate) fn parse(sql: &str) -> Result<Self, PgError> {
        let sql = match split(sql)?[..] {
            [] => return Ok(Self::Empty),
            [sql] => sql,
            _ => {
                return Err(SqlState::SYNTAX_ERROR.error(
                    "cannot insert multiple commands into a prepared statement: send each by itself",
                ));
            }
        };
        if !matches!(StatementKind::of(sql), StatementKind::Query) {
            return Ok(Self::Write(sql.to_owned()));
        }
        if sql.len() > SQL_BYTES_MAX {
            let why = format!("the statement has more than {SQL_BYTES_MAX} bytes: shorten it");
            return Err(SqlState::PROGRAM_LIMIT_EXCEEDED.error(why));
        }
        let tokens = &mut Tokens::new(sql);
        let verb = tokens.ahead.text.to_ascii_lowercase();
        tokens.next();
        let command = match verb.as_str() {
            "show" if !tokens.ahead.is("tables") => Self::Show(control::setting_or_all(tokens)?),
            "copy" => match copy::parse(tokens)? {
                Copying::To(query, options) => Self::Copy { query, options },
                Copying::From(copy) => Self::CopyFrom(copy),
            },
            "declare" => return declare(tokens),
            "fetch" | "move" => {
                let count = if tokens.is_at_last() { Some(1) } else { row_count(tokens)? };
                tokens.eat_any(&["from", "in"]);
                Self::Fetch { name: tokens.name()?, count, is_move: verb == "move" }
            }
            "close" => Self::Close(name_or_all(tokens)?),
            "deallocate" => {
                if !tokens.is_at_last() {
                    tokens.eat("prepare");
                }
                Self::Deallocate(name_or_all(tokens)?)
            }
            "discard" if tokens.eat("all") => Self::DiscardAll,
            _ => match control::parse(&verb, tokens)? {
                Some(control) => Self::Control(control),
                None => return refusal::query(sql).map(Self::Query),
            },
        };
        if tokens.is_at_end() {
            Ok(command)
        } else {
            Err(tokens.ahead.is_not("the end of the statement"))
        }
    }
}

fn name_or_all(tokens: &mut Tokens<'_>) -> Result<Option<String>, PgError> {
    if tokens.eat("all") { Ok(None) } else { tokens.name().map(Some) }
}

fn declare(tokens: &mut Tokens<'_>) -> Result<Command, PgError> {
    let name = tokens.name()?;
    let mut is_binary = false;
    while let Some(option) = tokens.eat_any(&["binary", "insensitive", "asensitive", "no scroll"]) {
        is_binary |= option == "binary";
    }
    if tokens.eat("scroll") {
        return Err(refusal::unsupported("SCROLL", "a cursor only moves forward, so leave it out"));
    }
    tokens.require("cursor")?;
    let is_held = !tokens.eat("without hold") && tokens.eat("with hold");
    tokens.require("for")?;
    let query = refusal::query(&tokens.sql[tokens.ahead.start..])?;
    Ok(Command::Declare { name, is_binary, is_held, query })
}

fn row_count(tokens: &mut Tokens<'_>) -> Result<Option<u64>, PgError> {
    if tokens.eat("next") {
        return Ok(Some(1));
    }
    let jumps = ["prior", "first", "last", "absolute", "relative", "backward", "-", "forward -"];
    if tokens.eat_any(&jumps).is_some() {
        return Err(refusal::unsupported(
            "this direction",
            "a cursor only moves forward, by NEXT, a count or ALL",
        ));
    }
    tokens.eat("forward");
    if tokens.eat("all") {
        return Ok(None);
    }
    if !tokens.eat("+") && tokens.ahead.kind != TokenKind::Number {
        return Ok(Some(1));
    }
    let count = tokens.ahead.text.parse().map_err(|_| tokens.ahead.is_not("a count of rows"))?;
    tokens.next();
    Ok(Some(count))
}
