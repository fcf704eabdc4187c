//! What a reader takes a text for.

use super::exact::Exact;
use super::time::Time;
use super::uuid;

/// Bounds the work for a text. A longer one is a number only if it has needless zeros.
const NUMBER_BYTES_MAX: usize = 700;
/// No date or amount for people is longer.
const FORMATTED_BYTES_MAX: usize = 48;
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// What a text spells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TextKind {
    /// A number as JSON writes it.
    Number(Exact),
    /// A date or a time of ISO 8601.
    Time(Time),
    /// Digits that can be a number or a code, such as `007` and `+41`.
    Code(Exact),
    /// A date that needs `strptime`, such as `11/8/2018`.
    FormattedDate,
    /// An amount with separators or a unit, such as `$1,200.50`.
    FormattedNumber,
    /// Anything else.
    Word,
}

/// Whether a text that can be read as a number, such as `1234e8`, is rather a hexadecimal id. Programs that print a number with
/// an exponent give it a point or a sign.
pub fn is_hexadecimal(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_hexdigit) && text.iter().any(u8::is_ascii_alphabetic)
}

impl TextKind {
    /// Classifies a text.
    pub fn of(text: &[u8]) -> Self {
        if text.len() > NUMBER_BYTES_MAX || uuid::parse(text).is_some() || is_hexadecimal(text) {
            return Self::Word;
        }
        if let Some(number) = Exact::parse(text) {
            return match text.strip_prefix(b"-").unwrap_or(text) {
                [b'+' | b'.', ..] | [b'0', b'0'..=b'9', ..] | [.., b'.'] => Self::Code(number),
                _ => Self::Number(number),
            };
        }
        match Time::parse(text) {
            Some(time) => Self::Time(time),
            None if text.len() > FORMATTED_BYTES_MAX || !text.iter().any(u8::is_ascii_digit) => {
                Self::Word
            }
            None if is_numeric_date(text) || is_date_with_month(text) => Self::FormattedDate,
            None if is_formatted_number(text) => Self::FormattedNumber,
            None => Self::Word,
        }
    }

    /// For the `text` of a number or a time, a mark of its layout. Texts with the same one sort by their bytes as by their values.
    pub(crate) fn layout(&self, text: &[u8]) -> Option<u64> {
        let mix = |sum: u64, byte: &u8| sum.wrapping_mul(0x0100_0000_01b3) ^ u64::from(*byte);
        match self {
            Self::Number(_) | Self::Code(_) => {
                Some(match text.iter().any(|byte| b"-eE".contains(byte)) {
                    true => text.iter().fold(1, mix),
                    false => text.iter().take_while(|byte| **byte != b'.').count() as u64,
                })
            }
            Self::Time(_) => {
                let zone =
                    text.iter().skip(11).skip_while(|byte| matches!(byte, b'0'..=b':' | b'.'));
                Some(zone.chain(text.get(10)).fold(!(text.len() as u64), mix))
            }
            _ => None,
        }
    }
}

fn digits(part: &[u8]) -> usize {
    if part.iter().all(u8::is_ascii_digit) { part.len() } else { 0 }
}

/// Versions such as `1.2.10` are none, and `2026/01/05` sorts rightly by its bytes.
fn is_numeric_date(text: &[u8]) -> bool {
    let Some(mark @ (b'/' | b'-' | b'.')) = text.iter().take(5).find(|byte| !byte.is_ascii_digit())
    else {
        return false;
    };
    let date = text.split(|byte| b" T,".contains(byte)).next().unwrap_or_default();
    let mut parts = date.splitn(3, |byte| byte == mark).map(digits);
    matches!(
        (mark, [(); 3].map(|()| parts.next().unwrap_or(0))),
        (_, [1 | 2, 1 | 2, 4] | [2, 2, 2])
            | (b'/', [1 | 2, 1 | 2, 2])
            | (b'/' | b'-', [4, 1, 1 | 2] | [4, 2, 1])
    )
}

fn is_date_with_month(text: &[u8]) -> bool {
    let words =
        || text.split(|byte| b" ,./-:".contains(byte)).filter(|word| !word.is_empty()).take(4);
    let is_month = |word: &[u8]| {
        word.len() >= 3
            && MONTHS.iter().any(|month| {
                month
                    .as_bytes()
                    .get(..word.len())
                    .is_some_and(|start| start.eq_ignore_ascii_case(word))
            })
    };
    words().filter(|word| (1..=4).contains(&digits(word))).count() >= 2 && words().any(is_month)
}

fn is_formatted_number(text: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(text) else { return false };
    let bare = text.trim_matches([' ', '-', '$', '€', '£', '¥', '%', '(', ')']);
    (bare.len() < text.len() || bare.contains([',', '\'']))
        && bare.bytes().all(|byte| b"0123456789,.'".contains(&byte))
}
