//! Reads the words, names, types and expressions of a statement.

use crate::error::{Result, excerpt, refuse_as, refuse_feature};
use crate::lower::named;
use crate::parse::syntax_error;
use isotherm_pgtypes::SqlState;
use isotherm_schema::ColumnType;
use sqlparser::ast::Expr;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

/// The precedence of comparisons. A default ends before such an operator, or `DEFAULT 0 NOT NULL` would be one expression.
const COMPARISON: u8 = 20;

/// The first words of PostgreSQL's clauses and objects that do not exist here, and what to do without them.
const LACKING: [(&str, &str); 9] = [
    ("unique", "only the primary key is unique, so make these columns the primary key"),
    ("references foreign", "there are no foreign keys, so leave it out"),
    (
        "generated identity sequence",
        "let the writer compute the value, or use a uuid with DEFAULT gen_random_uuid()",
    ),
    ("index", "a search by a column needs none, and CREATE COUNTER keeps totals"),
    ("temp temporary unlogged global local", "create an ordinary table, and drop it later"),
    ("as like of inherits", "name the columns, and copy rows with INSERT … SELECT"),
    ("role user group owner policy", "the command `isotherm user` manages users and their rights"),
    (
        "aggregate cast collation database domain event extension function language materialized operator or \
         procedure publication recursive rule schema server statistics subscription system trigger type view",
        "there are only tables and counters",
    ),
    (
        "attach cluster collate compression continue deferrable detach disable enable exclude force include inherit \
         initially no not nulls on partition replica reset restart set storage tablespace using validate with without",
        "leave it out",
    ),
];

pub(super) struct Reader<'a> {
    pub text: &'a str,
    pub parser: Parser<'a>,
}

impl Reader<'_> {
    /// The word that is `skipped` tokens ahead. Empty for a name in quotes, and for other tokens.
    fn word_at(&self, skipped: usize) -> &str {
        match &self.parser.peek_nth_token_ref(skipped).token {
            Token::Word(word) if word.quote_style.is_none() => &word.value,
            _ => "",
        }
    }

    /// Whether these `words` come next.
    pub fn peek(&self, words: &str) -> bool {
        words.split(' ').enumerate().all(|(at, word)| self.word_at(at) == word)
    }

    /// Takes these `words` if they all come next.
    pub fn take(&mut self, words: &str) -> bool {
        let are_next = self.peek(words);
        for _ in words.split(' ').filter(|_| are_next) {
            self.parser.next_token();
        }
        are_next
    }

    pub fn take_token(&mut self, token: Token) -> bool {
        self.parser.consume_token(&token)
    }

    pub fn expect(&mut self, words: &str) -> Result<()> {
        if self.take(words) { Ok(()) } else { self.unexpected(&words.to_uppercase()) }
    }

    pub fn expect_token(&mut self, token: Token) -> Result<()> {
        if self.parser.consume_token(&token) { Ok(()) } else { self.unexpected(&token.to_string()) }
    }

    /// The error for the next token. It is no syntax error if PostgreSQL may know a clause that begins with it.
    pub fn unexpected<T>(&self, expected: &str) -> Result<T> {
        let word = self.word_at(0);
        match LACKING.iter().find(|(words, _)| words.split(' ').any(|own| own == word)) {
            Some((_, advice)) => {
                let words = [word, self.word_at(1)].join(" ").trim().to_uppercase();
                refuse_feature(format!("{} is not supported here: {advice}", excerpt(words)))
            }
            None => self.parsed(self.parser.expected(expected, self.parser.peek_token())),
        }
    }

    fn parsed<T>(&self, outcome: std::result::Result<T, ParserError>) -> Result<T> {
        outcome.map_err(|error| syntax_error(self.text, error))
    }

    pub fn name(&mut self) -> Result<String> {
        match self.parser.peek_token().token {
            Token::Word(word) if matches!(word.quote_style, None | Some('"')) => {
                self.parser.next_token();
                Ok(word.value)
            }
            _ => self.unexpected("a name"),
        }
    }

    /// The name of a table or a counter, which may follow that of the only schema.
    pub fn relation(&mut self) -> Result<String> {
        let first = self.name()?;
        match self.take_token(Token::Period) {
            false => Ok(first),
            true if first == "public" => self.name(),
            true => refuse_as(
                SqlState::INVALID_SCHEMA_NAME,
                format!("schema \"{}\" does not exist: all tables are in public", excerpt(first)),
            ),
        }
    }

    /// One or more items between commas.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut all = vec![item(self)?];
        while self.take_token(Token::Comma) {
            all.push(item(self)?);
        }
        Ok(all)
    }

    pub fn in_parentheses<T>(&mut self, inner: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect_token(Token::LParen)?;
        let inner = inner(self)?;
        self.expect_token(Token::RParen).map(|()| inner)
    }

    pub fn column_type(&mut self) -> Result<ColumnType> {
        if self.word_at(0).contains("serial") {
            return refuse_feature(
                "serial is not supported, because there are no sequences: use an id of the sender, or a uuid with DEFAULT gen_random_uuid()",
            );
        }
        let written = self.parser.parse_data_type();
        let written = self.parsed(written)?;
        let kind = named(&written).ok().and_then(|(scalar, numbers)| {
            let numbers: Option<Vec<u16>> =
                numbers.into_iter().map(|own| own.try_into().ok()).collect();
            ColumnType::of_scalar(scalar, &numbers?)
        });
        let Some(kind) = kind else {
            let (written, names) = (excerpt(written), ColumnType::NAMES);
            return refuse_feature(format!("the type {written} is not supported: use {names}"));
        };
        Ok(kind)
    }

    pub fn expression(&mut self) -> Result<Expr> {
        let expr = self.parser.parse_expr();
        self.parsed(expr)
    }

    pub fn default_expression(&mut self) -> Result<Box<Expr>> {
        let expr = self.parser.parse_subexpr(COMPARISON);
        self.parsed(expr).map(Box::new)
    }

    pub fn string(&mut self) -> Result<String> {
        let Token::SingleQuotedString(text) = self.parser.peek_token().token else {
            return self.unexpected("a text in single quotes");
        };
        self.parser.next_token();
        Ok(text)
    }

    /// A number with its sign, if one comes next.
    pub fn number(&mut self) -> Result<Option<String>> {
        let sign = if self.take_token(Token::Minus) { "-" } else { "" };
        match self.parser.peek_token().token {
            Token::Number(digits, false) => {
                self.parser.next_token();
                Ok(Some(format!("{sign}{}", digits.replace('_', ""))))
            }
            _ if sign.is_empty() => Ok(None),
            _ => self.unexpected("a number"),
        }
    }

    pub fn end(&mut self) -> Result<()> {
        let has_ended = self.take_token(Token::SemiColon);
        match self.parser.peek_token().token {
            Token::EOF => Ok(()),
            _ if has_ended => refuse_feature("more than one statement is not supported"),
            _ => self.unexpected("the end of the statement"),
        }
    }
}
