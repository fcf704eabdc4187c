//! Operations. [`Op::apply`] defines what each one means; the typed loops must agree with it.

use super::extreme::Extreme;
use super::key_shape;
use super::pattern::Pattern;
use super::text;
use super::time_op::TimeOp;
use crate::batch::array_length;
use crate::value::tuple::Direction;
use crate::value::{
    Exact, Interval, Rounding, TextKind, Time, TimeFormat, TimeUnit, Value, tuple, uuid,
};
use isotherm_types::limits::VALUE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// An operator that compares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    /// Whether it holds for two sides in this order.
    #[inline]
    pub fn holds(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// Whether it is `=` or `<>`.
    pub fn is_equality(self) -> bool {
        matches!(self, Self::Equal | Self::NotEqual)
    }

    /// The operator for exchanged sides.
    pub fn flipped(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}

/// An operation on values. Plans contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Op {
    And,
    Or,
    Not,
    IsNull,
    /// Pairs of a condition and its result, and then the result if none holds.
    Case,
    Coalesce,
    /// Two texts compare by their bytes.
    Compare(Comparison),
    /// Of numbers, or of a date and days.
    Add,
    /// The same, or the days between two dates.
    Subtract,
    Multiply,
    Divide,
    Remainder,
    Abs,
    /// A number, and the places to keep.
    Round(Rounding),
    /// A number, if it lies strictly between the two other arguments.
    Within,
    /// Converts only text.
    ToNumber,
    /// Converts booleans too.
    CastNumber,
    CastBool,
    CastText,
    CastDate,
    CastTimestamp,
    /// From seconds since 1970.
    FromEpoch,
    Shift(Interval),
    Extract(TimeUnit),
    Truncate(TimeUnit),
    Like,
    Concat,
    Length,
    Lower,
    Upper,
    Substring,
    SplitPart,
    /// `LIKE` with this escape character.
    LikeEscaped(u8),
    StartsWith,
    /// Like `Compare`, with a diagnostic where a reader may expect another result.
    CompareChecked(Comparison),
    /// The same, but two texts compare as the times that they spell, and are ordered as the numbers that they spell.
    CompareTyped(Comparison),
    /// See [`Value::ordinal`].
    Ordinal,
    /// Like `Length`, with a diagnostic on an array.
    LengthChecked,
    ArrayLength,
    /// A text, and its [`TimeFormat`].
    ParseTime,
    /// What orders the texts of times with one ordinal; 0 for other values.
    Nanoseconds,
    Extreme(Extreme),
    /// Removes spaces, or the characters of a second argument, from these ends of a text.
    Trim {
        start: bool,
        end: bool,
    },
    /// To the usual spelling, in lower case.
    CastUuid,
    /// Two values as one [tuple](mod@tuple), because an aggregate has one argument.
    Pair,
    Time(TimeOp),
    /// Like `ToNumber`, but an id such as `007` is invalid.
    OnlyNumber,
    /// Converts only an ISO date without a time of day.
    OnlyDate,
    /// The square root.
    Root,
    /// Converts only a whole number of 64 bits.
    OnlyInteger,
    /// Passes on only the text of an object or an array.
    OnlyJson,
    /// Whether a key has the [shape](key_shape) in the second argument.
    KeyMatches,
    /// A segment of a key, counted from 0, without its first bytes and its escapes.
    KeyPart {
        segment: u16,
        skipped: u16,
    },
    /// Converts only an ISO time or date without an offset. It needs no format of plans, because only columns of cluster
    /// version 13 use it.
    OnlyLocalTime,
    /// Bytes that sort as its argument does in this direction, also for null.
    SortKey(Direction),
    /// A text, a part of it, and what replaces each occurrence of that part.
    Replace,
    /// A value as JSON. Texts and times become strings.
    ToJson,
}

impl Op {
    /// Whether, with one argument, it is what gives a stored value the type of its column.
    pub fn gives_type(self) -> bool {
        use Op::{And, CastTimestamp, OnlyDate, OnlyInteger, OnlyLocalTime, OnlyNumber, ToNumber};
        matches!(
            self,
            OnlyNumber | OnlyInteger | ToNumber | OnlyDate | OnlyLocalTime | CastTimestamp | And
        )
    }

    pub(crate) fn needs_third_format(self) -> bool {
        matches!(
            self,
            Self::Root
                | Self::OnlyInteger
                | Self::OnlyJson
                | Self::KeyMatches
                | Self::KeyPart { .. }
        )
    }

    pub(crate) fn needs_fourth_format(self) -> bool {
        matches!(self, Self::SortKey(_) | Self::Replace | Self::ToJson)
    }

