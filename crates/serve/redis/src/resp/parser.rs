//! Parses requests from bytes that arrive in any pieces.
//!
//! It keeps its place between pieces, so its time is linear. Memory follows the bytes that have arrived, never a length
//! that the client announces. Every argument has an allocation of its own, so keeping one does not keep a buffer.

use super::inline;
use bytes::Bytes;
use isotherm_types::limits::REQUEST_BYTES_MAX;
use isotherm_values::parse_integer;
use std::borrow::Cow;
use std::mem;

/// Arguments of a request, with the name of the command. Together they have at most `REQUEST_BYTES_MAX`.
const ARGUMENTS_MAX: usize = 128 * 1024;
/// An inline command, or a line with a length.
const LINE_BYTES_MAX: usize = 64 << 10;
/// The limits before `AUTH`. That on bytes applies to lines, too.
const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;
const UNAUTHENTICATED_BYTES_MAX: usize = 16 << 10;
/// Arguments for which there is room before they arrive.
const USUAL_ARGUMENTS: usize = 8;

/// Why the rest of a connection cannot be parsed. The texts are those of Redis, where it has the same limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProtocolError {
    #[error("invalid multibulk length")]
    Count,
    #[error("invalid bulk length")]
    Length,
    #[error("invalid multibulk length: a command has at most {} arguments", ARGUMENTS_MAX)]
    TooManyArguments,
    #[error("invalid bulk length: a command has at most {} bytes", REQUEST_BYTES_MAX)]
    TooManyBytes,
    #[error("unauthenticated {0} length")]
    Unauthenticated(&'static str),
    #[error("too big {0}")]
    LongLine(&'static str),
    #[error("expected '$', got '{0}'")]
    NotAString(char),
    #[error("expected CRLF after a bulk string")]
    Unterminated,
    #[error("unbalanced quotes in request")]
    Quotes,
    /// A web page can make a browser send commands in the body of a request.
    #[error("this port does not serve HTTP")]
    Http,
}

/// What comes next.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Expected {
    #[default]
    Request,
    Length,
    /// The rest of an argument of this length.
    Argument(usize),
    CarriageReturn,
    LineFeed,
}

/// The incomplete request of a connection. Between requests it holds no memory.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    expected: Expected,
    /// The beginning of a line or an argument.
    partial: Vec<u8>,
    arguments: Vec<Bytes>,
    /// The announced number of arguments.
    count: usize,
    /// The sum of the lengths of `arguments`.
    bytes: usize,
}

