//! Operands of comparisons, and their conversions, which are those of SQL.

use crate::ValueSource;
use crate::number::Number;
use crate::value::json_text;
use isotherm_plan::batch::Cell;
use isotherm_plan::expr::is_placeholder;
use isotherm_plan::value::{TextKind, Time, Value};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::OnceLock;

/// The value of one side of a comparison, for one row.
#[derive(Debug, Clone)]
pub(crate) enum Scalar<'a> {
    /// A number, and the nearest double once it was needed.
    Number(Number, OnceLock<f64>),
    Text(Cow<'a, [u8]>),
    /// A key, or a bound of a range of one prefix. It compares with text by its bytes, whatever they spell.
    Bytes(Cow<'a, [u8]>),
    Bool(bool),
    Null,
    /// A JSON object or array.
    Nested,
    /// A whole value, or a field of a hash. It compares as a number with numbers, and as text otherwise.
    Plain(Option<Number>, &'a [u8]),
}

/// How two scalars are compared.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Manner {
    /// With `=` or `!=`.
    pub is_equality: bool,
    /// The right side is a literal.
    pub has_literal: bool,
}

/// Neither side can be converted to the type of the other.
#[derive(Debug)]
pub(crate) struct Incomparable;

impl<'a> Scalar<'a> {
    /// Converts a cell whose numbers `source` reads; `None` if it is missing.
    pub fn of_cell(cell: Cell<'a>, source: &ValueSource) -> Option<Self> {
        Some(match cell {
            Cell::Missing => return None,
            Cell::Plain(text) => Self::Plain(source.compared(text), text),
            Cell::Json(b"true") => Self::Bool(true),
            Cell::Json(b"false") => Self::Bool(false),
            Cell::Json(b"null") => Self::Null,
            Cell::Json(text @ [b'"', ..]) => Self::Text(json_text(text)),
            Cell::Json(text) => source.compared(text).map_or(Self::Nested, Self::of_number),
        })
    }

    pub fn of_number(number: Number) -> Self {
        Self::Number(number, OnceLock::new())
    }

    /// Its type, for an error message.
    pub fn described(&self) -> &'static str {
        match self {
            Self::Number(..) | Self::Plain(Some(_), _) => "a number",
            Self::Text(_) | Self::Bytes(_) | Self::Plain(None, _) => "text",
            Self::Bool(_) => "true or false",
            Self::Null => "null",
            Self::Nested => "an object or array",
        }
    }

    fn number(&self) -> Option<Cow<'_, Number>> {
        match self {
            Self::Number(number, _) | Self::Plain(Some(number), _) => Some(Cow::Borrowed(number)),
            Self::Text(text) | Self::Bytes(text) => Number::decimal(text).map(Cow::Owned),
            _ => None,
        }
    }

    fn float(&self, number: &Number) -> f64 {
        match self {
            Self::Number(_, float) => *float.get_or_init(|| number.to_f64()),
            _ => number.to_f64(),
        }
    }

    fn truth(&self) -> Option<bool> {
        match self {
            Self::Bool(truth) => Some(*truth),
            Self::Number(number, _) => Value::text(number.to_f64().to_string()).to_bool(),
            _ => Value::text(self.text()?).to_bool(),
        }
    }

    pub fn text(&self) -> Option<&[u8]> {
        match self {
            Self::Text(text) | Self::Bytes(text) => Some(text),
            Self::Plain(_, text) => Some(text),
            _ => None,
        }
    }

    fn is_empty_text(&self) -> bool {
        self.text().is_some_and(<[u8]>::is_empty)
    }

    /// Returns the order. `None`: a field is null, or is empty beside a number, a time or a boolean, so the comparison is false.
    pub fn compare(
        &self,
        other: &Scalar<'_>,
        manner: Manner,
    ) -> Result<Option<Ordering>, Incomparable> {
        let order = match (self, other) {
            (Self::Null, Scalar::Null) => Some(Ordering::Equal),
            (_, Scalar::Null) if manner.has_literal => Some(Ordering::Greater),
            (Self::Null, _) | (_, Scalar::Null) => return Ok(None),
            (_, Scalar::Number(..) | Scalar::Bool(_)) if self.is_empty_text() => return Ok(None),
            (Self::Number(..) | Self::Bool(_), _)
                if other.is_empty_text() && !manner.has_literal =>
            {
                return Ok(None);
            }
            (Self::Number(..), Scalar::Text(text)) if manner.has_literal && manner.is_equality => {
                // `N/A` is unequal to every number, but `007` may or may not mean 7.
                let is_number = matches!(Cell::Plain(text).value(), Value::Number(_));
                let order = self.converted(other).unwrap_or(Ordering::Less);
                (is_number || order.is_ne()).then_some(order)
            }
            (_, Scalar::Text(text))
                if self.is_empty_text()
                    && !manner.is_equality
                    && matches!(TextKind::of(text), TextKind::Number(_) | TextKind::Time(_)) =>
            {
                return Ok(None);
            }
            _ => match self.text().zip(other.text()) {
                Some((own, text))
                    if matches!((self, other), (Self::Bytes(_), _) | (_, Scalar::Bytes(_))) =>
                {
                    Some(own.cmp(text))
                }
                Some((own, text)) if let Some(order) = order_of_times(own, text) => Some(order),
                Some((own, text)) if manner.has_literal => order_with_literal(own, text, manner),
                Some((own, text)) => self.of_two_texts(other, own.cmp(text), manner),
                None => self.converted(other),
            },
        };
        order.map(Some).ok_or(Incomparable)
    }

    /// Two fields with text are compared as numbers if both spell one. Equal JSON strings have the same bytes.
    fn of_two_texts(
        &self,
        other: &Scalar<'_>,
        by_bytes: Ordering,
        manner: Manner,
    ) -> Option<Ordering> {
        if manner.is_equality && matches!((self, other), (Self::Text(_), Scalar::Text(_))) {
            return Some(by_bytes);
        }
        let has_number = self.number().is_some() || other.number().is_some();
        self.converted(other).or((manner.is_equality || !has_number).then_some(by_bytes))
    }

    /// The order as booleans if one side is such, and otherwise as numbers.
    fn converted(&self, other: &Scalar<'_>) -> Option<Ordering> {
        if matches!((self, other), (Self::Bool(_), _) | (_, Scalar::Bool(_))) {
            return Some(self.truth()?.cmp(&other.truth()?));
        }
        match (&*self.number()?, &*other.number()?) {
            // If one side is a double, both are compared as doubles.
            (a @ Number::Float(_), b) | (a, b @ Number::Float(_)) => {
                self.float(a).partial_cmp(&other.float(b))
            }
            (a, b) => a.compare(b),
        }
    }
}

