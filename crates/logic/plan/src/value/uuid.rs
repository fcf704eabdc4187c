//! UUIDs as numbers. Only the usual spelling in lower case counts, so the numbers are equal and sorted as their texts are.

const DIGITS: &[u8; 16] = b"0123456789abcdef";
/// Where the two digits of each byte are.
const PLACES: [usize; 16] = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34];
static VALUES: [u8; 256] = {
    let (mut values, mut value) = ([u8::MAX; 256], 0);
    while value < DIGITS.len() {
        values[DIGITS[value] as usize] = value as u8;
        value += 1;
    }
    values
};

#[inline]
pub(crate) fn parse(text: &[u8]) -> Option<u128> {
    let text: &[u8; 36] = text.try_into().ok()?;
    let (mut bytes, mut all) = ([0; 16], 0);
    for (byte, at) in bytes.iter_mut().zip(PLACES) {
        let (high, low) = (VALUES[usize::from(text[at])], VALUES[usize::from(text[at + 1])]);
        (*byte, all) = (high << 4 | low, all | high | low);
    }
    (all < 16 && [text[8], text[13], text[18], text[23]] == [b'-'; 4])
        .then_some(u128::from_be_bytes(bytes))
}

#[inline]
pub(crate) fn text(uuid: u128) -> [u8; 36] {
    let mut text = [b'-'; 36];
    for (byte, at) in uuid.to_be_bytes().into_iter().zip(PLACES) {
        (text[at], text[at + 1]) = (DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]);
    }
    text
}

/// What a cast takes: also capitals, braces, and hyphens in other places or none.
pub(crate) fn parse_any(text: &[u8]) -> Option<u128> {
    let text = if let [b'{', inner @ .., b'}'] = text { inner } else { text };
    let mut digits = text.iter().filter(|byte| **byte != b'-');
    (digits.clone().count() == 32).then_some(())?;
    digits.try_fold(0, |uuid, digit| Some(uuid << 4 | u128::from(char::from(*digit).to_digit(16)?)))
}
