//! Keeps a statement from overflowing the stack.
//!
//! The limits of sqlparser are not enough. Some of its rules call themselves without counting. It also reads a chain such as
//! `1+1+…` or `t PIVOT(…) PIVOT(…) …` in a loop, and then prints and drops the resulting tree recursively. So brackets are
//! counted before it runs, and it runs on a stack that has room for one level per token.

use crate::error::{Result, refuse};
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// Deepest nesting of brackets, and of the operations of an expression.
pub(crate) const DEPTH_MAX: usize = 64;
/// The parser also counts the query and the types that it tries. It gets more levels, so that our limit decides.
pub(crate) const PARSER_DEPTH_MAX: usize = DEPTH_MAX + 8;
/// Bounds the length of chains.
pub(crate) const TOKENS_MAX: usize = 4096;
/// Without optimization, a level of the parser takes up to about 200 KiB, and printing a level of a tree 9 KiB.
const STACK_BYTES: usize = PARSER_DEPTH_MAX * (256 << 10) + TOKENS_MAX * (12 << 10);

pub(crate) const TOO_DEEP: &str = "the statement is nested too deeply: simplify it";

pub(crate) fn check_brackets(tokens: &[TokenWithSpan]) -> Result<()> {
    let mut depth = 0_usize;
    for token in tokens {
        match token.token {
            Token::LParen | Token::LBracket | Token::LBrace => depth += 1,
            Token::RParen | Token::RBracket | Token::RBrace => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
    }
    Ok(())
}

/// Runs work on a syntax tree. Only the pages that it touches take memory, and they are freed when it returns.
pub(crate) fn on_own_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(STACK_BYTES, work)
}
