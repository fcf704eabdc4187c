//! Turns the bytes of a client into messages. Lengths are checked before a body is read.

use bytes::BytesMut;
use isotherm_net::PostgresRequest;
use isotherm_pgtypes::{PgError, SqlState};
use pgwire::messages::{DecodeContext, PgWireFrontendMessage, ProtocolVersion};
use std::collections::BTreeMap;

/// The longest message before the login, and after it.
const LOGIN_BYTES_MAX: usize = 4 << 10;
pub(crate) const MESSAGE_BYTES_MAX: usize = 256 << 10;
/// PostgreSQL's own limit. A greater length shows that the client speaks something else.
const SKIPPED_BYTES_MAX: usize = 1 << 30;
/// The size of a length, and the size of a tag with a length.
pub(crate) const LENGTH_BYTES: usize = 4;
pub(crate) const HEADER_BYTES: usize = 5;

/// A message, or the tag of one that fails without ending the session.
pub(crate) type Incoming = Result<PgWireFrontendMessage, (u8, PgError)>;

/// The first packet of a connection, or the one after a refused request for encryption.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    Encryption,
    Cancel { pid: i32, secret: i32 },
    Startup(Startup),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Startup {
    /// The minor version of protocol 3 that the client would like.
    pub minor: u16,
    pub parameters: BTreeMap<String, String>,
}

pub(crate) fn violation(why: impl Into<String>) -> PgError {
    SqlState::PROTOCOL_VIOLATION.error(why)
}

fn not_utf8() -> PgError {
    SqlState::CHARACTER_NOT_IN_REPERTOIRE.error(
        "invalid byte sequence for encoding \"UTF8\": set the encoding of the client to UTF8",
    )
}

fn word_at(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |word| u32::from_be_bytes(*word))
}

impl Opening {
    /// The size of the packet that begins with `length`.
    pub fn size(length: &[u8]) -> Result<usize, PgError> {
        match word_at(length, 0) as usize {
            size @ 8..=LOGIN_BYTES_MAX => Ok(size),
            _ => Err(violation(format!(
                "this is the PostgreSQL port, which expects a startup packet of at most {LOGIN_BYTES_MAX} bytes"
            ))),
        }
    }

    /// Does not use pgwire, which would replace bytes that are not UTF-8 in the name of a user or a database.
    pub fn parse(packet: &[u8]) -> Result<Self, PgError> {
        match PostgresRequest::of(packet) {
            Some(PostgresRequest::Tls | PostgresRequest::Gss) => return Ok(Self::Encryption),
            Some(PostgresRequest::Cancel) => {
                let [pid, secret] = [8, 12].map(|at| word_at(packet, at).cast_signed());
                return Ok(Self::Cancel { pid, secret });
            }
            None => {}
        }
        let version = word_at(packet, 4);
        let (major, minor) = (version >> 16, version as u16);
        if major != 3 {
            let why = format!("unsupported frontend protocol {major}.{minor}: use 3.0");
            return Err(SqlState::FEATURE_NOT_SUPPORTED.error(why));
        }
        let mut rest = str::from_utf8(&packet[8..]).map_err(|_| not_utf8())?;
        let mut parameters = BTreeMap::new();
        while rest != "\0" {
            let layout = || violation("invalid layout of the startup packet");
            let (name, after) =
                rest.split_once('\0').filter(|(name, _)| !name.is_empty()).ok_or_else(layout)?;
            let (value, after) = after.split_once('\0').ok_or_else(layout)?;
            parameters.insert(name.to_owned(), value.to_owned());
            rest = after;
        }
        Ok(Self::Startup(Startup { minor, parameters }))
    }
}

/// The size of the password message that begins with `header`.
pub(crate) fn password_size(header: &[u8]) -> Result<usize, PgError> {
    match (header.first(), word_at(header, 1) as usize) {
        (Some(b'p'), length @ HEADER_BYTES..LOGIN_BYTES_MAX) => Ok(length + 1),
        _ => Err(violation("expected a token as the password")),
    }
}

/// The size of the message that begins with `header`. Above [`MESSAGE_BYTES_MAX`], the caller must skip it, or take it in pieces.
pub(crate) fn message_size(header: &[u8]) -> Result<usize, PgError> {
    let length_max = match header.first().copied().unwrap_or(0) {
        b'Q' | b'P' | b'B' | b'd' => SKIPPED_BYTES_MAX,
        b'C' | b'D' | b'E' | b'F' | b'f' => MESSAGE_BYTES_MAX - 1,
        b'H' | b'S' | b'X' | b'c' => LENGTH_BYTES,
        tag => return Err(violation(format!("invalid frontend message type {tag}"))),
    };
    let length = word_at(header, 1) as usize;
    if !(LENGTH_BYTES..=length_max).contains(&length) {
        return Err(violation(format!("invalid message length {length}")));
    }
    Ok(length + 1)
}

/// Whether `input` begins with the whole messages that bind the unnamed statement to the unnamed portal, and execute that.
pub(crate) fn executes_unnamed(mut input: &[u8]) -> bool {
    let mut skip = |tag: u8, names: &[u8]| {
        let parts = message_size(input).ok().and_then(|size| input.split_at_checked(size));
        let found =
            parts.filter(|(frame, _)| frame[0] == tag && frame[HEADER_BYTES..].starts_with(names));
        found.inspect(|(_, rest)| input = rest).is_some()
    };
    let is_bound = skip(b'B', b"\0\0");
    skip(b'D', b"P\0");
    is_bound && skip(b'E', b"\0")
}

/// Whether the first message of `input` other than Flush is Sync.
pub(crate) fn is_sync_next(mut input: &[u8]) -> bool {
    while let Some(rest) = input.strip_prefix(b"H\0\0\0\x04") {
        input = rest;
    }
    input.starts_with(b"S\0\0\0\x04")
}

