//! Keeps a statement from overflowing the stack.
//!
//! The limits of sqlparser are not enough. Some of its rules call themselves without counting. It also reads a chain such as
//! `1+1+…` or `t PIVOT(…) PIVOT(…) …` in a loop, and then prints and drops the resulting tree recursively. So brackets are
//! counted before it runs, and it runs on a stack that has room for one level per token. The catalog has another dialect,
//! and the same guards.

use crate::steps::{Checkpoint, StepCounter};
use sqlparser::ast::{DataType, Expr};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};
use std::cell::Cell;

/// Deepest nesting of brackets, and of the operations of an expression.
pub(crate) const DEPTH_MAX: usize = 64;
/// The parser also counts the query and the types that it tries. It gets more levels, so that our limit decides.
pub const PARSER_DEPTH_MAX: usize = DEPTH_MAX + 8;
/// Bounds the length of chains.
pub(crate) const TOKENS_MAX: usize = 4096;
/// The parser backtracks, which can take exponential time. It may begin so many expressions.
const ATTEMPTS_MAX: usize = 8 * TOKENS_MAX;

pub(crate) const TOO_DEEP: &str = "the statement is nested too deeply: simplify it";

/// Whether they are nested too deeply for the parser.
pub fn has_deep_brackets(tokens: &[TokenWithSpan]) -> bool {
    let mut depth = 0_usize;
    tokens.iter().any(|token| {
        match token.token {
            Token::LParen | Token::LBracket | Token::LBrace => depth += 1,
            Token::RParen | Token::RBracket | Token::RBrace => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth > DEPTH_MAX
    })
}

/// Runs work on a syntax tree of so many tokens. Only the pages that it touches take memory, and they are freed when it returns.
pub fn on_stack_for<T>(tokens: usize, work: impl FnOnce() -> T) -> T {
    // Without optimization, a level of the parser takes up to about 200 KiB, and printing a level of a tree 9 KiB.
    stacker::grow(PARSER_DEPTH_MAX * (256 << 10) + tokens * (12 << 10), work)
}

pub(crate) fn on_own_stack<T>(work: impl FnOnce() -> T) -> T {
    on_stack_for(TOKENS_MAX, work)
}

/// Counts the expressions that the parser begins, and sees their errors.
#[derive(Debug, Default)]
pub struct ParseAttempts {
    /// Also counts the operators and the types that the parser looks for.
    pub steps: StepCounter,
    count: Cell<usize>,
    /// The next call of `parse_prefix` comes from that function itself.
    is_delegating: Cell<bool>,
    was_too_deep: Cell<bool>,
}

impl ParseAttempts {
    /// For one statement.
    pub fn new(checkpoint: Checkpoint) -> Self {
        Self { steps: StepCounter::new(checkpoint), ..Self::default() }
    }

    /// For the method of this name in a dialect. It only stops a parser that has run out of steps.
    pub fn parse_data_type(&self) -> Option<Result<DataType, ParserError>> {
        self.steps.take(1);
        self.are_exhausted().then_some(Err(ParserError::RecursionLimitExceeded))
    }

    /// For the method of this name in a dialect. It lets the library do the work.
    pub fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        if self.is_delegating.take() {
            return None;
        }
        self.count.update(|count| count + 1);
        self.steps.take(1);
        if self.are_exhausted() {
            return Some(Err(ParserError::RecursionLimitExceeded));
        }
        self.is_delegating.set(true);
        let parsed = parser.parse_prefix();
        if let Err(ParserError::RecursionLimitExceeded) = parsed {
            self.was_too_deep.set(true);
        }
        Some(parsed)
    }

    /// If so, the result of the parser means nothing.
    pub fn are_exhausted(&self) -> bool {
        self.count.get() > ATTEMPTS_MAX || self.steps.check().is_err()
    }

    /// At its limit the parser takes `CASE` or `NOT` for a column, and then blames the syntax.
    pub fn were_too_deep(&self) -> bool {
        self.was_too_deep.get()
    }
}
