//! One value, and its conversions.

use super::exact::Exact;
use super::text_kind::TextKind;
use super::time::Time;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// A value. `Ord` converts nothing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value {
    /// True or false.
    Bool(bool),
    /// A number.
    Number(Exact),
    /// A date or a time.
    Time(Time),
    /// Any bytes, usually UTF-8.
    Text(Bytes),
    /// No value.
    Null,
    /// A null from an operation that failed, such as a division by zero. It is counted where it reaches a result.
    Invalid,
}

impl Value {
    /// Text with a copy of these bytes.
    pub fn text(text: impl AsRef<[u8]>) -> Self {
        Self::Text(Bytes::copy_from_slice(text.as_ref()))
    }

    /// Whether it is null or invalid.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null | Self::Invalid)
    }

    /// A number, or text that spells one.
    pub fn to_number(&self) -> Option<Exact> {
        match self {
            Self::Number(number) => Some(number.clone()),
            Self::Text(text) => Exact::parse(text),
            _ => None,
        }
    }

    /// A time, or text that spells one.
    pub fn to_time(&self) -> Option<Time> {
        match self {
            Self::Time(time) => Some(*time),
            Self::Text(text) => Time::parse(text),
            _ => None,
        }
    }

    /// What it is sorted by: the number or the instant that a text spells, or else the value itself.
    pub fn ordinal(&self) -> Self {
        match self {
            Self::Text(text) => match TextKind::of(text) {
                TextKind::Number(number) => Self::Number(number),
                TextKind::Time(time) => Self::Time(time.instant()),
                _ => self.clone(),
            },
            Self::Time(time) => Self::Time(time.instant()),
            _ => self.clone(),
        }
    }

    /// The nanoseconds of a text that its [ordinal](Self::ordinal) lacks.
    pub fn dropped_nanos(&self) -> u16 {
        match self {
            Self::Text(text)
                if let nanos @ 1.. = Time::dropped_nanos(text)
                    && Time::parse(text).is_some() =>
            {
                nanos
            }
            _ => 0,
        }
    }

    /// A boolean, the numbers 0 and 1, or text that PostgreSQL takes for a boolean.
    pub fn to_bool(&self) -> Option<bool> {
        const WORDS: [&str; 12] =
            ["false", "true", "f", "t", "0", "1", "no", "yes", "n", "y", "off", "on"];
        match self {
            Self::Bool(truth) => Some(*truth),
            Self::Number(number) => {
                number.to_i64().filter(|bit| matches!(bit, 0 | 1)).map(|bit| bit == 1)
            }
            Self::Text(text) => WORDS
                .iter()
                .position(|word| text.eq_ignore_ascii_case(word.as_bytes()))
                .map(|at| at % 2 == 1),
            _ => None,
        }
    }

    /// Like [`Self::to_number`], but true and false are 1 and 0.
    pub(crate) fn to_number_or_bit(&self) -> Option<Exact> {
        self.to_number().or_else(|| Some(u64::from(self.to_certain_bool()?).into()))
    }

    /// A boolean, or text that can mean nothing else, unlike `f` and `no`.
    pub(crate) fn to_certain_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(truth) => Some(*truth),
            Self::Text(text) if text.eq_ignore_ascii_case(b"true") => Some(true),
            Self::Text(text) if text.eq_ignore_ascii_case(b"false") => Some(false),
            _ => None,
        }
    }

    /// The text of anything but null.
    pub fn to_text(&self) -> Option<Bytes> {
        Some(match self {
            Self::Text(text) => text.clone(),
            Self::Bool(truth) => truth.to_string().into(),
            Self::Number(number) => number.to_string().into(),
            Self::Time(time) => time.to_string().into(),
            Self::Null | Self::Invalid => return None,
        })
    }

    /// The order in a comparison, where text takes the type of the other side. `None` if the types differ.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            (Self::Text(_), _) | (Self::Bool(_), Self::Number(_)) => {
                other.compare(self).map(Ordering::reverse)
            }
            (Self::Number(a), _) => Some(a.cmp(&other.to_number_or_bit()?)),
            (Self::Time(a), _) => Some(a.micros().cmp(&other.to_time()?.micros())),
            (Self::Bool(a), _) => Some(a.cmp(&other.to_bool()?)),
            (Self::Null | Self::Invalid, _) => None,
        }
    }

    /// Its memory on the heap, in bytes.
    pub fn heap_bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Number(number) => number.heap_bytes(),
            _ => 0,
        }
    }
}

impl From<u64> for Value {
    fn from(count: u64) -> Self {
        Self::Number(count.into())
    }
}
