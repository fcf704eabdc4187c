//! Lua's string patterns. The matcher of the interpreter cannot be interrupted while it backtracks, and its
//! recursion can overflow the stack of the thread.

use super::budget::Budget;
use mlua::{Error, Result};
use std::ops::Range;

const DEPTH_MAX: usize = 200;
const CAPTURES_MAX: usize = 32;
/// Bytes that are looked at between two checks of the budget.
const WORK_PER_CHECK: usize = 4096;

/// What a pair of parentheses has matched.
#[derive(Clone, Copy)]
pub(super) enum Capture {
    Open(usize),
    Text(usize, usize),
    Position(usize),
}

/// Searches in a text.
pub(super) struct Matcher<'a> {
    text: &'a [u8],
    budget: &'a Budget,
    work: usize,
    /// The captures of the match that was found.
    pub(super) captures: Vec<Capture>,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(text: &'a [u8], budget: &'a Budget) -> Self {
        Self { text, budget, work: 0, captures: Vec::new() }
    }

    /// The first match that begins at the offset `from` or later.
    pub(super) fn find(&mut self, pattern: &[u8], from: usize) -> Result<Option<Range<usize>>> {
        self.captures.clear();
        let anchored = pattern.strip_prefix(b"^");
        for start in from..=self.text.len() {
            if let Some(end) = self.end_of(anchored.unwrap_or(pattern), start, 0)? {
                return Ok(Some(start..end));
            }
            if anchored.is_some() {
                break;
            }
        }
        Ok(None)
    }

    /// Counts `work`, and fails if the script has to end.
    pub(super) fn spend(&mut self, work: usize) -> Result<()> {
        self.work += work;
        if self.work >= WORK_PER_CHECK {
            self.work = 0;
            self.budget.check()?;
        }
        Ok(())
    }

    /// Where a match that begins at `at` ends. Without a match, the captures are left as they were.
    fn end_of(&mut self, mut pattern: &[u8], mut at: usize, depth: usize) -> Result<Option<usize>> {
        if depth > DEPTH_MAX {
            return Err(Error::runtime("ERR pattern too complex"));
        }
        let depth = depth + 1;
        loop {
            self.spend(1)?;
            let (length, rest) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', rest @ ..] => {
                    return self.open(Capture::Position(at), rest, at, depth);
                }
                [b'(', rest @ ..] => return self.open(Capture::Open(at), rest, at, depth),
                [b')', rest @ ..] => return self.close(rest, at, depth),
                [b'%', b'b', open, close, rest @ ..] => (self.balanced(*open, *close, at)?, rest),
                [b'%', b'b', ..] => return Err(Error::runtime("ERR unbalanced pattern")),
                [b'%', b'f', b'[', ..] => {
                    let (set, rest) = split_class(&pattern[2..])?;
                    self.spend(set.len())?;
                    let has = |byte: Option<&u8>| contains(set, byte.copied().unwrap_or(0));
                    ((!has(self.text[..at].last()) && has(self.text.get(at))).then_some(0), rest)
                }
                [b'%', b'f', ..] => {
                    return Err(Error::runtime("ERR missing '[' after '%f' in pattern"));
                }
                [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.back_reference(*digit, at)?, rest),
                _ => match split_class(pattern)? {
                    (class, [how @ (b'?' | b'*' | b'+'), rest @ ..]) => {
                        return self.longest(class, *how, rest, at, depth);
                    }
                    (class, [b'-', rest @ ..]) => return self.shortest(class, rest, at, depth),
                    (class, rest) => (self.accepts(class, at)?.then_some(1), rest),
                },
            };
            let Some(length) = length else { return Ok(None) };
            at += length;
            pattern = rest;
        }
    }

    fn accepts(&mut self, class: &[u8], at: usize) -> Result<bool> {
        self.spend(class.len())?;
        Ok(self.text.get(at).is_some_and(|byte| contains(class, *byte)))
    }

    fn longest(
        &mut self,
        class: &[u8],
        how: u8,
        rest: &[u8],
        at: usize,
        depth: usize,
    ) -> Result<Option<usize>> {
        let mut most = 0;
        while (how != b'?' || most == 0) && self.accepts(class, at + most)? {
            most += 1;
        }
        for count in (usize::from(how == b'+')..=most).rev() {
            if let Some(end) = self.end_of(rest, at + count, depth)? {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    fn shortest(
        &mut self,
        class: &[u8],
        rest: &[u8],
        mut at: usize,
        depth: usize,
    ) -> Result<Option<usize>> {
        loop {
            let end = self.end_of(rest, at, depth)?;
            if end.is_some() || !self.accepts(class, at)? {
                return Ok(end);
            }
            at += 1;
        }
    }

    fn open(
        &mut self,
        capture: Capture,
        rest: &[u8],
        at: usize,
        depth: usize,
    ) -> Result<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(Error::runtime("ERR too many captures"));
        }
        self.captures.push(capture);
        let end = self.end_of(rest, at, depth)?;
        if end.is_none() {
            self.captures.pop();
        }
        Ok(end)
    }

    fn close(&mut self, rest: &[u8], at: usize, depth: usize) -> Result<Option<usize>> {
        let open =
            self.captures.iter().enumerate().rev().find_map(|(index, capture)| match capture {
                Capture::Open(start) => Some((index, *start)),
                _ => None,
            });
        let (index, start) = open.ok_or_else(|| Error::runtime("ERR invalid pattern capture"))?;
        self.captures[index] = Capture::Text(start, at);
        let end = self.end_of(rest, at, depth)?;
        if end.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(end)
    }

    /// The length of the text from `open` to the `close` that belongs to it.
    fn balanced(&mut self, open: u8, close: u8, at: usize) -> Result<Option<usize>> {
        let text = self.text;
        let Some(inside) = text[at..].strip_prefix(&[open]) else { return Ok(None) };
        let mut level = 1_usize;
        for (index, byte) in inside.iter().enumerate() {
            self.spend(1)?;
            level = if *byte == close { level - 1 } else { level + usize::from(*byte == open) };
            if level == 0 {
                return Ok(Some(index + 2));
            }
        }
        Ok(None)
    }

    /// The length of an earlier capture, if the text repeats it at `at`.
    fn back_reference(&mut self, digit: u8, at: usize) -> Result<Option<usize>> {
        match self.captures.get(usize::from(digit.wrapping_sub(b'1'))).copied() {
            Some(Capture::Text(start, end)) => {
                self.spend(end - start)?;
                Ok(self.text[at..].starts_with(&self.text[start..end]).then_some(end - start))
            }
            Some(Capture::Position(_)) => Ok(None),
            _ => Err(Error::runtime("ERR invalid capture index")),
        }
    }
}

