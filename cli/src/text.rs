//! Encodings of keys and values, and the times of `--at`.

use crate::failure::Failure;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use isotherm_types::Timestamp;
use serde_json::{Map, Value};
use std::borrow::Cow;

/// Encoding of keys and values on the command line and in the output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8 text.
    Text,
    /// Hexadecimal digits, two per byte.
    Hex,
    /// Base64 with padding.
    Base64,
}

impl Encoding {
    /// Decodes an argument. Fails if it is not valid in this encoding.
    pub fn parse(self, typed: &str) -> Result<Bytes, Failure> {
        let wrong =
            |what: &str, why: String| Failure::usage(format!("{typed:?} is not {what}: {why}"));
        match self {
            Self::Text => Ok(Bytes::copy_from_slice(typed.as_bytes())),
            Self::Hex => {
                hex::decode(typed).map(Bytes::from).map_err(|e| wrong("hexadecimal", e.to_string()))
            }
            Self::Base64 => {
                STANDARD.decode(typed).map(Bytes::from).map_err(|e| wrong("base64", e.to_string()))
            }
        }
    }

    /// The text for tables and messages. Bytes with control characters or invalid UTF-8 are escaped as
    /// `b"\xff"`; so is text that itself begins with `b"`, which keeps the output unambiguous.
    pub fn show(self, bytes: &[u8]) -> String {
        match self {
            Self::Text => match std::str::from_utf8(bytes) {
                Ok(text) if !text.contains(is_control) => self.plain(bytes, false),
                _ => escaped(bytes),
            },
            _ => self.exact(bytes),
        }
    }

    /// The text for a value on stdout: unchanged, with line breaks and tabs. Invalid UTF-8, and on a terminal
    /// other control characters, are escaped as in [`Encoding::show`].
    pub fn plain(self, bytes: &[u8], is_terminal: bool) -> String {
        match std::str::from_utf8(bytes) {
            _ if self != Self::Text => self.exact(bytes),
            Ok(text) if text.starts_with("b\"") || (is_terminal && text.contains(is_unsafe)) => {
                escaped(bytes)
            }
            Ok(text) => text.to_owned(),
            Err(_) => escaped(bytes),
        }
    }

    /// The inverse of [`Encoding::parse`]. With [`Encoding::Text`] the bytes have to be UTF-8.
    pub fn exact(self, bytes: &[u8]) -> String {
        match self {
            Self::Text => String::from_utf8_lossy(bytes).into_owned(),
            Self::Hex => hex::encode(bytes),
            Self::Base64 => STANDARD.encode(bytes),
        }
    }

    /// Adds a field to a JSON object: `name`, or `name_base64` for text that is not UTF-8.
    pub fn field(self, object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
        if self == Self::Text && std::str::from_utf8(bytes).is_err() {
            object.insert(format!("{name}_base64"), STANDARD.encode(bytes).into());
        } else {
            object.insert(name.to_owned(), self.exact(bytes).into());
        }
    }
}

/// Includes the characters that change the direction of the text after them, which can make one key look like another.
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether a terminal may take this character for a command.
pub fn is_unsafe(c: char) -> bool {
    is_control(c) && !matches!(c, '\n' | '\t')
}

/// Writes the control characters that JSON allows in strings as its escapes.
pub fn escape_high_controls(text: &str) -> Cow<'_, str> {
    escape_chars(text, |c| c >= '\u{7f}' && is_control(c))
}

/// Writes some characters below U+10000 as escapes of JSON.
pub fn escape_chars(text: &str, is_escaped: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&is_escaped) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match is_escaped(c) {
            true => shown.push_str(&format!("\\u{:04x}", u32::from(c))),
            false => shown.push(c),
        }
    }
    Cow::Owned(shown)
}

/// Any bytes in the form `b"\xff"`.
pub fn escaped(bytes: &[u8]) -> String {
    format!("b\"{}\"", bytes.escape_ascii())
}

/// The argument of `--at`: a timestamp, an age (`-30s`), or an RFC 3339 time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct At {
    /// The argument as given, for messages.
    pub typed: String,
    /// The parsed time.
    pub when: When,
}

/// A parsed time of `--at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// A timestamp as the cluster issued it.
    Exactly(Timestamp),
    /// An age: milliseconds before the current time of the cluster.
    Before(u64),
    /// Milliseconds since 1970-01-01 UTC; 0 for earlier times, which are older than any timestamp.
    Time(u64),
}

impl std::str::FromStr for At {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        Ok(Self { typed: typed.to_owned(), when: typed.parse()? })
    }
}

impl std::str::FromStr for When {
    type Err = String;

