//! Parts of messages. Text from a file is shortened and escaped, because it goes to a terminal.

use std::io;

const CHARS_MAX: usize = 60;
pub const NAMES_MAX: usize = 30;

pub const NOT_UTF8: &str = "it is not UTF-8: name the encoding of the file, such as --encoding \
                            windows-1252; binary data needs --hex or --base64";

/// A problem of the whole file.
pub fn problem(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

/// The bytes as text, or the error of their line.
pub fn utf8(bytes: &[u8]) -> Result<&str, String> {
    std::str::from_utf8(bytes).map_err(|_| NOT_UTF8.to_owned())
}

/// The beginning of a text.
pub fn excerpt(text: &str) -> String {
    let mut chars = text.chars();
    let mut shown: String = chars.by_ref().take(CHARS_MAX).flat_map(char::escape_debug).collect();
    shown.extend(chars.next().map(|_| '…'));
    shown
}

/// The beginning of a text, in quotes.
pub fn quoted(text: impl AsRef<[u8]>) -> String {
    let text = text.as_ref();
    let start = &text[..text.len().min(4 * CHARS_MAX + 1)];
    format!("\"{}\"", excerpt(&String::from_utf8_lossy(start)))
}

/// The first names, separated by commas.
pub fn listed(names: &[String]) -> String {
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| excerpt(name)).collect();
    let more = if names.len() > NAMES_MAX { ", …" } else { "" };
    format!("{}{more}", shown.join(", "))
}
