//! Divides a JSON document into tokens.

use crate::script::sandbox::number::{named, parse_prefix};
use std::borrow::Cow;

pub(super) enum Token<'a> {
    ObjectBegin,
    ObjectEnd,
    ArrayBegin,
    ArrayEnd,
    Colon,
    Comma,
    Text(Cow<'a, [u8]>),
    Number(f64),
    Boolean(bool),
    Null,
    End,
    /// It says what is wrong.
    Invalid(&'static str),
}

impl Token<'_> {
    /// What an error calls it.
    pub(super) fn name(&self) -> &'static str {
        match *self {
            Self::ObjectBegin => "T_OBJ_BEGIN",
            Self::ObjectEnd => "T_OBJ_END",
            Self::ArrayBegin => "T_ARR_BEGIN",
            Self::ArrayEnd => "T_ARR_END",
            Self::Colon => "T_COLON",
            Self::Comma => "T_COMMA",
            Self::Text(_) => "T_STRING",
            Self::Number(_) => "T_NUMBER",
            Self::Boolean(_) => "T_BOOLEAN",
            Self::Null => "T_NULL",
            Self::End => "T_END",
            Self::Invalid(problem) => problem,
        }
    }
}

pub(super) struct Tokens<'a> {
    text: &'a [u8],
    /// Whether to accept what only `strtod` takes for a number, such as `+1`, `0x1f` and `nan`.
    any_number: bool,
    /// The offset of what is not read yet.
    at: usize,
}

impl<'a> Tokens<'a> {
    /// As in Redis, a zero byte ends the document.
    pub(super) fn new(text: &'a [u8], any_number: bool) -> Self {
        Self { text: &text[..memchr::memchr(0, text).unwrap_or(text.len())], any_number, at: 0 }
    }

    /// The next token, and the offset at which it begins or becomes invalid.
    pub(super) fn read(&mut self) -> (Token<'a>, usize) {
        while matches!(self.text.get(self.at), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        let (start, rest) = (self.at, self.rest());
        let (token, length) = match rest.first() {
            None => (Token::End, 0),
            Some(b'{') => (Token::ObjectBegin, 1),
            Some(b'}') => (Token::ObjectEnd, 1),
            Some(b'[') => (Token::ArrayBegin, 1),
            Some(b']') => (Token::ArrayEnd, 1),
            Some(b':') => (Token::Colon, 1),
            Some(b',') => (Token::Comma, 1),
            Some(b'"') => {
                return match self.string() {
                    Ok(text) => (Token::Text(text), start),
                    Err(problem) => (Token::Invalid(problem), self.at),
                };
            }
            _ if rest.starts_with(b"true") => (Token::Boolean(true), 4),
            _ if rest.starts_with(b"false") => (Token::Boolean(false), 5),
            _ if rest.starts_with(b"null") => (Token::Null, 4),
            _ => match self.number() {
                Ok((number, length)) => (Token::Number(number), length),
                Err(problem) => (Token::Invalid(problem), 0),
            },
        };
        self.at += length;
        (token, start)
    }

    fn rest(&self) -> &'a [u8] {
        &self.text[self.at..]
    }

    /// The number here, and its length.
    fn number(&self) -> Result<(f64, usize), &'static str> {
        let rest = self.rest();
        let unsigned = rest.strip_prefix(b"-").unwrap_or(rest);
        let is_foreign = rest.starts_with(b"+")
            || matches!(unsigned, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
            || named(unsigned).is_some();
        let begins_well = matches!(rest.first(), Some(b'-' | b'0'..=b'9'));
        match (begins_well, is_foreign, self.any_number) {
            (true, false, _) | (_, true, true) => parse_prefix(rest).ok_or("invalid number"),
            (true, true, false) => Err("invalid number"),
            _ => Err("invalid token"),
        }
    }

    /// Reads from a quote to the next. The result is never longer than the document.
    fn string(&mut self) -> Result<Cow<'a, [u8]>, &'static str> {
        self.at += 1;
        let mut unescaped: Vec<u8> = Vec::new();
        loop {
            let rest = self.rest();
            let plain = &rest[..memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len())];
            self.at += plain.len();
            let Some(&stop) = rest.get(plain.len()) else { return Err("unexpected end of string") };
            if stop == b'"' && unescaped.is_empty() {
                self.at += 1;
                return Ok(Cow::Borrowed(plain));
            }
            unescaped.extend_from_slice(plain);
            if stop == b'"' {
                self.at += 1;
                return Ok(Cow::Owned(unescaped));
            }
            let (character, length) = escape(self.rest())?;
            unescaped.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            self.at += length;
        }
    }
}

/// The character for the escape sequence at the start of `text`, and the length of that sequence.
fn escape(text: &[u8]) -> Result<(char, usize), &'static str> {
    let character = match text.get(1).copied() {
        Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
        Some(b'b') => '\x08',
        Some(b'f') => '\x0c',
        Some(b'n') => '\n',
        Some(b'r') => '\r',
        Some(b't') => '\t',
        Some(b'u') => return unicode(text).ok_or("invalid unicode escape code"),
        _ => return Err("invalid escape code"),
    };
    Ok((character, 2))
}

/// A character beyond 16 bits is written as two sequences, its surrogates.
fn unicode(text: &[u8]) -> Option<(char, usize)> {
    let units = [Some(code_unit(text)?), code_unit(&text[6..])];
    let character = char::decode_utf16(units.into_iter().flatten()).next()?.ok()?;
    Some((character, 6 * character.len_utf16()))
}

fn code_unit(text: &[u8]) -> Option<u16> {
    let mut bytes = [0_u8; 2];
    hex::decode_to_slice(text.strip_prefix(b"\\u")?.get(..4)?, &mut bytes).ok()?;
    Some(u16::from_be_bytes(bytes))
}