impl Parser {
    /// Removes the next request from `input`; it has at least one argument. `None`: all of `input` is consumed, and
    /// more is needed. After an error the parser must not be used again.
    pub fn parse(
        &mut self,
        input: &mut &[u8],
        is_authenticated: bool,
    ) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        while !input.is_empty() {
            match self.expected {
                Expected::Request => {
                    let Some(line) = self.line(input, is_authenticated)? else { break };
                    if let Some(count) = line.strip_prefix(b"*") {
                        self.begin_array(count, is_authenticated)?;
                    } else if let Some(request) = inline_request(&line)? {
                        return Ok(Some(request));
                    }
                }
                Expected::Length => {
                    let Some(line) = self.line(input, is_authenticated)? else { break };
                    self.begin_argument(&line, is_authenticated)?;
                }
                Expected::Argument(length) => self.continue_argument(input, length),
                Expected::CarriageReturn => {
                    *input = input.strip_prefix(b"\r").ok_or(ProtocolError::Unterminated)?;
                    self.expected = Expected::LineFeed;
                }
                Expected::LineFeed => {
                    *input = input.strip_prefix(b"\n").ok_or(ProtocolError::Unterminated)?;
                    if self.arguments.len() == self.count {
                        return Ok(Some(mem::take(self).arguments));
                    }
                    self.expected = Expected::Length;
                }
            }
        }
        Ok(None)
    }

    /// Whether a request has begun and not ended.
    pub fn is_inside_request(&self) -> bool {
        self.expected != Expected::Request || !self.partial.is_empty()
    }

    /// The memory of the incomplete request.
    pub fn size_bytes(&self) -> usize {
        self.partial.capacity() + self.bytes + self.arguments.capacity() * size_of::<Bytes>()
    }

    /// The next line without its line feed, once it is complete.
    fn line<'a>(
        &mut self,
        input: &mut &'a [u8],
        is_authenticated: bool,
    ) -> Result<Option<Cow<'a, [u8]>>, ProtocolError> {
        let all: &'a [u8] = input;
        let end = all.iter().position(|&byte| byte == b'\n');
        let (piece, rest) = all.split_at(end.unwrap_or(all.len()));
        let bytes_max = if is_authenticated { LINE_BYTES_MAX } else { UNAUTHENTICATED_BYTES_MAX };
        if self.partial.len() + piece.len() > bytes_max {
            let what = match (self.expected, self.partial.first().or(piece.first())) {
                (Expected::Length, _) => "bulk count string",
                (_, Some(b'*')) => "mbulk count string",
                _ => "inline request",
            };
            return Err(ProtocolError::LongLine(what));
        }
        *input = rest.get(1..).unwrap_or_default();
        if end.is_some() && self.partial.is_empty() {
            return Ok(Some(Cow::Borrowed(piece)));
        }
        self.partial.extend_from_slice(piece);
        Ok(end.map(|_| Cow::Owned(mem::take(&mut self.partial))))
    }

    fn begin_array(&mut self, count: &[u8], is_authenticated: bool) -> Result<(), ProtocolError> {
        let count = number(count).ok_or(ProtocolError::Count)?;
        // Redis ignores empty and absent arrays.
        let Ok(count @ 1..) = usize::try_from(count) else { return Ok(()) };
        if !is_authenticated && count > UNAUTHENTICATED_ARGUMENTS_MAX {
            return Err(ProtocolError::Unauthenticated("multibulk"));
        }
        if count > ARGUMENTS_MAX {
            return Err(ProtocolError::TooManyArguments);
        }
        self.arguments = Vec::with_capacity(count.min(USUAL_ARGUMENTS));
        (self.count, self.expected) = (count, Expected::Length);
        Ok(())
    }

    fn begin_argument(&mut self, line: &[u8], is_authenticated: bool) -> Result<(), ProtocolError> {
        let Some(digits) = line.strip_prefix(b"$") else {
            return Err(ProtocolError::NotAString(line.first().copied().map_or(' ', char::from)));
        };
        let length = number(digits).and_then(|length| usize::try_from(length).ok());
        let length = length.ok_or(ProtocolError::Length)?;
        let bytes = self.bytes.saturating_add(length);
        if !is_authenticated && bytes > UNAUTHENTICATED_BYTES_MAX {
            return Err(ProtocolError::Unauthenticated("bulk"));
        }
        if bytes > REQUEST_BYTES_MAX {
            return Err(ProtocolError::TooManyBytes);
        }
        self.expected = Expected::Argument(length);
        Ok(())
    }

    fn continue_argument(&mut self, input: &mut &[u8], length: usize) {
        let (piece, rest) = input.split_at(input.len().min(length - self.partial.len()));
        *input = rest;
        let arrived = self.partial.len() + piece.len();
        if arrived > self.partial.capacity() {
            // Doubles, but ends without spare capacity.
            self.partial.reserve_exact(length.min(2 * arrived) - self.partial.len());
        }
        self.partial.extend_from_slice(piece);
        if arrived == length {
            self.arguments.push(Bytes::from(mem::take(&mut self.partial)));
            self.bytes += length;
            self.expected = Expected::CarriageReturn;
        }
    }
}

/// The memory of a parsed request.
pub(crate) fn request_bytes(request: &[Bytes]) -> usize {
    size_of::<Vec<Bytes>>() + size_of_val(request) + request.iter().map(Bytes::len).sum::<usize>()
}

fn number(line: &[u8]) -> Option<i64> {
    parse_integer(line.strip_suffix(b"\r")?)
}

/// `None`: the line is blank.
fn inline_request(line: &[u8]) -> Result<Option<Vec<Bytes>>, ProtocolError> {
    let words = inline::words(line).ok_or(ProtocolError::Quotes)?;
    let Some(first) = words.first() else { return Ok(None) };
    let begins_with =
        |names: &[&str]| names.iter().any(|n| first.eq_ignore_ascii_case(n.as_bytes()));
    let is_request_line = words.get(2).is_some_and(|word| word.starts_with(b"HTTP/"))
        && begins_with(&["GET", "HEAD", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "PRI"]);
    if is_request_line || begins_with(&["POST", "Host:"]) {
        return Err(ProtocolError::Http);
    }
    Ok(Some(words))
}