/// Splits the first character class off a pattern that is not empty.
fn split_class(pattern: &[u8]) -> Result<(&[u8], &[u8])> {
    let length = match pattern {
        [b'%'] => return Err(Error::runtime("ERR malformed pattern (ends with '%')")),
        [b'%', ..] => 2,
        [b'[', rest @ ..] => {
            let first = 1 + usize::from(rest.starts_with(b"^"));
            let mut at = first;
            loop {
                match pattern.get(at) {
                    None => return Err(Error::runtime("ERR malformed pattern (missing ']')")),
                    Some(b']') if at > first => break at + 1,
                    Some(b'%') => at += 2,
                    Some(_) => at += 1,
                }
            }
        }
        _ => 1,
    };
    Ok(pattern.split_at(length))
}

fn contains(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', name] => named_contains(*name, byte),
        [b'[', b'^', set @ .., b']'] => !set_contains(set, byte),
        [b'[', set @ .., b']'] => set_contains(set, byte),
        _ => class.first() == Some(&byte),
    }
}

fn set_contains(mut set: &[u8], byte: u8) -> bool {
    loop {
        let (found, rest) = match set {
            [] => return false,
            [b'%', name, rest @ ..] => (named_contains(*name, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [one, rest @ ..] => (*one == byte, rest),
        };
        if found {
            return true;
        }
        set = rest;
    }
}

fn named_contains(name: u8, byte: u8) -> bool {
    let found = match name.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return name == byte,
    };
    found != name.is_ascii_uppercase()
}
