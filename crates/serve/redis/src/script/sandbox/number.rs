//! Writes and reads numbers as the C library does for Redis.

/// What `%.{precision}g` gives, for a precision of 1 to 17.
pub(super) fn format(number: f64, precision: usize) -> String {
    let sign = if number.is_sign_negative() { "-" } else { "" };
    let size = number.abs();
    if !size.is_finite() {
        return format!("{sign}{}", if size.is_nan() { "nan" } else { "inf" });
    }
    if size.fract() == 0.0 && (size as u64) < 10_u64.pow(precision as u32) {
        return format!("{sign}{}", size as u64);
    }
    // The notation depends on the exponent after rounding.
    let decimals = precision - 1;
    let scientific = format!("{size:.decimals$e}");
    let (digits, exponent) = scientific.split_once('e').expect("it has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    if (-4..precision as i32).contains(&exponent) {
        let decimals = (decimals as i32 - exponent) as usize;
        let plain = format!("{size:.decimals$}");
        format!("{sign}{}", without_zeros(&plain))
    } else {
        format!("{sign}{}e{exponent:+03}", without_zeros(digits))
    }
}

fn without_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}

/// The number that `strtod` finds at the start of `text`, and its length.
pub(super) fn parse_prefix(text: &[u8]) -> Option<(f64, usize)> {
    let sign = sign_length(text);
    let rest = &text[sign..];
    let (size, length) = named(rest).or_else(|| hexadecimal(rest)).or_else(|| decimal(rest))?;
    Some((if text.starts_with(b"-") { -size } else { size }, sign + length))
}

/// Infinity or NaN at the start of `text`, and its length.
pub(super) fn named(text: &[u8]) -> Option<(f64, usize)> {
    let has = |name: &str| {
        text.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name.as_bytes()))
    };
    if has("inf") {
        Some((f64::INFINITY, if has("infinity") { 8 } else { 3 }))
    } else if has("nan(") {
        let end = 4 + count(&text[4..], |byte| byte.is_ascii_alphanumeric() || *byte == b'_');
        Some((f64::NAN, if text.get(end) == Some(&b')') { end + 1 } else { 3 }))
    } else {
        has("nan").then_some((f64::NAN, 3))
    }
}

fn decimal(text: &[u8]) -> Option<(f64, usize)> {
    let digits = digits_length(text, u8::is_ascii_digit)?;
    let length = digits + exponent_length(&text[digits..], b'e');
    Some((parse(&text[..length])?, length))
}

/// Beyond 53 bits, the last bit of the result can differ from that of `strtod`.
fn hexadecimal(text: &[u8]) -> Option<(f64, usize)> {
    let [b'0', b'x' | b'X', rest @ ..] = text else { return None };
    let (digits, rest) = rest.split_at(digits_length(rest, u8::is_ascii_hexdigit)?);
    let exponent = &rest[..exponent_length(rest, b'p')];
    let power = exponent.get(1..).and_then(parse).unwrap_or(0.0);
    let places = digits.iter().rev().position(|byte| *byte == b'.').unwrap_or(0);
    let values = digits.iter().filter_map(|byte| char::from(*byte).to_digit(16));
    let whole = values.fold(0.0_f64, |sum, value| sum * 16.0 + f64::from(value));
    Some((whole * (power - 4.0 * places as f64).exp2(), 2 + digits.len() + exponent.len()))
}

fn parse(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// The length of at least one digit, with at most one point.
fn digits_length(text: &[u8], is_digit: fn(&u8) -> bool) -> Option<usize> {
    let whole = count(text, is_digit);
    let point = usize::from(text.get(whole) == Some(&b'.'));
    let fraction = count(&text[whole + point..], is_digit);
    (whole + fraction > 0).then_some(whole + point + fraction)
}

/// The length of `letter` with an integer after it, or zero.
fn exponent_length(text: &[u8], letter: u8) -> usize {
    if text.first().is_none_or(|first| !first.eq_ignore_ascii_case(&letter)) {
        return 0;
    }
    let start = 1 + sign_length(&text[1..]);
    let digits = count(&text[start..], u8::is_ascii_digit);
    if digits == 0 { 0 } else { start + digits }
}

fn sign_length(text: &[u8]) -> usize {
    usize::from(matches!(text.first(), Some(b'+' | b'-')))
}

/// How many bytes at the start of `text` are wanted.
fn count(text: &[u8], is_wanted: fn(&u8) -> bool) -> usize {
    text.iter().position(|byte| !is_wanted(byte)).unwrap_or(text.len())
}
