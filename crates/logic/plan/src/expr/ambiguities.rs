//! Where the result of an operation can surprise a reader, and which argument has made one invalid.

use super::extreme::{Texts, model};
use super::op::{Comparison, Op};
use crate::batch::array_length;
use crate::diagnostics::{Need, Topic};
use crate::value::{TextKind, Value};

/// Words that stand for a missing number or time.
const PLACEHOLDERS: [&str; 8] = ["n/a", "na", "nan", "null", "none", "unknown", "-", "?"];

/// Whether it is a word such as `N/A`.
pub fn is_placeholder(text: &[u8]) -> bool {
    PLACEHOLDERS.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()))
}

fn need_of(value: &Value) -> Need {
    match value {
        Value::Bool(_) => Need::Bool,
        Value::Time(_) => Need::Time,
        _ => Need::Number,
    }
}

/// Why a reader may expect another result, and the argument that shows it.
pub(crate) fn ambiguity(op: Op, arguments: &[Value]) -> Option<(Topic, &Value)> {
    match (op, arguments) {
        (Op::LengthChecked, [value @ Value::Text(text)]) => {
            array_length(text).map(|_| (Topic::ArrayLength, value))
        }
        (Op::Extreme(extreme), _)
            if extreme.texts != Texts::Bytes && model(arguments).is_none() =>
        {
            // A result that is still text was chosen by its bytes.
            let best = extreme.apply(arguments);
            let best = arguments.iter().find(|value| **value == best)?;
            let mut pairs = arguments
                .iter()
                .filter(|other| *other != best)
                .flat_map(|other| [(best, other), (other, best)]);
            pairs.find_map(|(a, b)| {
                let (Value::Text(left), Value::Text(right)) = (a, b) else { return None };
                of_texts(Op::Compare(Comparison::Less), Comparison::Less, (a, left), (b, right))
            })
        }
        (Op::Upper, [value @ Value::Text(text)]) if !text.is_ascii() => {
            String::from_utf8_lossy(text)
                .chars()
                .any(|c| c.to_uppercase().len() > 1)
                .then_some((Topic::NoCapital, value))
        }
        (Op::CompareChecked(comparison) | Op::CompareTyped(comparison), [a, b]) => match (a, b) {
            _ if a.is_null() || b.is_null() => None,
            (Value::Text(left), Value::Text(right)) => {
                of_texts(op, comparison, (a, left), (b, right))
            }
            _ if comparison.is_equality() && a.compare(b).is_none() => mismatch(a, b),
            // A flag counts as 0 or 1, which is no answer to `units > 50`.
            (Value::Bool(_), Value::Number(_))
                if !comparison.is_equality() && b.to_bool().is_none() =>
            {
                mismatch(a, b)
            }
            _ => None,
        },
        _ => None,
    }
}

/// A constant is on the right.
fn of_texts<'v>(
    op: Op,
    comparison: Comparison,
    (a, left): (&'v Value, &[u8]),
    (b, right): (&'v Value, &[u8]),
) -> Option<(Topic, &'v Value)> {
    use TextKind::{Code, FormattedDate, FormattedNumber, Number, Time, Word};
    let meant = match (TextKind::of(left), TextKind::of(right)) {
        (Number(a) | Code(a), Number(b) | Code(b)) => a.cmp(&b),
        (Time(own), Time(other)) => {
            (own.micros(), a.dropped_nanos()).cmp(&(other.micros(), b.dropped_nanos()))
        }
        (FormattedDate, Time(_)) => return Some((Topic::FormattedDate, a)),
        (Time(_), FormattedDate) => return Some((Topic::FormattedDate, b)),
        _ if comparison.is_equality() => a
            .to_certain_bool()
            .or(b.to_certain_bool())
            .and(Some(a.to_bool()?.cmp(&b.to_bool()?)))?,
        (FormattedDate, _) => return Some((Topic::FormattedDate, a)),
        (FormattedNumber, _) => return Some((Topic::FormattedNumber, a)),
        (Number(_), FormattedNumber) => return Some((Topic::FormattedNumber, b)),
        // Among ids of one length, some have only digits.
        (Word, Number(_)) if left.len() == right.len() && !is_placeholder(left) => return None,
        (Word, Number(_) | Time(_)) => return Some((Topic::ByteOrder, a)),
        (Number(_) | Time(_), Word) if is_placeholder(right) => return Some((Topic::ByteOrder, b)),
        _ => return None,
    };
    let topic = if comparison.is_equality() { Topic::Spellings } else { Topic::ByteOrder };
    (comparison.holds(meant) != comparison.holds(op.order(a, b)?)).then_some((topic, a))
}

fn mismatch<'v>(a: &'v Value, b: &'v Value) -> Option<(Topic, &'v Value)> {
    match (a, b) {
        // `qty <> 'N/A'` means just what it says.
        (_, Value::Text(_)) if is_word(b) => None,
        (_, Value::Text(_)) => Some((Topic::Mismatch(need_of(a)), b)),
        (_, Value::Number(_) | Value::Time(_)) if is_word(a) => {
            Some((Topic::UnequalWord(need_of(b)), a))
        }
        _ => Some((Topic::Mismatch(need_of(b)), a)),
    }
}

