//! Which values are the same for `distinct`.

use crate::number::Number;
use crate::{Rules, ValueSource};
use isotherm_plan::sink::Distinct;
use std::borrow::Cow;

/// Adds a part of a value: a number by its value, everything else by its text.
pub(crate) fn add(
    sketch: &mut Distinct,
    number: Option<&Number>,
    source: &ValueSource,
    part: &[u8],
    rules: Rules,
) {
    if rules < Rules::Second {
        return match number {
            Some(Number::Decimal(decimal)) => sketch.add(&decimal.0.to_le_bytes()[..]),
            Some(Number::Float(float)) => sketch.add(&(float + 0.0).to_le_bytes()[..]),
            _ => sketch.add(&*padded(&source.text(part))),
        };
    }
    // Each kind has its own tag.
    match number {
        Some(Number::Decimal(decimal)) => sketch.add((0_u8, decimal.0)),
        Some(Number::Float(float)) => sketch.add((1_u8, (float + 0.0).to_bits())),
        Some(Number::Big(big)) => {
            sketch.add((2_u8, big.is_negative(), big.digits(), big.exponent()));
        }
        None if source.path().is_none() || part.starts_with(b"\"") => {
            sketch.add((3_u8, &*source.text(part)));
        }
        // null, booleans, arrays and objects differ from strings with the same text.
        None => sketch.add((4_u8, part)),
    }
}

/// Changes the length of texts with 8 or 16 bytes, which numbers have by the first rules.
fn padded(text: &[u8]) -> Cow<'_, [u8]> {
    if matches!(text.len(), 8 | 16) {
        Cow::Owned([text, &[0]].concat())
    } else {
        Cow::Borrowed(text)
    }
}
