//! Replies, and their encoding in both versions of the protocol.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::io::Write;

/// The version of the protocol on a connection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Version {
    /// Every connection begins with it.
    #[default]
    Resp2,
    /// After `HELLO 3`.
    Resp3,
}

/// The reply to a command.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// One line, such as `OK`.
    Status(Bytes),
    /// One line that begins with a code, such as `ERR`.
    Error(Bytes),
    /// A whole number.
    Integer(i64),
    /// Any bytes.
    Bulk(Bytes),
    /// An absent string.
    Null,
    /// An absent array.
    NullArray,
    /// Items in order.
    Array(Vec<Reply>),
    /// An array in RESP2.
    Set(Vec<Reply>),
    /// An array of alternating keys and values in RESP2.
    Map(Vec<(Reply, Reply)>),
    /// A string in RESP2.
    Double(f64),
    /// 1 or 0 in RESP2.
    Bool(bool),
    /// Text that clients show verbatim; a string in RESP2.
    Text(Bytes),
    /// An error of the cluster, never of a script's own making: the write had no effect.
    NotApplied(Bytes),
    /// Likewise, but the write may have had an effect, or may still have one.
    Unconfirmed(Bytes),
}

impl Reply {
    /// The status `OK`.
    pub fn ok() -> Self {
        Self::status("OK")
    }

    /// A status line.
    pub fn status(text: &'static str) -> Self {
        Self::Status(Bytes::from_static(text.as_bytes()))
    }

    /// An error. `text` begins with its code.
    pub fn error(text: impl Into<String>) -> Self {
        let text: String = text.into();
        Self::Error(Bytes::from(text))
    }

    /// A string.
    pub fn bulk(bytes: impl Into<Bytes>) -> Self {
        Self::Bulk(bytes.into())
    }

    /// Its approximate size in memory, which is at least that of its encoding.
    pub fn size_bytes(&self) -> usize {
        let content: usize = match self {
            Self::Status(text)
            | Self::Error(text)
            | Self::NotApplied(text)
            | Self::Unconfirmed(text)
            | Self::Bulk(text)
            | Self::Text(text) => text.len(),
            Self::Array(items) | Self::Set(items) => items.iter().map(Self::size_bytes).sum(),
            Self::Map(pairs) => pairs.iter().map(|(k, v)| k.size_bytes() + v.size_bytes()).sum(),
            Self::Integer(_) | Self::Null | Self::NullArray | Self::Double(_) | Self::Bool(_) => 0,
        };
        size_of::<Self>() + content
    }

    /// Copies its strings, which may be small slices that keep large rows in memory.
    pub(crate) fn detach(&mut self) {
        match self {
            Self::Bulk(bytes) => *bytes = Bytes::copy_from_slice(&bytes[..]),
            Self::Array(items) | Self::Set(items) => items.iter_mut().for_each(Self::detach),
            Self::Map(pairs) => {
                for (key, value) in pairs {
                    key.detach();
                    value.detach();
                }
            }
            _ => {}
        }
    }

    /// Appends its encoding to `out`.
    pub fn encode(&self, version: Version, out: &mut Vec<u8>) {
        use Version::{Resp2, Resp3};
        match (self, version) {
            (Self::Status(text), _) => line(out, b'+', text),
            (Self::Error(text) | Self::NotApplied(text) | Self::Unconfirmed(text), _) => {
                line(out, b'-', text)
            }
            (Self::Integer(value), _) => header(out, ':', value),
            (Self::Bulk(bytes), _) | (Self::Text(bytes), Resp2) => string(out, '$', b"", bytes),
            (Self::Text(text), Resp3) => string(out, '=', b"txt:", text),
            (Self::Null, Resp2) => header(out, '$', -1),
            (Self::NullArray, Resp2) => header(out, '*', -1),
            (Self::Null | Self::NullArray, Resp3) => header(out, '_', ""),
            (Self::Array(items), _) | (Self::Set(items), Resp2) => list(out, '*', items, version),
            (Self::Set(items), Resp3) => list(out, '~', items, version),
            (Self::Map(pairs), _) => {
                match version {
                    Resp2 => header(out, '*', 2 * pairs.len()),
                    Resp3 => header(out, '%', pairs.len()),
                }
                for (key, value) in pairs {
                    key.encode(version, out);
                    value.encode(version, out);
                }
            }
            (Self::Double(value), Resp2) => string(out, '$', b"", double(*value).as_bytes()),
            (Self::Double(value), Resp3) => header(out, ',', double(*value)),
            (Self::Bool(value), Resp2) => header(out, ':', u8::from(*value)),
            (Self::Bool(value), Resp3) => header(out, '#', if *value { 't' } else { 'f' }),
        }
    }
}

fn header(out: &mut Vec<u8>, kind: char, value: impl Display) {
    write!(out, "{kind}{value}\r\n").expect("a vector takes all bytes");
}

/// Errors quote arguments, and a line break in one would begin another reply.
fn line(out: &mut Vec<u8>, kind: u8, text: &[u8]) {
    out.push(kind);
    out.extend(text.iter().map(|&byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

fn string(out: &mut Vec<u8>, kind: char, prefix: &[u8], bytes: &[u8]) {
    header(out, kind, prefix.len() + bytes.len());
    out.extend_from_slice(prefix);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

fn list(out: &mut Vec<u8>, kind: char, items: &[Reply], version: Version) {
    header(out, kind, items.len());
    for item in items {
        item.encode(version, out);
    }
}

/// The shortest text that is read as the same number.
fn double(value: f64) -> String {
    format!("{value:?}").trim_end_matches(".0").to_ascii_lowercase()
}
