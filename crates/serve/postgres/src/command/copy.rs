//! `COPY … TO STDOUT`, with both spellings of its options.

use super::refusal::{self, unsupported};
use super::tokens::{TokenKind, Tokens};
use isotherm_pgtypes::{CopyOptions, PgError};

/// More options than exist, so that `CopyOptions` can name one that is repeated.
const OPTIONS_MAX: usize = 16;

type CopyOption = (String, Option<String>);

/// Reads what follows `COPY`, and returns the query and the options.
pub(super) fn parse(tokens: &mut Tokens<'_>) -> Result<(String, CopyOptions), PgError> {
    let mut options = Vec::new();
    if tokens.ahead.is("binary") {
        options.push(old_option(tokens)?);
    }
    let query = if tokens.eat("(") { refusal::query(enclosed(tokens)?)? } else { table(tokens)? };
    if tokens.eat("from") {
        return Err(refusal::write("COPY FROM"));
    }
    tokens.require("to")?;
    if tokens.ahead.kind == TokenKind::Text || tokens.eat("program") {
        return Err(unsupported(
            "COPY to a file or a program",
            "write TO STDOUT, or use \\copy in psql",
        ));
    }
    tokens.require("stdout")?;
    if tokens.eat_any(&["using delimiters", "delimiters"]).is_some() {
        options.push(("delimiter".to_owned(), Some(tokens.value()?)));
    }
    tokens.eat("with");
    if tokens.eat("(") {
        options.push(option(tokens)?);
        while options.len() < OPTIONS_MAX && tokens.eat(",") {
            options.push(option(tokens)?);
        }
        tokens.require(")")?;
    } else {
        while options.len() < OPTIONS_MAX && !tokens.is_at_end() {
            options.push(old_option(tokens)?);
        }
    }
    Ok((query, CopyOptions::new(&options)?))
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

fn table(tokens: &mut Tokens<'_>) -> Result<String, PgError> {
    let table = names(tokens, ".")?;
    let mut columns = "*";
    if tokens.eat("(") {
        columns = names(tokens, ",")?;
        tokens.require(")")?;
    }
    Ok(format!("SELECT {columns} FROM {table}"))
}

/// A list of names as it is written, because quotes matter to the planner.
fn names<'a>(tokens: &mut Tokens<'a>, separator: &str) -> Result<&'a str, PgError> {
    let start = tokens.ahead.start;
    tokens.name()?;
    while tokens.eat(separator) {
        tokens.name()?;
    }
    Ok(&tokens.sql[start..tokens.taken])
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
    } else if tokens.eat("header") {
        Ok(("header".to_owned(), None))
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
