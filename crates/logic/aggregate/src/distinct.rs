//! Which values are the same for `distinct`.

use crate::ValueSource;
use crate::big_decimal::BigDecimal;
use crate::number::{Number, fixed};
use isotherm_plan::sink::Distinct;

/// Adds a part of a value: a number by its value, everything else by its text. As in SQL, a JSON string is not converted.
pub(crate) fn add(
    sketch: &mut Distinct,
    number: Option<&Number>,
    source: &ValueSource,
    part: &[u8],
) {
    let is_json = source.path().is_some();
    let is_string = is_json && part.starts_with(b"\"");
    // Each kind has its own tag. Sketches of different releases are merged, so what is hashed cannot change.
    match number.filter(|_| !is_string) {
        Some(Number::Decimal(decimal)) if let Some(units) = fixed(decimal) => {
            sketch.add((0_u8, units))
        }
        Some(Number::Decimal(decimal)) => sketch.add((2_u8, BigDecimal::from(decimal))),
        Some(Number::Unsummable(big)) => sketch.add((2_u8, big)),
        Some(Number::Float(float)) => sketch.add((1_u8, (float + 0.0).to_bits())),
        None if is_string || !is_json => sketch.add((3_u8, &*source.text(part))),
        // null, booleans, arrays and objects differ from strings with the same text.
        None => sketch.add((4_u8, part)),
    }
}
