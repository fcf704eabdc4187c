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

/// Longer cells are not searched for marks, which keeps large values fast.
const AMBIGUOUS_BYTES_MAX: usize = 64;

/// A decimal mark and a mark between thousands, with the flags for them.
type NumberSpelling = (char, Option<char>, &'static str);

const SPELLINGS: [NumberSpelling; 7] = [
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
fn is_decorated(text: &str) -> bool {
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
    if text.len() > AMBIGUOUS_BYTES_MAX || text.bytes().any(|byte| byte.is_ascii_alphabetic()) {
        return false;
    }
    let bare = text.trim().trim_start_matches(['+', '\'']);
    is_decorated(bare) || SPELLINGS.iter().any(|marks| converted(bare, marks.0, marks.1).is_some())
}

/// Which of the usual spellings all numbers of a column fit.
#[derive(Debug, Clone, Copy, Default)]
pub struct Marks {
    /// For each of `SPELLINGS`, whether a number rules it out.
    excluded: [bool; SPELLINGS.len()],
    /// Whether a number has a point or a comma. Without either, the decimal mark makes no difference.
    has_point_or_comma: bool,
}

impl Marks {
    /// Adds a cell if it is a number in any spelling, and returns whether it is.
    pub fn add(&mut self, text: &str) -> bool {
        let is_plain = is_number(text);
        if is_plain && !text.contains('.') {
            return true;
        }
        let fits: [bool; SPELLINGS.len()] = std::array::from_fn(|at| match SPELLINGS[at] {
            ('.', ..) if is_plain => true,
            _ if is_plain && self.excluded[at] => false,
            spelling => Numbers::spelled(spelling, false).read_in_record(text).is_some(),
        });
        if !fits.contains(&true) {
            return false;
        }
        self.excluded.iter_mut().zip(fits).for_each(|(excluded, fits)| *excluded |= !fits);
        self.has_point_or_comma = self.has_point_or_comma || text.contains(['.', ',']);
        true
    }

    /// The simplest spelling with this decimal mark that all numbers fit.
    fn with_decimal(self, mark: char) -> Option<NumberSpelling> {
        let mut all = SPELLINGS.into_iter().zip(self.excluded);
        all.find(|(spelling, is_excluded)| spelling.0 == mark && !is_excluded).map(|own| own.0)
    }
}

/// The decimal marks that some column proves.
#[derive(Debug, Clone, Copy, Default)]
pub struct Decimals {
    point: bool,
    comma: bool,
}

impl FromIterator<Marks> for Decimals {
    fn from_iter<I: IntoIterator<Item = Marks>>(columns: I) -> Self {
        columns.into_iter().fold(Self::default(), |all, marks| {
            let [point, comma] = ['.', ','].map(|mark| marks.with_decimal(mark).is_some());
            Self { point: all.point || (point && !comma), comma: all.comma || (comma && !point) }
        })
    }
}

/// How the numbers of a file or a column are written.
#[derive(Clone)]
pub struct Numbers {
    decimal: char,
    thousands: Option<char>,
    /// Whether a flag names a mark, or the column proves it.
    pub is_named: bool,
    /// The flags for the marks that the column proves.
    proven: Option<&'static str>,
    /// Whether a cell with other marks may be a number too.
    pub warns: bool,
    /// Whether the file has semicolons, which is usual where the comma is the decimal mark.
    pub has_semicolons: bool,
    /// Whether `1.300` may be 1300.
    are_points_ambiguous: bool,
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
        let is_named = named_decimal.is_some() || thousands.is_some();
        let has_semicolons = separator == b';';
        Self {
            decimal: named_decimal.unwrap_or(if thousands == Some('.') { ',' } else { '.' }),
            thousands,
            is_named,
            proven: None,
            warns: named_thousands != Some(Thousands::None),
            has_semicolons,
            are_points_ambiguous: has_semicolons && !is_named,
        }
    }

    fn spelled((decimal, thousands, flags): NumberSpelling, has_semicolons: bool) -> Self {
        let (is_named, proven, warns, are_points_ambiguous) = (true, Some(flags), true, false);
        Self { decimal, thousands, is_named, proven, warns, has_semicolons, are_points_ambiguous }
    }

    /// The spelling of a column with these `marks`, unless a flag names one. If the column fits two that give other
    /// numbers, as `1,300` does, the other columns can decide. Otherwise such cells stay [ambiguous](Self::ambiguity).
    pub fn proven_by(&self, marks: Marks, others: Decimals) -> Self {
        if self.is_named || !self.warns {
            return self.clone();
        }
        let proven = match (marks.with_decimal('.'), marks.with_decimal(',')) {
            (Some(point), Some(_)) if !marks.has_point_or_comma => Some(point),
            (Some(point), Some(comma)) => {
                let is_plain = point.1.is_none();
                match (others.point, others.comma) {
                    // Lists such as `1,2` pass for decimal commas, and versions for points, so the separator must agree.
                    (false, true) => (self.has_semicolons || !is_plain).then_some(comma),
                    (has_points, false) if !self.has_semicolons => {
                        (has_points || is_plain).then_some(point)
                    }
                    _ => None,
                }
            }
            (point, comma) => point.or(comma),
        };
        match proven {
            Some(spelling) => Self::spelled(spelling, self.has_semicolons),
            None => Self { are_points_ambiguous: true, ..self.clone() },
        }
    }

    /// The flags for the marks that the column proves, unless those are the marks of JSON.
    pub fn proven_flags(&self) -> Option<&'static str> {
        self.proven.filter(|_| self.decimal != '.' || self.thousands.is_some())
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

    /// Like [`Self::read`], and also for a number with a typographic minus, or one such as `.25`, to which JSON needs a zero
    /// added.
    pub fn read_in_record<'t>(&self, text: &'t str) -> Option<Cow<'t, str>> {
        let negative =
            || self.read(&format!("-{}", text.strip_prefix('\u{2212}')?)).map(Cow::into_owned);
        self.read(text).or_else(|| self.read_fraction(text)).or_else(|| negative().map(Cow::Owned))
    }

    /// Like [`Self::read`] for a number such as `007` or `+41`.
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

    /// Whether the text has only the characters of a number with marks.
    pub fn may_have_marks(&self, text: &str) -> bool {
        let unsigned = text.strip_prefix(['-', '\u{2212}']).unwrap_or(text);
        self.warns
            && text.len() <= AMBIGUOUS_BYTES_MAX
            && unsigned.chars().all(|c| matches!(simple(c), '0'..='9' | '.' | ',' | ' ' | '\''))
            && !is_digits(unsigned)
    }

    /// The flags that would read a cell as a number, or as another one if it `is_read` as one already.
    pub fn ambiguity(&self, text: &str, is_read: bool) -> Option<String> {
        if (is_read && !self.are_points_ambiguous) || !self.may_have_marks(text) {
            return None;
        }
        if is_read && converted(text, ',', Some('.')).is_none() {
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
        (!ways.is_empty()).then(|| ways.join("; "))
    }
}
