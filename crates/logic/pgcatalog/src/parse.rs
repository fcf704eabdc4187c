//! From text to a syntax tree, within limits. The planner's `depth` module says why those of the library are not enough.

use crate::error::{Result, error, too_complex, unsupported};
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_sql::Checkpoint;
use isotherm_sql::depth::{PARSER_DEPTH_MAX, ParseAttempts, has_deep_brackets, on_stack_for};
use isotherm_types::limits::SQL_BYTES_MAX;
use sqlparser::ast::{DataType, Expr, Query};
use sqlparser::dialect::{Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use std::any::TypeId;

/// Most joins in a statement. A join without `ON` nests the next one, which the parser does not count.
const JOINS_MAX: usize = 128;
/// Most tokens in a statement. SQLAlchemy takes four for each table that it reflects, and JDBC six for each column of a
/// result.
const TOKENS_MAX: usize = 8192;

type Parsed<T> = std::result::Result<T, ParserError>;

pub(crate) fn on_own_stack<T>(work: impl FnOnce() -> T) -> T {
    on_stack_for(TOKENS_MAX, work)
}

/// PostgreSQL's dialect, which counts the attempts of the parser.
#[derive(Debug)]
struct Bounded {
    attempts: ParseAttempts,
}

macro_rules! as_postgres {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)+) => {
        $(fn $name(&self, $($argument: $kind),*) -> $result {
            PostgreSqlDialect {}.$name($($argument),*)
        })+
    };
}

impl Dialect for Bounded {
    as_postgres! {
        dialect() -> TypeId;
        is_identifier_start(c: char) -> bool;
        is_identifier_part(c: char) -> bool;
        is_reserved_for_identifier(keyword: Keyword) -> bool;
        is_table_alias(keyword: &Keyword, parser: &mut Parser<'_>) -> bool;
        prec_value(precedence: Precedence) -> u8;
        supports_array_typedef_with_brackets() -> bool;
        supports_bitwise_shift_operators() -> bool;
        supports_comma_separated_trim() -> bool;
        supports_cte_materialization() -> bool;
        supports_empty_projections() -> bool;
        supports_filter_during_aggregation() -> bool;
        supports_group_by_expr() -> bool;
        supports_left_associative_joins_without_parens() -> bool;
        supports_notnull_operator() -> bool;
        supports_string_literal_column_alias(is_explicit: bool) -> bool;
        supports_tilde_like_match_operator() -> bool;
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Parsed<u8>> {
        self.attempts.steps.take(1);
        match parser.peek_token_ref().token {
            // The library ranks these with `=`.
            Token::Tilde
            | Token::TildeAsterisk
            | Token::ExclamationMarkTilde
            | Token::ExclamationMarkTildeAsterisk => Some(Ok(self.prec_value(Precedence::PgOther))),
            _ => PostgreSqlDialect {}.get_next_precedence(parser),
        }
    }

    fn parse_data_type(&self, _parser: &mut Parser<'_>) -> Option<Parsed<DataType>> {
        self.attempts.parse_data_type()
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Parsed<Expr>> {
        self.attempts.parse_prefix(parser)
    }
}

/// The tokens of a statement without spaces and comments. Words are in lower case unless they are quoted.
pub(crate) fn tokens(sql: &str) -> Result<Vec<TokenWithSpan>> {
    if sql.len() > SQL_BYTES_MAX {
        return Err(too_complex());
    }
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, sql).tokenize_with_location();
    let mut tokens = tokens.map_err(|error| syntax_error(error.into()))?;
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));
    for token in &mut tokens {
        if let Token::Word(word) = &mut token.token
            && word.quote_style.is_none()
        {
            word.value.make_ascii_lowercase();
        }
    }
    Ok(tokens)
}

pub(crate) fn parse(sql: &str, checkpoint: Checkpoint) -> Result<Box<Query>> {
    let tokens = tokens(sql)?;
    let count = |name: &str| {
        tokens.iter().filter(|one| matches!(&one.token, Token::Word(word) if word.quote_style.is_none() && word.value == name)).count()
    };
    if tokens.len() > TOKENS_MAX || has_deep_brackets(&tokens) || count("join") > JOINS_MAX {
        return Err(too_complex());
    }
    // The parser would take it for an alias.
    if count("isnull") > 0 {
        return Err(unsupported("ISNULL: write IS NULL"));
    }
    let dialect = Bounded { attempts: ParseAttempts::new(checkpoint) };
    let mut parser = Parser::new(&dialect)
        .with_recursion_limit(PARSER_DEPTH_MAX)
        .with_tokens_with_locations(tokens);
    if parser.peek_keyword(Keyword::EXPLAIN) {
        return Err(unsupported("EXPLAIN"));
    }
    let query = parser.parse_query();
    dialect.attempts.steps.check()?;
    if dialect.attempts.are_exhausted() || dialect.attempts.were_too_deep() {
        return Err(too_complex());
    }
    let query = query.map_err(syntax_error)?;
    while parser.consume_token(&Token::SemiColon) {}
    match parser.peek_token_ref().token {
        Token::EOF => Ok(query),
        _ => parser.expected("the end of the statement", parser.peek_token()).map_err(syntax_error),
    }
}

fn syntax_error(cause: ParserError) -> PgError {
    let (ParserError::TokenizerError(message) | ParserError::ParserError(message)) = cause else {
        return too_complex();
    };
    error(SqlState::SYNTAX_ERROR, &format!("syntax error: {message}"))
}