/// Whether it is text that resembles nothing else.
fn is_word(value: &Value) -> bool {
    matches!(value, Value::Text(text) if TextKind::of(text) == TextKind::Word)
        && value.to_bool().is_none()
}

/// Whether it equals only the same text, and its comparison with any other value is unambiguous.
pub(crate) fn is_only_text(value: &Value) -> bool {
    is_word(value) && value.to_number().is_none()
}

/// The argument that is to blame for an invalid result, if none is invalid itself.
pub(super) fn culprit(op: Op, arguments: &[Value]) -> (Need, &Value) {
    let first = &arguments[0];
    let no_bool = |value: &&Value| !value.is_null() && value.to_bool().is_none();
    let no_number = |from: usize| {
        arguments[from..]
            .iter()
            .find(|value| value.to_number().is_none())
            .map(|value| (Need::Number, value))
    };
    let found = match op {
        Op::And | Op::Or | Op::Not | Op::CastBool => {
            arguments.iter().find(no_bool).map(|value| (Need::Bool, value))
        }
        Op::Case => arguments.iter().step_by(2).find(no_bool).map(|value| (Need::Bool, value)),
        _ if op.comparison().is_some() => Some(match &arguments[1] {
            text @ Value::Text(_) => (need_of(first), text),
            typed => (need_of(typed), first),
        }),
        Op::CastDate | Op::CastTimestamp | Op::Shift(_) | Op::Extract(_) | Op::Truncate(_) => {
            first.to_time().is_none().then_some((Need::Time, first))
        }
        Op::Time(op) => op.culprit(arguments),
        Op::Subtract if arguments.iter().all(|value| value.to_time().is_some()) => {
            Some((Need::Unit, first))
        }
        Op::ArrayLength => Some((Need::Array, first)),
        Op::ParseTime => Some((Need::Format, first)),
        Op::Concat | Op::Like | Op::LikeEscaped(_) | Op::Replace | Op::ToJson => None,
        Op::OnlyNumber => Some((Need::Number, first)),
        Op::OnlyInteger => Some((Need::Integer, first)),
        Op::OnlyJson => Some((Need::Json, first)),
        Op::OnlyLocalTime if first.to_time().is_some() => Some((Need::LocalTime, first)),
        Op::OnlyDate | Op::OnlyLocalTime => Some((Need::Time, first)),
        Op::CastUuid => Some((Need::Uuid, first)),
        Op::Extreme(_) => model(arguments).and_then(|model| {
            let differs = |value: &&Value| !value.is_null() && model.compare(value).is_none();
            Some((need_of(model), arguments.iter().find(differs)?))
        }),
        Op::Substring => no_number(1),
        Op::SplitPart => no_number(2),
        Op::Divide | Op::Remainder
            if arguments[1].to_number().is_some_and(|divisor| divisor.sign().is_eq()) =>
        {
            Some((Need::Divisor, first))
        }
        _ => no_number(0),
    };
    found.unwrap_or((Need::Range, first))
}
