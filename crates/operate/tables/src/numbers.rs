//! Decides which cells are numbers. They are handled as text, so every digit stays.

use std::borrow::Cow;

/// The mark between the thousands of numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Thousands {
    /// Numbers have none, so a cell that seems to have one is text.
    None,
    /// This character. A space also stands for no-break spaces.
    Mark(char),
}

/// Longer cells get no warning, which keeps large values fast.
const DOUBTED_BYTES_MAX: usize = 64;

/// Usual decimal and thousands marks, with the flags for them.
const SPELLINGS: [(char, Option<char>, &str); 7] = [
    ('.', None, "--decimal ."),
    (',', None, "--decimal ,"),
    ('.', Some(','), "--thousands ,"),
    (',', Some('.'), "--decimal , --thousands ."),
    ('.', Some(' '), "--thousands space"),
    (',', Some(' '), "--decimal , --thousands space"),
    ('.', Some('\''), "--thousands apostrophe"),
];

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn starts_as_number(text: &str) -> bool {
    matches!(text.as_bytes().first(), Some(b'0'..=b'9' | b'-'))
}

/// Whether the text is a number of JSON. `007` and `+41` are not.
pub fn is_number(text: &str) -> bool {
    after_number(text.as_bytes()).is_some_and(<[u8]>::is_empty)
}

/// What follows the number of JSON at the start of the text, if there is one.
fn after_number(mut rest: &[u8]) -> Option<&[u8]> {
    if let [b'-', unsigned @ ..] = rest {
        rest = unsigned;
    }
    rest = match rest {
        [b'0', more @ ..] => more,
        _ => after_digits(rest)?,
    };
    if let [b'.', fraction @ ..] = rest {
        rest = after_digits(fraction)?;
    }
    match rest {
        [b'e' | b'E', b'+' | b'-', exponent @ ..] | [b'e' | b'E', exponent @ ..] => {
            after_digits(exponent)
        }
        _ => Some(rest),
    }
}

fn after_digits(text: &[u8]) -> Option<&[u8]> {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (count > 0).then_some(&text[count..])
}

/// The ASCII form of a typographic mark.
fn simple(c: char) -> char {
    match c {
        '\u{a0}' | '\u{2009}' | '\u{202f}' => ' ',
        '\u{2019}' => '\'',
        _ => c,
    }
}

/// The text as a number of JSON, if it is a number with these marks.
fn converted(text: &str, decimal: char, thousands: Option<char>) -> Option<String> {
    let (sign, rest) = text.split_at(usize::from(text.starts_with('-')));
    let parts = rest.split_once(decimal);
    let whole = parts.map_or(rest, |(whole, _)| whole);
    let mut groups = whole.split(|c: char| Some(simple(c)) == thousands).peekable();
    let first = groups.next().filter(|first| is_digits(first))?;
    let mut plain = [sign, first].concat();
    while let Some(group) = groups.next() {
        // As in 1,00,000.
        let is_indian = group.len() == 2 && thousands == Some(',') && groups.peek().is_some();
        if first.len() > 3 || !is_digits(group) || (group.len() != 3 && !is_indian) {
            return None;
        }
        plain.push_str(group);
    }
    if let Some((_, fraction)) = parts {
        plain.push('.');
        plain.push_str(fraction);
    }
    is_number(&plain).then_some(plain)
}

/// Whether the text is a number with a currency, a percent sign, or a minus sign of accountants or typesetters; or one
/// with full-width digits, or without a digit before its point.
pub fn is_decorated(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let is_wide = |c: char| matches!(c, '\u{ff0c}'..='\u{ff0e}' | '\u{ff10}'..='\u{ff19}');
    if unsigned.strip_prefix('.').is_some_and(is_digits)
        || (unsigned.ends_with(char::is_numeric) && unsigned.chars().all(is_wide))
    {
        return true;
    }
    let marks = ['$', '€', '£', '¥', '₹', '%', '(', ')', '\u{2212}', '-'];
    let bare = text.trim_matches(marks);
    bare.len() < text.len()
        && SPELLINGS.iter().any(|marks| converted(bare.trim(), marks.0, marks.1).is_some())
}