    fn from_str(typed: &str) -> Result<Self, String> {
        // JSON output contains timestamps as strings, with quotes.
        let quoted = typed.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let typed = quoted.unwrap_or(typed);
        if let Some(ago) = typed.strip_prefix('-') {
            let ago = humantime::parse_duration(ago).map_err(|e| format!("{typed:?}: {e}"))?;
            return Ok(Self::Before(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX)));
        }
        if let Ok(ts) = typed.parse::<u64>() {
            return Ok(Self::Exactly(Timestamp(ts)));
        }
        let time: jiff::Timestamp = typed.parse().map_err(|_| {
            format!(
                "{typed:?} is neither a timestamp, nor an age such as -30s, nor a time with its \
                 zone such as 2026-01-31T12:00:00Z or 2026-01-31T13:00:00+01:00"
            )
        })?;
        Ok(Self::Time(u64::try_from(time.as_millisecond()).unwrap_or(0)))
    }
}

/// `text` as one word of a shell command.
pub fn shell_word(text: &str) -> String {
    let word = shlex::Quoter::new().allow_nul(true).quote(text);
    word.expect("only a NUL can be refused").into_owned()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn encoded_bytes_decode_to_the_same_bytes() {
        for encoding in [Encoding::Hex, Encoding::Base64] {
            let bytes = [0, 255, 10, 200];
            assert_eq!(encoding.parse(&encoding.exact(&bytes)).unwrap(), bytes[..]);
        }
        assert!(Encoding::Hex.parse("xyz").is_err());
    }

    #[test]
    fn shown_values_are_unambiguous_and_safe_for_terminals() {
        let values: [&[u8]; 7] =
            [b"\xff", b"\\xff", b"b\"\\xff\"", b"\x1b[31m", b"\\x1b[31m", b"plain", b"two\nlines"];
        for shown in [
            values.map(|value| Encoding::Text.show(value)),
            values.map(|value| Encoding::Text.plain(value, true)),
            values.map(|value| Encoding::Text.plain(value, false)),
        ] {
            let mut different = shown.to_vec();
            different.sort();
            different.dedup();
            assert_eq!(different.len(), values.len(), "{shown:?}");
        }
        assert_eq!(Encoding::Text.show(b"\xff"), "b\"\\xff\"");
        assert_eq!(
            Encoding::Text.plain(b"\x1b[31m", false),
            "\x1b[31m",
            "output for scripts is not escaped"
        );
        assert_eq!(Encoding::Text.plain(b"two\nlines", true), "two\nlines");
        assert!(!Encoding::Text.plain(b"\x1b[31m", true).contains('\x1b'));
        assert!(!Encoding::Text.show("\u{9b}31m".as_bytes()).contains('\u{9b}'));
    }

    #[test]
    fn invalid_utf8_is_printed_as_base64_field() {
        let mut object = Map::new();
        Encoding::Text.field(&mut object, "key", &[0xff]);
        Encoding::Text.field(&mut object, "value", b"fine");
        assert_eq!(Value::from(object), serde_json::json!({"key_base64": "/w==", "value": "fine"}));
    }

    #[test]
    fn timestamps_ages_and_rfc3339_times_are_parsed() {
        assert_eq!("-30s".parse(), Ok(When::Before(30_000)));
        assert_eq!("-600000000y".parse(), Ok(When::Before(u64::MAX)));
        assert_eq!("12345".parse(), Ok(When::Exactly(Timestamp(12345))));
        assert_eq!("\"12345\"".parse(), Ok(When::Exactly(Timestamp(12345))), "quoted, as in JSON");
        assert_eq!("1970-01-01T00:00:02Z".parse(), Ok(When::Time(2000)));
        assert_eq!("1969-12-31T23:59:59Z".parse(), Ok(When::Time(0)));
        assert_eq!("1970-01-01T00:00:00+01:00".parse(), Ok(When::Time(0)));
        assert!(
            "yesterday".parse::<At>().is_err() && "1969-13-01T00:00:00Z".parse::<At>().is_err()
        );
    }

    #[test]
    fn time_without_zone_is_refused() {
        let ms = |typed: &str| match typed.parse() {
            Ok(When::Time(ms)) => Some(ms),
            _ => None,
        };
        assert_eq!(ms("1970-01-02T00:00:00Z"), Some(86_400_000));
        assert_eq!(ms("1970-01-02T02:00:00+02:00"), Some(86_400_000));
        assert_eq!(ms("1970-01-01T22:30:00.5-01:30"), Some(86_400_500));
        for wrong in
            ["1970-01-02T00:00:00", "1970-01-02", "1970-01-02T00:00:00+2:00", "+02:00", "ä"]
        {
            assert_eq!(ms(wrong), None, "{wrong}");
        }
    }
}
