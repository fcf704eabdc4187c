//! `COPY`, with both spellings of its options.

use super::refusal::{self, unsupported};
use super::tokens::{TokenKind, Tokens};
use isotherm_pgtypes::{CopyOptions, PgError, SqlState};

/// More options than exist, so that `CopyOptions` can name one that is repeated.
const OPTIONS_MAX: usize = 16;

type CopyOption = (String, Option<String>);

/// `COPY … FROM STDIN`. Names have no quotes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CopyFrom {
    pub table: String,
    /// Empty for all columns.
    pub columns: Vec<String>,
    pub options: CopyOptions,
}

pub(super) enum Copying {
    /// With the query of the rows.
    To(String, CopyOptions),
    From(CopyFrom),
}

#[derive(Default)]
struct Options {
    plain: Vec<CopyOption>,
    force_null: Vec<String>,
    force_not_null: Vec<String>,
}

/// Reads what follows `COPY`.
pub(super) fn parse(tokens: &mut Tokens<'_>) -> Result<Copying, PgError> {
    let mut options = Options::default();
    if tokens.ahead.is("binary") {
        options.plain.push(old_option(tokens)?);
    }
    let query = if tokens.eat("(") {
        refusal::query(enclosed(tokens)?)?
    } else {
        let (table, mut columns) = (names(tokens, ".")?, ("*", Vec::new()));
        if tokens.eat("(") {
            columns = names(tokens, ",")?;
            tokens.require(")")?;
        }
        if tokens.eat("from") {
            options.read("stdin", tokens)?;
            let Options { plain, force_null, force_not_null } = options;
            let options = CopyOptions::for_input(&plain, force_null, force_not_null)?;
            let (table, columns) = (in_public(table.1)?, columns.1);
            return Ok(Copying::From(CopyFrom { table, columns, options }));
        }
        format!("SELECT {} FROM {}", columns.0, table.0)
    };
    tokens.require("to")?;
    options.read("stdout", tokens)?;
    if !(options.force_null.is_empty() && options.force_not_null.is_empty()) {
        return Err(unsupported("forcing nulls in COPY TO", "leave the option out"));
    }
    Ok(Copying::To(query, CopyOptions::new(&options.plain)?))
}

fn in_public(mut path: Vec<String>) -> Result<String, PgError> {
    let table = path.pop().unwrap_or_default();
    match &path[..] {
        [] => Ok(table),
        [schema] if schema == "public" => Ok(table),
        _ => Err(SqlState::INVALID_SCHEMA_NAME.error(format!(
            "schema \"{:.100}\" does not exist: all tables are in public",
            path.join(".")
        ))),
    }
}

impl Options {
    /// Reads the name of the `stream`, and all that follows it.
    fn read(&mut self, stream: &str, tokens: &mut Tokens<'_>) -> Result<(), PgError> {
        if tokens.ahead.kind == TokenKind::Text || tokens.eat("program") {
            let advice = format!("write {}, or use \\copy in psql", stream.to_uppercase());
            return Err(unsupported("COPY with a file or a program", &advice));
        }
        tokens.require(stream)?;
        if tokens.eat_any(&["using delimiters", "delimiters"]).is_some() {
            self.plain.push(("delimiter".to_owned(), Some(tokens.value()?)));
        }
        tokens.eat("with");
        if tokens.eat("(") {
            self.read_one(tokens, true)?;
            while self.plain.len() < OPTIONS_MAX && tokens.eat(",") {
                self.read_one(tokens, true)?;
            }
            tokens.require(")")?;
        } else {
            while self.plain.len() < OPTIONS_MAX && !tokens.is_at_end() && !tokens.ahead.is("where")
            {
                self.read_one(tokens, false)?;
            }
        }
        if stream == "stdin" && tokens.eat("where") {
            return Err(unsupported("COPY FROM with WHERE", "send only the rows that you want"));
        }
        Ok(())
    }

    fn read_one(&mut self, tokens: &mut Tokens<'_>, is_enclosed: bool) -> Result<(), PgError> {
        let phrases = match is_enclosed {
            true => ["force_null (", "force_not_null ("],
            false => ["force null", "force not null"],
        };
        let Some(phrase) = tokens.eat_any(&phrases) else {
            self.plain.push(if is_enclosed { option(tokens)? } else { old_option(tokens)? });
            return Ok(());
        };
        let list =
            if phrase == phrases[0] { &mut self.force_null } else { &mut self.force_not_null };
        list.extend(names(tokens, ",")?.1);
        if is_enclosed { tokens.require(")") } else { Ok(()) }
    }
}

/// The text up to the parenthesis that closes the one just taken.
fn enclosed<'a>(tokens: &mut Tokens<'a>) -> Result<&'a str, PgError> {
    let (sql, start, mut depth) = (tokens.sql, tokens.ahead.start, 1);
    for token in tokens.by_ref() {
        depth += i32::from(token.is("(")) - i32::from(token.is(")"));
        if depth == 0 {
            return Ok(&sql[start..token.start]);
        }
    }
    Err(tokens.ahead.is_not(")"))
}

/// A list of names: as it is written, because quotes matter to the planner, and without its quotes.
fn names<'a>(tokens: &mut Tokens<'a>, separator: &str) -> Result<(&'a str, Vec<String>), PgError> {
    let start = tokens.ahead.start;
    let mut names = vec![tokens.name()?];
    while tokens.eat(separator) {
        names.push(tokens.name()?);
    }
    Ok((&tokens.sql[start..tokens.taken], names))
}

fn option(tokens: &mut Tokens<'_>) -> Result<CopyOption, PgError> {
    let name = tokens.name()?;
    if name == "force_quote" {
        return force_quote(tokens);
    }
    let has_value = !tokens.ahead.is_any(&[",", ")"]);
    Ok((name, has_value.then(|| tokens.value()).transpose()?))
}

fn old_option(tokens: &mut Tokens<'_>) -> Result<CopyOption, PgError> {
    if let Some(format) = tokens.eat_any(&["binary", "csv"]) {
        Ok(("format".to_owned(), Some(format.to_owned())))
    } else if let Some(name) = tokens.eat_any(&["delimiter", "null", "quote", "escape", "encoding"])
    {
        tokens.eat("as");
        if tokens.ahead.kind != TokenKind::Text {
            return Err(tokens.ahead.is_not("text in single quotes"));
        }
        Ok((name.to_owned(), Some(tokens.value()?)))
    } else if let Some(name) = tokens.eat_any(&["header", "freeze"]) {
        Ok((name.to_owned(), None))
    } else if tokens.eat("force quote") {
        force_quote(tokens)
    } else {
        Err(tokens.ahead.is_not("options such as (FORMAT csv, HEADER)"))
    }
}

fn force_quote(tokens: &mut Tokens<'_>) -> Result<CopyOption, PgError> {
    if !tokens.eat("*") {
        return Err(unsupported("FORCE_QUOTE of some columns", "quote all of them with *"));
    }
    Ok(("force_quote".to_owned(), Some("*".to_owned())))
}
