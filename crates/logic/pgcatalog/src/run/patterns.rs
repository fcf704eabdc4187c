//! `LIKE` and regular expressions.

use super::budget::Budget;
use crate::error::{Result, error, fail, unsupported};
use isotherm_pgtypes::SqlState;
use regex_lite::{Regex, RegexBuilder};
use std::collections::HashMap;

const PATTERN_BYTES_MAX: usize = 2048;
/// Most groups in a pattern. A search keeps two positions for each group in each state.
const GROUPS_MAX: usize = 16;
const COMPILED_BYTES_MAX: usize = 96 << 10;
/// An upper bound of the states of a compiled pattern.
const STATES_MAX: usize = COMPILED_BYTES_MAX / 24;
const KEPT_MAX: usize = 32;

/// The compiled patterns.
#[derive(Default)]
pub(super) struct Patterns {
    compiled: HashMap<String, Regex>,
    /// The memory that the patterns take, and the most that they have taken.
    bytes: usize,
    charged: usize,
}

impl Patterns {
    /// `symbol` is `~` or, for `LIKE`, `~~`. A `!` before it negates it, and a `*` after it ignores case.
    pub fn test(
        &mut self,
        symbol: &str,
        text: &str,
        pattern: &str,
        escape: &str,
        budget: &mut Budget<'_>,
    ) -> Result<bool> {
        let is_like = symbol.contains("~~");
        let groups = if is_like { 0 } else { pattern.matches('(').count() };
        if pattern.len() > PATTERN_BYTES_MAX || groups > GROUPS_MAX {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "a pattern has more than {PATTERN_BYTES_MAX} bytes or {GROUPS_MAX} groups: shorten it"
            );
        }
        let flags = if symbol.ends_with('*') { "(?si)" } else { "(?s)" };
        let source = flags.to_owned()
            + &if is_like { of_like(pattern, escape)? } else { of_regex(pattern)? };
        let states = if !is_like && pattern.contains('{') { STATES_MAX } else { 2 * source.len() };
        budget.spend(states * (text.len() + 1) / 16)?;
        if !self.compiled.contains_key(&source) {
            if self.compiled.len() == KEPT_MAX {
                self.compiled.clear();
                self.bytes = 0;
            }
            self.bytes += states * (groups + 3) * 32;
            let mark = budget.held;
            budget.hold(self.bytes.saturating_sub(self.charged))?;
            budget.keep(mark);
            budget.spend(states)?;
            self.charged = self.charged.max(self.bytes);
            let regex = RegexBuilder::new(&source).size_limit(COMPILED_BYTES_MAX).build();
            let regex = regex.map_err(|cause| {
                error(
                    SqlState::INVALID_REGULAR_EXPRESSION,
                    &format!("invalid regular expression: {cause}"),
                )
            })?;
            self.compiled.insert(source.clone(), regex);
        }
        Ok(self.compiled[&source].is_match(text) != symbol.starts_with('!'))
    }
}

fn of_like(pattern: &str, escape: &str) -> Result<String> {
    if escape.chars().nth(1).is_some() {
        fail!(DATA_EXCEPTION, "ESCAPE takes at most one character");
    }
    let (mut source, mut is_escaped) = ("^".to_owned(), false);
    for c in pattern.chars() {
        match (std::mem::take(&mut is_escaped), c) {
            (false, _) if escape.starts_with(c) => is_escaped = true,
            (false, '%') => source.push_str(".*"),
            (false, '_') => source.push('.'),
            _ if c.is_alphanumeric() => source.push(c),
            _ => source.push_str(&regex_lite::escape(&c.to_string())),
        }
    }
    if is_escaped {
        fail!(DATA_EXCEPTION, "LIKE pattern must not end with escape character");
    }
    Ok(source + "$")
}

/// Refuses the escapes that mean something else to the library than to PostgreSQL.
fn of_regex(pattern: &str) -> Result<String> {
    let mut chars = pattern.chars();
    while chars.any(|c| c == '\\') {
        if let Some(c @ ('b' | 'B' | '<' | '>' | 'x')) = chars.next() {
            return Err(unsupported(format_args!("\\{c} in a regular expression")));
        }
    }
    Ok(pattern.to_owned())
}
