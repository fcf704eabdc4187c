//! `string.gsub` with a string as the replacement. A loop in Lua is too slow for large values.

use super::budget::{Budget, Buffer};
use super::matcher::{Capture, Matcher};
use mlua::{Error, Lua, LuaString, Result};
use std::borrow::Cow;

/// A text, a pattern, its replacement, and the most matches to replace.
pub(super) type Replace = (LuaString, LuaString, LuaString, f64);

/// Returns the new text and the number of matches.
pub(super) fn replace(
    lua: &Lua,
    (text, pattern, template, most): Replace,
    budget: &Budget,
) -> Result<(LuaString, usize)> {
    let (text, pattern, template) = (text.as_bytes(), pattern.as_bytes(), template.as_bytes());
    let mut result = Buffer::new(lua, budget);
    let mut matcher = Matcher::new(&text, budget);
    let (mut count, mut copied, mut from) = (0, 0, 0);
    while count < most as usize
        && let Some(found) = matcher.find(&pattern, from)?
    {
        result.append(&text[copied..found.start])?;
        let mut rest = &template[..];
        while let Some(at) = memchr::memchr(b'%', rest).filter(|at| at + 1 < rest.len()) {
            matcher.spend(1)?;
            result.append(&rest[..at])?;
            let whole = &text[found.clone()];
            result.append(&expand(rest[at + 1], &text, whole, &matcher.captures)?)?;
            rest = &rest[at + 2..];
        }
        result.append(rest)?;
        (count, copied, from) = (count + 1, found.end, found.end.max(found.start + 1));
    }
    result.append(&text[copied..])?;
    Ok((result.finish(lua)?, count))
}

/// What `%` and `name` stand for, after a match of `whole` in `text`.
fn expand<'a>(
    name: u8,
    text: &'a [u8],
    whole: &'a [u8],
    captures: &[Capture],
) -> Result<Cow<'a, [u8]>> {
    Ok(match name {
        b'0' => whole.into(),
        b'1' if captures.is_empty() => whole.into(),
        b'1'..=b'9' => match captures.get(usize::from(name - b'1')).copied() {
            Some(Capture::Text(start, end)) => Cow::Borrowed(&text[start..end]),
            Some(Capture::Position(at)) => (at + 1).to_string().into_bytes().into(),
            Some(Capture::Open(_)) => return Err(Error::runtime("ERR unfinished capture")),
            None => return Err(Error::runtime("ERR invalid capture index")),
        },
        _ => vec![name].into(),
    })
}
