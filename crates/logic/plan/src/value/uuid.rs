//! UUIDs as numbers. Only the usual spelling in lower case counts, so the numbers are equal and sorted as their texts are.

use ::uuid::Uuid;

#[inline]
pub(crate) fn parse(text: &[u8]) -> Option<u128> {
    let text: &[u8; 36] = text.try_into().ok()?;
    let uuid = Uuid::try_parse_ascii(text).ok()?;
    // Unlike `all`, a fold has no early exit, so it is vectorized.
    text.iter()
        .fold(true, |is_lower, byte| is_lower & !byte.is_ascii_uppercase())
        .then(|| uuid.as_u128())
}

#[inline]
pub(crate) fn text(uuid: u128) -> [u8; 36] {
    let mut text = [0; 36];
    Uuid::from_u128(uuid).hyphenated().encode_lower(&mut text);
    text
}

/// What a cast takes: also capitals, braces, and hyphens in other places or none. The library takes fewer forms than PostgreSQL.
pub(crate) fn parse_any(text: &[u8]) -> Option<u128> {
    let text = if let [b'{', inner @ .., b'}'] = text { inner } else { text };
    let mut digits = text.iter().filter(|byte| **byte != b'-');
    (digits.clone().count() == 32).then_some(())?;
    digits.try_fold(0, |uuid, digit| Some(uuid << 4 | u128::from(char::from(*digit).to_digit(16)?)))
}