/// The order of two texts that both spell a time.
fn order_of_times(left: &[u8], right: &[u8]) -> Option<Ordering> {
    let (second, first) = (Time::parse(right)?, Time::parse(left)?);
    let nanos = |text: &[u8]| Value::text(text).dropped_nanos();
    Some(first.micros().cmp(&second.micros()).then_with(|| nanos(left).cmp(&nanos(right))))
}

/// The order of a text and a literal that are not both times. `None` where their bytes may give another order than is meant.
fn order_with_literal(own: &[u8], literal: &[u8], manner: Manner) -> Option<Ordering> {
    use TextKind::{Code, FormattedDate, FormattedNumber, Word};
    let by_bytes = own.cmp(literal);
    // The versions 1.10 and 1.1 differ.
    if manner.is_equality {
        let is_other_date = Time::parse(literal).is_some() && TextKind::of(own) == FormattedDate;
        return (!is_other_date).then_some(by_bytes);
    }
    let wanted = TextKind::of(literal);
    if wanted == Word {
        return Some(by_bytes);
    }
    match (TextKind::of(own), wanted) {
        (TextKind::Number(a), TextKind::Number(b)) => Some(a.cmp(&b)),
        (TextKind::Number(a) | Code(a), TextKind::Number(b) | Code(b)) => {
            (a.cmp(&b) == by_bytes).then_some(by_bytes)
        }
        (FormattedDate | FormattedNumber, _)
        | (TextKind::Number(_), FormattedNumber)
        | (TextKind::Time(_), FormattedDate)
        | (Word, TextKind::Time(_)) => None,
        // Among ids of one length, some have only digits.
        (Word, TextKind::Number(_)) if own.len() != literal.len() || is_placeholder(own) => None,
        _ => Some(by_bytes),
    }
}
