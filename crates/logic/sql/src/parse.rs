//! From text to a syntax tree, within limits.

use crate::depth::{PARSER_DEPTH_MAX, ParseAttempts, TOKENS_MAX, TOO_DEEP, has_deep_brackets};
use crate::dialect::{BoundedDialect, NO_ALIASES};
use crate::error::{Result, SqlError, excerpt, refuse, refuse_as, refuse_feature, unsupported};
use crate::respell::respell;
use crate::steps::Checkpoint;
use crate::table_name::admit_hexadecimal;
use isotherm_pgtypes::SqlState;
use isotherm_types::limits::SQL_BYTES_MAX;
use sqlparser::ast::{Ident, Query};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};

/// Characters that are shown on each side of a syntax error.
const CONTEXT_CHARS: usize = 50;
/// What a statement asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The rows of the query.
    Rows,
    /// The plan of the query (`EXPLAIN`).
    Explain,
    /// The plan, and how it has run (`EXPLAIN ANALYZE`).
    Analyze,
}

pub(crate) enum Parsed {
    Query(Mode, Box<Query>),
    Describe(Ident),
    /// The tables within the named one.
    ShowTables(Ident),
}

/// Parses one statement, and counts its parameters. If `parameters` is given, the statement has to use exactly that number.
pub(crate) fn parse(
    text: &str,
    parameters: Option<usize>,
    is_postgres: bool,
    checkpoint: Checkpoint,
) -> Result<(Parsed, usize)> {
    check_length(text)?;
    parse_as(text, parameters, (is_postgres, false), checkpoint)
}

pub(crate) fn check_length(text: &str) -> Result<()> {
    if text.len() > SQL_BYTES_MAX {
        return refuse_as(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("the statement has more than {SQL_BYTES_MAX} bytes: shorten it"),
        );
    }
    Ok(())
}

/// The tokens of a statement as the parser gets them.
pub(crate) fn tokens(dialect: &BoundedDialect, text: &str) -> Result<Vec<TokenWithSpan>> {
    let mut tokens = Tokenizer::new(dialect, text)
        .tokenize_with_location()
        .map_err(|error| syntax_error(text, error.into()))?;
    if tokens.iter().any(hides_a_line) {
        return refuse(
            "a -- comment ends with a lone carriage return: end its line with a line feed",
        );
    }
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    if dialect.is_postgres { respell(tokens) } else { Ok(tokens) }
}

/// Parses a statement that may write, whose length the caller has checked. Also counts its parameters.
pub(crate) fn parse_write(text: &str, checkpoint: Checkpoint) -> Result<(Box<Query>, usize)> {
    match parse_as(text, None, (true, true), checkpoint)? {
        (Parsed::Query(_, query), used) => Ok((query, used)),
        _ => unreachable!("a write is parsed as a query"),
    }
}

fn parse_as(
    text: &str,
    parameters: Option<usize>,
    (is_postgres, may_write): (bool, bool),
    checkpoint: Checkpoint,
) -> Result<(Parsed, usize)> {
    let dialect = BoundedDialect { is_postgres, attempts: ParseAttempts::new(checkpoint) };
    let syntax = |error| match dialect.attempts.were_too_deep() {
        true => SqlError::new(TOO_DEEP.to_owned()),
        false => syntax_error(text, error),
    };
    let mut tokens = tokens(&dialect, text)?;
    admit_hexadecimal(&mut tokens);
    // A wrong first word is reported before this, because it explains the rest.
    let checked = check_tokens(&tokens, parameters);
    let used = checked.clone().unwrap_or_default();
    let mut parser = Parser::new(&dialect)
        .with_recursion_limit(PARSER_DEPTH_MAX)
        .with_tokens_with_locations(tokens);
    let parsed = if may_write {
        checked?;
        parser.parse_query().map(|query| Parsed::Query(Mode::Rows, query))
    } else if parser.parse_one_of_keywords(&[Keyword::DESCRIBE, Keyword::DESC]).is_some() {
        checked?;
        parser.parse_identifier().map(Parsed::Describe)
    } else if parser.parse_keyword(Keyword::SHOW) {
        if !parser.parse_keyword(Keyword::TABLES) {
            return refuse_feature(
                "this SHOW is not supported: SHOW TABLES lists the tables, and DESCRIBE the fields of one",
            );
        }
        checked?;
        match parser.parse_keyword(Keyword::FROM) {
            true => parser.parse_identifier().map(Parsed::ShowTables),
            false => Ok(Parsed::ShowTables(Ident::with_quote('"', ""))),
        }
    } else {
        let mode = match parser.parse_keyword(Keyword::EXPLAIN) {
            true if parser.parse_keyword(Keyword::ANALYZE) => Mode::Analyze,
            true => Mode::Explain,
            false => Mode::Rows,
        };
        if parser.peek_keyword(Keyword::SHOW) {
            return unsupported("EXPLAIN of SHOW");
        }
        if let Token::Word(word) = parser.peek_token().token
            && !matches!(
                word.keyword,
                Keyword::SELECT | Keyword::WITH | Keyword::VALUES | Keyword::NoKeyword
            )
        {
            return refuse_as(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                format!(
                    "{} is not supported: a statement only reads, and begins with SELECT, WITH, EXPLAIN, DESCRIBE or SHOW TABLES; write with isotherm sql, on the PostgreSQL port, or with the call execute of a client",
                    word.value.to_uppercase()
                ),
            );
        }
        checked?;
        if parser.peek_one_of_keywords(&[Keyword::SELECT, Keyword::WITH, Keyword::VALUES]).is_none()
            && parser.peek_token().token != Token::LParen
        {
            return parser
                .expected("SELECT, EXPLAIN, DESCRIBE or SHOW TABLES", parser.peek_token())
                .map_err(syntax);
        }
        parser.parse_query().map(|query| Parsed::Query(mode, query))
    };
    dialect.attempts.steps.check()?;
    if dialect.attempts.are_exhausted() {
        return refuse(TOO_DEEP);
    }
    let (parsed, has_ended) = (parsed.map_err(syntax)?, parser.consume_token(&Token::SemiColon));
    let expected = match parser.peek_token().token {
        Token::EOF => return Ok((parsed, used)),
        _ if has_ended => return unsupported("more than one statement"),
        Token::Div | Token::Colon | Token::Minus => {
            r#"the end of the statement (write a prefix in double quotes, as in FROM "user:")"#
        }
        Token::Word(word) if matches!(word.keyword, Keyword::ASC | Keyword::DESC) => {
            "ORDER BY and a column before a direction, or AS before an alias"
        }
        Token::Word(word) if NO_ALIASES.contains(&word.keyword) => {
            "the end of the statement, or AS before an alias that is a keyword"
        }
        _ => "the end of the statement",
    };
    parser.expected(expected, parser.peek_token()).map_err(syntax)
}

