//! The one text that `jsonb` gives to equal documents.

use crate::bytes::checked_text;
use crate::fault::{Fault, Result};
use crate::numeric::{self, with_digits};
use isotherm_plan::value::Exact;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The first byte of the binary format, which the text follows.
pub(crate) const VERSION: u8 = 1;
/// Deepest nesting. Each level parses its content again.
const DEPTH_MAX: usize = 64;
/// Longest text, because an exponent makes many digits of a few bytes.
const BYTES_MAX: usize = 16 << 20;
/// Zero is a number with any exponent, and would get that many places.
const EXPONENT_MIN: i16 = -400;

/// Sorts members by the length and the bytes of their names, keeps the last of each name, and spells spaces, strings and
/// numbers as PostgreSQL does.
pub(crate) fn normalized(json: &[u8]) -> Result<Vec<u8>> {
    let mut out = Vec::with_capacity(json.len());
    let document: &RawValue = syntax(serde_json::from_str(checked_text(json)?))?;
    write(document.get(), 0, &mut out).map(|()| out)
}

fn syntax<T>(outcome: serde_json::Result<T>) -> Result<T> {
    outcome.map_err(|_| Fault::Syntax)
}

fn write(json: &str, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    if depth > DEPTH_MAX || out.len() > BYTES_MAX {
        return Err(Fault::Range);
    }
    let separator = |at: usize| (if at == 0 { "" } else { ", " }).bytes();
    match json.as_bytes().first() {
        Some(b'{') => {
            let members: BTreeMap<String, &RawValue> = syntax(serde_json::from_str(json))?;
            let mut members = Vec::from_iter(members);
            members.sort_by_key(|(name, _)| name.len());
            out.push(b'{');
            for (at, (name, value)) in members.iter().enumerate() {
                out.extend(separator(at));
                write_string(name, out)?;
                out.extend(b": ");
                write(value.get(), depth + 1, out)?;
            }
            out.push(b'}');
        }
        Some(b'[') => {
            let items: Vec<&RawValue> = syntax(serde_json::from_str(json))?;
            out.push(b'[');
            for (at, item) in items.iter().enumerate() {
                out.extend(separator(at));
                write(item.get(), depth + 1, out)?;
            }
            out.push(b']');
        }
        Some(b'"') => write_string(&syntax(serde_json::from_str::<String>(json))?, out)?,
        Some(b'-' | b'0'..=b'9') => write_number(json, &numeric::parse(json)?, out)?,
        _ => out.extend(json.bytes()),
    }
    Ok(())
}

fn write_string(text: &str, out: &mut Vec<u8>) -> Result<()> {
    syntax(serde_json::to_writer(out, checked_text(text.as_bytes())?))
}

/// A number loses its exponent, and keeps the zeros at its end.
fn write_number(json: &str, number: &Exact, out: &mut Vec<u8>) -> Result<()> {
    let (mantissa, exponent) = json.split_once(['e', 'E']).unwrap_or((json, "0"));
    let places = mantissa.split_once('.').map_or(0, |(_, fraction)| fraction.len() as i64);
    let exponent =
        exponent.parse::<i16>().ok().filter(|own| *own >= EXPONENT_MIN).ok_or(Fault::Range)?;
    let scale = u16::try_from((places - i64::from(exponent)).max(0)).map_err(|_| Fault::Range)?;
    with_digits(number, |digits| digits.write(scale, out));
    Ok(())
}
