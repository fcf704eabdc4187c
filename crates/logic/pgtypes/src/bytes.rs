//! The types whose values are strings of bytes.

use crate::fault::{Fault, Result};
use crate::format::{take, take_one_of};

/// Refuses text that is not UTF-8 or has a zero byte, because clients decode text without a check, or end it at a zero byte.
pub(crate) fn checked_text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).ok().filter(|_| !bytes.contains(&0)).ok_or(Fault::Encoding)
}

pub(crate) fn checked_json(bytes: &[u8]) -> Result<&[u8]> {
    let json = serde_json::from_str::<&serde_json::value::RawValue>(checked_text(bytes)?);
    json.map(|_| bytes).map_err(|_| Fault::Syntax)
}

fn byte_of(digits: &[u8], base: u32) -> Result<u8> {
    let number = digits
        .iter()
        .try_fold(0, |sum, digit| Some(sum * base + char::from(*digit).to_digit(base)?));
    number.and_then(|number| number.try_into().ok()).ok_or(Fault::Syntax)
}

fn push_hex(bytes: &[u8], out: &mut Vec<u8>) {
    let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
    out.extend(bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]));
}

pub(crate) fn parse_bytea(mut text: &[u8]) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(mut digits) = text.trim_ascii_end().strip_prefix(b"\\x") {
        while !digits.is_empty() {
            digits = digits.trim_ascii_start();
            bytes.push(byte_of(&take::<2>(&mut digits)?, 16)?);
        }
        return Ok(bytes);
    }
    while let Some(&byte) = text.split_off_first() {
        let is_itself = byte != b'\\' || take_one_of(&mut text, b"\\").is_some();
        bytes.push(if is_itself { byte } else { byte_of(&take::<3>(&mut text)?, 8)? });
    }
    Ok(bytes)
}

pub(crate) fn write_bytea(bytes: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(b"\\x");
    push_hex(bytes, out);
}

/// A `"char"` is one byte.
pub(crate) fn parse_char(text: &[u8]) -> u8 {
    match *text {
        [b'\\', a, b, c] => byte_of(&[a, b, c], 8).unwrap_or(b'\\'),
        _ => text.first().copied().unwrap_or(0),
    }
}

pub(crate) fn write_char(byte: u8, out: &mut Vec<u8>) {
    match byte {
        0 => {}
        1..0x80 => out.push(byte),
        _ => out.extend(format!("\\{byte:o}").bytes()),
    }
}

/// Parses a UUID, which can have braces, and a hyphen between any groups of four digits.
pub(crate) fn parse_uuid(text: &[u8]) -> Result<[u8; 16]> {
    let mut text = if let [b'{', inner @ .., b'}'] = text { inner } else { text };
    let mut uuid = [0; 16];
    for (at, byte) in uuid.iter_mut().enumerate() {
        if at > 0 && at % 2 == 0 {
            take_one_of(&mut text, b"-");
        }
        *byte = byte_of(&take::<2>(&mut text)?, 16)?;
    }
    text.is_empty().then_some(uuid).ok_or(Fault::Syntax)
}

pub(crate) fn write_uuid(uuid: [u8; 16], out: &mut Vec<u8>) {
    for group in [0..4, 4..6, 6..8, 8..10, 10..16] {
        out.extend((group.start > 0).then_some(b'-'));
        push_hex(&uuid[group], out);
    }
}