pub(crate) fn too_long(size: usize) -> PgError {
    SqlState::PROGRAM_LIMIT_EXCEEDED.error(format!(
        "the message has {size} bytes, but the limit is {MESSAGE_BYTES_MAX}: shorten the statement or its parameters"
    ))
}

/// Decodes a whole message of [`message_size`].
pub(crate) fn decode(frame: &[u8]) -> Incoming {
    let tag = frame[0];
    if tag == b'F' {
        // The client of such a call waits for ReadyForQuery, as after a simple query.
        let why = "fast-path calls of functions are not supported: use SELECT";
        return Err((b'Q', SqlState::FEATURE_NOT_SUPPORTED.error(why)));
    }
    let texts = match tag {
        b'P' | b'B' => 2,
        b'd' => 0,
        _ => 1,
    };
    let mut texts = frame[HEADER_BYTES..].split(|byte| *byte == 0).take(texts);
    if texts.any(|text| str::from_utf8(text).is_err()) {
        return Err((tag, not_utf8()));
    }
    let mut context = DecodeContext::new(ProtocolVersion::PROTOCOL3_0);
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, false);
    // pgwire ignores what follows the last field, so a zero byte would silently cut off the rest of a statement.
    let mut again = BytesMut::with_capacity(frame.len());
    match PgWireFrontendMessage::decode(&mut frame.into(), &context) {
        Ok(Some(message)) if message.encode(&mut again).is_ok() && again == frame => Ok(message),
        _ => Err((tag, violation("invalid message format: a text may contain a zero byte"))),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_fuzz::fuzz;

    pub fn framed(tag: &str, body: &[u8]) -> Vec<u8> {
        [tag.as_bytes(), &(body.len() as u32 + 4).to_be_bytes(), body].concat()
    }

    #[test]
    fn statement_arrives_unchanged_or_not_at_all() {
        let state = |tag, body: &[u8]| decode(&framed(tag, body)).err().map(|(_, e)| e.state.0);
        assert_eq!(state("Q", "SELECT '\u{fffd}'\0".as_bytes()), None);
        assert_eq!(state("Q", b"SELECT '\xe4'\0"), Some("22021"));
        assert_eq!(state("P", b"\0SELECT '\xe4'\0\0\0"), Some("22021"));
        assert_eq!(state("Q", b"SELECT a FROM t\0 WHERE b\0"), Some("08P01"));
        assert_eq!(state("Q", b"SELECT 1"), Some("08P01"));
    }

    #[test]
    fn only_whole_messages_execute_the_unnamed_statement() {
        let [bind, describe, execute] =
            [framed("B", &[0; 8]), framed("D", b"P\0"), framed("E", &[0; 5])];
        let whole = [&bind[..], &describe, &execute].concat();
        assert!(executes_unnamed(&whole) && executes_unnamed(&[&bind[..], &execute].concat()));
        assert!((0..whole.len()).all(|end| !executes_unnamed(&whole[..end])));
        for other in [
            framed("B", b"p\0\0"),
            framed("B", b"\0s\0"),
            framed("E", b"p\0"),
            framed("S", b""),
            framed("C", b"P\0"),
        ] {
            assert!(!executes_unnamed(&[&other[..], &execute].concat()));
            assert!(!executes_unnamed(&[&bind[..], &other, &execute].concat()));
        }
    }

    #[test]
    fn any_bytes_before_the_login_are_refused_or_hold_the_parameters() {
        let bodies: [&[u8]; 3] = [
            b"\0\x03\0\0options\0\0user\0ada\0\0",
            b"\x04\xd2\x16\x2f",
            b"\x04\xd2\x16\x2e12345678",
        ];
        assert!(bodies.iter().all(|body| Opening::parse(&framed("", body)).is_ok()));
        fuzz("opening", bodies, |input| {
            assert!(Opening::size(input).or(password_size(input)).unwrap_or(0) <= LOGIN_BYTES_MAX);
            let Ok(Opening::Startup(startup)) = Opening::parse(&framed("", input)) else { return };
            for (name, value) in startup.parameters {
                let pair = format!("{name}\0{value}\0");
                assert!(input.windows(pair.len()).any(|sent| sent == pair.as_bytes()));
            }
        });
    }

    /// An input is a tag and a body, because few mutations would keep a length right.
    #[test]
    fn any_bytes_after_the_login_are_refused_or_hold_the_statement() {
        let samples: [&[u8]; 10] = [
            b"QSELECT 1\0",
            b"Q\0",
            b"Ps\0SELECT $1\0\0\x01\0\0\0\x17",
            b"Bp\0s\0\0\x01\0\x01\0\x03\xff\xff\xff\xff\0\0\0\0\0\0\0\x01\xff\0\x01\0\0",
            b"DS\0",
            b"Ep\0\0\0\0\xff",
            b"CPp\0",
            b"H",
            b"S",
            b"X",
        ];
        let read = |input: &[u8]| {
            let (tag, body) = input.split_at_checked(1)?;
            let frame = [tag, &framed("", body)].concat();
            assert_eq!(message_size(&frame).ok()?, frame.len());
            decode(&frame).ok()
        };
        for sample in samples {
            assert!(read(sample).is_some(), "{sample:?}");
        }
        fuzz("message", samples, |input| {
            assert!(message_size(input).unwrap_or(HEADER_BYTES) >= HEADER_BYTES);
            assert!(!executes_unnamed(input) || input[0] == b'B');
            if let Some(PgWireFrontendMessage::Query(query)) = read(input) {
                assert_eq!(format!("Q{}\0", query.query).as_bytes(), input);
            }
        });
    }
}
