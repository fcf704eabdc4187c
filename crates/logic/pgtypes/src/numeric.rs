//! The formats of `numeric`. The binary one has digits to the base 10,000.

use crate::fault::{Fault, Result};
use crate::format::{push_padded, take};
use crate::types::Type;
use isotherm_plan::value::{Exact, Rounding};

const NEGATIVE: u16 = 0x4000;
/// The signs of NaN and the infinities begin here.
const SPECIAL: u16 = 0xc000;

/// The decimal digits of a number.
#[derive(Clone, Copy)]
pub(crate) struct Digits<'a> {
    pub is_negative: bool,
    /// ASCII, without zeros at either end. Zero has none.
    pub all: &'a [u8],
    /// The number of places before the point. It is -1 for 0.01.
    pub top: i64,
}

/// Calls `read` with the digits of a number. It allocates only for a number that has more than 128 bits.
pub(crate) fn with_digits<T>(number: &Exact, read: impl FnOnce(Digits<'_>) -> T) -> T {
    let (mut buffer, long) = (itoa::Buffer::new(), &mut String::new());
    let (all, scale) = match number.small() {
        Some((0, _)) => ("", 0),
        Some((units, scale)) => match u64::try_from(units.unsigned_abs()) {
            Ok(short) => (buffer.format(short), i64::from(scale)),
            Err(_) => (buffer.format(units.unsigned_abs()), i64::from(scale)),
        },
        None => {
            let text = number.to_string();
            let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
            let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
            long.extend([whole, fraction]);
            let exponent: i64 = exponent.parse().expect("the exponent of a number");
            (long.trim_start_matches(['-', '0']), fraction.len() as i64 - exponent)
        }
    };
    read(Digits {
        is_negative: number.sign().is_lt(),
        all: all.trim_end_matches('0').as_bytes(),
        top: all.len() as i64 - scale,
    })
}

impl Digits<'_> {
    /// The digit that counts 10^power.
    fn at(self, power: i64) -> u8 {
        *usize::try_from(self.top - 1 - power).ok().and_then(|at| self.all.get(at)).unwrap_or(&b'0')
    }

    /// The power of the last digit.
    fn bottom(self) -> i64 {
        self.top - self.all.len() as i64
    }

    /// Writes the number without an exponent, and with at least `scale` decimal places.
    pub fn write(self, scale: u16, out: &mut Vec<u8>) {
        out.extend(self.is_negative.then_some(b'-'));
        out.extend((0..self.top.max(1)).rev().map(|power| self.at(power)));
        let bottom = self.bottom().min(-i64::from(scale));
        if bottom < 0 {
            out.push(b'.');
            out.extend((bottom..0).rev().map(|power| self.at(power)));
        }
    }

    pub fn send(self, scale: u16, out: &mut Vec<u8>) {
        let (first, last) = match self.all {
            [] => (0, 1),
            _ => ((self.top - 1).div_euclid(4), self.bottom().div_euclid(4)),
        };
        let sign = if self.is_negative { NEGATIVE } else { 0 };
        let header = [first - last + 1, first, sign.into(), (-self.bottom()).max(scale.into())];
        out.extend_from_slice(header.map(|word| (word as u16).to_be_bytes()).as_flattened());
        for weight in (last..=first).rev() {
            let add =
                |sum: u16, place: i64| 10 * sum + u16::from(self.at(4 * weight + place) - b'0');
            out.extend_from_slice(&(0..4).rev().fold(0_u16, add).to_be_bytes());
        }
    }
}

pub(crate) fn parse(text: &str) -> Result<Exact> {
    Exact::parse(text.as_bytes()).ok_or_else(|| match text.parse::<f64>() {
        Ok(_) if text.ends_with(char::is_alphabetic) => Fault::NotFinite,
        Ok(_) => Fault::Range,
        Err(_) => Fault::Syntax,
    })
}

pub(crate) fn receive(mut bytes: &[u8]) -> Result<Exact> {
    let mut word = || take(&mut bytes).map(u16::from_be_bytes);
    let (count, weight, sign, scale) = (word()?, word()? as i16, word()?, word()?);
    let mut text = match sign {
        0 => b"0".to_vec(),
        NEGATIVE => b"-0".to_vec(),
        SPECIAL.. => return Err(Fault::NotFinite),
        _ => return Err(Fault::Syntax),
    };
    for _ in 0..count {
        let digit @ ..10_000 = word()? else { return Err(Fault::Syntax) };
        push_padded(digit.into(), 4, &mut text);
    }
    if !bytes.is_empty() || scale & SPECIAL != 0 {
        return Err(Fault::Syntax);
    }
    text.extend(format!("e{}", 4 * (i64::from(weight) + 1 - i64::from(count))).bytes());
    // PostgreSQL drops the digits that the scale hides.
    let towards_zero = if sign == NEGATIVE { Rounding::Ceiling } else { Rounding::Floor };
    Ok(Exact::parse(&text).ok_or(Fault::Range)?.rounded(scale.into(), towards_zero))
}

/// Rounds to the scale of a type that has a precision.
pub(crate) fn fitted(number: Exact, kind: Type) -> Result<Exact> {
    let Some((precision, scale)) = kind.precision.zip(kind.scale) else { return Ok(number) };
    let number = number.rounded(scale.into(), Rounding::Nearest);
    let top_max = i64::from(precision) - i64::from(scale);
    let fits = with_digits(&number, |digits| digits.all.is_empty() || digits.top <= top_max);
    fits.then_some(number).ok_or(Fault::Range)
}
