//! The grammar that the library parses.

use crate::depth::ParseAttempts;
use crate::table_name::is_hexadecimal;
use sqlparser::ast::{DataType, Expr};
use sqlparser::dialect::{Dialect, DuckDbDialect, Precedence};
use sqlparser::keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_TABLE_ALIAS};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;
use std::any::TypeId;

/// Keywords that the library would take for aliases, even without `AS`. They are far more likely to continue a clause.
pub(crate) const NO_ALIASES: &[Keyword] = &[
    Keyword::AND,
    Keyword::ASC,
    Keyword::BETWEEN,
    Keyword::BY,
    Keyword::DESC,
    Keyword::DISTINCT,
    Keyword::ELSE,
    Keyword::FALSE,
    Keyword::ILIKE,
    Keyword::IN,
    Keyword::IS,
    Keyword::LIKE,
    Keyword::NOT,
    Keyword::NOTNULL,
    Keyword::NULL,
    Keyword::OR,
    Keyword::THEN,
    Keyword::TRUE,
];

/// The part of DuckDB's dialect that is used here. Unlike PostgreSQL's, it lets a column be called `user`.
#[derive(Debug, Default)]
pub(crate) struct BoundedDialect {
    pub is_postgres: bool,
    pub attempts: ParseAttempts,
}

impl Dialect for BoundedDialect {
    fn dialect(&self) -> TypeId {
        TypeId::of::<DuckDbDialect>()
    }

    fn is_identifier_start(&self, c: char) -> bool {
        c.is_alphabetic() || c == '_'
    }

    fn is_identifier_part(&self, c: char) -> bool {
        c.is_alphanumeric() || c == '_' || c == '$'
    }

    fn supports_nested_comments(&self) -> bool {
        self.is_postgres
    }

    fn supports_string_escape_constant(&self) -> bool {
        self.is_postgres
    }

    fn supports_unicode_string_literal(&self) -> bool {
        self.is_postgres
    }

    fn supports_cte_materialization(&self) -> bool {
        self.is_postgres
    }

    fn allow_extract_single_quotes(&self) -> bool {
        self.is_postgres
    }

    fn supports_array_typedef_with_brackets(&self) -> bool {
        self.is_postgres
    }

    fn supports_string_literal_column_alias(&self, _explicit: bool) -> bool {
        !self.is_postgres
    }

    fn supports_insert_table_alias(&self) -> bool {
        self.is_postgres
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_comma_separated_trim(&self) -> bool {
        true
    }

    fn supports_group_by_expr(&self) -> bool {
        true
    }

    fn supports_order_by_all(&self) -> bool {
        true
    }

    fn supports_select_wildcard_exclude(&self) -> bool {
        true
    }

    fn supports_numeric_literal_underscores(&self) -> bool {
        true
    }

    fn supports_notnull_operator(&self) -> bool {
        true
    }

    fn allow_extract_custom(&self) -> bool {
        true
    }

    fn supports_settings(&self) -> bool {
        true
    }

    fn is_column_alias(&self, keyword: &Keyword, parser: &mut Parser<'_>) -> bool {
        let begins_settings =
            *keyword == Keyword::SETTINGS && parser.peek_nth_token_ref(1).token == Token::Eq;
        !(begins_settings
            || (*keyword == Keyword::ON && parser.peek_keyword(Keyword::CONFLICT))
            || RESERVED_FOR_COLUMN_ALIAS.contains(keyword)
            || NO_ALIASES.contains(keyword))
    }

    fn is_table_alias(&self, keyword: &Keyword, _parser: &mut Parser<'_>) -> bool {
        !(RESERVED_FOR_TABLE_ALIAS.contains(keyword) || NO_ALIASES.contains(keyword))
    }

    /// The library ranks `||` with `*`, and `=` above `LIKE`. These are the ranks of DuckDB and PostgreSQL.
    fn get_next_precedence(
        &self,
        parser: &Parser<'_>,
    ) -> Option<std::result::Result<u8, ParserError>> {
        self.attempts.steps.take(1);
        let above = match &parser.peek_token_ref().token {
            Token::Word(word) if self.is_postgres && word.keyword == Keyword::COLLATE => {
                Precedence::DoubleColon
            }
            Token::StringConcat => Precedence::PlusMinus,
            Token::Arrow | Token::LongArrow | Token::HashArrow | Token::HashLongArrow => {
                Precedence::PlusMinus
            }
            Token::Eq
            | Token::DoubleEq
            | Token::Neq
            | Token::Lt
            | Token::LtEq
            | Token::Gt
            | Token::GtEq => Precedence::Like,
            _ => return None,
        };
        Some(Ok(self.prec_value(above) - 1))
    }

    fn parse_data_type(
        &self,
        _parser: &mut Parser<'_>,
    ) -> Option<std::result::Result<DataType, ParserError>> {
        self.attempts.parse_data_type()
    }

    fn parse_prefix(
        &self,
        parser: &mut Parser<'_>,
    ) -> Option<std::result::Result<Expr, ParserError>> {
        // `FROM` also precedes values, as in `IS DISTINCT FROM`.
        if is_hexadecimal(&parser.peek_token_ref().token) {
            return Some(parser.expected("a value that is not hexadecimal", parser.peek_token()));
        }
        self.attempts.parse_prefix(parser)
    }
}