/// Whether a person would read the text as a number.
pub fn resembles_number(text: &str) -> bool {
    if text.len() > DOUBTED_BYTES_MAX || text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        return false;
    }
    let bare = text.trim().trim_start_matches(['+', '\'']);
    is_decorated(bare) || SPELLINGS.iter().any(|marks| converted(bare, marks.0, marks.1).is_some())
}

/// How the numbers of a file are written.
pub struct Numbers {
    decimal: char,
    thousands: Option<char>,
    /// Whether a flag names a mark.
    pub is_named: bool,
    /// Whether a cell with other marks gets a warning.
    pub warns: bool,
    /// Whether `1.300` may be 1300: files have semicolons where the comma is the decimal mark.
    doubts_points: bool,
}

impl Numbers {
    pub fn new(
        named_decimal: Option<char>,
        named_thousands: Option<Thousands>,
        separator: u8,
    ) -> Self {
        let thousands = match named_thousands {
            Some(Thousands::Mark(mark)) => Some(mark),
            Some(Thousands::None) | None => None,
        };
        let decimal = named_decimal.unwrap_or(if thousands == Some('.') { ',' } else { '.' });
        let is_named = named_decimal.is_some() || thousands.is_some();
        let warns = named_thousands != Some(Thousands::None);
        Self { decimal, thousands, is_named, warns, doubts_points: separator == b';' && !is_named }
    }

    /// The cell as a number of JSON, if it is a number.
    pub fn read<'t>(&self, text: &'t str) -> Option<Cow<'t, str>> {
        if is_number(text) && (self.decimal == '.' || !text.contains('.')) {
            Some(Cow::Borrowed(text))
        } else if self.is_named {
            converted(text, self.decimal, self.thousands).map(Cow::Owned)
        } else {
            None
        }
    }

    /// The same, and also for a number such as `.25`, to which JSON needs a zero added.
    pub fn read_in_record<'t>(&self, text: &'t str) -> Option<Cow<'t, str>> {
        self.read(text).or_else(|| self.read_fraction(text))
    }

    /// The same for a number such as `007` or `+41`.
    pub fn read_padded(&self, text: &str) -> Option<String> {
        let text = text.trim();
        let sign = if text.starts_with('-') { "-" } else { "" };
        let mut digits = text.strip_prefix(['+', '-']).unwrap_or(text);
        while let [b'0', b'0'..=b'9', ..] = digits.as_bytes() {
            digits = &digits[1..];
        }
        let plain = self.read_in_record(digits).filter(|plain| !plain.starts_with('-'))?;
        Some(format!("{sign}{plain}"))
    }

    fn read_fraction(&self, text: &str) -> Option<Cow<'static, str>> {
        let (sign, rest) = text.split_at(usize::from(text.starts_with('-')));
        let plain = format!("{sign}0.{}", rest.strip_prefix(self.decimal)?);
        is_number(&plain).then_some(Cow::Owned(plain))
    }

    /// The warning for a cell that other flags would read as a number, or as another one.
    pub fn doubt(&self, text: &str) -> Option<String> {
        if self.decimal == '.' && !self.doubts_points && is_number(text) {
            return None;
        }
        let is_part = |c: char| matches!(simple(c), '0'..='9' | '.' | ',' | ' ' | '\'');
        let may_be = self.warns
            && text.len() <= DOUBTED_BYTES_MAX
            && starts_as_number(text)
            && !is_digits(text)
            && text.chars().skip(1).all(is_part);
        if !may_be {
            return None;
        }
        let has_points = self.doubts_points && converted(text, ',', Some('.')).is_some();
        if self.read(text).is_some() && !(has_points && text.contains('.')) {
            return None;
        }
        let (mut found, mut ways) = (Vec::new(), Vec::new());
        for (decimal, thousands, flags) in SPELLINGS {
            if let Some(plain) = converted(text, decimal, thousands)
                && !found.contains(&plain)
            {
                ways.push(format!("`{flags}` reads it as {plain}"));
                found.push(plain);
            }
        }
        (!ways.is_empty()).then(|| {
            format!("is stored as written: {}; `--thousands none` keeps it", ways.join("; "))
        })
    }
}
