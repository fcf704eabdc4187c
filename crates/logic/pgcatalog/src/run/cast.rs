//! Conversions between types.

use super::machine::Machine;
use crate::cell::{IntoDatum, ReadDatum};
use crate::error::{Result, fail};
use crate::kind::{BOOL, INT4, INT8, Kind};
use isotherm_pgtypes::{Datum, Scalar, WireFormat, decode, encode};
use isotherm_plan::value::{Exact, Rounding, Value};

/// The steps that it costs to find an object by its name, or to parse a value.
const PARSE_STEPS: usize = 16;

/// A number within the range of its type.
pub(super) fn fit(number: Exact, kind: Kind) -> Result<Datum> {
    let fitting = match kind.is_integer() {
        false => number.in_range(),
        true => number
            .rounded(0, Rounding::Nearest)
            .to_i64()
            .and_then(|whole| match kind {
                Kind::One(Scalar::Int2) => i16::try_from(whole).ok().map(i64::from),
                INT4 => i32::try_from(whole).ok().map(i64::from),
                INT8 => Some(whole),
                _ => u32::try_from(whole)
                    .or(i32::try_from(whole).map(i32::cast_unsigned))
                    .ok()
                    .map(i64::from),
            })
            .map(Exact::from),
    };
    match fitting {
        Some(number) => Ok(number.cell()),
        None => fail!(NUMERIC_VALUE_OUT_OF_RANGE, "{kind} out of range"),
    }
}

impl Machine<'_> {
    pub fn cast(&mut self, value: Datum, from: Kind, to: Kind) -> Result<Datum> {
        let from = from.settled();
        Ok(match (value.value(), from, to) {
            _ if value.is_null() || from == to || to == Kind::Opaque => value,
            (_, Kind::Array(from), Kind::Array(to)) => {
                let items = value.items().iter().map(|item| {
                    Ok(self.cast(item.cell(), Kind::One(from), Kind::One(to))?.value().clone())
                });
                Datum::Array(items.collect::<Result<_>>()?)
            }
            (Value::Text(_), _, Kind::One(Scalar::Char)) => {
                value.text().get(..1).unwrap_or("").cell()
            }
            // Unlike in PostgreSQL, a name is not cut: tables and fields can have more than 63 bytes.
            (Value::Text(_), ..) if to.is_text() && (from.is_text() || from == Kind::Opaque) => {
                value
            }
            (Value::Bool(truth), ..) if to.is_text() => truth.to_string().cell(),
            _ if to.is_text() => self.spell(&value, from)?.cell(),
            (Value::Number(number), ..) if to.is_number() => fit(number.clone(), to)?,
            (Value::Bool(truth), _, INT4) => i32::from(*truth).cell(),
            (_, INT4, BOOL) => (value.integer() != Some(0)).cell(),
            (Value::Text(_), _, Kind::Reg(reg)) => {
                self.budget.spend(PARSE_STEPS)?;
                self.budget.hold(4 * value.heap_bytes())?;
                let text = if value.text() == "-" { "0" } else { value.text() };
                text.parse().or_else(|_| self.objects.resolve(reg, text))?.cell()
            }
            _ if from.is_text() || from.common(to).is_some() => {
                let text = self.spell(&value, from)?;
                self.budget.spend(PARSE_STEPS)?;
                if let Kind::Array(_) = to {
                    self.budget.hold(text.len() * size_of::<Value>())?;
                }
                decode(to.announced(), WireFormat::Text, text.as_bytes(), &self.objects.facts.zone)?
            }
            _ => fail!(DATATYPE_MISMATCH, "cannot cast type {from} to {to}"),
        })
    }

    /// The text of a value as a result shows it. A null is empty.
    pub fn spell(&mut self, value: &Datum, kind: Kind) -> Result<String> {
        let text = match kind {
            _ if value.is_null() || kind.is_text() => value.text().to_owned(),
            Kind::Reg(_) if value.oid() == 0 => "-".to_owned(),
            Kind::Reg(reg) => {
                self.objects.name(reg, value.oid())?.unwrap_or_else(|| value.oid().to_string())
            }
            // An empty array of a type that is not supported.
            Kind::Opaque if matches!(value, Datum::Array(_)) => "{}".to_owned(),
            _ => {
                // Escapes can double the items of an array, and so can the growth of the buffer.
                self.budget.hold(4 * value.heap_bytes())?;
                let mut text = Vec::new();
                encode(
                    kind.announced(),
                    WireFormat::Text,
                    value,
                    &self.objects.facts.zone,
                    &mut text,
                )?;
                String::from_utf8_lossy(&text).into_owned()
            }
        };
        // An OID or a number can be far shorter than its spelling, which the caller copies.
        self.budget.hold(2 * text.len())?;
        Ok(text)
    }
}
