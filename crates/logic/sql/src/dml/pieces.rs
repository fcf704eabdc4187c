//! Divides a long `INSERT` into short ones, because a syntax tree takes hundreds of times the memory of its text.

use super::text::Lexemes;
use crate::error::{Result, refuse_as};
use isotherm_pgtypes::SqlState;
use isotherm_types::limits::SQL_BYTES_MAX;
use std::borrow::Cow;
use std::ops::Range;

/// Longest statement that writes, in bytes. One that needs a scan has the limits of a query.
pub const WRITE_BYTES_MAX: usize = 1 << 20;
/// Most parameters of such a statement, as in PostgreSQL.
pub const WRITE_PARAMETERS_MAX: usize = 65_535;
/// A piece ends with the row that reaches this number of tokens.
const PIECE_TOKENS: usize = 2048;

/// The rows of `INSERT … VALUES` in groups, each with its number of tokens. `None` for any other statement.
fn groups(text: &str) -> Option<Vec<(Range<usize>, usize)>> {
    let mut outer = Lexemes::of(text).filter(|own| own.depth == 0);
    outer.next().filter(|own| own.is_among(&["insert"]))?;
    let values = outer.find(|own| own.is_among(&["values", "select", "with"]))?;
    let mut counted = values.is_among(&["values"]).then_some(values.tokens)?;
    let (mut groups, mut start) = (Vec::new(), None);
    loop {
        let first = outer.next().filter(|own| own.text == "(")?;
        let last = outer.next()?;
        let place = *start.get_or_insert(first.place.start)..last.place.end;
        let next = outer.next();
        let goes_on = next.as_ref().is_some_and(|own| own.text == ",");
        if !goes_on || last.tokens - counted >= PIECE_TOKENS {
            groups.push((place, last.tokens - counted));
            (start, counted) = (None, last.tokens);
        }
        if !goes_on {
            return next
                .is_none_or(|own| own.is_among(&["on", "returning", ";"]))
                .then_some(groups);
        }
    }
}

fn count_tokens(text: &str) -> usize {
    // The sign at the end makes white space before it count.
    Lexemes::of(&format!("{text}\n;")).last().map_or(0, |own| own.tokens)
}

/// Statements that have the rows of `text` together. The first has all its other clauses.
pub(super) fn pieces(text: &str) -> Result<Vec<Cow<'_, str>>> {
    if text.len() <= PIECE_TOKENS {
        return Ok(vec![text.into()]);
    }
    let too_long = |why: String| refuse_as(SqlState::PROGRAM_LIMIT_EXCEEDED, why);
    if text.len() > WRITE_BYTES_MAX {
        return too_long(format!(
            "the statement has more than {WRITE_BYTES_MAX} bytes: divide it, pass long values as parameters, or use COPY"
        ));
    }
    let groups = groups(text).unwrap_or_default();
    let mut all = vec![Cow::from(text)];
    if let [(first, _), .., (last, _)] = &groups[..] {
        all[0] = [&text[..first.end], &text[last.end..]].concat().into();
        let later = groups[1..].iter().map(|(place, _)| &text[place.clone()]);
        all.extend(later.map(|rows| Cow::from(format!("INSERT INTO t VALUES {rows}"))));
    }
    if groups.iter().map(|own| own.1).fold(count_tokens(&all[0]), usize::max) > SQL_BYTES_MAX {
        return too_long(format!(
            "the statement has more than {SQL_BYTES_MAX} bytes beside its texts and its further rows: shorten it"
        ));
    }
    Ok(all)
}