/// Whether a comment contains a carriage return. An editor can show a new line there, while the library continues the
/// comment.
fn hides_a_line(token: &TokenWithSpan) -> bool {
    matches!(&token.token, Token::Whitespace(Whitespace::SingleLineComment { comment, .. }) if comment.trim_end().contains('\r'))
}

/// The position of the parameter `$N`, counted from 0.
pub(crate) fn parameter(name: &str) -> Result<usize> {
    let position =
        name.strip_prefix('$').and_then(|number| number.parse::<usize>().ok()?.checked_sub(1));
    position.ok_or_else(|| {
        SqlError::new(format!("{} is no parameter: write $1, $2 and so on", excerpt(name)))
    })
}

pub(crate) fn check_tokens(tokens: &[TokenWithSpan], parameters: Option<usize>) -> Result<usize> {
    if tokens.len() > TOKENS_MAX {
        return refuse_as(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("the statement has more than {TOKENS_MAX} tokens: shorten it"),
        );
    }
    if has_deep_brackets(tokens) {
        return refuse(TOO_DEEP);
    }
    let mut used = 0;
    for (at, token) in tokens.iter().enumerate() {
        match (&token.token, tokens.get(at + 1)) {
            (Token::Placeholder(name), _) => used = used.max(parameter(name)? + 1),
            // The parser would take this word, and the rest of `2nd`, for an alias.
            (Token::Word(word), _)
                if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull") =>
            {
                return refuse_feature("ISNULL is not supported: write IS NULL, or coalesce");
            }
            (Token::Number(..), Some(next @ TokenWithSpan { token: Token::Word(_), .. }))
                if next.span.start == token.span.end =>
            {
                return refuse_as(
                    SqlState::SYNTAX_ERROR,
                    format!(
                        "write the name {} in double quotes, because it begins with a digit; a number has only decimal digits",
                        excerpt(format_args!("{token}{next}"))
                    ),
                );
            }
            (Token::HexStringLiteral(_), _) => {
                return refuse_feature(
                    "a hexadecimal literal is not supported: write a decimal number, or text in single quotes",
                );
            }
            // In both cases the parser would take the last text for an alias.
            (
                Token::SingleQuotedString(_),
                Some(TokenWithSpan { token: Token::SingleQuotedString(_), .. }),
            ) => {
                return refuse_as(
                    SqlState::SYNTAX_ERROR,
                    "two texts follow each other: put ||, a comma or AS between them",
                );
            }
            (
                Token::Word(word),
                Some(TokenWithSpan { token: Token::SingleQuotedString(_), span }),
            ) if word.keyword == Keyword::NoKeyword && span.start == token.span.end => {
                return refuse_feature(format!(
                    "the prefix {} of a text is not supported: write the characters themselves in single quotes, or pass a parameter",
                    excerpt(word)
                ));
            }
            _ => {}
        }
    }
    if let Some(parameters) = parameters.filter(|given| *given != used) {
        return refuse(format!(
            "the number of parameters is {used} in the statement, but {parameters} in the request"
        ));
    }
    Ok(used)
}

/// Shows the place of an error. The parser names it only within its message, and not at the end of the text.
pub(crate) fn syntax_error(text: &str, error: ParserError) -> SqlError {
    let (ParserError::TokenizerError(message) | ParserError::ParserError(message)) = error else {
        return SqlError::new(TOO_DEEP.to_owned());
    };
    let located = message.rsplit_once(" at Line: ").and_then(|(what, place)| {
        let (line, column) = place.split_once(", Column: ")?;
        Some((what, line.parse::<usize>().ok()?.max(1), column.parse::<usize>().ok()?.max(1)))
    });
    let lines: Vec<&str> = text.trim_end().split('\n').collect();
    let (what, line, column) =
        located.unwrap_or((&message, lines.len(), lines[lines.len() - 1].chars().count() + 1));
    let skipped = column.saturating_sub(CONTEXT_CHARS);
    let shown = lines
        .get(line - 1)
        .into_iter()
        .flat_map(|line| line.chars())
        .skip(skipped)
        .take(2 * CONTEXT_CHARS);
    let shown: String = shown.map(|c| if c.is_control() { ' ' } else { c }).collect();
    let what = what
        .replacen("Expected:", "expected", 1)
        .replacen(", found: EOF", ", but it ends", 1)
        .replacen("found:", "found", 1);
    SqlState::SYNTAX_ERROR
        .error(format!(
            "syntax error at line {line}, column {column}: {}\n  {shown}\n  {:>width$}",
            excerpt(what),
            "^",
            width = column - skipped
        ))
        .into()
}