    /// Its operator, if it compares.
    pub fn comparison(self) -> Option<Comparison> {
        match self {
            Self::Compare(own) | Self::CompareChecked(own) | Self::CompareTyped(own) => Some(own),
            _ => None,
        }
    }

    /// How a comparison orders two values that are not null.
    pub(super) fn order(self, a: &Value, b: &Value) -> Option<Ordering> {
        let (Self::CompareTyped(comparison), Value::Text(left), Value::Text(right)) = (self, a, b)
        else {
            return a.compare(b);
        };
        Some(match Time::parse(right).and_then(|right| Some((Time::parse(left)?, right))) {
            Some((left, right)) => {
                (left.micros(), a.dropped_nanos()).cmp(&(right.micros(), b.dropped_nanos()))
            }
            // The versions 1.10 and 1.1 differ.
            None if comparison.is_equality() => left.cmp(right),
            None => match (TextKind::of(left), TextKind::of(right)) {
                (TextKind::Number(left), TextKind::Number(right)) => left.cmp(&right),
                _ => left.cmp(right),
            },
        })
    }

    /// What it matches its first argument with, if `second` is a valid pattern or prefix for it.
    pub fn pattern(self, second: &[u8]) -> Option<Pattern<'_>> {
        match self {
            Self::Like => Some(Pattern::plain(second)),
            Self::LikeEscaped(escape) => Pattern::with_escape(second, escape),
            Self::StartsWith => Some(Pattern::of_prefix(second)),
            _ => None,
        }
    }

    /// Whether it takes `count` arguments.
    pub fn takes(self, count: usize) -> bool {
        match self {
            Self::And | Self::Or | Self::Coalesce | Self::Extreme(_) => count > 0,
            Self::Trim { .. } => matches!(count, 1 | 2),
            Self::Case => count % 2 == 1,
            Self::Time(op) => op.takes(count),
            Self::Compare(_)
            | Self::CompareChecked(_)
            | Self::CompareTyped(_)
            | Self::ParseTime
            | Self::Add
            | Self::Subtract
            | Self::Multiply
            | Self::Divide
            | Self::Remainder
            | Self::Round(_)
            | Self::Like
            | Self::LikeEscaped(_)
            | Self::StartsWith
            | Self::Pair
            | Self::KeyMatches
            | Self::Concat => count == 2,
            Self::Substring => matches!(count, 2 | 3),
            Self::Within | Self::SplitPart | Self::Replace => count == 3,
            _ => count == 1,
        }
    }

    /// The result for as many arguments as it [takes](Self::takes).
    pub fn apply(self, arguments: &[Value]) -> Value {
        let null = || {
            if arguments.iter().any(|value| matches!(value, Value::Invalid)) {
                Value::Invalid
            } else {
                Value::Null
            }
        };
        match self {
            Self::And => connect(arguments, false),
            Self::Or => connect(arguments, true),
            Self::IsNull => Value::Bool(arguments[0].is_null()),
            Self::Case => {
                let (branches, otherwise) = arguments.as_chunks();
                for [condition, result] in branches {
                    match (condition.to_bool(), condition) {
                        (Some(true), _) => return result.clone(),
                        (Some(false), _) | (None, Value::Null) => {}
                        // `ELSE` would hide a value of the wrong type.
                        (None, _) => return Value::Invalid,
                    }
                }
                otherwise[0].clone()
            }
            Self::Coalesce => {
                arguments.iter().find(|value| !value.is_null()).cloned().unwrap_or_else(null)
            }
            Self::Extreme(extreme) => extreme.apply(arguments),
            Self::SortKey(direction) if arguments[0] != Value::Invalid => {
                let mut key = Vec::new();
                tuple::push_key(&arguments[0], direction, &mut key);
                Value::Text(key.into())
            }
            _ if arguments.iter().any(Value::is_null) => null(),
            _ => self.apply_to_values(arguments).unwrap_or(Value::Invalid),
        }
    }

    /// Upper bound of the work and the memory of [`Self::apply`] beyond that for small numbers, in bytes.
    pub fn cost(self, arguments: &[Value]) -> usize {
        match (self, arguments) {
            (Self::Like | Self::LikeEscaped(_), [text, Value::Text(pattern)])
                if pattern.contains(&b'_') =>
            {
                (text.heap_bytes() + 16) * pattern.len().div_ceil(2)
            }
            // Two bytes of a format make up to 19.
            (Self::Time(TimeOp::Format), [time, format]) => {
                time.heap_bytes() + 10 * format.heap_bytes()
            }
            (Self::Replace, [Value::Text(text), Value::Text(part), Value::Text(new)]) => {
                let grown = text::replaced_bytes(text, part, new.len());
                text.len() + grown.min(VALUE_BYTES_MAX)
            }
            // An escape makes up to six bytes of one.
            (Self::ToJson, [value]) => 6 * value.heap_bytes(),
            (_, [Value::Text(a), Value::Text(b)]) if self.comparison().is_some() => {
                a.len().min(b.len())
            }
            _ => arguments.iter().map(Value::heap_bytes).sum(),
        }
    }

    /// No argument is null. `None`: the result is invalid.
    fn apply_to_values(self, arguments: &[Value]) -> Option<Value> {
        let number = |at: usize| arguments[at].to_number();
        let integer = |at: usize| number(at)?.to_i64();
        let text = |at: usize| arguments[at].to_text();
        let time = || arguments[0].to_time();
        let computed = |number: Exact| number.in_range().map(Value::Number);
        match self {
            Self::And
            | Self::Or
            | Self::IsNull
            | Self::Case
            | Self::Coalesce
            | Self::SortKey(_)
            | Self::Extreme(_) => Some(self.apply(arguments)),
            Self::Not => Some(Value::Bool(!arguments[0].to_bool()?)),
            Self::Compare(comparison)
            | Self::CompareChecked(comparison)
            | Self::CompareTyped(comparison) => {
                match (self.order(&arguments[0], &arguments[1]), comparison) {
                    (Some(order), _) => Some(Value::Bool(comparison.holds(order))),
                    (None, Comparison::Equal | Comparison::NotEqual) => {
                        Some(Value::Bool(comparison == Comparison::NotEqual))
                    }
                    (None, _) => None,
                }
            }
            Self::Add | Self::Subtract => match number(0).zip(number(1)) {
                Some((a, b)) => computed(a.plus(&if self == Self::Add { b } else { b.negated() })),
                None => count_days(&arguments[0], &arguments[1], self == Self::Add),
            },
            Self::Multiply => computed(number(0)?.times(&number(1)?)),
            Self::Divide => computed(number(0)?.divided_by(&number(1)?)?),
            Self::Remainder => computed(number(0)?.remainder(&number(1)?)?),
            Self::Abs => number(0).map(|number| Value::Number(number.negated().max(number))),
            Self::Root => computed(number(0)?.root()?),
            Self::Round(rounding) => computed(number(0)?.rounded(integer(1)?, rounding)),
            Self::Within => {
                (number(1)? < number(0)? && number(0)? < number(2)?).then(|| arguments[0].clone())
            }
            Self::ToNumber => number(0).map(Value::Number),
            Self::OnlyNumber => {
                Some(arguments[0].ordinal()).filter(|own| matches!(own, Value::Number(_)))
            }
            Self::OnlyDate => time().filter(|own| own.is_date()).map(Value::Time),
            Self::OnlyLocalTime => match &arguments[0] {
                Value::Text(text) if Time::has_offset(text) => None,
                _ => Some(Value::Time(time()?.instant())),
            },
            Self::OnlyInteger => number(0).filter(|own| own.to_i64().is_some()).map(Value::Number),
            Self::OnlyJson => text(0)
                .filter(|own| matches!(own.trim_ascii(), [b'{', .., b'}'] | [b'[', .., b']']))
                .map(Value::Text),
            Self::KeyMatches => Some(Value::Bool(key_shape::matches(&text(0)?, &text(1)?))),
            Self::KeyPart { segment, skipped } => {
                Some(key_shape::part(&text(0)?, segment, skipped))
            }
            Self::CastNumber => arguments[0]
                .to_number_or_bit()
                .or_else(|| Exact::parse(text(0)?.trim_ascii()))
                .map(Value::Number),
            Self::CastBool => {
                arguments[0].to_bool().or_else(|| Some(number(0)?.sign().is_ne())).map(Value::Bool)
            }
            Self::CastText => text(0).map(Value::Text),
            Self::CastDate => Time::of_days(cast_time(&arguments[0])?.days()).map(Value::Time),
            Self::CastTimestamp => {
                Time::of_micros(cast_time(&arguments[0])?.micros()).map(Value::Time)
            }
            Self::FromEpoch => {
                let micros =
                    number(0)?.times(&Exact::new(1_000_000, 0)).rounded(0, Rounding::Nearest);
                Time::of_micros(micros.to_i64()?).map(Value::Time)
            }
            Self::Time(op) => op.apply(arguments, None),
            Self::Shift(interval) => time()?.shifted(interval).map(Value::Time),
            Self::Extract(unit) => Some(Value::Number(time()?.part(unit))),
            Self::Truncate(unit) => time()?.truncated(unit).map(Value::Time),
            Self::Like | Self::LikeEscaped(_) => {
                Some(Value::Bool(self.pattern(&text(1)?)?.matches(&text(0)?)))
            }
            Self::StartsWith => Some(Value::Bool(text(0)?.starts_with(&text(1)?))),
            Self::Concat => {
                let parts = [text(0)?, text(1)?];
                (parts[0].len() + parts[1].len() <= VALUE_BYTES_MAX)
                    .then(|| Value::Text(parts.concat().into()))
            }
            Self::Replace => {
                let (whole, part, new) = (text(0)?, text(1)?, text(2)?);
                (text::replaced_bytes(&whole, &part, new.len()) <= VALUE_BYTES_MAX)
                    .then(|| Value::Text(text::replaced(&whole, &part, &new).into()))
            }
            Self::ToJson => match &arguments[0] {
                Value::Bool(_) | Value::Number(_) => text(0).map(Value::Text),
                _ => {
                    let json = serde_json::to_vec(str::from_utf8(&text(0)?).ok()?).ok()?;
                    (json.len() <= VALUE_BYTES_MAX).then(|| Value::Text(json.into()))
                }
            },
            Self::Ordinal => Some(arguments[0].ordinal()),
            Self::Nanoseconds => Some(u64::from(arguments[0].dropped_nanos()).into()),
            Self::ArrayLength => array_length(&text(0)?).map(Value::from),
            Self::ParseTime => {
                Some(Value::Time(TimeFormat::new(&text(1)?).ok()?.parse(&text(0)?)?.instant()))
            }
            Self::Length | Self::LengthChecked => {
                Some((text::starts(&text(0)?).count() as u64).into())
            }
            Self::Lower | Self::Upper => {
                Some(Value::Text(text::with_case(&text(0)?, self == Self::Upper).into()))
            }
            Self::Trim { start, end } => {
                let unwanted = arguments.get(1).and_then(Value::to_text);
                Some(Value::text(text::trimmed(&text(0)?, unwanted.as_deref(), [start, end])))
            }
            Self::CastUuid => Some(Value::text(uuid::text(uuid::parse_any(&text(0)?)?))),
            Self::Pair => {
                let mut pair = Vec::new();
                arguments.iter().for_each(|value| tuple::push(value, &mut pair));
                Some(Value::Text(pair.into()))
            }
            Self::Substring => {
                let (whole, length) =
                    (text(0)?, if arguments.len() > 2 { Some(integer(2)?) } else { None });
                Some(Value::text(&whole[text::substring(&whole, integer(1)?, length)]))
            }
            Self::SplitPart => {
                let whole = text(0)?;
                Some(Value::text(&whole[text::part(&whole, &text(1)?, integer(2)?)]))
            }
        }
    }
}

