//! Splits an inline command, which is a line of words as typed into a terminal.

use bytes::Bytes;

/// The words of `line`. `None`: a quote is not closed, or is closed inside of a word.
pub(super) fn words(line: &[u8]) -> Option<Vec<Bytes>> {
    let mut words = Vec::new();
    let mut rest = line.trim_ascii_start();
    while !rest.is_empty() {
        let is_plain = |byte: &&u8| !byte.is_ascii_whitespace() && !matches!(**byte, b'"' | b'\'');
        let mut word: Vec<u8> = rest.iter().take_while(is_plain).copied().collect();
        rest = &rest[word.len()..];
        if let [quote @ (b'"' | b'\''), quoted @ ..] = rest {
            rest = unquote(*quote, quoted, &mut word)?;
        }
        words.push(Bytes::copy_from_slice(&word));
        rest = rest.trim_ascii_start();
    }
    Some(words)
}

/// Appends `text` up to the closing `quote` to `word`, and returns what follows.
fn unquote<'a>(quote: u8, mut text: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, rest) = match (quote, text.split_first()?) {
            (b'"', (b'\\', rest)) => unescape(rest)?,
            (b'\'', (b'\\', [b'\'', rest @ ..])) => (b'\'', rest),
            (_, (&byte, rest)) if byte == quote => {
                return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
            }
            (_, (&byte, rest)) => (byte, rest),
        };
        word.push(byte);
        text = rest;
    }
}

/// The byte that `text` stands for after a backslash, and what follows.
fn unescape(text: &[u8]) -> Option<(u8, &[u8])> {
    let digit = |byte: &u8| char::from(*byte).to_digit(16);
    if let [b'x', high, low, rest @ ..] = text
        && let Some((high, low)) = digit(high).zip(digit(low))
    {
        return Some(((high * 16 + low) as u8, rest));
    }
    let (first, rest) = text.split_first()?;
    let byte = match *first {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'a' => 0x07,
        b'b' => 0x08,
        other => other,
    };
    Some((byte, rest))
}
