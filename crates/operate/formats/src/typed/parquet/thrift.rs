//! Visits the integers of a structure in Thrift's compact encoding. The library keeps its own parser private.

use std::io::{self, Read};

const DEPTH_MAX: usize = 16;

fn byte(input: &mut impl Read) -> Option<u8> {
    let mut byte = [0];
    input.read_exact(&mut byte).ok().map(|()| byte[0])
}

pub fn varint(input: &mut impl Read) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = byte(input)?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn signed(input: &mut impl Read) -> Option<i64> {
    varint(input).map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
}

fn skip(count: u64, input: &mut impl Read) -> Option<()> {
    (io::copy(&mut input.take(count), &mut io::sink()).ok()? == count).then_some(())
}

/// `visit` gets the ids of the enclosing fields, and an integer, the length of a text, or `None` for the end of a structure.
/// Returns `None` if the input is malformed.
pub fn walk(input: &mut impl Read, mut visit: impl FnMut(&[i16], Option<i64>)) -> Option<()> {
    value(input, 12, &mut Vec::new(), &mut visit)
}

fn value(
    input: &mut impl Read,
    kind: u8,
    path: &mut Vec<i16>,
    visit: &mut impl FnMut(&[i16], Option<i64>),
) -> Option<()> {
    match kind {
        1..=3 => skip(1, input)?,
        4..=6 => visit(path, Some(signed(input)?)),
        7 => skip(8, input)?,
        8 => {
            let length = varint(input)?;
            skip(length, input)?;
            visit(path, Some(length as i64));
        }
        9 => {
            // Parquet has no lists of lists, which would nest without a longer path.
            let head = byte(input).filter(|head| head & 15 != 9)?;
            let count = if head >> 4 == 15 { varint(input)? } else { u64::from(head >> 4) };
            for _ in 0..count {
                value(input, head & 15, path, visit)?;
            }
        }
        12 if path.len() < DEPTH_MAX => {
            let mut id = 0_i16;
            while let head @ 1.. = byte(input)? {
                id = match head >> 4 {
                    0 => signed(input)?.try_into().ok()?,
                    step => id.checked_add(step.into())?,
                };
                // The value of a boolean field is its kind.
                if !matches!(head & 15, 1 | 2) {
                    path.push(id);
                    value(input, head & 15, path, visit)?;
                    path.pop();
                }
            }
            visit(path, None);
        }
        _ => return None,
    }
    Some(())
}
