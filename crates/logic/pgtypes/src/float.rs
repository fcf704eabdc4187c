//! The formats of `real` and `double precision`. A float stands for the decimal that PostgreSQL prints for it.

use crate::fault::{Fault, Result};
use crate::format::{push_padded, whole};
use crate::numeric::{Digits, with_digits};
use isotherm_plan::value::Exact;
use std::fmt;
use std::io::{Cursor, Write};

#[derive(Clone, Copy)]
pub(crate) enum Float {
    Single,
    Double,
}

/// Fits a printed float, and 128 bits with an exponent.
type Buffer = [u8; 56];

fn printed<'a>(buffer: &'a mut Buffer, what: fmt::Arguments<'_>) -> &'a str {
    let mut cursor = Cursor::new(&mut buffer[..]);
    cursor.write_fmt(what).expect("room for a number");
    let length = cursor.position() as usize;
    str::from_utf8(&buffer[..length]).expect("ASCII")
}

impl Float {
    /// The number of decimal digits that survive a round trip through the float.
    fn safe_digits(self) -> usize {
        match self {
            Self::Single => f32::DIGITS as usize,
            Self::Double => f64::DIGITS as usize,
        }
    }

    fn nearest(self, number: &Exact) -> Result<f64> {
        let read = |text: &str| match self {
            Self::Single => text.parse::<f32>().map(f64::from),
            Self::Double => text.parse(),
        };
        let float = match (self, number.small()) {
            (Self::Double, Some((units, ..=18))) if units.unsigned_abs() < 1 << 53 => {
                Ok(number.to_f64())
            }
            (_, Some((units, scale))) => {
                read(printed(&mut [0; _], format_args!("{units}e-{scale}")))
            }
            (_, None) => read(&number.to_string()),
        };
        let fits = |float: &f64| float.is_finite() && (*float != 0.0 || number.sign().is_eq());
        float.ok().filter(fits).ok_or(Fault::Range)
    }

    /// The shortest decimal that reads back as `float`. Unlike Rust, PostgreSQL breaks ties towards even digits, and never
    /// prints the exact midpoint between two floats.
    fn shortest(self, float: f64) -> Result<Exact> {
        let read = |what: fmt::Arguments<'_>| Exact::parse(printed(&mut [0; _], what).as_bytes());
        let first = match self {
            Self::Single => read(format_args!("{:e}", float as f32)),
            Self::Double => read(format_args!("{float:e}")),
        };
        let first = first.ok_or(Fault::NotFinite)?;
        let places = with_digits(&first, |digits| digits.all.len().saturating_sub(1));
        // A midpoint can have few digits only where it is an integer.
        let is_sparse = float.abs()
            >= match self {
                Self::Single => (1_u64 << f32::MANTISSA_DIGITS) as f64,
                Self::Double => (1_u64 << f64::MANTISSA_DIGITS) as f64,
            };
        let margins: &[i128] = if is_sparse { &[-1, 1] } else { &[0] };
        let is_inside = |number: &Exact| {
            margins.iter().all(|by| self.nearest(&number.plus(&Exact::new(*by, 1))) == Ok(float))
        };
        let candidates =
            |places: usize| [read(format_args!("{float:.places$e}")), Some(first.clone())];
        Ok((places..17).flat_map(candidates).flatten().find(is_inside).unwrap_or(first))
    }

    /// The decimal of the nearest float.
    pub fn rounded(self, number: &Exact) -> Result<Exact> {
        let safe = self.safe_digits();
        if with_digits(number, |own| own.all.len().max(own.top.unsigned_abs() as usize) <= safe) {
            return Ok(number.clone());
        }
        self.shortest(self.nearest(number)?)
    }

    pub fn receive(self, bytes: &[u8]) -> Result<Exact> {
        self.shortest(match self {
            Self::Single => f32::from_be_bytes(whole(bytes)?).into(),
            Self::Double => f64::from_be_bytes(whole(bytes)?),
        })
    }

    pub fn send(self, number: &Exact, out: &mut Vec<u8>) -> Result<()> {
        self.nearest(number).map(|float| match self {
            Self::Single => out.extend_from_slice(&(float as f32).to_be_bytes()),
            Self::Double => out.extend_from_slice(&float.to_be_bytes()),
        })
    }

    pub fn write(self, number: &Exact, out: &mut Vec<u8>) -> Result<()> {
        with_digits(&self.rounded(number)?, |digits| {
            let exponent = digits.top - 1;
            if (-4..self.safe_digits() as i64).contains(&exponent) {
                return digits.write(0, out);
            }
            Digits { top: 1, ..digits }.write(0, out);
            out.extend_from_slice(if exponent < 0 { b"e-" } else { b"e+" });
            push_padded(exponent.unsigned_abs(), 2, out);
        });
        Ok(())
    }
}
