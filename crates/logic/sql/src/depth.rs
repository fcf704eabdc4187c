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
/// Most expressions that the parser may begin. It backtracks, which can take exponential time.
const ATTEMPTS_MAX: usize = 8 * TOKENS_MAX;

pub(crate) const TOO_DEEP: &str = "the statement is nested too deeply: simplify it";

/// Whether brackets are nested too deeply for the parser.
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

/// Runs `work` on a stack that fits a syntax tree with this number of `tokens`. Only the pages that it touches take memory,
/// and they are freed when it returns.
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
    /// Set while `parse_prefix` calls the library, whose first callback must not be counted again.
    is_delegating: Cell<bool>,
    was_too_deep: Cell<bool>,
}

impl ParseAttempts {
    /// Begins the count for one statement.
    pub fn new(checkpoint: Checkpoint) -> Self {
        Self { steps: StepCounter::new(checkpoint), ..Self::default() }
    }

    /// Implements `Dialect::parse_data_type`. It only stops a parser that has run out of steps.
    pub fn parse_data_type(&self) -> Option<Result<DataType, ParserError>> {
        self.steps.take(1);
        self.are_exhausted().then_some(Err(ParserError::RecursionLimitExceeded))
    }

    /// Implements `Dialect::parse_prefix`. It counts the attempt, and lets the library parse.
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

    /// Whether the parser was stopped, in which case its result must be ignored.
    pub fn are_exhausted(&self) -> bool {
        self.count.get() > ATTEMPTS_MAX || self.steps.check().is_err()
    }

    /// Whether the parser has hit its depth limit. It then takes `CASE` or `NOT` for a column, and reports a misleading
    /// syntax error.
    pub fn were_too_deep(&self) -> bool {
        self.was_too_deep.get()
    }
}