/// A cast also takes spaces around a time, and a date such as `2024-1-5` or `2024/01/05`.
fn cast_time(value: &Value) -> Option<Time> {
    value.to_time().or_else(|| {
        let text = value.to_text()?;
        let text = std::str::from_utf8(&text).ok()?.trim();
        let (date, clock) = text.split_at(text.find([' ', 'T']).unwrap_or(text.len()));
        let [year, month, day] = Vec::from_iter(date.splitn(3, ['-', '/']))[..] else {
            return None;
        };
        Time::parse(format!("{year}-{month:0>2}-{day:0>2}{clock}").as_bytes())
    })
}

/// `AND` if false is `decisive`, otherwise `OR`.
fn connect(arguments: &[Value], decisive: bool) -> Value {
    let mut result = Value::Bool(!decisive);
    for argument in arguments {
        match (argument.to_bool(), argument) {
            (Some(truth), _) if truth == decisive => return Value::Bool(decisive),
            (Some(_), _) => {}
            (None, Value::Null) => result = result.max(Value::Null),
            (None, _) => result = Value::Invalid,
        }
    }
    result
}

fn count_days(a: &Value, b: &Value, adds: bool) -> Option<Value> {
    let days = |value: &Value| value.to_time().filter(|time| time.is_date()).map(Time::days);
    let count = |value: &Value| value.to_number()?.to_i64();
    let date = match (days(a), days(b), adds) {
        (Some(a), Some(b), false) => return Some(Value::Number((a - b).into())),
        (Some(a), None, false) => a.checked_sub(count(b)?),
        (Some(a), None, true) => a.checked_add(count(b)?),
        (None, Some(b), true) => b.checked_add(count(a)?),
        _ => None,
    };
    Time::of_days(date?).map(Value::Time)
}
